package simulation

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Work must be prompt. Otherwise the periodic repair would hide each bug that only loses a reminder or a message.

const (
	// promptBound limits each delay while its apps run, and wakingBound also while they must wake first.
	promptBound = 10 * time.Second
	wakingBound = 2*pollInterval + 2*wakeTime
)

// delay is the time from when something was due until it was done.
type delay struct {
	span
	what string
	// apps are those that must run for it.
	apps []*app
	// busy is when it was in progress, or had a reason to wait.
	busy []span
}

// noteDelay keeps a delay for checkDelays. It may be called again for the same one.
func (w *world) noteDelay(d delay) {
	if d.to.Sub(d.from) > promptBound {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.delays[d.what+w.clock(d.from)] = d
	}
}

// checkDelays runs at the end. Of each delay, it measures the longest part for which there is no reason.
func (w *world) checkDelays() {
	for _, s := range w.ledger.slowSteps() {
		w.noteDelay(w.delayOf(s))
	}
	w.mu.Lock()
	delays := maps.Clone(w.delays)
	w.mu.Unlock()
	for _, d := range delays {
		reasons := slices.Concat(d.busy, w.faultSpans())
		var asleep []span
		for _, a := range d.apps {
			reasons = slices.Concat(reasons, w.crowdedSpans(a.namespace), w.saturated(a, turnRun))
			asleep = append(asleep, a.asleepSpans()...)
		}
		if d.longestOutside(reasons) > wakingBound || d.longestOutside(append(reasons, asleep...)) > promptBound {
			w.violate(late, "%s was due at %s, and done at %s", d.what, w.clock(d.from), w.clock(d.to))
		}
	}
}

func (w *world) delayOf(s slowStep) delay {
	own := w.app(s.app)
	d := delay{span: s.span, what: fmt.Sprintf("%s of %s/%s", s.name, s.app, s.id), apps: []*app{own}}
	if s.target != "" {
		d.apps = append(d.apps, w.app(own.namespace+"."+s.target))
	}
	if child := w.ledger.get(s.child); child != nil {
		d.busy = []span{child.life()}
	}
	if s.isActivity {
		d.busy = w.saturated(d.apps[len(d.apps)-1], activityRun)
		if s.isMetered {
			d.busy = append(d.busy, w.throttled(d.apps[len(d.apps)-1], s.id)...)
		}
		for _, r := range w.findRuns(func(r *workerRun) bool { return r.kind == activityRun && r.instance == s.id && r.task == s.number }) {
			d.busy = append(d.busy, r.span)
		}
	}
	d.busy = append(d.busy, w.queuedSpans(s.id)...)
	if isEntity(s.id) { // Each of its turns takes several replays.
		for _, r := range w.findRuns(func(r *workerRun) bool { return r.kind == turnRun && r.instance == s.id }) {
			d.busy = append(d.busy, r.span)
		}
	}
	return d
}

// openStep is what the rows of an instance show as still to be done: a timer, an activity, a child, or the turn for
// an event in the inbox.
type openStep struct {
	execution, name string
	number          int32
	// target is the ID of the app of an activity or a child, if that is another one.
	target, child         string
	isActivity, isMetered bool
}

// slowStep is a step that was open for longer than promptBound.
type slowStep struct {
	openStep
	span
	app, id string
}

// openSteps returns the time before which each step is not due. A suspended or stalled instance owes nothing.
func (in *instance) openSteps() map[openStep]time.Time {
	events := slices.Concat(in.history, in.inbox)
	if !in.exists() || in.end != nil || isSuspended(events) || in.isStalled() {
		return nil
	}
	steps, ended := map[openStep]time.Time{}, map[any]bool{}
	for _, e := range events {
		ended[onceOnly(e)] = true
	}
	for _, e := range in.history {
		if ended[e.GetEventId()] {
			continue
		}
		s := openStep{execution: in.execution(), number: e.GetEventId(), target: e.GetRouter().GetTargetAppID()}
		var due time.Time
		switch {
		case e.GetTimerCreated() != nil:
			s.name, due = fmt.Sprint("the timer ", s.number), e.GetTimerCreated().GetFireAt().AsTime()
		case e.GetTaskScheduled().GetName() == paced: // Its story checks how long it waits.
			continue
		case e.GetTaskScheduled() != nil:
			s.name, s.isActivity = fmt.Sprint("the activity ", s.number), true
			s.isMetered = e.GetTaskScheduled().GetName() == metered
		case e.GetChildWorkflowInstanceCreated() != nil:
			s.name, s.child = fmt.Sprint("the child ", s.number), e.GetChildWorkflowInstanceCreated().GetInstanceId()
		default:
			continue
		}
		steps[s] = due
	}
	for _, e := range in.inbox {
		steps[openStep{execution: in.execution(), name: fmt.Sprintf("the turn for %s %.40v", describe("", e), fmt.Sprint(onceOnly(e)))}] = in.start.GetScheduledStartTimestamp().AsTime()
	}
	return steps
}

// followSteps runs after each commit of an instance. It needs mu.
func (l *ledger) followSteps(in *instance) {
	now, open := time.Now(), in.openSteps()
	for s, since := range in.open {
		if _, stays := open[s]; stays {
			open[s] = since
		} else if now.Sub(since) > promptBound {
			l.slow = append(l.slow, slowStep{s, span{since, now}, in.app, in.id})
		}
	}
	for s := range open {
		if _, known := in.open[s]; !known {
			open[s] = latest(open[s], now)
		}
	}
	in.open = open
}

func (l *ledger) slowSteps() []slowStep {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.slow)
}
