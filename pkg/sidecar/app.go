package sidecar

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
	"github.com/hyperdapr/dapr/pkg/sidecar/storemove"
)

// newApp returns the connection to the app, or nil if the app takes no calls.
func (s *Sidecar) newApp() (*app.Channel, error) {
	o := s.o
	if o.AppPort == 0 {
		return nil, nil //nolint:nilnil // an app is optional
	}
	if s.sessions.IsHolder() {
		return s.sessions.HolderApp(), nil
	}
	s.ready.Set(health.TargetApp, fmt.Sprintf("not listening on port %d yet", o.AppPort))
	options := s.appOptions()
	options.Work = s.work
	options.MayBeProxied = o.restartCheck == app.CheckPeriodically
	options.Dial = o.appDialer()
	options.IsSupervised = s.lookupEnv.get("DAPR_APP_OWNER_PID") != ""
	if o.takenPortFile != "" {
		options.PortIsTaken = func() bool {
			_, err := os.Stat(o.takenPortFile)
			return err == nil
		}
		if options.PortIsTaken() {
			s.ready.Set(health.TargetApp, fmt.Sprintf("a program already listened on port %d before the app was started", o.AppPort))
		}
	}
	if o.AppHealthCheck {
		options.Health = &app.HealthOptions{
			Path: o.AppHealthPath, Interval: o.AppHealthInterval, Timeout: o.AppHealthTimeout, Threshold: o.AppHealthThreshold,
			Observe: countProbes(s.metrics, options.Protocol),
		}
	}
	channel, err := app.New(options)
	if err != nil {
		return nil, err
	}
	s.symptoms.AddSource(s.wrongAppProtocol)
	s.symptoms.AddSource(s.lastingAppOutage)
	s.symptoms.SetAppIsDown(func() bool { return s.appOutage.Load() != nil })
	return channel, s.drain.gate.Guard(channel)
}

// wrongAppProtocol reports an app port that speaks another protocol than --app-protocol says.
func (s *Sidecar) wrongAppProtocol(ctx context.Context) []symptom.Symptom {
	err := s.app.ProtocolMismatch(ctx)
	if err == nil {
		return nil
	}
	subject := symptom.Subject{Kind: symptom.Protocol, Name: string(s.app.Protocol())}
	return []symptom.Symptom{{Subject: subject, Error: err.Error(), Last: time.Now()}}
}

// appOptions describes the app, without its health checks.
func (s *Sidecar) appOptions() app.Options {
	o := s.o
	return app.Options{
		Protocol: app.Protocol(o.AppProtocol), Host: o.AppChannelAddress, Port: o.AppPort, MaxConcurrency: o.AppMaxConcurrency,
		Token: o.AppAPIToken, MaxBodySize: o.messageLimit(), Observe: s.observeAppCall, ObserveRPC: s.observeAppRPC, Logger: s.log,
	}
}

// observeAppCall records a call to an HTTP app.
func (s *Sidecar) observeAppCall(req *app.Request, resp *app.Response, took time.Duration) {
	metrics := s.servers.appMetrics.Load()
	if metrics == nil {
		return
	}
	received := int64(len(resp.Data))
	if resp.Body != nil {
		received, _ = strconv.ParseInt(resp.Header.Get("Content-Length"), 10, 64)
	}
	metrics.ObserveAppCall(httpapi.AppCall{
		Method: cmp.Or(req.Verb, http.MethodPost), Path: "/" + strings.TrimPrefix(req.Path, "/"), Status: resp.Status,
		Sent: req.ContentLength, Received: received, Duration: took,
	})
}

// observeAppRPC records a call to a gRPC app.
func (s *Sidecar) observeAppRPC(method string, request, response any, err error, start time.Time) {
	if s.servers.appMetrics.Load() != nil {
		s.servers.grpcMetrics.ObserveAppCall(method, request, response, err, start)
	}
}

// receive lets the blocks receive events whenever the app can take them, until ctx ends.
// After the end of ending, the app has the grace period to respond to the running ones.
func (s *Sidecar) receive(ctx, ending context.Context) error {
	receivers := s.blocks
	switch {
	case s.kept != nil:
		return nil
	case s.app == nil: // events can still go to actors and workflows
		receivers = []block.Block{s.events}
	}
	// Events would use up their retries, because the store refuses the calls of their handlers.
	each(s.blocks, func(g *storemove.Guard) { g.WaitImport(ctx) })
	for s.ready.WaitApp(ctx, true) == nil && ctx.Err() == nil {
		healthy, pause := context.WithCancel(ctx)
		var group sync.WaitGroup
		each(receivers, func(b block.Receiver) { group.Go(func() { b.Receive(healthy) }) })
		_ = s.ready.WaitApp(ctx, false) // it only fails when ctx has ended
		pause()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			group.Wait()
		}()
		select {
		case <-ended:
		case <-afterEnd(ending, s.o.GracefulShutdown):
			return fmt.Errorf("events were cut off, because the app took longer than the %s for a graceful end", s.o.GracefulShutdown)
		}
	}
	return nil
}

// afterEnd returns a channel that is closed some time after the context has ended.
func afterEnd(ctx context.Context, wait time.Duration) <-chan struct{} {
	c := make(chan struct{})
	context.AfterFunc(ctx, func() { time.AfterFunc(wait, func() { close(c) }) })
	return c
}
