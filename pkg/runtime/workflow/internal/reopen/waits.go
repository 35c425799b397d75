package reopen

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/raised"
)

// No SDK records what its code waits for. So a replay gives the code the failure of a call, and shows whether it reacts.
// It never invents a success, because an impossible result may crash a worker. Thus it cannot tell a call that the code has
// abandoned from one that it would await after another success. Neither runs again until a later retry finds it awaited.
// A paused activity is only postponed, and each later turn tests it.

// probe asks which of some calls the code waits for, after events that have no results of them.
type probe struct {
	*timeline
	history, inbox []*event
	calls          []call
	// idle is the outcome without further results. allFailed is nil until a replay with all failures has run.
	idle      outcome
	allFailed *outcome
}

// probeWithout returns a probe for the open calls, and for some whose failures it removes.
func (t *timeline) probeWithout(removed []call) (p *probe, err error) {
	p = &probe{timeline: t, calls: slices.Concat(removed, t.open)}
	plan := t.planWithout(removed)
	p.history, p.inbox = plan.History, slices.Concat(plan.Inbox, t.dueTimers())
	p.idle, err = p.failing()
	return p, err
}

func (p *probe) failing(calls ...call) (outcome, error) {
	return p.try(p.history, p.inbox, p.failuresOf(calls...))
}

// failuresOf returns the failures of some calls, and invents those of open ones. A call in a pause has none.
func (t *timeline) failuresOf(calls ...call) (all []*event) {
	details := &protos.TaskFailureDetails{ErrorType: "RetryProbe", ErrorMessage: "a replay tests whether the workflow waits for this step", IsNonRetriable: true}
	for _, c := range calls {
		e := &event{EventId: -1, Timestamp: timestamppb.New(t.Now)}
		switch id := c.Begun.GetEventId(); {
		case c.isActivity():
			e.EventType = &protos.HistoryEvent_TaskFailed{TaskFailed: &protos.TaskFailedEvent{TaskScheduledId: id, FailureDetails: details}}
		case c.isChild():
			e.EventType = &protos.HistoryEvent_ChildWorkflowInstanceFailed{
				ChildWorkflowInstanceFailed: &protos.ChildWorkflowInstanceFailedEvent{TaskScheduledId: id, FailureDetails: details}}
		default:
			continue
		}
		all = append(all, cmp.Or(c.Failure, e))
	}
	return all
}

// waitsFor reports whether the code reacts to the failures of some calls, alone or as the last ones of a fan-out.
func (p *probe) waitsFor(calls ...call) (bool, error) {
	if p.idle.ends {
		return false, nil
	}
	alone, err := p.failing(calls...)
	if reacts := p.reacts(p.idle, alone); err != nil || reacts || len(p.calls) == len(calls) {
		return reacts, err
	}
	if p.allFailed == nil {
		all, err := p.failing(p.calls...)
		if err != nil {
			return false, err
		}
		p.allFailed = &all
	}
	others, err := p.failing(slices.DeleteFunc(slices.Clone(p.calls), func(other call) bool { return slices.Contains(calls, other) })...)
	return p.reacts(others, *p.allFailed), err
}

// reacts compares the outcomes without and with a failure. If the instance has an error, only the end counts, because a
// branch that has lost a race still begins steps.
func (p *probe) reacts(without, with outcome) bool {
	return !without.ends && !with.rejects && (with.ends || p.fatal == nil && with.calls > without.calls)
}

// mayHaveLeft reports whether the code has gone on since it began a call, or does so in its next turn.
func (p *probe) mayHaveLeft(c call) bool {
	return !p.ahead && (p.isPassed(c) || p.raced || p.idle.actions != 0)
}

// withoutRejected abandons the calls whose late results the SDK rejects, and drops those from the inbox. They would end the
// instance before its compensation.
func (t *timeline) withoutRejected() (*timeline, error) {
	removed := t.removable()
	history, _ := t.without(removed)
	rejected := make(map[int32]int)
	for _, e := range t.events[t.recorded:] {
		kind, id, isResult := dedup.Of(e)
		if step, _ := t.steps.Get(id); !isResult || kind == dedup.KindTimer || step.At >= t.fence || len(removed) == 0 {
			continue
		}
		o, err := t.try(history, []*event{e})
		if err != nil {
			return nil, err
		}
		if o.rejects {
			rejected[id] = 0
		}
	}
	if len(rejected) == 0 {
		return t, nil
	}
	in := t.Instance
	in.Inbox = slices.DeleteFunc(slices.Clone(in.Inbox), func(e *event) bool {
		_, id, isResult := dedup.Of(e)
		_, isRejected := rejected[id]
		return isResult && isRejected
	})
	in.Attempts = maps.Clone(in.Attempts)
	for id := range rejected {
		delete(in.Attempts, id) // An attempt that has timed out may have succeeded during the pause.
	}
	maps.Copy(rejected, t.abandoned)
	rest := newTimeline(in)
	rest.fence, rest.ahead, rest.abandoned = t.fence, t.ahead, rejected
	return rest, nil
}

