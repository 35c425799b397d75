package runner

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/internal/apps/inactiveapps"
)

// announceAbsence tells other commands that an app of a run file has no sidecar, until withdraw is called. startCtx is
// canceled with ctx, or when another command requests the app's start.
func (t *together) announceAbsence(ctx context.Context, o *RunOptions, a inactiveapps.App) (startCtx context.Context, withdraw func()) {
	if t.runFile == "" {
		return ctx, func() {}
	}
	a.ID, a.RunFile = o.AppID, t.runFile
	a.CLIPID = os.Getpid()
	a.Replica = o.replica.number
	for _, variable := range o.Env {
		if value, ok := strings.CutPrefix(variable, "NAMESPACE="); ok {
			a.Namespace = value
		}
	}
	startCtx, withdraw, err := inactiveapps.Announce(ctx, o.Layout.Instances(), a)
	if err != nil {
		t.console.Say(t.Report.Warning, "%s: the dashboard cannot show or start this app: %v", o.AppID, err)
		return ctx, func() {}
	}
	return startCtx, withdraw
}

// announceWait tells other commands that an app is waiting for its dependencies, until withdraw is called.
func (t *together) announceWait(m *member) (withdraw func()) {
	wait := inactiveapps.App{WaitsFor: slices.Sorted(maps.Keys(m.options.DependsOn)), WaitsSince: time.Now()}
	_, withdraw = t.announceAbsence(m.stopCtx, &m.options, wait)
	return withdraw
}

// startOnRequest restarts an app that has exited whenever its restart policy or another command requests it, until over
// is canceled. It uses the options of the first start, and returns the app's last member, which may still run.
func (t *together) startOnRequest(ctx, over context.Context, index int, finish func()) *member {
	for m := t.members[index]; ; {
		select {
		case <-m.ended:
		case <-over.Done():
		}
		if over.Err() != nil {
			return m
		}
		last := m
		if !last.restarts {
			startCtx, withdraw := t.announceAbsence(over, &m.options, inactiveapps.App{Stopped: m.stopped, ExitCode: m.result.code, Broken: m.result.err != nil})
			<-startCtx.Done()
			withdraw()
			if over.Err() != nil {
				return m
			}
			t.running.Add(1) // an app that its policy restarts is still counted as running
		}
		m = newMember(ctx, m.options, ports{})
		m.again, m.options.DependsOn = true, nil
		wanted := m.options
		if last.restarts { // clients keep using the ports that they know
			m.crashes, m.cause = last.crashes, last.result.sidecarCrash
			wanted.HTTPPort, wanted.GRPCPort = last.ports.http, last.ports.grpc
		}
		reserved, err := reservePorts([]RunOptions{wanted})
		if err != nil {
			if t.running.Add(-1) == 0 {
				finish()
			}
			t.announcer.notStarted(m.options.displayName(), err)
			m.result = result{code: 1, err: err}
			close(m.ended)
			continue
		}
		m.ports = reserved[0]
		close(m.turn)
		close(m.up) // the start of all apps is reported once
		go t.live(m, index, finish)
	}
}
