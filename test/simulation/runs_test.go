package simulation

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// The checks of what the workers have run: concurrency limits, repetitions and timeouts.

type runKind string

const (
	activityRun runKind = "activities"
	turnRun     runKind = "turns"
)

// workerRun is a turn, or one run of an activity. Its span ends when it must free its slot.
type workerRun struct {
	span
	kind     runKind
	pod      *pod
	instance string
	// name is the activity's name, if this is the run of an activity.
	name string
	// step and task identify the attempt of an activity: step is unique in a history, and task is the event's ID.
	step string
	task int32
}

// beginRun notes a run that takes some time, unless the result is called earlier.
func (w *world) beginRun(r *workerRun, takes time.Duration) (end func()) {
	r.span = span{time.Now(), time.Now().Add(takes)}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.runs = append(w.runs, r)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if time.Now().Before(r.to) {
			r.to = time.Now()
		}
	}
}

func (w *world) findRuns(matches func(*workerRun) bool) (found []workerRun) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.runs {
		if matches(r) {
			found = append(found, *r)
		}
	}
	return found
}

// atLeast returns the spans in which a number of runs, or more, were in progress.
func atLeast(number int, runs []workerRun) (spans []span) {
	type edge struct {
		at     time.Time
		change int
	}
	var edges []edge
	for _, r := range runs {
		if r.to.After(r.from) {
			edges = append(edges, edge{r.from, 1}, edge{r.to, -1})
		}
	}
	slices.SortFunc(edges, func(a, b edge) int { return cmp.Or(a.at.Compare(b.at), a.change-b.change) })
	running := 0
	for _, e := range edges {
		running += e.change
		switch {
		case running == number && e.change > 0:
			spans = append(spans, span{from: e.at})
		case running == number-1 && e.change < 0:
			spans[len(spans)-1].to = e.at
		}
	}
	return spans
}

// saturated returns when work of a kind may have waited for a slot of an app.
func (w *world) saturated(a *app, kind runKind) []span {
	l, isLimited := w.settings.limits[kind]
	if !isLimited {
		return nil
	}
	return atLeast(l.most, w.findRuns(func(r *workerRun) bool { return l.covers(kind, r) && r.pod.app == a }))
}

// checkLimits leaves out the faults in which a worker may go on after its slot was freed. A sidecar frees its own slots
// early only if it is paused. Those of all replicas are also lost with a sidecar or its connection to the scheduler.
func (w *world) checkLimits() {
	for kind, l := range w.settings.limits {
		excused := w.slotLosses(func(o outage) bool { return o.holdsMessages || l.isGlobal && freesSharedSlots(o) })
		groups := map[string][]workerRun{}
		for _, r := range w.findRuns(func(r *workerRun) bool { return l.covers(kind, r) }) {
			scope := r.pod.name
			if l.isGlobal {
				scope = r.pod.app.name()
			}
			groups[scope] = append(groups[scope], r)
		}
		for scope, runs := range groups {
			for _, s := range atLeast(l.most+1, runs) {
				if !slices.ContainsFunc(excused, span{s.from.Add(-activityTimeout), s.from}.overlaps) {
					w.violate(limitExceeded, "%s runs more than %d %s at %s", scope, l.most, kind, w.clock(s.from))
				}
			}
		}
	}
}

// slotLossTime is how long after a fault a slot may still be lost. Until then, a connection that the fault has silenced
// may time out, and a sidecar that the fault has stopped may drain.
const slotLossTime = 15 * time.Second

// slotLosses returns when the matching outages may free the slot of work that goes on. Unlike spansOf, it leaves out the
// recovery, because recovered work takes slots as any other does.
func (w *world) slotLosses(matches func(o outage) bool) (spans []span) {
	w.anyOutage(func(o outage) bool {
		if matches(o) {
			spans = append(spans, span{o.began, o.ended}.extended(slotLossTime))
		}
		return false
	})
	return spans
}

func freesSharedSlots(o outage) bool {
	isOfServer := strings.HasPrefix(o.name, "the broker") || strings.HasPrefix(o.name, "the store") && o.forgets == nobody
	return !isOfServer
}

func (l limit) covers(kind runKind, r *workerRun) bool {
	hasOtherName := r.name == metered || r.name == paced || r.name == flaky || r.kind == turnRun && workflowOf(r.instance) != "run"
	return r.kind == kind && (!l.byName || !hasOtherName)
}

// checkRepetitions requires that only a fault repeats an attempt of an activity. checkAttempts counts those of "flaky".
func (w *world) checkRepetitions() {
	type attempt struct {
		step string
		task int32
	}
	seen := map[attempt]bool{}
	for _, r := range w.findRuns(func(r *workerRun) bool { return r.kind == activityRun && r.name != flaky }) {
		key := attempt{r.step, r.task}
		// A result that waits too long for space in the scheduler is dropped.
		since := span{w.treeOf(r.instance).began, r.from}
		if seen[key] && w.isUndisturbed(since.from, since.to) && !w.wasCrowded(r.pod.app.namespace, since) {
			w.violate(attemptRepeated, "the task %d of %s runs again at %s", r.task, r.instance, w.clock(r.from))
		}
		seen[key] = true
	}
}

// checkTimeouts requires that an activity times out if it hangs, and only then.
func (w *world) checkTimeouts() {
	for _, result := range w.ledger.overdueResults() {
		if !w.isUndisturbed(w.treeOf(result.instance).began, result.at) {
			continue
		}
		hasHung := len(w.findRuns(func(r *workerRun) bool {
			return r.kind == activityRun && r.instance == result.instance && r.task == result.task && r.to.Sub(r.from) == activityTimeout && !r.to.After(result.at)
		})) > 0
		if result.isLate || !hasHung {
			w.violate(wrongTimeout, "the task %d of %s at %s; it has run for the whole timeout: %t", result.task, result.instance, w.clock(result.at), hasHung)
		}
	}
}
