// Package service provides what all control plane services share: common flags,
// the logger, the metrics and healthz servers, signals and exit codes. A service
// adds its own flags and one function:
//
//	func Main(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error {
//		return service.Run(ctx, service.Options{
//			Name: "placement", Args: args, Env: env, Stdout: stdout, Stderr: stderr,
//		}, func(fs *pflag.FlagSet) service.Body {
//			port := service.Port(fs, "port", 50005, "port of the gRPC server")
//			return func(ctx context.Context, p *service.Process) error {
//				l, err := freeport.Listen("", *port, "--port")
//				if err != nil {
//					return err
//				}
//				server := grpc.NewServer()
//				p.Ready()
//				return service.ServeGRPC(ctx, l, server)
//			}
//		})
//	}
//
// The context of the Body ends with the first SIGINT or SIGTERM. The Body then
// finishes its work and returns. Metrics and healthz are served until it returns;
// healthz responds with "not ready" meanwhile. A second signal ends Run at once.
package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/system/signals"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// LookupEnv reads one environment variable, as os.LookupEnv does.
type LookupEnv func(name string) (string, bool)

// Get returns the value of the variable, or "" when it is not set.
func (l LookupEnv) Get(name string) string {
	v, _ := l(name)
	return v
}

// Options describe a service. NotAvailable and About are optional.
type Options struct {
	// Name is the name of the service, such as "sentry". Log lines have the scope
	// dapr.NAME.
	Name string
	// About is the first line of the help.
	About string
	// NotAvailable lists flags that are accepted but have no effect yet. Setting one
	// logs a warning.
	NotAvailable []string

	Args           []string
	Env            LookupEnv
	Stdout, Stderr io.Writer
}

// Body runs a service. It returns after the context has ended and running calls
// have finished, or earlier with an error that ends the process.
type Body func(ctx context.Context, p *Process) error

// Process is what Run passes to a Body.
type Process struct {
	// Log has the scope dapr.NAME.
	Log *slog.Logger
	// Metrics is where the service registers its collectors.
	Metrics *telemetry.Metrics
	// Health decides how /healthz responds.
	Health *Health
	Env    LookupEnv
	// Address is where /healthz and the handlers of Handle are served.
	Address net.Addr

	name string
	mux  *http.ServeMux
}

// Ready marks the service as started: /healthz may respond with 200 from now on.
func (p *Process) Ready() { p.Health.Set(p.name, "") }

// Handle adds a handler, such as one for "GET /placement/state", to the port of
// /healthz.
func (p *Process) Handle(pattern string, h http.Handler) { p.mux.Handle(pattern, h) }

// Run runs a service: it parses the flags, calls the Body, and returns when the
// Body returns or a second signal arrives. define adds the flags of the service to
// fs and returns the Body. Run has already printed the error that it returns; use
// ExitCode for the exit code.
func Run(ctx context.Context, o Options, define func(fs *pflag.FlagSet) Body) error {
	c, body, err := parse(o, define)
	var response *responseError
	switch {
	case errors.As(err, &response):
		_, err := io.WriteString(o.Stdout, response.text)
		return err
	case err != nil:
		fmt.Fprintf(o.Stderr, "%s: %v\n", o.Name, err)
		return err
	}

	outputs, err := c.logs.Open(o.Stdout, o.Stderr)
	if err != nil {
		fmt.Fprintf(o.Stderr, "%s: %v\n", o.Name, err)
		return err
	}
	defer outputs.Close()
	o.Stdout = outputs
	log := telemetry.NewLogger(o.Stdout, telemetry.LogOptions{Level: c.level, JSON: c.logAsJSON, TimeFormat: c.logs.TimeFormat, Version: version.Version()})
	log = telemetry.Scope(log, "dapr."+o.Name)
	log.Info(fmt.Sprintf("Starting Dapr %s -- version %s -- commit %s", o.Name, version.Version(), version.Commit()))
	for _, w := range c.warnings {
		log.Warn(w)
	}

	sig, stop := signals.Notify(ctx)
	defer stop()
	done := make(chan error, 1)
	go func() { done <- c.serve(sig.Stop, o, body, log) }()
	select {
	case err = <-done:
	case <-sig.Forced.Done():
		if err = context.Cause(sig.Forced); !errors.Is(err, signals.ErrForced) {
			err = <-done
		}
	}
	var usage *UsageError
	switch {
	case errors.As(err, &usage):
		fmt.Fprintf(o.Stderr, "%s: %v\n", o.Name, err)
	case err != nil:
		telemetry.Fatal(log, err.Error())
	default:
		log.Info("Dapr " + o.Name + " stopped")
	}
	return err
}

// serve runs the Body and, as long as it runs, the metrics and healthz servers.
func (c *flags) serve(ctx context.Context, o Options, body Body, log *slog.Logger) error {
	p := &Process{
		Log: log, Metrics: telemetry.NewMetrics(""), Health: &Health{}, Env: o.Env,
		name: o.Name, mux: http.NewServeMux(),
	}
	p.Health.Set(o.Name, "starting")
	p.Handle("GET /healthz", p.Health)
	p.Metrics.MustRegister(p.Health.gauge(o.Name))

	servers, err := c.bind(p)
	if err != nil {
		return err
	}
	// The servers stop after the Body, so that probes and metrics work until then.
	serving, endServers := context.WithCancel(context.WithoutCancel(ctx))
	defer endServers()
	running, endBody := context.WithCancel(ctx)
	defer endBody()

	var g errgroup.Group
	for _, s := range servers {
		g.Go(func() error {
			defer endBody() // a failed server ends the service
			return ServeHTTP(serving, s.listener, s.handler)
		})
	}
	stopping := context.AfterFunc(running, func() { p.Health.Set(o.Name, "stopping") })
	defer stopping()
	g.Go(func() error {
		defer endServers()
		err := body(running, p)
		if running.Err() != nil && errors.Is(err, context.Canceled) {
			return nil // the end was requested
		}
		return err
	})
	return g.Wait()
}

type server struct {
	listener net.Listener
	handler  http.Handler
}

// bind opens the ports of the metrics and healthz servers. It runs before the Body,
// so that a port in use is reported first.
func (c *flags) bind(p *Process) (servers []server, err error) {
	defer func() {
		if err != nil {
			for _, s := range servers {
				err = errors.Join(err, s.listener.Close())
			}
		}
	}()
	l, err := freeport.Listen(c.healthzAddress, c.healthzPort, "--healthz-port")
	if err != nil {
		return servers, err
	}
	p.Address = l.Addr()
	servers = append(servers, server{l, p.mux})
	p.Log.Info(fmt.Sprintf("healthz server is listening on %s", l.Addr()))
	if !c.enableMetrics {
		return servers, nil
	}
	l, err = freeport.Listen(c.metricsAddress, c.metricsPort, "--metrics-port")
	if errors.Is(err, freeport.ErrInUse) && !c.metricsPortGiven {
		// The default port was not requested explicitly, so several services on one
		// machine may share the default: take a free port instead.
		p.Log.Warn(fmt.Sprintf("metrics are not on the default port: %v", err))
		l, err = freeport.Listen(c.metricsAddress, 0, "--metrics-port")
	}
	if err != nil {
		return servers, err
	}
	servers = append(servers, server{l, p.Metrics.Handler()})
	p.Log.Info(fmt.Sprintf("metrics server started on %s/", l.Addr()))
	return servers, nil
}
