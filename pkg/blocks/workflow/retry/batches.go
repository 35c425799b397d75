package retry

import (
	"errors"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
)

// A replay shows whether the code waits for some call of a group, but never whether it waits for all. That takes two replays
// for each call, which 3,000 payments cannot afford. So the calls of a large batch are tested together.

const (
	// samples is the number of calls that stand for a batch if the code treats them all alike.
	samples = 5
	// maxSharedTimers is the most timers that can begin with a batch and apply to all of it, such as a warning and a deadline.
	maxSharedTimers = 2
)

// batch has more than maxTested unfinished calls with one name.
type batch struct {
	calls []call
	// isAwaited says that the code waits for some of them.
	isAwaited bool
	// wasAwaited says that it has waited for some of them earlier. If it still does, only a wait that a rival may have ended
	// counts. undecided is the refusal of a search for such a wait that has reached its limit.
	wasAwaited bool
	undecided  error
	// alone is the outcome with their failures, if the code has never waited for them.
	alone outcome
}

// isMixed reports whether the code may have left some calls and not others, as if each payment has its own deadline.
func (b *batch) isMixed() bool { return b.isAwaited && (b.wasAwaited || b.undecided != nil) }

// batchOf returns the batch of a call, or nil if few calls have its name.
func (p *probe) batchOf(c call) (*batch, error) {
	if b, isKnown := p.batches[c.Name()]; isKnown {
		return b, nil
	}
	var b *batch
	calls := slices.DeleteFunc(slices.Clone(p.calls), func(other call) bool { return other.Name() != c.Name() })
	if len(calls) > maxTested {
		b = &batch{calls: calls}
		if err := p.test(b); err != nil {
			return nil, err
		}
	}
	if p.batches == nil {
		p.batches = make(map[string]*batch)
	}
	p.batches[c.Name()] = b
	return b, nil
}

// test sets all fields of a batch but its calls.
func (p *probe) test(b *batch) (err error) {
	if b.isAwaited, err = p.waitsFor(b.calls...); err != nil {
		return err
	}
	counts := anyInput
	if b.isAwaited {
		if counts, err = p.rivalsOf(b); err != nil {
			return err
		}
	}
	b.wasAwaited, err = p.hasWaitedFor(b.calls, counts)
	if errors.As(err, new(*Refusal)) {
		b.undecided, err = err, nil
	}
	if err == nil && !b.isAwaited && !b.wasAwaited {
		b.alone, err = p.failing(b.calls...)
	}
	return err
}

// rivalsOf returns a function that reports whether a result or an event may have won a race against a part of a batch. The
// batch's own results and the successes of later steps do not count, because any fan-out with branches waits for those.
// If the code still waits for all samples, neither does a signal that has caused no step, such as an event for a later wait,
// nor a timer of the whole batch, which has only caused a warning.
func (p *probe) rivalsOf(b *batch) (_ func(*event) bool, err error) {
	first := slices.MinFunc(b.calls, func(x, y call) int { return x.beganAt - y.beganAt })
	sameTurn := make(map[*event]bool)
	timers := 0
	for _, e := range p.turnAround(first.beganAt) {
		sameTurn[e] = true
		if e.GetTimerCreated() != nil {
			timers++
		}
	}
	var waitsForAll bool
	if slices.ContainsFunc(p.events[first.beganAt:], p.isSignal) || slices.ContainsFunc(p.inbox, p.isSignal) {
		waitsForAll, err = p.waitsForSamples(b.calls)
	}
	quiet := p.quietSignals()
	return func(input *event) bool {
		isSharedTimer := input.GetTimerFired() != nil && timers <= maxSharedTimers
		if waitsForAll && (quiet[input] || isSharedTimer) {
			return false
		}
		if input.GetEventRaised() != nil {
			return true
		}
		step := Step{Begun: p.stepOf(input)}
		isOwn := step.Name() == first.Name()
		isLaterSuccess := raised.IsSuccess(input) && !sameTurn[step.Begun]
		return !isOwn && !isLaterSuccess && !p.isPause(step.Begun)
	}, err
}

// quietSignals returns the signals in whose turns the code begins no step.
func (p *probe) quietSignals() map[*event]bool {
	quiet := make(map[*event]bool)
	hasStep := p.idle.steps > 0
	for _, e := range p.inbox {
		quiet[e] = !hasStep && p.isSignal(e)
	}
	hasStep = false
	for _, e := range slices.Backward(p.history) {
		switch {
		case e.GetWorkflowStarted() != nil:
			hasStep = false
		case begins(e):
			hasStep = true
		case p.isSignal(e):
			quiet[e] = !hasStep
		}
	}
	return quiet
}

// waitsForSamples reports whether the code waits for each of a few calls that are spread over a batch.
func (p *probe) waitsForSamples(calls []call) (bool, error) {
	for i := range samples {
		// The last call comes first, because a loop that awaits one call after the other fails that test.
		sample := calls[(samples-1-i)*(len(calls)-1)/(samples-1)]
		if waits, err := p.waitsFor(sample); err != nil || !waits {
			return false, err
		}
	}
	return true, nil
}

// turnAround returns the events of the turn that has a position.
func (t *timeline) turnAround(at int) []*event {
	from, to := at, at
	for from > 0 && t.events[from].GetWorkflowStarted() == nil {
		from--
	}
	for to < t.recorded && t.events[to].GetWorkflowStarted() == nil {
		to++
	}
	return t.events[from:to]
}

// needsOwnTest reports whether only replays of a call alone can tell whether the code waits for it, although it has a batch.
// A call that is held, or that cannot continue, must not start or refuse for the sake of another.
func (p *probe) needsOwnTest(c call, b *batch) bool {
	id := c.Begun.GetEventId()
	isSpecial := p.Attempts[id].Postponed() || p.final[id] != nil
	return b.isMixed() || b.isAwaited && isSpecial
}

// isJudgedWithBatch reports whether a call shares the verdict of its batch, which may be nil.
func (p *probe) isJudgedWithBatch(c call, b *batch) bool { return b != nil && !p.needsOwnTest(c, b) }

// waitsForCall is waitsFor for a call and its batch, which may be nil.
func (p *probe) waitsForCall(c call, b *batch) (bool, error) {
	if !p.isJudgedWithBatch(c, b) {
		return p.waitsFor(c)
	}
	return b.isAwaited, nil
}

// hasWaitedForCall is hasWaitedFor for a call and its batch, which may be nil.
func (p *probe) hasWaitedForCall(c call, b *batch) (bool, error) {
	if !p.isJudgedWithBatch(c, b) {
		return p.hasWaitedFor([]call{c}, anyInput)
	}
	return b.wasAwaited, b.undecided
}

// failingCall is failing for a call that the code has never waited for, and its batch, which may be nil.
func (p *probe) failingCall(c call, b *batch) (outcome, error) {
	if !p.isJudgedWithBatch(c, b) {
		return p.failing(c)
	}
	return b.alone, nil
}

// exceedsReplays reports whether a call of a batch, which may be nil, needs its own test after many replays.
func (p *probe) exceedsReplays(c call, b *batch) bool {
	return b != nil && p.needsOwnTest(c, b) && p.replays >= maxTurnReplays
}
