package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Tenants share the activity "metered", which has rates and limits for each key. Only the stories of this file call it.

var (
	rateExceeded  = rule{5, "a rate was exceeded"}
	tenantStarved = rule{5, "a key has not had its turn"}
)

const (
	metered = "metered"
	// The big tenant has a backlog of bigBacklog activities. Of these, at most turnsAhead overtake that of the small one:
	// two for the reservation at each replica.
	bigTenant, smallTenant = "big", "small"
	bigBacklog, turnsAhead = 14, 6
	meteredTime            = 700 * time.Millisecond
	// startJitter is how much the way from a replica to its worker can vary.
	startJitter = 50 * time.Millisecond
)

// meter is a limit of the activity. Without a period, it limits the concurrency.
type meter struct {
	most   int
	period time.Duration
	perKey bool
}

// drawMeters returns the item of activityConcurrencyLimits.
func (s *settings) drawMeters(d *dice) map[string]any {
	all, perKey := map[string]any{"name": metered, "dispatchMode": "pull"}, map[string]any{}
	for len(s.meters) == 0 {
		for _, m := range []meter{{}, {period: pick(d, time.Second, 4*time.Second)}, {perKey: true}, {period: pick(d, time.Second, 4*time.Second), perKey: true}} {
			if !d.chance(40) {
				continue
			}
			m.most = d.number(1, 2) + int(m.period/(4*time.Second))
			fields := map[bool]map[string]any{false: all, true: perKey}[m.perKey]
			if m.period == 0 {
				fields["maxConcurrent"] = m.most
			} else {
				fields["rate"] = fmt.Sprint(m.most, "/", m.period)
			}
			s.meters = append(s.meters, m)
		}
	}
	all["perKey"] = perKey
	return all
}

// runMetered starts an instance of a tenant, whose activities run in an app.
func (s *story) runMetered(tenant string, number int, in *app) {
	all := step{Op: opAll, Steps: s.healthyActivities(number, meteredTime)}
	for i := range all.Steps {
		all.Steps[i].Metered, all.Steps[i].App = true, in.id
	}
	s.launch(s.adopt(program{Tenant: tenant, Steps: []step{all}}))
}

// beginTenants starts a backlog of one tenant, which two instances share, and then one activity of another tenant.
func (w *world) beginTenants(d *dice, main *app, begin func(kind func(*story), a *app, after time.Duration, inBurst bool)) {
	target, at := main, d.between(0, busyTime/2)
	if w.settings.has(otherApps) {
		target = pick(d, main.neighbours()...)
	}
	begin(func(s *story) { s.runMetered(bigTenant, bigBacklog, target) }, main, at, false)
	begin(func(s *story) { s.runMetered(bigTenant, 2, target) }, main, at+d.between(0, time.Second), false)
	begin(func(s *story) { s.runMetered(smallTenant, 1, target) }, main, at+d.between(time.Second, 2*time.Second), false)
}

// meteredRuns returns those that count for a limit of an app, together with the activities of a key. Under a rate, a run
// counts for the period, less some tolerance.
func (w *world) meteredRuns(a *app, m meter, key string, tolerance time.Duration) []workerRun {
	runs := w.findRuns(func(r *workerRun) bool { return r.name == metered && r.pod.app == a })
	runs = slices.DeleteFunc(runs, func(r workerRun) bool { return m.perKey && w.keyOf(r.instance) != key })
	for i := range runs {
		if m.period > 0 {
			runs[i].to = runs[i].from.Add(m.period - tolerance)
		}
	}
	return runs
}

// throttled returns when a metered activity of an instance may have waited for one of its limits.
func (w *world) throttled(a *app, instanceID string) (spans []span) {
	for _, m := range w.settings.meters {
		spans = append(spans, atLeast(m.most, w.meteredRuns(a, m, w.keyOf(instanceID), 0))...)
	}
	return spans
}

// checkMeters requires that rates also hold while pods are killed and rolled out. A start can be late after a pause, and
// a scheduler that restarts knows only the starts of the sidecars that still run.
func (w *world) checkMeters() {
	for _, m := range w.settings.meters {
		violated, excused := limitExceeded, w.slotLosses(freesSharedSlots)
		if m.period > 0 {
			violated, excused = rateExceeded, w.spansOf(func(o outage) bool { return o.holdsMessages || strings.HasPrefix(o.name, "the scheduler") })
		}
		for _, a := range w.apps {
			for _, key := range []string{bigTenant, smallTenant} {
				for _, s := range atLeast(m.most+1, w.meteredRuns(a, m, key, startJitter)) {
					if !slices.ContainsFunc(excused, span{s.from.Add(-activityTimeout), s.from}.overlaps) {
						w.violate(violated, "%s exceeds %+v at %s", a.name(), m, w.clock(s.from))
					}
				}
			}
		}
	}
}

// checkPace requires that a backlog uses its rate, if nothing else limits it.
func (w *world) checkPace() {
	if len(w.settings.meters) != 1 || w.settings.meters[0].period == 0 || w.settings.has(limits) {
		return
	}
	m := w.settings.meters[0]
	runs := w.findRuns(func(r *workerRun) bool { return r.name == metered })
	runs = slices.DeleteFunc(runs, func(r workerRun) bool { return w.keyOf(r.instance) != bigTenant })
	if len(runs) == 0 || !w.isUndisturbed(w.treeOf(runs[0].instance).began, runs[len(runs)-1].from) || w.settings.hasQuota() {
		return
	}
	// The small tenant takes one start, and a new replica's owners need a moment.
	allowed := m.period*time.Duration((len(runs)+1)/m.most) + 3*time.Second
	if took := runs[len(runs)-1].from.Sub(runs[0].from); took > allowed {
		w.violate(late, "%d activities have taken %s under %+v", len(runs), took, m)
	}
}

// checkTurns counts the activities of the big tenant that start while that of the small one waits.
func (w *world) checkTurns() {
	runs := w.findRuns(func(r *workerRun) bool { return r.name == metered })
	for _, small := range runs {
		in := w.ledger.get(small.instance)
		if w.keyOf(small.instance) != smallTenant || in == nil || in.scheduled.IsZero() || !w.isUndisturbed(w.treeOf(in.id).began, small.from) {
			continue
		}
		ahead := slices.DeleteFunc(slices.Clone(runs), func(r workerRun) bool {
			return !r.from.After(in.scheduled.Add(time.Second)) || !r.from.Before(small.from)
		})
		if len(ahead) > turnsAhead {
			w.violate(tenantStarved, "%d activities have started while %s waited, until %s", len(ahead), in, w.clock(small.from))
		}
	}
}
