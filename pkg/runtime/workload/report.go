package workload

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// interval is the time between two samples of a busy sidecar.
	interval = time.Second
	// callTimeout limits a call of the scheduler.
	callTimeout = 2 * time.Second
	// askTimeout is how long a call of the app waits for a response of the scheduler, before it goes on without one.
	askTimeout = 500 * time.Millisecond
)

// Run reports until ctx ends, and then withdraws the last report. It has a timer only while the sidecar is busy.
func (t *Tracker) Run(ctx context.Context) {
	if t == nil {
		return
	}
	asked := false
	for ctx.Err() == nil {
		began := t.began
		var next <-chan time.Time
		again := t.report(ctx, asked)
		asked = false
		if announceAgain := t.announce(ctx); again || announceAgain {
			began, next = nil, time.After(interval)
		}
		select {
		case <-ctx.Done():
		case <-next:
		case <-began:
		case <-t.urgent:
		case <-t.asked:
			asked = true
		case <-t.o.Scheduler.Reconnected():
			t.startOver()
		}
	}
	t.withdraw(context.WithoutCancel(ctx))
}

// startOver is for a scheduler that may be another one, or may have been restarted.
func (t *Tracker) startOver() {
	t.refused = false
	t.unsure = t.unsure || busy(t.last)
	t.mu.Lock()
	t.announced = false
	t.mu.Unlock()
}

func busy(r schedulerapi.Report) bool { return r.Queued+r.Running > 0 }

// report sends a sample if the scheduler needs it, or if always is set. It returns whether another sample must follow.
// Without a scheduler that takes reports, none must, because a new connection starts Run again.
func (t *Tracker) report(ctx context.Context, always bool) (again bool) {
	conn := t.o.Scheduler.Conn()
	if t.refused || conn == nil {
		t.setQuota("")
		return false
	}
	r := t.sample()
	changed := r.Queued != t.last.Queued || r.Running != t.last.Running || !slices.Equal(r.Holds, t.last.Holds)
	expiresSoon := busy(r) && time.Since(t.lastAt) >= schedulerapi.ReportLifetime/3
	if always || changed || expiresSoon || t.unsure {
		t.send(ctx, conn, r)
	}
	return !t.refused && (busy(r) || t.unsure)
}

// sample returns the current work.
func (t *Tracker) sample() schedulerapi.Report {
	if t.touched.Swap(false) {
		t.activeAt = time.Now()
	}
	r := t.empty()
	r.Running = int(t.running.Load())
	r.Holds = t.holds()
	for _, load := range t.sources {
		queued, running := load()
		r.Queued += queued
		r.Running += running
	}
	// Work may begin and end between two samples. And what is held would be lost, or delayed, without this sidecar.
	if recent := time.Since(t.activeAt) < interval; !busy(r) && (recent || len(r.Holds) > 0) {
		r.Running = 1
	}
	return r
}

func (t *Tracker) empty() schedulerapi.Report {
	return schedulerapi.Report{Namespace: t.o.App.Namespace, AppID: t.o.App.AppID, Sidecar: t.o.Sidecar}
}

// send sends a report.
func (t *Tracker) send(ctx context.Context, conn grpc.ClientConnInterface, r schedulerapi.Report) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := schedulerapi.SendReport(ctx, conn, r)
	t.setQuota(response.Full)
	t.unsure = err != nil
	switch {
	case err == nil:
		t.last, t.lastAt = r, time.Now()
	case !temporary(err):
		t.refused = true
		if !capability.Demand.Missing(err) {
			t.o.Log.Warn("an autoscaler does not see this sidecar's work, because the scheduler has refused its report: " + status.Convert(err).Message())
		}
	}
}

// temporary reports whether the same call of the same scheduler may succeed later.
func temporary(err error) bool {
	code := status.Code(err)
	return code != codes.Unimplemented && code != codes.InvalidArgument && code != codes.PermissionDenied
}

// withdraw reports zero, so that the scheduler need not wait until the last report expires.
func (t *Tracker) withdraw(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	mayCount := busy(t.last) || t.unsure
	if conn := t.o.Scheduler.Conn(); conn != nil && mayCount && !t.refused {
		t.send(ctx, conn, t.empty())
	}
}

// AddActorTypes says that the app hosts these types. They are never taken back, because an app gives up all its types
// before it sleeps.
func (t *Tracker) AddActorTypes(types []string) {
	if t == nil || !t.o.WakeOnCall {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(t.actorTypes, types))))
	if len(all) > len(t.actorTypes) {
		t.actorTypes, t.announced = all, false
		goroutine.Wake(t.urgent)
	}
}

// announce tells the scheduler whether calls wake the app, unless it knows. A sidecar says so also if they do not,
// because an earlier version of the app may have said otherwise. It returns whether it must try again.
func (t *Tracker) announce(ctx context.Context) (again bool) {
	conn := t.o.Scheduler.Conn()
	if conn == nil || t.o.Holder {
		return false
	}
	t.mu.Lock()
	a := schedulerapi.Announcement{App: t.o.App, OnCall: t.o.WakeOnCall, ActorTypes: t.actorTypes}
	known := t.announced
	t.announced = true
	t.mu.Unlock()
	if known {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := schedulerapi.Announce(ctx, conn, a)
	switch {
	case err == nil:
	case temporary(err) && status.Code(err) != codes.ResourceExhausted:
		t.mu.Lock()
		t.announced = false
		t.mu.Unlock()
		return true
	case a.OnCall && capability.Wakeup.Missing(err):
		t.o.Log.Warn("calls do not wake this app, because its scheduler has no scaler: --wake-on-call needs the control plane of this release in a cluster")
	case a.OnCall:
		t.o.Log.Warn("calls may not wake this app: " + status.Convert(err).Message())
	}
	return false
}
