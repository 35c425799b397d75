package retry

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
)

// No SDK records what its code waits for. So a replay gives the code the failure of a call, and shows whether it reacts.
// It never invents a success, because an impossible result may crash a worker.

// maxEarlierInputs limits the results and events since a call began before which replays look for a wait for it.
const maxEarlierInputs = 100

// probe asks which of some calls the code waits for, after events that have no results of them.
type probe struct {
	*timeline
	history, inbox []*event
	calls          []call
	// idle is the outcome without further results. allFailed is nil until a replay with all failures has run.
	idle      outcome
	allFailed *outcome
	// earlier has the probes for the first events of history and inbox, by the number of those.
	earlier map[int]*probe
	// batches has the results of batchOf, by name.
	batches map[string]*batch
}

// probeWithout returns a probe for the open calls, and for some whose failures it removes.
func (t *timeline) probeWithout(removed []call) (p *probe, err error) {
	p = &probe{timeline: t, calls: slices.Concat(removed, t.open), earlier: make(map[int]*probe)}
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
	// The retry policies of Python look at the type, and those of Java at the flag.
	details := &protos.TaskFailureDetails{ErrorType: "NonRetryableError", ErrorMessage: "a replay tests whether the workflow waits for this step", IsNonRetriable: true}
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

// waitsFor reports whether the code shows a wait for one of some calls, or may be hiding one.
func (p *probe) waitsFor(calls ...call) (bool, error) {
	shows, err := p.showsWait(calls)
	if err != nil || shows || p.idle.ends || !p.mayHideWait(calls) {
		return shows, err
	}
	isElsewhere, err := p.waitsElsewhere(calls)
	return !isElsewhere, err
}

// showsWait reports whether the code reacts to the failures of some calls, alone or as the last ones of a fan-out.
func (p *probe) showsWait(calls []call) (bool, error) {
	if p.idle.ends {
		return false, nil
	}
	alone, err := p.failing(calls...)
	if reacts := p.reacts(p.idle, alone, calls); err != nil || reacts || len(p.calls) == len(calls) {
		return reacts, err
	}
	if p.allFailed == nil {
		all, err := p.failing(p.calls...)
		if err != nil {
			return false, err
		}
		p.allFailed = &all
	}
	others, err := p.failing(withoutCalls(p.calls, calls)...)
	return p.reacts(others, *p.allFailed, calls), err
}

func withoutCalls(all, removed []call) []call {
	isRemoved := make(map[*event]bool, len(removed))
	for _, c := range removed {
		isRemoved[c.Begun] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(c call) bool { return isRemoved[c.Begun] })
}

// reacts compares the outcomes without and with the failures of some calls. If the instance has an error, only the end
// counts, because a branch that has lost a race still begins steps.
func (p *probe) reacts(without, with outcome, calls []call) bool {
	switch {
	case without.ends:
		return false
	case with.rejects:
		return len(calls) > 1 // The JavaScript SDK also rejects the second failure of a fan-out for which the code waits.
	}
	beginsSteps := p.fatal == nil && with.steps != without.steps
	return with.ends || beginsSteps
}

func anyInput(*event) bool { return true }

// hasWaitedFor reports whether the code has waited for one of some calls before a result or an event that counts. For example,
// it waits for a charge until a deadline fires, but never for an invoice in the background. Of a fan-out or a loop, it tests
// only the first maxTested results. It refuses after maxEarlierInputs tests.
func (p *probe) hasWaitedFor(calls []call, counts func(input *event) bool) (bool, error) {
	events := slices.Concat(p.history, p.inbox)
	first := slices.MinFunc(calls, func(a, b call) int { return a.beganAt - b.beganAt })
	inputs, results := 0, make(map[string]int)
	since := first.Begun
	if p.fatal == nil {
		since = first.first // A retry policy goes on after its call has lost a race.
	}
	for at := max(slices.Index(events, since)+1, p.firstInput); at < len(events); at++ {
		_, _, isResult := dedup.Of(events[at])
		isInput := isResult || events[at].GetEventRaised() != nil
		if !isInput || !counts(events[at]) {
			continue
		}
		name := Step{Begun: p.stepOf(events[at])}.Name()
		results[name]++
		if raised.IsSuccess(events[at]) && results[name] > maxTested {
			continue
		}
		inputs++
		if inputs > maxEarlierInputs {
			return false, p.undecidable(first)
		}
		before, err := p.probeAfter(events[:at])
		if err != nil {
			return false, err
		}
		begun := before.begun(calls)
		if len(begun) == 0 {
			continue
		}
		waits, err := before.showsWait(begun)
		if err == nil && !waits && p.mayHideWait(calls) {
			waits, err = before.silences(begun, events[at])
		}
		if err != nil || waits {
			return waits, err
		}
	}
	return false, nil
}

// begun returns some later calls as they are in this timeline. It leaves out those that have not begun, or are in a pause.
func (t *timeline) begun(calls []call) (then []call) {
	open := make(map[*event]call, len(t.open))
	for _, c := range t.open {
		open[c.first] = c
	}
	for _, c := range calls {
		if _, exists := t.steps.Get(c.Begun.GetEventId()); exists {
			then = append(then, c)
		} else if earlier := open[c.first]; earlier.isActivity() {
			then = append(then, earlier)
		}
	}
	return then
}

// probeAfter returns the probe for the first of the events, at a time when no later timer had fired.
func (p *probe) probeAfter(first []*event) (_ *probe, err error) {
	before := p.earlier[len(first)]
	if before == nil {
		t := newTimeline(Instance{History: first, Now: p.Now, Replay: p.replay})
		t.fatal = nil // The events may have a stall that is over.
		before = &probe{timeline: t, history: first, calls: t.open}
		before.idle, err = before.failing()
		p.earlier[len(first)] = before
	}
	return before, err
}

// withoutRejected holds the calls whose late results the SDK rejects, and drops those from the inbox. They would end the
// instance before its compensation.
func (t *timeline) withoutRejected() (*timeline, error) {
	removed := t.removable()
	history, _ := t.without(removed)
	in := t.Instance
	in.Inbox = slices.Clone(t.Inbox)
	in.Attempts = make(failures.Attempts)
	maps.Copy(in.Attempts, t.Attempts)
	late := slices.DeleteFunc(slices.Clone(t.events[t.recorded:]), func(e *event) bool {
		kind, id, isResult := dedup.Of(e)
		step, _ := t.steps.Get(id)
		return !isResult || kind == dedup.KindTimer || step.At >= t.fence || len(removed) == 0
	})
	if len(late) > maxTested {
		// Most SDKs reject none, which one replay shows.
		if together, err := t.try(history, late); err != nil || !together.rejects {
			return t, err
		}
	}
	for _, e := range late {
		_, id, _ := dedup.Of(e)
		o, err := t.try(history, []*event{e})
		if err != nil {
			return nil, err
		}
		if o.rejects {
			in.Attempts[id] = in.Attempts[id].Hold()
			in.Inbox = slices.DeleteFunc(in.Inbox, func(other *event) bool {
				_, of, isResult := dedup.Of(other)
				return isResult && of == id
			})
		}
	}
	if len(in.Inbox) == len(t.Inbox) {
		return t, nil
	}
	rest := newTimeline(in)
	rest.fence, rest.ahead = t.fence, t.ahead
	return rest, nil
}
