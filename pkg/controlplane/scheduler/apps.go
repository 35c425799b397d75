package scheduler

import (
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const (
	// maxReports limits the sidecars of one app that report work, and maxHolding the holds in all their reports.
	maxReports = 10_000
	maxHolding = 50_000
	// watchedFor is how long an app counts as watched after a query by an autoscaler, and maxWatched how many do.
	watchedFor = 10 * time.Minute
	maxWatched = 20_000
	// sweepEvery is how much later than its time a report may expire.
	sweepEvery = time.Second
)

type appKey struct{ namespace, id string }

// An app has the parts of one app's demand, and exists while there are any. The engine's lock guards all types in
// this file.
type app struct {
	appKey
	routes  map[*route]struct{}
	streams map[*stream]struct{}

	reports map[string]*report // by sidecar
	holding int                // the number of holds in those reports

	held      int // the holds that other apps report for this one
	heldSince time.Time

	wake wakeState

	waiters int           // calls that wait until the app is active
	changed chan struct{} // wakes the waiters; nil until one needs it
}

type report struct {
	schedulerapi.Report
	expires time.Time
}

// demand takes time in proportion to the app's routes and sidecars, regardless of the number of its jobs.
func (a *app) demand() schedulerapi.AppDemand {
	d := schedulerapi.AppDemand{Namespace: a.namespace, AppID: a.id, Held: a.held, Since: a.heldSince}
	for r := range a.routes {
		d.Waiting += r.waiting()
		d.Since = earlier(d.Since, r.oldest())
		d.NextDue = earlier(d.NextDue, r.future.first())
	}
	for s := range a.streams {
		d.Running += len(s.unanswered)
		d.Unreported = d.Unreported || s.sidecar == ""
	}
	for _, r := range a.reports {
		d.Queued += r.Queued
		d.Running += r.Running
	}
	return d
}

// earlier returns the due time of a job, which may be nil, if t is zero or later.
func earlier(t time.Time, job *entry) time.Time {
	if job != nil && (t.IsZero() || job.due.time().Before(t)) {
		return job.due.time()
	}
	return t
}

// notify wakes the app's waiters. It must follow each change that can make an idle app active, or do so sooner.
func (a *app) notify() {
	if a.changed != nil {
		close(a.changed)
		a.changed = nil
	}
}

func (e *engine) app(key appKey) *app {
	a := e.apps[key]
	if a == nil {
		key = appKey{strings.Clone(key.namespace), strings.Clone(key.id)} // they may share their memory with a job's data
		a = &app{appKey: key, routes: map[*route]struct{}{}, streams: map[*stream]struct{}{}, reports: map[string]*report{}}
		e.apps[key] = a
	}
	return a
}

func (e *engine) tidyApp(a *app) {
	_, queried := e.queried[a.appKey]
	if !queried && len(a.routes)+len(a.streams)+len(a.reports)+a.held+a.waiters == 0 {
		delete(e.apps, a.appKey)
	}
}

// assign makes the jobs of a route the demand of an app.
func (e *engine) assign(r *route, a *app) {
	if old := r.app; old != nil && old != a {
		delete(old.routes, r)
		e.tidyApp(old)
	}
	r.app, a.routes[r] = a, struct{}{}
	a.notify()
}

// setReport replaces the last report of a sidecar. Each of its holds must have a count.
func (e *engine) setReport(r schedulerapi.Report, now time.Time) error {
	a := e.app(appKey{r.Namespace, r.AppID})
	defer e.tidyApp(a)
	old := a.reports[r.Sidecar]
	if r.Queued+r.Running+len(r.Holds) == 0 {
		e.dropReport(a, old)
		return nil
	}
	holding := a.holding + len(r.Holds)
	if old != nil {
		holding -= len(old.Holds)
	}
	if old == nil && len(a.reports) >= maxReports || holding > maxHolding {
		return status.Errorf(codes.ResourceExhausted,
			"at most %d sidecars of the app %q can report work, with %d holds in total; run fewer replicas", maxReports, r.AppID, maxHolding)
	}
	// The new holds come first, so that a hold that goes on keeps its beginning.
	for _, h := range r.Holds {
		target := e.app(appKey{h.Namespace, h.AppID})
		if target.held == 0 {
			target.heldSince = now
		}
		target.held += h.Count
		target.notify()
	}
	a.reports[r.Sidecar] = &report{r, now.Add(schedulerapi.ReportLifetime)}
	a.holding = holding
	a.notify()
	if old != nil {
		e.releaseHolds(old)
	}
	return nil
}

// dropReport ignores nil.
func (e *engine) dropReport(a *app, r *report) {
	if r != nil {
		e.releaseHolds(r)
		a.holding -= len(r.Holds)
		delete(a.reports, r.Sidecar)
	}
}

func (e *engine) releaseHolds(r *report) {
	for _, h := range r.Holds {
		target := e.apps[appKey{h.Namespace, h.AppID}]
		target.held -= h.Count
		if target.held == 0 {
			target.heldSince = time.Time{}
			e.tidyApp(target)
		}
	}
}

// sweep drops what has expired, and returns the time. All that read or add demand call it, so it needs no timer.
func (e *engine) sweep() time.Time {
	now := e.clock.Now()
	if now.Sub(e.swept).Abs() < sweepEvery {
		return now
	}
	e.swept = now
	for key, a := range e.apps {
		// A sidecar that has a stream is alive, so its report is only late.
		for s := range a.streams {
			a.extend(s.sidecar, now)
		}
		for _, r := range a.reports {
			if !now.Before(r.expires) {
				e.dropReport(a, r)
			}
		}
		if at, ok := e.queried[key]; ok && now.Sub(at) >= watchedFor {
			delete(e.queried, key)
		}
		e.tidyApp(a)
	}
	return now
}

// extend lets the report of a sidecar, if it has one, count as if it had just arrived.
func (a *app) extend(sidecar string, now time.Time) {
	if r := a.reports[sidecar]; r != nil {
		r.expires = now.Add(schedulerapi.ReportLifetime)
	}
}

func (e *engine) noteQuery(a *app, now time.Time) {
	if _, known := e.queried[a.appKey]; known || len(e.queried) < maxWatched {
		e.queried[a.appKey] = now
	}
}
