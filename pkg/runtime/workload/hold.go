package workload

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// maxHeld limits the calls that a sidecar holds.
	maxHeld = 1000
	// maxApps limits the apps for which it reports holds.
	maxApps = 100
	// maxTarget is the most bytes of the names of a target that wakes. Callers choose them, and found keeps them.
	maxTarget = 2048
	// probeEvery is the pause before each probe of an app for which calls wait, and probeTimeout limits a probe.
	probeEvery, probeTimeout = 200 * time.Millisecond, 3 * time.Second
	// foundFor is how long the sidecar remembers whether a target wakes.
	foundFor = 2 * time.Second
	// missedFor is how long Missed is reported. Workflow steps are tried again sooner.
	missedFor = 15 * time.Second
)

// AsleepError is the error of a call that was not sent, because its app has no replica. It has a gRPC status.
type AsleepError struct {
	s     *status.Status
	cause error // may be nil
}

func (e *AsleepError) Error() string { return e.s.Message() }

func (e *AsleepError) Unwrap() error { return e.cause }

// GRPCStatus returns a status after which no sidecar repeats a call by itself.
func (e *AsleepError) GRPCStatus() *status.Status { return e.s }

func asleep(code codes.Code, app schedulerapi.App, format string, args ...any) error {
	return &AsleepError{s: status.Newf(code, "the app %s in the namespace %s is asleep, and %s", app.AppID, app.Namespace, fmt.Sprintf(format, args...))}
}

// Hold is the state of one call in Await. All attempts of the call share it, so that they share the time limit. Use the
// zero value.
type Hold struct {
	app   schedulerapi.App
	until time.Time
}

// Waited reports whether Await has found the call's app asleep.
func (h *Hold) Waited() bool { return !h.until.IsZero() }

// Await is for a call that has found no replica, and has not been sent. If the call wakes an app, Await holds it until
// ready returns true, and then returns true: the caller tries again, and may call Await again. If it wakes none, Await
// returns false at once. An empty namespace is the sidecar's own. Any error is an *AsleepError.
//
// The calls of one target share their probes, so ready must depend only on the target.
func (t *Tracker) Await(ctx context.Context, h *Hold, target schedulerapi.WakeTarget, ready func(context.Context) bool) (woken bool, err error) {
	if t == nil || t.o.WakeTimeout <= 0 {
		return false, nil
	}
	target.Namespace = cmp.Or(target.Namespace, t.o.App.Namespace)
	if len(target.Namespace)+len(target.AppID)+len(target.ActorType) > maxTarget {
		return false, nil
	}
	key := fmt.Sprintf("%#v", target)
	if !h.Waited() {
		appID := t.find(ctx, key, target)
		if appID == "" {
			return false, nil
		}
		*h = Hold{app: schedulerapi.App{Namespace: target.Namespace, AppID: appID}, until: time.Now().Add(t.o.WakeTimeout)}
	}
	release, err := admission.Hold(ctx, "the app "+h.app.AppID, "call again when it is awake")
	if err != nil {
		return false, &AsleepError{s: status.Convert(err), cause: err}
	}
	defer release()
	if !t.enter(h.app) {
		return false, asleep(codes.ResourceExhausted, h.app, "this sidecar holds as many calls as it can, %d for at most %d apps: call again later", maxHeld, maxApps)
	}
	defer t.leave(h.app)
	limit := time.After(time.Until(h.until))
	for {
		probed := t.shared.DoChan("probe "+key, func() (any, error) {
			time.Sleep(probeEvery) // the calls that come meanwhile join this probe
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
			defer cancel()
			return ready(ctx), nil
		})
		select {
		case result := <-probed:
			if result.Val.(bool) {
				return true, nil
			}
		case <-limit:
			return false, asleep(codes.DeadlineExceeded, h.app,
				"did not wake within %s: check its ScaledObject and its pods, or raise dapr.io/wake-timeout of the calling app", t.o.WakeTimeout)
		case <-ctx.Done():
			return false, asleep(status.FromContextError(ctx.Err()).Code(), h.app, "did not wake before the call ended: give the call a longer timeout")
		}
	}
}

// finding is a response of schedulerapi.FindWakeup.
type finding struct {
	appID string
	at    time.Time
}

// find returns the app that a call of the target wakes. It returns "" if there is none, or the scheduler does not say.
func (t *Tracker) find(ctx context.Context, key string, target schedulerapi.WakeTarget) string {
	if known, ok := t.found.Get(target); ok && time.Since(known.(finding).at) < foundFor {
		return known.(finding).appID
	}
	conn := t.o.Scheduler.Conn()
	if conn == nil {
		return ""
	}
	appID, _, _ := t.shared.Do("find "+key, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout)
		defer cancel()
		appID, _ := schedulerapi.FindWakeup(ctx, conn, t.o.App, target)
		t.found.Add(target, finding{appID, time.Now()})
		return appID, nil
	})
	return appID.(string)
}

// enter counts a held call, unless there are too many.
func (t *Tracker) enter(app schedulerapi.App) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.allHeld >= maxHeld || !t.admit(app) {
		return false
	}
	t.held[app]++
	t.allHeld++
	return true
}

func (t *Tracker) leave(app schedulerapi.App) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.allHeld--
	if t.held[app]--; t.held[app] == 0 {
		delete(t.held, app)
	}
}

// admit reports whether there is room for a hold of an app. The first one is reported at once. The caller holds mu.
func (t *Tracker) admit(app schedulerapi.App) bool {
	if t.held[app] > 0 || time.Now().Before(t.missed[app]) {
		return true
	}
	t.forgetMissed()
	if len(t.held)+len(t.missed) >= maxApps {
		return false
	}
	goroutine.Wake(t.urgent)
	return true
}

// Missed says that a step of a workflow has found no replica of another app in this namespace. Its sender repeats the
// step, and calls Missed each time. All such steps of one app count as one hold.
func (t *Tracker) Missed(appID string) {
	if t == nil || !schedulerapi.IsName(appID) { // the scheduler would refuse the whole report
		return
	}
	app := schedulerapi.App{Namespace: t.o.App.Namespace, AppID: appID}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.admit(app) {
		t.missed[app] = time.Now().Add(missedFor)
	}
}

// forgetMissed removes what has expired. The caller holds mu.
func (t *Tracker) forgetMissed() {
	now := time.Now()
	maps.DeleteFunc(t.missed, func(_ schedulerapi.App, until time.Time) bool { return !now.Before(until) })
}

// holds returns what waits for other apps, sorted.
func (t *Tracker) holds() []schedulerapi.HeldWork {
	steps := make(map[schedulerapi.App]int)
	for _, backlog := range t.backlogs {
		for appID, n := range backlog() {
			steps[schedulerapi.App{Namespace: t.o.App.Namespace, AppID: appID}] += n
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgetMissed()
	counts := maps.Clone(t.held)
	for app := range t.missed {
		counts[app] += max(steps[app], 1)
		delete(steps, app)
	}
	for app, n := range steps {
		if schedulerapi.IsName(app.AppID) && (counts[app] > 0 || len(counts) < maxApps) {
			counts[app] += n
		}
	}
	var all []schedulerapi.HeldWork
	for app, n := range counts {
		all = append(all, schedulerapi.HeldWork{Namespace: app.Namespace, AppID: app.AppID, Count: n})
	}
	slices.SortFunc(all, func(a, b schedulerapi.HeldWork) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.AppID, b.AppID))
	})
	return all
}
