package retry

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// No replay can tell a call that the code has dropped from one to which it will come back. So both are held, and each later
// turn tests whether the code has come to wait for a held activity.

const (
	// maxTested limits the calls of the last turn, or with one name, that are tested one by one. More are a fan-out or a batch.
	maxTested = 16
	// maxTurnReplays limits the replays with which one turn searches the held activities. It finds one among 10,000.
	maxTurnReplays = 64
	// replaysPerTest is the most that probe.waitsFor takes.
	replaysPerTest = 5
)

// holdFailed sets held for the failed calls, and returns the probe without the failures that the retry removes.
func (t *timeline) holdFailed() (*probe, error) {
	removed := t.removable()
	p, err := t.probeWithout(removed)
	if err != nil {
		return nil, err
	}
	for _, c := range removed {
		if t.held[c.Begun], err = p.holds(c); err != nil {
			return nil, err
		}
	}
	if len(t.withoutHeld(removed)) < len(removed) {
		return t.probeWithout(t.removable())
	}
	return p, nil
}

// undecidable refuses an open call that the code may either need or have left.
func (p *probe) undecidable(c call) error {
	return Refuse(workflowapi.RefusedOvertaken, "%v; only if the workflow needs that activity, name it with --start", p.refusal(c))
}

// Awaited returns the IDs of the held activities for which the code of a running instance waits, once it has the events of
// its inbox. The error is that of Instance.Replay. It takes at most six replays if the code waits for none, and ten in JavaScript.
func Awaited(in Instance) ([]int32, error) {
	if !in.Attempts.HasPostponed() {
		return nil, nil
	}
	t := newTimeline(in)
	t.fatal = nil // The turn may end a stall.
	return t.awaited(slices.DeleteFunc(slices.Clone(t.open), func(c call) bool { return !in.Attempts[c.Begun.GetEventId()].Postponed() })...)
}

func (t *timeline) awaited(held ...call) (ids []int32, _ error) {
	if len(held) == 0 {
		return nil, nil
	}
	t.replays = 0
	p, err := t.probeWithout(nil)
	if err != nil {
		return nil, err
	}
	if ids, err = p.awaitedBatch(held); err != nil || len(ids) > 0 {
		return ids, err // Their results cause the turn that finds others.
	}
	// A group for which the code waits is halved. If the replays run out, the results of those that were found cause the next turn.
	for groups := [][]call{held}; err == nil && len(groups) > 0 && t.replays+replaysPerTest <= maxTurnReplays; {
		group := groups[0]
		groups = groups[1:]
		var waits bool
		waits, err = p.waitsFor(group...)
		if waits && len(group) == 1 {
			ids = append(ids, group[0].Begun.GetEventId())
		} else if waits {
			groups = slices.Insert(groups, 0, group[:len(group)/2], group[len(group)/2:])
		}
	}
	return ids, err
}

// awaitedBatch returns the IDs of the held calls that the code has left as one batch, if it has come back to that batch.
func (p *probe) awaitedBatch(held []call) (ids []int32, _ error) {
	together := slices.DeleteFunc(slices.Clone(held), func(c call) bool { return !p.Attempts[c.Begun.GetEventId()].HeldWithBatch() })
	if len(together) == 0 {
		return nil, nil
	}
	name := together[len(together)-1].Name()
	together = slices.DeleteFunc(together, func(c call) bool { return c.Name() != name })
	if len(together) <= maxTested {
		return nil, nil
	}
	if waits, err := p.waitsForSamples(together); err != nil || !waits {
		return nil, err
	}
	for _, c := range together {
		ids = append(ids, c.Begun.GetEventId())
	}
	return ids, nil
}

// planRunning returns the plan for an instance without an uncaught error. Open has its children and its paused or held
// activities, or only the child that has sent the request.
func planRunning(in Instance, req Request) (plan Plan) {
	t := newTimeline(in)
	if i := slices.IndexFunc(t.failed, func(c call) bool { return c.Begun.GetEventId() == req.Step }); i >= 0 && t.progress.Ended == nil {
		plan.fansOut = len(t.open) > 0 && t.open[0].beganAt < t.failed[i].endedAt
	}
	awaited, _ := Awaited(in) // Without a worker, there is no evidence of a wait.
	unwanted := t.unwantedPauses()
	for _, c := range t.open {
		id := c.Begun.GetEventId()
		switch {
		case req.From == FromChild && id != req.Step:
		case c.isChild():
			c.Held = t.rivalOf(c) >= 0
			if c.Held && t.progress.Ended == nil {
				ids, err := t.awaited(c)
				c.Held = err != nil || len(ids) == 0
			}
			plan.Open = append(plan.Open, c.Step)
		case in.Attempts[id].Paused():
			staysHeld := in.Attempts[id].Postponed() && !slices.Contains(awaited, id)
			c.Held = (staysHeld || unwanted[id]) && c.Name() != req.Start
			plan.Open = append(plan.Open, c.Step)
		}
	}
	return plan
}

// unwantedPauses returns the IDs of the activities whose pauses a retry must not end, because the code may have stopped
// waiting for them.
func (t *timeline) unwantedPauses() map[int32]bool {
	var paused []int32
	for id, a := range t.Attempts {
		if a.Paused() && !a.Postponed() {
			paused = append(paused, id)
		}
	}
	v, err := Left(t.Instance, paused)
	if err != nil {
		v.Untested = paused
	}
	unwanted := make(map[int32]bool)
	for _, id := range slices.Concat(v.Alone, v.WithBatch, v.Untested) {
		unwanted[id] = true
	}
	return unwanted
}