// keepUnawaited keeps the failures of the calls that the code may have left, unless it waits for them. It returns the probe
// without the other failures.
func (t *timeline) keepUnawaited() (*probe, error) {
	removed := t.removable()
	p, err := t.probeWithout(removed)
	if err != nil {
		return nil, err
	}
	if err := p.findRace(removed); err != nil {
		return nil, err
	}
	for _, c := range removed {
		if refusal := t.final[c.Begun.GetEventId()]; refusal != nil || p.mayHaveLeft(c) {
			waits, err := p.waitsFor(c)
			if err != nil {
				return nil, err
			}
			if waits && refusal != nil {
				return nil, refusal
			}
			t.left[c.Begun] = !waits
		}
	}
	if rest := t.removable(); len(rest) < len(removed) {
		return t.probeWithout(rest)
	}
	return p, nil
}

// abandons reports whether a retry must not run an open call. It refuses if the code may either need or have left the call.
func (p *probe) abandons(c call) (bool, error) {
	_, wasAbandoned := p.abandoned[c.Begun.GetEventId()]
	wasAbandoned = wasAbandoned || p.Attempts[c.Begun.GetEventId()].Postponed()
	rival := p.rivalOf(c)
	isStalled, isPaused := p.progress.Ended == nil, p.Attempts[c.Begun.GetEventId()].Paused()
	if !wasAbandoned && (p.stillRuns(c) || !p.mayHaveLeft(c)) {
		return false, nil
	}
	// Any other end of the stall would end the pause too, so only a lost race postpones the attempt.
	goesOnInDoubt := isStalled && isPaused
	inDoubt := func() error {
		if goesOnInDoubt {
			return nil
		}
		return p.refusal(c)
	}
	switch waits, err := p.waitsFor(c); {
	case err != nil || waits:
		return false, err
	case wasAbandoned || c.isChild() || p.idle.ends, p.raced && !p.isPassed(c):
		return true, nil
	case rival < 0 && !p.hasSucceededSince(c.beganAt) && len(p.lateSignals()) == 0:
		return false, nil // Nothing can have made the code leave it.
	case rival < 0 && isPaused && len(p.lateSignals()) == 0:
		return p.hasLostToSuccess(c) // Without the failure, the attempts of a background activity would have gone on.
	case rival < 0 || !c.isActivity():
		return false, inDoubt()
	case c.beganAt < p.fence && !goesOnInDoubt:
		return true, nil
	}
	// It has lost a race if the code waited for it until the rival came.
	before, err := p.try(p.events[:rival], p.failuresOf(c))
	if err == nil && before.actions == 0 {
		return false, inDoubt()
	}
	return true, err
}

// stillRuns reports whether a call of a stalled instance has never stopped, so that a retry neither repeats it nor ends its pause.
func (p *probe) stillRuns(c call) bool {
	isPaused := p.Attempts[c.Begun.GetEventId()].Paused()
	return p.progress.Ended == nil && !isPaused && (c.isActivity() || !c.isChild() && p.rivalOf(c) < 0)
}

// hasLostToSuccess reports whether the code waited for a call until the first success since it began, and ignores it since.
func (p *probe) hasLostToSuccess(c call) (bool, error) {
	events := slices.Concat(p.history, p.inbox)
	began := slices.Index(events, c.Begun)
	winner := slices.IndexFunc(events[began+1:], raised.IsSuccess)
	if winner < 0 {
		return false, nil
	}
	before, err := p.try(events[:began+1+winner], p.failuresOf(c))
	if err != nil || before.actions == 0 {
		return false, err
	}
	after, err := p.failing(c)
	return after.actions == p.idle.actions, err
}

// AwaitsPostponed reports whether the code of a running instance waits for one of its postponed activities, once it has the
// events of its inbox. That takes at most four replays, and none without such activities.
func AwaitsPostponed(in Instance) (bool, error) {
	if len(in.Attempts.EndPostponements()) == 0 {
		return false, nil
	}
	p, err := newTimeline(in).probeWithout(nil)
	if err != nil {
		return false, err
	}
	return p.waitsFor(slices.DeleteFunc(slices.Clone(p.open), func(c call) bool { return !in.Attempts[c.Begun.GetEventId()].Postponed() })...)
}

// planRunning returns the plan for an instance without an uncaught error, and looks only at the steps that match. Open has its
// children and the activities that stay postponed. Resumed has the activities that an earlier retry has abandoned although the
// code has come to wait for them.
func planRunning(in Instance, matches func(Step) bool) (plan Plan) {
	t := newTimeline(in)
	ask := sync.OnceValues(func() (*probe, error) { return t.probeWithout(nil) })
	// Without a worker, there is no evidence.
	isAwaited := func(c call) (waits bool) {
		p, err := ask()
		if err == nil {
			waits, err = p.waitsFor(c)
		}
		return waits && err == nil
	}
	for _, c := range t.open {
		switch _, wasAbandoned := t.abandoned[c.Begun.GetEventId()]; {
		case !matches(c.Step):
		case c.isChild():
			c.Abandoned = t.rivalOf(c) >= 0 && (t.progress.Ended != nil || !isAwaited(c))
			plan.Open = append(plan.Open, c.Step)
		case t.Attempts[c.Begun.GetEventId()].Postponed() && !isAwaited(c):
			c.Postponed = true
			plan.Open = append(plan.Open, c.Step)
		case wasAbandoned && isAwaited(c):
			plan.Resumed = append(plan.Resumed, c.Step)
		}
	}
	return plan
}
