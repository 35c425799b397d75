package replay

import (
	"slices"
	"sort"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
)

// A worker buffers raised events until the workflow waits for them, and does not report which events were consumed. To
// find out, this file replays a turn without an event: if the response changes, the workflow has consumed the event.
//
// Only events that no earlier turn consumed are left out, so the replay still matches the history. A workflow consumes
// the events of one name in order, so it is enough to leave out the last ones of each name.

const (
	// maxProbes limits the replays that find out which raised events one run of the workflow's code has consumed. Events
	// that would need more replays are reported as Unexamined.
	maxProbes = 200
	// maxCuts limits at how many points among a workflow's new events the replays check which events were consumed. The
	// latest points are kept.
	maxCuts = 20
	// samples is how many replays with an event, and how many without it, must show the same difference in a payload
	// before the difference is attributed to the event and not to chance.
	samples = 5
)

// Run has the app execute the workflow's code on past and new history events, and returns the app's response.
type Run func(past, events []*protos.HistoryEvent) (*protos.WorkflowResponse, error)

// Consumed finds out which raised events a turn has consumed, by replaying the turn without them. Each queue lists the
// candidate events of one name, as ascending indexes into the request's past events followed by its new events. Errors
// come only from run.
func Consumed(req *protos.WorkflowRequest, response *protos.WorkflowResponse, queues [][]int, run Run) ([]workflowhistory.Receipt, error) {
	x := experiment{run: run}
	x.events, x.begin = Again(req, response)
	first := len(req.GetPastEvents())
	actual := behaviorOf(response)
	if actual.fails && first > 0 && x.replay(first, nil).fails {
		// The code already fails on the past events alone, so it never reached this turn and consumed nothing.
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

// experiment replays one turn repeatedly with some events left out. Once err is set, all results are meaningless.
type experiment struct {
	run           Run
	events, begin []*protos.HistoryEvent
	// originals[n] caches what the workflow does on the first n events, for comparison with replays that leave events out.
	originals map[int]behavior
	probes    int
	// doubt says why a comparison could not tell whether events were consumed. It stays Buffered if there was no doubt.
	doubt workflowhistory.Fate
	err   error
}

// cuts returns the lengths of the prefixes to examine: one wherever the event name changes within the turn, and the
// whole turn. The whole turn alone could mislead. For example, if the events "scan" and "ship" each set the custom
// status, leaving out "scan" changes nothing in the end.
func (x *experiment) cuts(from int) (cuts []int) {
	for at := from + 1; at < len(x.events); at++ {
		if workflowhistory.EventName(x.events[at]) != workflowhistory.EventName(x.events[at-1]) {
			cuts = append(cuts, at)
		}
	}
	cuts = append(cuts, len(x.events))
	return cuts[max(len(cuts)-maxCuts, 0):]
}

// countConsumed returns how many leading events of queue the workflow consumes when it replays the first end events. To
// save replays, it tries the common results (all, none, one) before a binary search.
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

// needs reports whether a replay of the first end events behaves differently without the events at the indexes absent.
// If the replays are inconclusive, needs returns false and sets x.doubt.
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
	// Only payloads differ, which may be chance, so take more samples. Replays with and without the events alternate, so
	// that one tick of a clock cannot look like a consistent difference.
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

// hasOtherCode reports whether the replaying worker seems to run other code than the worker of the real turn: given the
// same events, it begins different steps.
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
	response, err := x.run(slices.DeleteFunc(past, func(e *protos.HistoryEvent) bool { return e == nil }), x.begin)
	x.err = err
	return behaviorOf(response)
}
