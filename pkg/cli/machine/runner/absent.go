package runner

import (
	"context"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// describe adds to a note which app and run it is about.
func (t *together) describe(o *RunOptions, a apps.Inactive) apps.Inactive {
	a.ID = o.AppID
	a.Namespace = o.namespace()
	a.Replica = o.replica.number
	a.RunFile = t.runFile
	a.CLIPID = os.Getpid()
	return a
}

// absence returns the note of a member that has ended.
func (m *member) absence() apps.Inactive {
	return apps.Inactive{Stopped: m.stopped, ExitCode: m.result.code, Broken: m.result.err != nil, Restarts: m.restarts(), History: m.history}
}

// announceAbsence tells other commands that an app of a run file has no sidecar, until withdraw is called. asked is
// canceled with ctx, or by the request of another command, as in apps.AnnounceInactive.
func (t *together) announceAbsence(ctx context.Context, o *RunOptions, a apps.Inactive) (asked context.Context, withdraw func()) {
	if t.runFile == "" {
		return ctx, func() {}
	}
	asked, withdraw, err := apps.AnnounceInactive(ctx, o.Layout.Instances(), t.describe(o, a))
	if err != nil {
		t.console.Say(t.Report.Warning, "%s: the dashboard cannot show or start this app: %v", o.AppID, err)
		return ctx, func() {}
	}
	return asked, withdraw
}

// announceWait tells other commands that an app is waiting for its dependencies, until withdraw is called.
func (t *together) announceWait(m *member) (withdraw func()) {
	wait := apps.Inactive{WaitsFor: slices.Sorted(maps.Keys(m.options.DependsOn)), WaitsSince: time.Now()}
	_, withdraw = t.announceAbsence(m.stopCtx, &m.options, wait)
	return withdraw
}

// startOnRequest restarts an app that has ended whenever its restart policy or another command requests it, until over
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
		asked, withdraw := t.announceAbsence(over, &m.options, m.absence())
		if m.restarts() {
			backoff.Sleep(asked, m.restartDelay)
		} else {
			<-asked.Done()
		}
		wasAsked := asked.Err() != nil
		mustStop := apps.AskedToStop(asked)
		withdraw()
		switch {
		case over.Err() != nil:
			return m
		case mustStop:
			m = t.cancelRestart(ctx, m, finish)
			continue
		case !m.restarts():
			t.running.Add(1) // an app that its policy restarts is still counted as running
		}
		m = m.successor(ctx, wasAsked)
		go t.live(m, index, finish)
	}
}

// cancelRestart stops an app that waits for its restart. It returns a member that has ended, in place of that start.
func (t *together) cancelRestart(ctx context.Context, m *member, finish func()) *member {
	if !m.restarts() {
		return m
	}
	next := m.successor(ctx, true)
	next.stopped = true
	close(next.ended)
	if t.running.Add(-1) == 0 {
		finish()
	}
	return next
}

// successor returns the next start of an app that has ended. wasAsked means that a user has requested it.
func (m *member) successor(ctx context.Context, wasAsked bool) *member {
	next := newMember(ctx, m.options, ports{})
	next.again = true
	next.options.DependsOn = nil
	if m.restarts() { // clients keep using the ports that they know
		next.cause = m.result.sidecarCrash
		next.ports.http = m.ports.http
		next.ports.grpc = m.ports.grpc
	}
	if !wasAsked {
		next.past = m.past
	}
	close(next.turn)
	if goroutine.IsClosed(m.up) {
		close(next.up) // the start of all apps is reported once
	}
	return next
}

// reserveAgain binds the ports of a member that follows another.
func (m *member) reserveAgain() error {
	wanted := m.options
	if m.ports.http > 0 {
		wanted.HTTPPort = m.ports.http
		wanted.GRPCPort = m.ports.grpc
	}
	reserved, err := reservePorts([]RunOptions{wanted})
	if err == nil {
		m.ports = reserved[0]
	}
	return err
}
