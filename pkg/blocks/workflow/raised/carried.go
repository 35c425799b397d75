package raised

import (
	"cmp"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// RestoreCarried restores what a worker loses of the events that it carries over to the next execution: their order,
// and the marks of starting events. start begins that execution, and req is the last turn of the previous one.
func RestoreCarried(start *event, carried []*event, req *protos.WorkflowRequest) {
	if len(carried) == 0 {
		return
	}
	history := slices.Concat(req.GetPastEvents(), req.GetNewEvents())
	positions := originalsOf(carried, history)
	slices.SortStableFunc(carried, func(a, b *event) int { return cmp.Compare(positions[a], positions[b]) })
	for _, e := range carried {
		if e.GetTimestamp().CheckValid() != nil {
			// An invalid timestamp could not be encoded as JSON.
			e.Timestamp = start.GetTimestamp()
		}
		if at := positions[e]; at >= 0 && IsStarting(history[at]) && !IsStarting(e) {
			MarkStarting(e, startBytes(history[at]))
		}
	}
	MarkSurplus(history, carried)
}

// NotCarried returns the starting events that an execution has neither consumed nor carried over. The workflow has not asked
// to keep them, or a wait that it has abandoned has taken them. The history includes the last turn and its receipts.
func NotCarried(history, carried []*event) []*event {
	isCarried := carriedIn(history, carried)
	unconsumed, undecided := workflowhistory.BufferOf(history, IsStarting).Left()
	return slices.DeleteFunc(append(undecided, unconsumed...), func(e *event) bool { return isCarried[e] })
}

// carriedIn returns the set of the events in a history that a worker has carried over.
func carriedIn(history, carried []*event) map[*event]bool {
	originals := make(map[*event]bool, len(carried))
	for _, at := range originalsOf(carried, history) {
		if at >= 0 {
			originals[history[at]] = true
		}
	}
	return originals
}

// originalsOf returns the index in the history of each carried event, or -1. A worker returns either whole events in any
// order, as in Java, or only names and data, grouped by name. In the second case, they are the last of their name.
func originalsOf(carried, history []*event) map[*event]int {
	if len(carried) == 0 {
		return nil
	}
	positions := findOriginals(carried, history, identityOf)
	areWhole := !slices.ContainsFunc(carried, func(e *event) bool { return positions[e] < 0 || e.GetTimestamp().GetSeconds() == 0 })
	if areWhole {
		return positions
	}
	return findOriginals(carried, history, workflowhistory.EventName)
}

// identity distinguishes raised events by the fields that all SDKs know.
type identity struct {
	nanos      int64
	name, data string
}

func identityOf(e *event) identity {
	return identity{e.GetTimestamp().AsTime().UnixNano(), e.GetEventRaised().GetName(), e.GetEventRaised().GetInput().GetValue()}
}

// findOriginals returns the index in the history of each carried event, or -1. It pairs the carried events of a key with
// the last raised events of that key.
func findOriginals[K comparable](carried, history []*event, keyOf func(*event) K) map[*event]int {
	candidates := make(map[K][]int)
	for at, e := range history {
		if e.GetEventRaised() != nil {
			key := keyOf(e)
			candidates[key] = append(candidates[key], at)
		}
	}
	positions := make(map[*event]int, len(carried))
	for _, e := range slices.Backward(carried) {
		positions[e] = -1
		key := keyOf(e)
		if left := candidates[key]; len(left) > 0 {
			positions[e] = left[len(left)-1]
			candidates[key] = left[:len(left)-1]
		}
	}
	return positions
}
