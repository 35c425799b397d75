package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

// RunJoined is like Run, for an app that uses the sidecars of a cluster. It starts no sidecar and no service, and
// ignores their options and AppSSL. In session, the caller sets only Target, and the user's identity in Hello.
func RunJoined(ctx context.Context, o RunOptions, s Streams, session join.Options) (code int, err error) {
	o.join = &session
	o.LogRoot, o.Layout = cmp.Or(o.LogRoot, o.Layout.Root), join.Layout(o.Layout)
	o.ListenAddresses, o.UnixDomainSocket, o.SidecarLog = "", "", ToConsole
	o.Sidecar = o.Sidecar.With(sidecaroption.EnableProfiling, "")
	return runOne(ctx, o, s, joinedAnnouncer{})
}

// openSession joins the cluster, and waits until its sidecar is ready.
func (r *run) openSession(ctx context.Context) (ready bool, err error) {
	o := *r.join
	o.Hello.AppID, o.Info, o.Warn = r.AppID, func(text string) { r.say(r.Report.Info, "%s", text) }, r.warn
	o.HTTP, o.GRPC = r.alsoIPv6(r.ports.listeners["http"]), r.alsoIPv6(r.ports.listeners["grpc"])
	if r.AppPort > 0 {
		o.Hello.Protocol, o.Hello.Port, o.AppAddresses = r.AppProtocol, r.AppPort, appAddresses(&r.RunOptions)
		o.PortIsTaken = r.portIsTaken
	}
	if r.joined, err = join.Open(ctx, o); err != nil {
		return false, err
	}
	r.sidecar = &process.Process{PID: os.Getpid(), Done: make(chan struct{})}
	go func() {
		<-r.joined.Done()
		close(r.sidecar.Done)
	}()
	app := r.joined.App()
	r.api.Token = app.APIToken
	r.Env = slices.Concat(slices.DeleteFunc(slices.Clone(r.Env), isToken), tokens(app))
	entry, err := instances.Register(r.Layout.Instances(), instances.Instance{
		AppID: r.AppID, Namespace: app.Namespace, PID: r.sidecar.PID, Started: time.Now(), AppPort: r.AppPort,
	})
	if err != nil {
		return false, err
	}
	r.unregister = entry.Close
	r.announce()
	return r.awaitSidecar(ctx)
}

// alsoIPv6 adds a listener on ::1, if that is possible. Some clients use that address for "localhost".
func (r *run) alsoIPv6(l net.Listener) []net.Listener {
	if slices.Contains(r.listenHosts(), "::1") {
		if second, err := freeport.Listen("::1", freeport.Port(l), ""); err == nil {
			return []net.Listener{l, second}
		}
	}
	return []net.Listener{l}
}

func isToken(variable string) bool {
	return strings.HasPrefix(variable, "DAPR_API_TOKEN=") || strings.HasPrefix(variable, "APP_API_TOKEN=")
}

// tokens returns the variables with the tokens that the app has in its pod.
func tokens(app join.App) (env []string) {
	if app.APIToken != "" {
		env = append(env, "DAPR_API_TOKEN="+app.APIToken)
	}
	if app.AppToken != "" {
		env = append(env, "APP_API_TOKEN="+app.AppToken)
	}
	return env
}

// tellSession tells the session, if there is one, that the app is up.
func (r *run) tellSession(again bool) {
	if r.joined != nil {
		ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
		defer cancel()
		r.joined.AppIsUp(ctx, again)
	}
}

// endAll stops the app and its sidecar or session. The app first finishes its in-flight work.
func (r *run) endAll(forced context.Context) error {
	if r.joined == nil {
		return r.supervisor.End(forced)
	}
	grace, cancel := context.WithTimeout(forced, cmp.Or(r.Grace, process.DefaultGrace))
	defer cancel()
	r.joined.Leave(grace)
	err := errors.Join(r.supervisor.End(forced), r.joined.Close(forced))
	<-r.sidecar.Done
	if r.unregister != nil {
		err = errors.Join(err, r.unregister())
	}
	return err
}

// joinedAnnouncer prints the status lines of an app that joins a cluster.
type joinedAnnouncer struct{ singleAnnouncer }

func (joinedAnnouncer) introduce(r *run, _ int) {
	r.stopCommand = "dapr stop " + r.AppID
	r.appPrefix, r.appStyle, r.sidecarPrefix = "== APP == ", "92;1", "== DAPR == "
	// restartApp keeps the first output, which belongs to the sidecar.
	r.outputs = append(r.outputs, &logs.Output{Console: r.console})
}

func (joinedAnnouncer) sidecarStarted(r *run, _ bool) {
	if len(r.Command) > 0 {
		r.say(r.Report.Info, "Starting the app. HTTP Port: %d. gRPC Port: %d", r.ports.http, r.ports.grpc)
		return
	}
	variables := []string{"APP_ID=" + r.AppID, fmt.Sprint("DAPR_HTTP_PORT=", r.ports.http), fmt.Sprint("DAPR_GRPC_PORT=", r.ports.grpc)}
	if r.FreeAppPort {
		variables = append(variables, r.PortEnv()...)
	} else if r.AppPort > 0 {
		variables = append(variables, fmt.Sprint("APP_PORT=", r.AppPort))
	}
	r.say(r.Report.Info, "Start the app with these variables: %s", strings.Join(append(variables, tokens(r.joined.App())...), " "))
}

func (v joinedAnnouncer) up(r *run, last bool) {
	if r.Background != nil {
		v.singleAnnouncer.up(r, last)
		return
	}
	r.say(r.Report.Success, "You're up and running! Press Ctrl-C to leave the cluster.")
}

func (v joinedAnnouncer) ended(r *run, result result, _ *stopRequest) {
	if result.complete {
		r.say(r.Report.Success, "Left the cluster")
		v.appEnded(r, result)
	}
}
