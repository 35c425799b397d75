package raised

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// After a result, a workflow may poll for the events that came before it. A poll leaves no trace in the history, and its
// effect may show only in a later turn. So a result that overtakes a backlog records its true position, and that turn and
// every later one is compared with a replay in the true order. Before a turn that would differ, the overtaken events are
// restored to their places in the history. The earlier turns stay valid, because they were the same in both orders.

// Each of these fields has the version of the format, and a varint.
const (
	// surplusField marks a starting event that an execution has left over, with the most starting events that such an
	// execution has consumed. It only predicts whether overtaking will save writes.
	surplusField = 10009
	// positionField marks a result that has overtaken a backlog, with the number of its execution's starting events that
	// came before it.
	positionField = 10010
)

func countIn(e *event, field protowire.Number) (count int, ok bool) {
	n, size := binary.Uvarint(workflowhistory.AddedField(e, field, startVersion))
	return int(min(n, math.MaxInt32)), size > 0
}

func addCount(e *event, field protowire.Number, count int) {
	workflowhistory.AddField(e, field, startVersion, binary.AppendUvarint(nil, uint64(count)))
}

// surplusOf returns the number in the first surplus mark of some lists, or false if they have none.
func surplusOf(lists ...[]*event) (consumed int, ok bool) {
	for _, events := range lists {
		for i := 0; i < len(events) && !ok; i++ {
			consumed, ok = countIn(events[i], surplusField)
		}
	}
	return consumed, ok
}

// MarkSurplus replaces the events that a history passes on with marked copies, if these are a backlog.
func MarkSurplus(history, passed []*event) {
	if !IsBacklog(passed) {
		return
	}
	earlier, _ := surplusOf(history)
	consumed := max(earlier, countStarting(history)-countStarting(passed))
	for i, e := range passed {
		if IsStarting(e) {
			passed[i] = Ordinary(e)
			MarkStarting(passed[i], startBytes(e))
			addCount(passed[i], surplusField, consumed)
		}
	}
}

func countStarting(events []*event) (count int) {
	for _, e := range events {
		if IsStarting(e) {
			count++
		}
	}
	return count
}

// placesOfOvertaken returns, for each event that a history has overtaken, the index of the result before which it belongs.
// Positions do not count before a turn that was not compared, such as one from before these comparisons.
func placesOfOvertaken(history []*event) (places []int) {
	first := len(history)
	for at, e := range slices.Backward(history) {
		if _, hasPosition := countIn(e, positionField); hasPosition {
			first = at
		} else if isResult(e) || e.GetEventRaised() != nil {
			break
		}
	}
	given := countStarting(history)
	for at := first; at < len(history); at++ {
		position, _ := countIn(history[at], positionField)
		places = append(places, slices.Repeat([]int{at}, max(position-given-len(places), 0))...)
	}
	return places
}

// countOvertaken returns how many of the first waiting events belong before a result in the history.
func (x Execution) countOvertaken(waiting []*event) int {
	if len(waiting) == 0 || !IsStarting(waiting[0]) {
		return 0
	}
	// A rerun copies the results with their positions, but no surplus.
	if _, hasSurplus := surplusOf(waiting, x.History); !hasSurplus {
		return 0
	}
	count := len(placesOfOvertaken(x.History))
	if count > len(waiting) || countStarting(waiting[:count]) < count {
		return 0
	}
	return count
}

// insert returns a copy of a history that has each of some events before the index in places. No receipt changes, because
// the history has no raised event behind those.
func insert(history, events []*event, places []int) []*event {
	all := make([]*event, 0, len(history)+len(places))
	from := 0
	for i, at := range places {
		all = append(append(all, history[from:at]...), events[i])
		from = at
	}
	return append(all, history[from:]...)
}

// Overtaken returns how many of the first waiting events the results of earlier turns have overtaken.
func (o Offer) Overtaken() int { return o.overtaken }

// MustRestore reports whether the workflow needs an event, so that Restored must replace its history before the next turn.
func (o Offer) MustRestore() bool { return o.overtaken > 0 && o.inOrder > 0 }

// Restored returns the offer's history with the Overtaken events in their places. There must be some.
func (o Offer) Restored(history []*event) []*event {
	return insert(history, o.waiting, placesOfOvertaken(history))
}

// Overtakes reports whether the turn gets a result without the events before it. Suffices must then confirm the turn.
func (o Offer) Overtakes() bool { return o.overtakes }

// Whole returns the offer of all waiting events, none of which may be Overtaken.
func (o Offer) Whole() Offer { return Offer{waiting: o.waiting, inOrder: len(o.waiting)} }

// WithPositions returns the events of a turn that Suffices has confirmed, as the history after past gets them.
func (o Offer) WithPositions(past, events []*event) []*event {
	if workflowhistory.ProgressOf(events).Ended != nil {
		return events
	}
	positions := make(map[*event]int)
	position := countStarting(past)
	for i, e := range o.waiting {
		if IsStarting(e) {
			position++
		} else if i >= o.inOrder && isResult(e) {
			positions[e] = position
		}
	}
	events = slices.Clone(events)
	for i, e := range events {
		if position, ok := positions[e]; ok {
			events[i] = proto.CloneOf(e)
			addCount(events[i], positionField, position)
		}
	}
	return events
}

// Suffices reports whether the turn would be the same if no result had overtaken anything. Errors come only from run.
func (o Offer) Suffices(t Turn, run replay.Run) (bool, error) {
	past := t.Request.GetPastEvents()
	events := slices.Concat(past, o.WithPositions(past, t.Request.GetNewEvents()))
	places := placesOfOvertaken(events)
	overtaken := slices.DeleteFunc(slices.Clone(o.waiting[o.inOrder:]), func(e *event) bool { return !IsStarting(e) })
	if len(places) > len(overtaken) {
		return false, nil
	}
	overtaken = overtaken[:len(places)]
	// In these two cases, the workflow may have read and ignored events, which no replay would show.
	for _, a := range t.Response.GetActions() {
		if end := a.GetCompleteWorkflow(); end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_CONTINUED_AS_NEW {
			// A worker that carries over an event has not got as far as the later ones of that name.
			mayBeRead := func(e *event) bool { return !hasName(end.GetCarryoverEvents(), e.GetEventRaised().GetName()) }
			return !slices.ContainsFunc(overtaken, mayBeRead), nil
		}
		if wait := a.GetCreateTimer().GetExternalEvent(); wait != nil && hasName(overtaken, wait.GetName()) {
			return false, nil
		}
	}
	if len(overtaken) == 0 {
		return true, nil
	}
	whole := insert(events, overtaken, places)
	turn := slices.Index(whole, t.Request.GetNewEvents()[0])
	for i := range places {
		places[i] += i
	}
	needs, err := replay.MayNeed(&protos.WorkflowRequest{PastEvents: whole[:turn], NewEvents: whole[turn:]}, places, t.Response, run)
	return !needs, err
}

func hasName(events []*event, name string) bool {
	return slices.ContainsFunc(events, func(e *event) bool { return strings.EqualFold(e.GetEventRaised().GetName(), name) })
}
