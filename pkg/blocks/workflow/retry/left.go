package retry

import (
	"errors"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// No attempt begins once the code has stopped waiting for its activity. A running instance follows the rule of a retry for
// that: it holds an open activity for which the code has waited earlier, and does not wait any more.

// errOtherCode says that replays show nothing, as with the old version of a workflow during a rollout.
var errOtherCode = errors.New("the workflow's code ends on a history after which it has waited before")

// Verdict divides some open activities, by their IDs. The code waits for those that it does not name, or has never done so.
type Verdict struct {
	// Alone and WithBatch have those for which the code has stopped waiting.
	Alone, WithBatch []int32
	// Untested has those for which the replays have run out.
	Untested []int32
}

// Holds returns the attempts of the activities that the code has left, as held ones.
func (v Verdict) Holds(current failures.Attempts) failures.Attempts {
	if len(v.Alone)+len(v.WithBatch) == 0 {
		return nil
	}
	held := make(failures.Attempts)
	for _, id := range v.Alone {
		held[id] = current[id].Hold()
	}
	for _, id := range v.WithBatch {
		held[id] = current[id].HoldWithBatch()
	}
	return held
}

// Left judges some open activities of a running or completed instance, with the events of its inbox. The error is that of Instance.Replay,
// or says that the code does not fit the history. It takes no replay for an activity after which the history has not moved on.
func Left(in Instance, ids []int32) (Verdict, error) {
	t := newTimeline(in)
	return t.leftIfMovedOn(t.openActivities(ids), t.progress.Ended != nil)
}

// leftIfMovedOn is Left for some calls. hasEnded says that the code is known to end on the history.
func (t *timeline) leftIfMovedOn(calls []call, hasEnded bool) (Verdict, error) {
	lastRival := t.lastRival()
	calls = slices.DeleteFunc(calls, func(c call) bool { return !t.isPassed(c) && lastRival < c.beganAt })
	if len(calls) == 0 {
		return Verdict{}, nil
	}
	p, err := t.probeRunning()
	if err != nil {
		return Verdict{}, err
	}
	if p.idle.ends && len(p.inbox) == 0 && !hasEnded {
		return Verdict{}, errOtherCode
	}
	return p.left(calls)
}

// LeftInTurn is Left for a turn with a response, whose events are the inbox. It also judges the further attempts that retry
// policies begin in that turn.
func LeftInTurn(in Instance, response *protos.WorkflowResponse, ids []int32) (Verdict, error) {
	ends := false
	for _, a := range response.GetActions() {
		end := a.GetCompleteWorkflow()
		if end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED {
			return Verdict{}, nil // A retry decides about the activities of a failed instance.
		}
		ends = ends || end != nil
	}
	in.WithoutDueTimers = true
	open, err := leftInFlight(in, response, ids, ends)
	if err != nil {
		return Verdict{}, err
	}
	begun, err := leftAttempts(in, response, ends)
	return Verdict{
		Alone:     append(open.Alone, begun.Alone...),
		WithBatch: append(open.WithBatch, begun.WithBatch...),
		Untested:  append(open.Untested, begun.Untested...),
	}, err
}

// leftAttempts judges the activities with which retry policies end their pauses in a turn.
func leftAttempts(in Instance, response *protos.WorkflowResponse, ends bool) (Verdict, error) {
	var ids []int32
	for _, a := range response.GetActions() {
		if a.GetScheduleTask() != nil {
			ids = append(ids, a.GetId())
		}
	}
	hasFiring := slices.ContainsFunc(in.Inbox, func(e *event) bool { return e.GetTimerFired() != nil })
	if len(ids) == 0 || !hasFiring || !slices.ContainsFunc(in.History, workflowhistory.IsPause) {
		return Verdict{}, nil
	}
	in.History = afterTurn(in.History, in.Inbox, response, in.Now)
	in.Inbox = nil
	t := newTimeline(in)
	attempts := slices.DeleteFunc(t.openActivities(ids), func(c call) bool { return c.Begun == c.first })
	return t.leftIfMovedOn(attempts, ends)
}

// leftInFlight judges the activities of earlier turns. Unless the turn ends the execution, it looks only for the waits that its
// results have ended, or the signals since the last step. It looks at all only if the code has acted. So neither the successes
// of a plain fan-out nor the timers of finished races take a replay.
func leftInFlight(in Instance, response *protos.WorkflowResponse, ids []int32, ends bool) (Verdict, error) {
	if len(ids) == 0 {
		return Verdict{}, nil
	}
	beginsStep := slices.ContainsFunc(response.GetActions(), func(a *protos.WorkflowAction) bool { return a.GetCreateTimer() == nil })
	sinceStep := afterLastStep(in.History)
	hasSignal := slices.ContainsFunc(in.Inbox, isEventOrFiring) || slices.ContainsFunc(in.History[sinceStep:], isEventOrFiring)
	goesOnAfterFailure := beginsStep && slices.ContainsFunc(in.Inbox, failures.Is)
	hasRival := hasSignal || goesOnAfterFailure
	mayHaveWinner := len(ids) <= maxTested && slices.ContainsFunc(in.Inbox, raised.IsSuccess)
	mayLeave := ends || hasRival || mayHaveWinner
	if len(response.GetActions()) == 0 || !mayLeave {
		return Verdict{}, nil
	}
	t := newTimeline(in)
	calls := t.openActivities(ids)
	if !ends {
		t.firstInput = sinceStep
	}
	hasNewRival := hasRival && t.lastRival() >= sinceStep
	switch {
	case len(calls) == 0:
		return Verdict{}, nil
	case ends || hasNewRival:
		return t.leftIfWaited(calls, ends)
	case mayHaveWinner:
		return t.leftForWinner(calls)
	}
	return Verdict{}, nil
}

// leftForWinner judges those of some calls that have begun in one turn with a step that succeeds in the inbox. A race ends the
// wait for all its losers, so one test tells it from a sliding window or from the branches of a fan-out.
func (t *timeline) leftForWinner(calls []call) (Verdict, error) {
	beside := make(map[*event]bool)
	for _, e := range t.events[t.recorded:] {
		if !raised.IsSuccess(e) {
			continue
		}
		_, id, _ := dedup.Of(e)
		if winner, ok := t.steps.Get(id); ok && winner.At >= 0 && !beside[t.events[winner.At]] {
			for _, other := range t.turnAround(winner.At) {
				beside[other] = true
			}
		}
	}
	calls = slices.DeleteFunc(calls, func(c call) bool { return !beside[c.first] })
	if len(calls) == 0 {
		return Verdict{}, nil
	}
	p, err := t.probeRunning()
	if err != nil {
		return Verdict{}, err
	}
	if waits, err := p.waitsFor(calls...); err != nil || waits {
		return Verdict{}, err
	}
	return t.leftIfWaited(calls, false)
}

func isEventOrFiring(e *event) bool { return e.GetEventRaised() != nil || e.GetTimerFired() != nil }

// afterLastStep returns the position after the last event that begins a step, or 0.
func afterLastStep(history []*event) int {
	for at, e := range slices.Backward(history) {
		if begins(e) {
			return at + 1
		}
	}
	return 0
}

// leftIfWaited first tests all calls together, because most turns find only activities that run in the background.
func (t *timeline) leftIfWaited(calls []call, ends bool) (Verdict, error) {
	p, err := t.probeRunning()
	if err != nil {
		return Verdict{}, err
	}
	if p.idle.ends != ends {
		return Verdict{}, errOtherCode
	}
	waited, err := p.hasWaitedFor(calls, anyInput)
	if !waited {
		return Verdict{}, withoutRefusal(err)
	}
	return p.left(calls)
}

func (t *timeline) probeRunning() (*probe, error) {
	t.fatal = nil // A turn may end a stall.
	return t.probeWithout(nil)
}

// openActivities returns the open calls with some IDs.
func (t *timeline) openActivities(ids []int32) []call {
	ids = slices.Sorted(slices.Values(ids))
	return slices.DeleteFunc(slices.Clone(t.open), func(c call) bool {
		_, isNamed := slices.BinarySearch(ids, c.Begun.GetEventId())
		return !isNamed || !c.isActivity()
	})
}

// lastRival returns the position of the last signal or failure, or -1. Some SDKs record no wait for an event, so the code may
// have gone on after it without a step. A failure that a retry policy has handled does not count.
func (t *timeline) lastRival() int {
	if len(t.dueTimers()) > 0 {
		return len(t.events)
	}
	lastFailure := -1
	if len(t.failed) > 0 {
		lastFailure = t.failed[len(t.failed)-1].endedAt
	}
	for at, e := range slices.Backward(t.events) {
		if t.isSignal(e) || at == lastFailure {
			return at
		}
	}
	return -1
}

// left judges at least the first of some calls.
func (p *probe) left(calls []call) (v Verdict, _ error) {
	for i, c := range calls {
		b, err := p.batchOf(c)
		if err != nil {
			return Verdict{}, err
		}
		id := c.Begun.GetEventId()
		if i > 0 && p.exceedsReplays(c, b) {
			v.Untested = append(v.Untested, id)
			continue
		}
		isLeft, err := p.hasLeft(c, b)
		switch {
		case err != nil:
			return Verdict{}, err
		case !isLeft:
		case p.isJudgedWithBatch(c, b):
			v.WithBatch = append(v.WithBatch, id)
		default:
			v.Alone = append(v.Alone, id)
		}
	}
	return v, nil
}

// hasLeft reports whether the code has stopped waiting for an open call with a batch, which may be nil.
func (p *probe) hasLeft(c call, b *batch) (bool, error) {
	if waits, err := p.waitsForCall(c, b); err != nil || waits {
		return false, err
	}
	waited, err := p.hasWaitedForCall(c, b)
	return waited, withoutRefusal(err)
}

// withoutRefusal drops the error of a search for a wait that has reached its limit. A call that outlasts so many inputs without
// a wait runs in the background, and a hold would keep it from ever running.
func withoutRefusal(err error) error {
	if errors.As(err, new(*Refusal)) {
		return nil
	}
	return err
}
