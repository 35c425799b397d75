package replay

import (
	"slices"
	"sort"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// A worker buffers raised events until the workflow waits for them, and does not report which events were consumed. To
// find out, this file replays a turn without an event: if the response changes, the workflow has consumed the event.
//
// Only events that no earlier turn consumed are left out, so the replay still matches the history. A workflow consumes
// the events of one name in order, so it is enough to leave out the last ones of each name.
//
// Two facts need no replay. An event that is the only input of a turn with a new step is consumed. And an SDK that records
// only the waits that block has emptied its buffer for a name when it records a wait for that name. No replay would show
// this if the workflow has ignored those events.

const (
	// maxProbes limits the extra replays per turn that test whether the workflow has consumed an external event, by
	// leaving the event out. Events that would need more replays are reported as Unexamined.
	maxProbes = 200
	// maxCuts limits how many prefixes of a turn's new events are replayed to find out which external events the
	// workflow has consumed. Prefixes are needed because a later event can overwrite the effect of an earlier one. If
	// there are more prefixes, only the longest are replayed.
	maxCuts = 20
	// samples is how often a turn is replayed with an external event, and how often without it, when leaving the event
	// out changes only a payload. Payloads can contain random values, so the event counts as consumed only if all these
	// replays show the same difference.
	samples = 5
)

// Run has the app execute the workflow's code on past and new history events, and returns the app's response.
type Run func(past, events []*protos.HistoryEvent) (*protos.WorkflowResponse, error)

// Consumed finds out which raised events a turn has consumed, by replaying the turn without them. Each queue lists the
// candidate events of one name, as ascending indexes into the request's past events followed by its new events. Errors
// come only from run. recordsWaits says that the worker records a wait only if it finds no buffered event.
func Consumed(req *protos.WorkflowRequest, response *protos.WorkflowResponse, queues [][]int, recordsWaits bool, run Run) ([]workflowhistory.Receipt, error) {
	x := experiment{run: run}
	x.events, x.begin = Again(req, response)
	first := len(req.GetPastEvents())
	actual := behaviorOf(response)
	if actual.fails && first > 0 && x.replay(first, nil).fails {
		// The code already fails on the past events alone, so it never reached this turn and consumed nothing.
		return nil, x.err
	}
	x.originals = map[int]behavior{len(x.events): actual}
	allNew := !actual.fails && beginsOnlyNewSteps(req, response)
	hasOneCause := allNew && len(req.GetNewEvents()) == 2 && slices.ContainsFunc(response.GetActions(), isStep)
	cuts := x.cuts(first + 1)
	var receipts []workflowhistory.Receipt
	for _, queue := range queues {
		proven := 0
		switch {
		case hasOneCause && queue[len(queue)-1] > first:
			proven = len(queue)
		case allNew && recordsWaits:
			proven = x.countBeforeWait(first, cuts, queue)
		}
		if proven > 0 {
			receipts = append(receipts, workflowhistory.Receipt{At: queue[proven-1], Fate: workflowhistory.Consumed})
			queue = queue[proven:]
		}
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

// MayNeed reports whether a turn may depend on some of its raised events. absent has their ascending indexes into the
// request's past events followed by its new events, and response is what the worker has returned without them. Errors
// come only from run.
func MayNeed(req *protos.WorkflowRequest, absent []int, response *protos.WorkflowResponse, run Run) (bool, error) {
	x := experiment{run: run, originals: make(map[int]behavior)}
	x.events, x.begin = Again(req, response)
	if x.original(len(x.events)) == behaviorOf(response) {
		return false, x.err
	}
	needs := x.needs(len(x.events), absent)
	return needs || x.doubt != workflowhistory.Buffered, x.err
}

func isStep(a *protos.WorkflowAction) bool { return a.GetCompleteWorkflow() == nil }

// beginsOnlyNewSteps reports whether a response neither repeats nor replaces a step of the history.
func beginsOnlyNewSteps(req *protos.WorkflowRequest, response *protos.WorkflowResponse) bool {
	for _, e := range slices.Backward(req.GetPastEvents()) {
		if _, begins := workflowhistory.KindOf(e); begins {
			return !slices.ContainsFunc(response.GetActions(), func(a *protos.WorkflowAction) bool { return isStep(a) && a.GetId() <= e.GetEventId() })
		}
	}
	return true
}

// countBeforeWait returns how many events of a queue had arrived when the turn began its last wait for their name, at
// least. first is the index at which the turn begins.
func (x *experiment) countBeforeWait(first int, cuts, queue []int) int {
	mark := waitMark(x.events[queue[0]].GetEventRaised().GetName())
	waits := strings.Count(x.original(len(x.events)).waits, mark)
	if waits == 0 {
		return 0
	}
	for _, end := range slices.Backward(cuts) {
		if end <= queue[0] {
			break
		}
		if earlier := x.original(end); !earlier.fails && strings.Count(earlier.waits, mark) < waits {
			return sort.SearchInts(queue, end)
		}
	}
	return sort.SearchInts(queue, first)
}

// original returns what the workflow does on the events up to the index end.
func (x *experiment) original(end int) behavior {
	if _, known := x.originals[end]; !known {
		x.originals[end] = x.replay(end, nil)
	}
	return x.originals[end]
}

// experiment finds out which external events a workflow has consumed, by replaying one turn repeatedly with some events
// left out. err is the first error from calling the worker. Once err is set, all results are meaningless.
type experiment struct {
	run           Run
	events, begin []*protos.HistoryEvent
	// originals[n] caches what the workflow does on the first n events, for comparison with replays that leave events out.
	originals map[int]behavior
	probes    int
	// doubt says why the replays could not tell whether an external event was consumed: Unexamined if the replays ran
	// out or the worker's code changed, and Unclear if the output varies randomly. Otherwise doubt is Buffered, which
	// means that an event without any effect is still waiting in the worker's buffer.
	doubt workflowhistory.Fate
	err   error
}

// cuts returns the lengths of the history prefixes on which to test whether external events were consumed. A prefix
// ends wherever the event name changes within the turn, and at the end of the turn. Testing only the whole turn could
// mislead: if the events "scan" and "ship" each set the custom status, leaving out "scan" does not change the final
// status, although the workflow has consumed "scan".
func (x *experiment) cuts(from int) (cuts []int) {
	for at := from + 1; at < len(x.events); at++ {
		if workflowhistory.EventName(x.events[at]) != workflowhistory.EventName(x.events[at-1]) {
			cuts = append(cuts, at)
		}
	}
	cuts = append(cuts, len(x.events))
	return cuts[max(len(cuts)-maxCuts, 0):]
}

// countConsumed returns how many external events of one name the workflow consumes when it replays the history up to
// the index end. queue has the indexes of those events, the oldest first. To save replays, countConsumed tries the
// common results (all, none, one) before a binary search.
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

// needs reports whether the workflow consumes any of the external events whose indexes are in absent. It replays the
// history up to the index end with and without those events, and looks for a difference. If the replays are
// inconclusive, needs returns false and records the reason in x.doubt.
func (x *experiment) needs(end int, absent []int) bool {
	if x.probes+2*samples > maxProbes {
		x.doubt = workflowhistory.Unexamined
		return false
	}
	original := x.original(end)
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
	// Leaving the events out has changed only payloads, which a random value or a timestamp could also do. So repeat
	// both replays, and see whether the difference persists. The replays with and without the events alternate, so that
	// one tick of a clock cannot look like a consistent difference.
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
