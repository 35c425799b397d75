package runner

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"

	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// PrivateSidecar is a sidecar without an app, which only the command that has started it can call.
type PrivateSidecar struct {
	run     *run
	session *process.Session
}

// StartPrivateSidecar starts a sidecar with the identity, the resources and the scheduler that Run would give it, and
// with o.Isolation.Args. The sidecar has a random API token and free loopback ports, and writes no log files. warn gets
// its warnings and errors. Its components may still be opening. The caller must call Stop after a success.
func StartPrivateSidecar(ctx context.Context, o RunOptions, warn func(format string, args ...any)) (*PrivateSidecar, error) {
	o = RunOptions{
		Layout: o.Layout, Daprd: o.Daprd, Watchdog: o.Watchdog, Env: o.Env, Dir: o.ComponentDir(), Key: o.Key,
		AppID: o.AppID, Config: o.Config, ResourcesPaths: o.ResourcesPaths, NoLocalRedis: o.NoLocalRedis,
		SchedulerHostAddress: o.SchedulerHostAddress, NoScheduler: o.NoScheduler,
		Isolation: Isolation{Args: o.Isolation.Args}, ListenAddresses: "127.0.0.1", LogLevel: "warn", LogAsJSON: true, noLogs: true,
	}
	if err := o.Complete(); err != nil {
		return nil, err
	}
	session, ports, err := prepare([]RunOptions{o})
	if err != nil {
		return nil, err
	}
	defer func() { _ = closePorts(ports) }() // a sidecar that has started has its own copies
	r, err := newRun(o, Streams{Report: warnings(warn)}, ports[0], session, new(logs.Console))
	if err != nil {
		return nil, errors.Join(err, session.Close())
	}
	s := &PrivateSidecar{run: r, session: session}
	if err := s.start(ctx); err != nil {
		return nil, errors.Join(err, s.end(ctx))
	}
	return s, nil
}

func (s *PrivateSidecar) start(ctx context.Context) error {
	r := s.run
	r.services.Info = r.warn // the user must learn that the embedded Redis has replaced a server
	for _, step := range []func(context.Context) error{r.services.Start, r.offerHosting, r.installDrivers} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	// The local service outlives the sidecar, so the token stays out of the environment that both share.
	r.api.Token = rand.Text()
	r.services.SidecarEnv = append(r.services.SidecarEnv, "DAPR_API_TOKEN="+r.api.Token)
	out := &logs.Output{Console: r.console, Screen: io.Discard, Log: io.Discard, Merged: io.Discard, Filter: logs.HideAll}
	out.OnLine = func(line string) {
		entry := struct{ Level, Msg string }{Msg: line}
		_ = json.Unmarshal([]byte(line), &entry) // a panic is not JSON, and stays as it is
		r.lastLine.Store(&entry.Msg)
		if entry.Level != "fatal" { // the error about the sidecar's end has that line
			r.say(r.Report.Warning, "Sidecar: %s", entry.Msg)
		}
	}
	r.outputs = append(r.outputs, out)
	if err := r.launchSidecar(out); err != nil {
		return err
	}
	_, err := r.awaitSidecar(ctx)
	return err
}

// Client returns a client that has the sidecar's API token.
func (s *PrivateSidecar) Client() sidecarapi.Client { return s.run.api }

// Stop ends the sidecar. If the sidecar has ended by itself, the error says how.
func (s *PrivateSidecar) Stop(ctx context.Context) error {
	if _, _, err := s.run.api.Outbound(ctx); err != nil {
		s.run.sidecar.Drain() // the connections of a killed process break before its exit is known
	}
	var crash error
	if s.run.sidecar.Ended() {
		crash = s.run.sidecarEnded("unexpectedly")
	}
	return errors.Join(crash, s.end(ctx))
}

func (s *PrivateSidecar) end(ctx context.Context) error {
	err := s.run.supervisor.End(ctx)
	s.run.drain()
	return errors.Join(err, s.run.close(), s.session.Close())
}
