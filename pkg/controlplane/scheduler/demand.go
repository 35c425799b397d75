package scheduler

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// scalersReturn is how long autoscalers have to query a new leader, which treats all apps as watched until then.
const scalersReturn = 2 * time.Minute

var errNoReportsYet = status.Error(codes.Unavailable, "the scheduler's leader is new, and waits for the reports of sidecars; ask again in a few seconds")

// Demand returns the calls about the demand of apps. Options.Authorize applies only to reports.
func (s *Scheduler) Demand() schedulerapi.DemandServer { return demands{s} }

// Watched reports whether an autoscaler follows an app's demand. It does not block.
func (s *Scheduler) Watched(namespace, appID string) bool {
	e := s.current()
	if e == nil || !e.isLoaded() {
		return s.options.HasScaler
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.watched(appKey{namespace, appID}, e.sweep())
}

func (e *engine) watched(key appKey, now time.Time) bool {
	_, queried := e.queried[key]
	waits := e.apps[key] != nil && e.apps[key].waiters > 0
	return queried || waits || e.hasScaler && now.Sub(e.loadedAt) < scalersReturn
}

type demands struct{ *Scheduler }

func (s demands) Report(ctx context.Context, r schedulerapi.Report) (schedulerapi.ReportAnswer, error) {
	if err := r.Validate(); err != nil {
		return schedulerapi.ReportAnswer{}, status.Error(codes.InvalidArgument, err.Error())
	}
	if err := s.authorize(ctx, r.Namespace, r.AppID); err != nil {
		return schedulerapi.ReportAnswer{}, err
	}
	e, err := s.serving(ctx)
	if err != nil {
		return schedulerapi.ReportAnswer{}, err
	}
	if r.Holds, err = s.permittedHolds(ctx, r); err != nil {
		return schedulerapi.ReportAnswer{}, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return schedulerapi.ReportAnswer{Full: e.space.full(r.Namespace)}, e.setReport(r, e.sweep())
}

// permittedHolds lets an app wake any app of its namespace, as a call of an activity does. It wakes an app of
// another namespace only if that has opted in.
func (s demands) permittedHolds(ctx context.Context, r schedulerapi.Report) (holds []schedulerapi.HeldWork, _ error) {
	for _, h := range r.Holds {
		permitted := h.Namespace == r.Namespace
		if !permitted && s.options.WakesOnCall != nil && s.Watched(h.Namespace, h.AppID) {
			var err error
			if permitted, err = s.options.WakesOnCall(ctx, h.Namespace, h.AppID); err != nil {
				return nil, status.Error(codes.Unavailable, status.Convert(err).Message())
			}
		}
		if permitted && h.Count > 0 {
			holds = append(holds, h)
		}
	}
	return holds, nil
}

func (s demands) List(ctx context.Context, namespace string) ([]schedulerapi.AppDemand, error) {
	e, err := s.serving(ctx)
	if err != nil {
		return nil, err
	}
	return e.demands(namespace), nil
}

// demands returns the apps of a namespace, or of all for "", in order.
func (e *engine) demands(namespace string) (all []schedulerapi.AppDemand) {
	e.mu.Lock()
	now := e.sweep()
	for key, a := range e.apps {
		if namespace == "" || namespace == key.namespace {
			d := a.demand()
			d.Watched = e.watched(key, now)
			all = append(all, d)
		}
	}
	e.mu.Unlock()
	slices.SortFunc(all, func(a, b schedulerapi.AppDemand) int {
		return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.AppID, b.AppID))
	})
	return all
}

func (s demands) Get(ctx context.Context, q schedulerapi.DemandQuery) (schedulerapi.DemandState, error) {
	if !schedulerapi.IsName(q.Namespace) || !schedulerapi.IsName(q.AppID) {
		return schedulerapi.DemandState{}, status.Errorf(codes.InvalidArgument, "namespace and appID must each have 1 to %d bytes", schedulerapi.MaxName)
	}
	e, err := s.serving(ctx)
	if err != nil {
		return schedulerapi.DemandState{}, err
	}
	defer e.addWaiter(appKey{q.Namespace, q.AppID})()
	for {
		d, now, changed := e.currentDemand(appKey{q.Namespace, q.AppID})
		wakes := e.mustWake(ctx, appKey{q.Namespace, q.AppID})
		switch {
		case wakes || d.Active(now.Add(q.WakeBefore)):
			return schedulerapi.DemandState{Work: d.Work(), Active: true}, nil
		case !q.UntilActive && now.Sub(e.loadedAt) < schedulerapi.ReportLifetime:
			return schedulerapi.DemandState{}, errNoReportsYet
		case !q.UntilActive:
			return schedulerapi.DemandState{}, nil
		}
		var wake time.Time
		if !d.NextDue.IsZero() {
			wake = d.NextDue.Add(-q.WakeBefore)
		}
		if err := e.await(ctx, changed, wake); err != nil {
			return schedulerapi.DemandState{}, err
		}
	}
}

// addWaiter keeps an app in memory until the returned function is called, and then notes that it is watched.
func (e *engine) addWaiter(key appKey) (remove func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	a := e.app(key)
	a.waiters++
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		a.waiters--
		e.noteQuery(a, e.clock.Now())
		e.tidyApp(a)
	}
}

// currentDemand returns the demand of an app that has a waiter. changed is closed by the next app.notify.
func (e *engine) currentDemand(key appKey) (_ schedulerapi.AppDemand, now time.Time, changed <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now = e.sweep()
	a := e.apps[key]
	if a.changed == nil {
		a.changed = make(chan struct{})
	}
	return a.demand(), now, a.changed
}

// await returns nil when changed is closed, or at a time that is not zero.
func (e *engine) await(ctx context.Context, changed <-chan struct{}, until time.Time) error {
	var timeout <-chan time.Time
	if !until.IsZero() {
		timer := e.clock.NewTimer(until.Sub(e.clock.Now()))
		defer timer.Stop()
		timeout = timer.C()
	}
	select {
	case <-changed:
	case <-timeout:
	case <-e.stopped:
		return errNotServing
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
	return nil
}
