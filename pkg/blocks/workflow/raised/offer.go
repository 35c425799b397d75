package raised

import (
	"slices"

	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// If each execution got all starting events that wait, and left all but one to the next, a backlog would cost its square.
// So a backlog stays in the inbox, and the worker gets its events as the workflow consumes them. Raised events never
// overtake each other. overtaking.go says when results overtake them.

const (
	// MaxAtOnce is the number of waiting starting events that are not yet a backlog, so that one turn gets them all.
	MaxAtOnce = 10
	// lookahead is how many unconsumed events of a name the worker gets from a backlog. With two, a turn can take
	// one and still carry one over, which proves without a replay that it has needed no more.
	lookahead = 2
)

// IsBacklog reports whether some lists have more than MaxAtOnce starting events together.
func IsBacklog(lists ...[]*event) bool {
	count := 0
	for _, events := range lists {
		for i := 0; i < len(events) && count <= MaxAtOnce; i++ {
			if IsStarting(events[i]) {
				count++
			}
		}
	}
	return count > MaxAtOnce
}

// Execution is the committed history of an execution, with the steps that the engine has derived from it.
type Execution struct {
	History []*event
	Steps   *workflowhistory.Steps
	// HasStarted says that the history has the ExecutionStarted.
	HasStarted bool
}

// Offer selects the waiting events that a turn gets.
type Offer struct {
	waiting []*event
	// The turn gets waiting[:inOrder], and the start, suspensions and resumptions behind them. With overtakes, it also
	// gets the results behind them.
	inOrder   int
	overtakes bool
	// overtaken counts the first waiting events, which belong before results in the history.
	overtaken int
}

// Offer returns what the next turn gets of the waiting events, which are in the order of their arrival.
func (x Execution) Offer(waiting []*event) Offer {
	o := Offer{waiting: waiting, inOrder: len(waiting), overtaken: x.countOvertaken(waiting)}
	if !IsBacklog(waiting) {
		return o
	}
	oldest := slices.IndexFunc(waiting, IsStarting)
	if !x.HasStarted {
		o.inOrder = oldest
		return o
	}
	d := demandOf(x)
	resultWaits := slices.ContainsFunc(waiting[oldest:], isResult)
	consumedEarlier, isSurplus := surplusOf(waiting)
	switch needed := d.firstNeeded(waiting[oldest+o.overtaken:]); {
	case needed < 0 && o.overtaken > 0:
		o.inOrder = 0
		o.overtakes = resultWaits
	case resultWaits && !isSurplus:
		return o
	case needed < 0 && resultWaits:
		// The workflow is likely to consume as many events as an earlier execution.
		o.inOrder = oldest + max(consumedEarlier+lookahead-d.given, 0)
		o.overtakes = true
	case needed < 0:
		o.inOrder = oldest
	case d.mayWaitUnseen:
		o.inOrder = oldest + d.given + 1
	default:
		// The batches double while the workflow consumes them, so a loop over 1,000 events takes ten turns.
		o.inOrder = oldest + max(needed, d.consumed) + 1
	}
	o.inOrder = min(o.inOrder, len(waiting))
	return o
}

// skips reports whether the waiting event with an index stays in the inbox.
func (o Offer) skips(i int) bool {
	e := o.waiting[i]
	return i >= o.inOrder && (e.GetEventRaised() != nil || isResult(e) && !o.overtakes)
}

// Events returns what the turn gets.
func (o Offer) Events() []*event {
	events := slices.Clip(o.waiting[:o.inOrder])
	for i := o.inOrder; i < len(o.waiting); i++ {
		if !o.skips(i) {
			events = append(events, o.waiting[i])
		}
	}
	return events
}

// Taken returns how many of the waiting events the turn reaches. skips is nil, or says which of those go on waiting.
func (o Offer) Taken() (count int, skips func(i int) bool) {
	count = len(o.waiting)
	for count > o.inOrder && o.skips(count-1) {
		count--
	}
	if count > o.inOrder {
		return count, o.skips
	}
	return count, nil
}

// demand says which events of a backlog may move a workflow on.
type demand struct {
	steps *workflowhistory.Steps
	// buffered counts the events in the history that have had no effect, by their names in upper case.
	buffered map[string]int
	// given counts the starting events in the history, and consumed those of them that are not buffered.
	given, consumed int
	// mayWaitUnseen says that the workflow may have read and ignored its buffered events, and may wait for more. In
	// JavaScript, such a loop with a deadline looks like a sleep. Only an activity is worth waiting for, because it ends soon.
	mayWaitUnseen bool
}

func demandOf(x Execution) demand {
	history := x.History
	found := demand{steps: x.Steps, buffered: make(map[string]int), given: countStarting(history)}
	found.consumed = found.given
	for _, queue := range workflowhistory.BufferOf(history, IsStarting).Queues() {
		found.buffered[workflowhistory.EventName(history[queue[0]])] = len(queue)
		found.consumed -= len(queue)
	}
	runsActivity := slices.ContainsFunc(x.Steps.Open(), func(at int) bool { return history[at].GetTaskScheduled() != nil })
	found.mayWaitUnseen = !slices.ContainsFunc(history, workflowhistory.Endless) && !runsActivity
	return found
}

// needs reports whether the worker must get an event, and so all raised events before it.
func (d demand) needs(e *event) bool {
	if e.GetEventRaised() == nil {
		return false
	}
	_, awaited := d.steps.TimeoutOf(e, nil)
	return awaited || d.mayWaitUnseen || d.buffered[workflowhistory.EventName(e)] < lookahead
}

// firstNeeded returns the index of the first event that the worker must get, or -1.
func (d demand) firstNeeded(events []*event) int {
	for i, e := range events {
		if e.GetEventRaised() != nil && !IsStarting(e) {
			// An ordinary event cannot wait for a successor.
			return i
		}
		name := e.GetEventRaised().GetName()
		repeatsName := i > 0 && name != "" && name == events[i-1].GetEventRaised().GetName()
		if !repeatsName && d.needs(e) {
			return i
		}
	}
	return -1
}

func isResult(e *event) bool {
	_, _, ok := dedup.Of(e)
	return ok
}
