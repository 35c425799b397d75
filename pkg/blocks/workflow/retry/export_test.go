package retry

import "slices"

// HoldQuestion has what an operation adds to an Instance before it asks whether a step is held.
type HoldQuestion struct {
	Step int32
	// Start is Request.Start, and Final the refusal of the step, if it is a child that cannot continue.
	Start string
	Final error
	// HasNoReplaysLeft says that the other steps have used up the replays.
	HasNoReplaysLeft bool
}

// CaseOf returns the name and the verdict of the row that decides about a step.
func CaseOf(in Instance, q HoldQuestion) (name string, held bool, _ error) {
	in.start = q.Start
	in.final = map[int32]error{q.Step: q.Final}
	t := newTimeline(in)
	if err := t.keepCauses(); err != nil {
		return "", false, err
	}
	p, err := t.probeWithout(t.removable())
	if err != nil {
		return "", false, err
	}
	if q.HasNoReplaysLeft {
		p.replays = maxTurnReplays
	}
	i := slices.IndexFunc(p.calls, func(c call) bool { return c.Begun.GetEventId() == q.Step })
	if i < 0 {
		return "the step is no question", false, nil
	}
	row, err := p.caseOf(p.calls[i])
	return row.name, row.held, err
}

// HoldCases returns the names of all rows, in their order.
func HoldCases() (names []string) {
	for _, row := range slices.Concat(casesOfTheRecord, casesOfTheCode) {
		names = append(names, row.name)
	}
	return names
}
