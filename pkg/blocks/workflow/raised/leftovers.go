package raised

import (
	"slices"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// FailureHistoryLost is the error type of an instance whose rows in the store are missing or damaged.
const FailureHistoryLost = "HistoryLost"

const failed = protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED

// Leftovers says what becomes of the starting events of an ended history that are not known to be consumed.
type Leftovers struct {
	// Passed go to a successor, and Kept wait for the user's decision.
	Passed, Kept, Dropped []*event
}

// LeftoversOf sorts the starting events that an ended history has not consumed.
func LeftoversOf(history []*event) (l Leftovers) {
	if signing.Condemned(history) {
		return l
	}
	unconsumed, undecided := workflowhistory.BufferOf(history, IsStarting).Left()
	progress := workflowhistory.ProgressOf(history)
	switch {
	case progress.Terminated != nil:
		return Leftovers{Dropped: append(undecided, unconsumed...)}
	case progress.Ended.GetExecutionCompleted().GetFailureDetails().GetErrorType() == FailureHistoryLost:
		// The lost rows may have had receipts.
		return Leftovers{Kept: append(undecided, unconsumed...)}
	case progress.Status(nil) == failed:
		// A failed run keeps the event that has started it for its rerun.
		return Leftovers{Passed: slices.DeleteFunc(unconsumed, IsStarter), Kept: undecided}
	}
	l.Kept = undecided
	for _, e := range unconsumed {
		if MayStart(e) {
			l.Passed = append(l.Passed, e)
		} else {
			l.Dropped = append(l.Dropped, e)
		}
	}
	return l
}

// ForRerun returns an ended history without the events that a successor has got. The other starting events become
// ordinary ones, because the indexes in the receipts do not hold for a rerun.
func ForRerun(history []*event) []*event {
	source := withoutPassed(history)
	for i, e := range source {
		if IsStarting(e) {
			source[i] = Ordinary(e)
		}
	}
	return source
}

func withoutPassed(history []*event) (rest []*event) {
	passed := LeftoversOf(history).Passed
	for _, e := range history {
		if len(passed) > 0 && e == passed[0] {
			passed = passed[1:]
		} else {
			rest = append(rest, e)
		}
	}
	return rest
}

// MissingInRerun returns the starting events that a rerun needs beside those that it has copied, because nobody sends them
// again: all that a failed source has consumed, and the one that has started any source. They start no successor.
func MissingInRerun(source, copied []*event) (missing []*event) {
	isOther := func(e *event) bool { return e.GetEventRaised() == nil }
	own := slices.DeleteFunc(withoutPassed(source), isOther)
	known := len(slices.DeleteFunc(slices.Clone(copied), isOther))
	hasFailed := workflowhistory.ProgressOf(source).Status(nil) == failed
	undecided := LeftoversOf(source).Kept // These have an instance of their own, whose rerun delivers them.
	for _, e := range own[known:] {
		wasConsumed := IsStarting(e) && !slices.Contains(undecided, e)
		if IsStarter(e) || hasFailed && wasConsumed {
			missing = append(missing, AsStarter(e))
		}
	}
	return missing
}
