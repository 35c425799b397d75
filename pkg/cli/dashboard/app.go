package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

func (s *Server) addApp() {
	s.view(view{path: "app", template: "app", title: "App", parts: []part{
		{name: "app-traffic", every: refreshEvery, load: s.loadTraffic},
		{name: "app-facts", every: refreshEvery, load: s.loadFacts},
		{name: "app-logs", follow: followLog},
	}})
	s.action("app-invoke", planInvoke)
	s.action("app-restart", planRestart)
	s.action("app-start", planAppStart)
	s.action("app-stop", planStop)
}

type appTraffic struct {
	appRow
	Rate, Errors, P95 chart
}

func (s *Server) loadTraffic(ctx context.Context, r *request) (any, error) {
	id := r.Get("id")
	if id == "" {
		return nil, &notice{Icon: "app", Title: "No app selected", Link: "./", Label: "Choose an app"}
	}
	found, err := s.monitor.Read(ctx, r.Source, id)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, r.notRunning(ctx, id)
	}
	points := found[0].Points()
	t := appTraffic{
		appRow: attention.NewApp(found[0], time.Now()),
		Rate:   plot(points, "/s", func(p traffic.Point) float64 { return p.PerSecond }),
		Errors: plot(points, "/s", func(p traffic.Point) float64 { return p.FailedPerSecond }),
		P95:    plot(points, " ms", func(p traffic.Point) float64 { return p.P95.Seconds() * 1000 }),
	}
	return t, nil
}

// AppURL returns the URL of an app's first replica, or "" if a browser on this machine cannot open it.
func (r *request) AppURL(sidecars []traffic.Sidecar) string {
	if !r.Source.OnMachine() || len(sidecars) == 0 {
		return ""
	}
	s := sidecars[0]
	scheme := s.Metadata.App.Protocol
	if s.AppPort == 0 || !slices.Contains([]string{"http", "https"}, scheme) {
		return ""
	}
	host := strings.Trim(s.Metadata.AppHost, "[]")
	if slices.Contains([]string{"", "0.0.0.0", "127.0.0.1"}, host) {
		host = "localhost"
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(s.AppPort))
}

// loadFacts returns nil for an app that does not run: loadTraffic says so.
func (s *Server) loadFacts(ctx context.Context, r *request) (any, error) {
	found, err := s.monitor.Read(ctx, r.Source, r.Get("id"))
	if err != nil || len(found) == 0 || r.Get("id") == "" {
		return nil, err
	}
	sidecars := found[0].Sidecars
	responded := max(slices.IndexFunc(sidecars, func(s traffic.Sidecar) bool { return s.Metadata.Version != "" }), 0)
	return struct {
		traffic.Sidecar
		All []traffic.Sidecar
	}{sidecars[responded], sidecars}, nil
}

func planInvoke(r *request) (plan, error) {
	call := sidecarapi.Call{AppID: r.Get("id"), Method: r.Get("method"), Verb: cmp.Or(r.Get("verb"), http.MethodPost), Data: []byte(r.Get("data"))}
	if call.Method == "" {
		return plan{}, errors.New("enter a method: a path of the app, such as orders")
	}
	args := []string{"invoke", "--app-id", call.AppID, "--method", call.Method, "--verb", call.Verb}
	if len(call.Data) > 0 {
		args = append(args, "--data", string(call.Data))
	}
	p := plan{Title: call.Verb + " /" + strings.TrimPrefix(call.Method, "/"), Command: r.Command(args...)}
	if call.Verb == http.MethodDelete {
		p.Warning = "The app may delete data."
	}
	p.run = func(ctx context.Context) (outcome, error) {
		sidecars, err := r.Source.Sidecars(ctx, call.AppID)
		if err != nil {
			return outcome{}, err
		}
		client, stop, err := sidecars.Connect(ctx)
		if err != nil {
			return outcome{}, err
		}
		defer stop()
		start := time.Now()
		response, err := client.Invoke(ctx, call)
		if err != nil {
			return outcome{}, err
		}
		defer response.Close()
		body, err := io.ReadAll(io.LimitReader(response, maxShown))
		o := outcome{Message: fmt.Sprintf("%s responded in %s.", call.AppID, duration(time.Since(start))), Output: body}
		if len(body) == maxShown {
			o.Message += " The response is truncated; the command prints it in full."
		}
		return o, err
	}
	return p, nil
}

func planRestart(r *request) (plan, error) {
	id, done := r.Get("id"), outcome{Message: r.Get("id") + " restarted."}
	p := plan{
		Title: "Restart " + id, Warning: "The app restarts and loses its in-memory data.", Command: r.Command("restart", id),
		run: func(ctx context.Context) (outcome, error) {
			return done, r.Source.Place().Restart(ctx, id)
		},
	}
	if r.Source.InCluster() {
		p.Warning = "Kubernetes replaces all pods of the app."
	}
	return p, nil
}

func planStop(r *request) (plan, error) {
	if r.Source.InCluster() {
		return plan{}, source.ErrStopInCluster
	}
	id := r.Get("id")
	return plan{
		Title: "Stop " + id, Warning: "The app finishes its in-flight work and stops with its sidecar. Calls to it fail until you start it again.",
		Command: r.Command("stop", id),
		run: func(ctx context.Context) (outcome, error) {
			return outcome{Message: id + " stopped."}, r.Source.Place().Stop(ctx, id)
		},
	}, nil
}
