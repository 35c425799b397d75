package replay

import (
	"slices"
	"sort"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
)

// A worker buffers the raised events that its workflow has not asked for, and does not say which those are. So each turn
// is repeated without the events that have had no effect so far. The earlier turns did not need them, and the steps of
// this turn are not recorded yet, so the worker finds no mismatch with the history. A worker passes on the events of one
// name in order, so only the last ones of a name are left out.

const (
	// maxProbes limits the replays for one turn. The events that need more are undecided.
	maxProbes = 200
	// maxCuts limits the points within one turn at which its events are compared.
	maxCuts = 20
	// samples is how often a value must be the same with an event, and the same without it, to count as its effect.
	samples = 5
)

// Run gives events to a worker, and returns its answer.
type Run func(past, events []*protos.HistoryEvent) (*protos.WorkflowResponse, error)

// Consumed returns what an answered turn has done with some raised events. Each queue has the ascending indexes of
// events with one name, among the past and the new events of the request. The error is that of run.
func Consumed(req *protos.WorkflowRequest, answer *protos.WorkflowResponse, queues [][]int, run Run) ([]workflowhistory.Receipt, error) {
	x := experiment{run: run}
	x.events, x.begin = Again(req, answer)
	first := len(req.GetPastEvents())
	actual := behaviorOf(answer)
	if actual.fails && first > 0 && x.replay(first, nil).fails {
		// The code does not fit the history, and so has not come to this turn.
		return nil, x.err
	}
	x.originals = map[int]behavior{len(x.events): actual}
	cuts := x.cuts(first + 1)
	var receipts []workflowhistory.Receipt
	for _, queue := range queues {
		for _, end := range cuts {
			arrived := queue[:sort.SearchInts(queue, end)]
			if len(arrived) == 0 {
				continue
			}
			x.doubt = workflowhistory.Buffered
			n := x.countConsumed(end, arrived)
			if n > 0 {
				receipts = append(receipts, workflowhistory.Receipt{At: arrived[n-1], Fate: workflowhistory.Consumed})
			}
			if n < len(arrived) && x.doubt != workflowhistory.Buffered {
				receipts = append(receipts, workflowhistory.Receipt{At: arrived[len(arrived)-1], Fate: x.doubt})
			}
			queue = queue[n:]
		}
	}
	return receipts, x.err
}

// experiment replays a turn without some events. After an error, its results mean nothing.
type experiment struct {
	run           Run
	events, begin []*protos.HistoryEvent
	// originals has the behavior with all events before an index.
	originals map[int]behavior
	probes    int
	// doubt is set by a comparison that is not conclusive.
	doubt workflowhistory.Fate
	err   error
}

// cuts returns the indexes at which the name of the new events changes, and their end. A later event of the turn may
// overwrite the effect of an earlier one, or may be the timeout that fails the workflow without it.
func (x *experiment) cuts(from int) (cuts []int) {
	for at := from + 1; at < len(x.events); at++ {
		if workflowhistory.EventName(x.events[at]) != workflowhistory.EventName(x.events[at-1]) {
			cuts = append(cuts, at)
		}
	}
	cuts = append(cuts, len(x.events))
	return cuts[max(len(cuts)-maxCuts, 0):]
}

// countConsumed returns how many events of a queue have had an effect before the index end. It tries the usual counts
// first: all, none and one.
func (x *experiment) countConsumed(end int, queue []int) int {
	last := len(queue) - 1
	if x.needs(end, queue[last:]) {
		return len(queue)
	}
	for n := range 2 {
		if n == last || !x.needs(end, queue[n:]) {
			return n
		}
	}
	return 2 + sort.Search(last-2, func(i int) bool { return !x.needs(end, queue[2+i:]) })
}

// needs reports whether the workflow is shown to behave differently without the events at some indexes.
func (x *experiment) needs(end int, absent []int) bool {
	if x.probes+2*samples > maxProbes {
		x.doubt = workflowhistory.Unexamined
		return false
	}
	original, known := x.originals[end]
	if !known {
		original = x.replay(end, nil)
		x.originals[end] = original
	}
	changed := x.replay(end, absent)
	if changed.fails && x.hasOtherCode() {
		x.doubt = workflowhistory.Unexamined
		return false
	}
	if changed == original {
		return false
	}
	if changed.steps != original.steps || quotes(original.values, changed.values, x.events[absent[0]].GetEventRaised().GetInput().GetValue()) {
		return true
	}
	// The replays alternate, so that a clock which ticks between two of them does not look like an effect.
	with, without := []string{original.values}, []string{changed.values}
	for range samples - 1 {
		with = append(with, x.replay(end, nil).values)
		without = append(without, x.replay(end, absent).values)
		if differSteadily(with, without) {
			continue
		}
		if !differOnlyInStamps(slices.Concat(with, without)) {
			x.doubt = workflowhistory.Unclear
		}
		return false
	}
	return true
}

// hasOtherCode reports whether a replay with all events contradicts the turn, which another worker may have run.
func (x *experiment) hasOtherCode() bool {
	actual := x.originals[len(x.events)]
	return !actual.fails && x.replay(len(x.events), nil).steps != actual.steps
}

func (x *experiment) replay(end int, absent []int) behavior {
	if x.err != nil {
		return behavior{}
	}
	past := slices.Clone(x.events[:end])
	for _, at := range absent {
		past[at] = nil
	}
	x.probes++
	answer, err := x.run(slices.DeleteFunc(past, func(e *protos.HistoryEvent) bool { return e == nil }), x.begin)
	x.err = err
	return behaviorOf(answer)
}
