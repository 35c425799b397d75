package raised

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/replay"
	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
)

// After a result, a workflow may poll for the events that came before it. A poll leaves no trace in the history, and its
// effect may show only in a later turn. So a result overtakes a backlog only after two observations. An earlier execution
// has had the backlog before all its results, and has left it over. And the turn is the same with and without the backlog.

// surplusField marks a starting event that an execution has left over in that way. Its bytes are the version of the format,
// and a varint: the most starting events that such an execution has consumed.
const surplusField = 10009

// surplusOf returns the number in the mark of an event, or false if it has none.
func surplusOf(e *event) (consumed int, ok bool) {
	n, size := binary.Uvarint(workflowhistory.AddedField(e, surplusField, startVersion))
	return int(min(n, math.MaxInt32)), size > 0
}

// MarkSurplus replaces the events that a history passes on with marked copies, if these are a backlog. It leaves those
// alone that came after the first result, because they may only have been too late for a poll.
func MarkSurplus(history, passed []*event) {
	if !IsBacklog(passed) {
		return
	}
	consumed := countStarting(history) - countStarting(passed)
	for _, e := range history {
		earlier, _ := surplusOf(e)
		consumed = max(consumed, earlier)
	}
	firstResult := slices.IndexFunc(history, isResult)
	positions := originalsOf(passed, history)
	for i, e := range passed {
		if IsStarting(e) && positions[e] < firstResult {
			passed[i] = Ordinary(e)
			MarkStarting(passed[i], startBytes(e))
			workflowhistory.AddField(passed[i], surplusField, startVersion, binary.AppendUvarint(nil, uint64(consumed)))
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

// Overtakes reports whether the turn gets a result without the events before it. Suffices must then confirm the turn.
func (o Offer) Overtakes() bool { return o.overtakes }

// Whole returns the offer of all waiting events.
func (o Offer) Whole() Offer { return Offer{waiting: o.waiting, inOrder: len(o.waiting)} }

// Suffices reports whether the turn would be the same if its results had overtaken nothing. Errors come only from run.
func (o Offer) Suffices(t Turn, run replay.Run) (bool, error) {
	given := t.Request.GetNewEvents()
	results := make(map[*event]bool)
	for _, e := range o.waiting[o.inOrder:] {
		if isResult(e) && slices.Contains(given, e) {
			results[e] = true
		}
	}
	whole := &protos.WorkflowRequest{PastEvents: t.Request.GetPastEvents()}
	whole.NewEvents = slices.DeleteFunc(slices.Clone(given), func(e *event) bool { return results[e] })
	carried := t.carried()
	var overtaken []int
	for _, e := range o.waiting[o.inOrder:] {
		// A worker that carries over an event has not got as far as the later ones of that name.
		mayBePolled := e.GetEventRaised() != nil && len(results) > 0 && !hasNameOf(carried, e)
		if mayBePolled {
			overtaken = append(overtaken, len(whole.GetPastEvents())+len(whole.GetNewEvents()))
		}
		if mayBePolled || results[e] {
			whole.NewEvents = append(whole.NewEvents, e)
		}
		delete(results, e)
	}
	if len(overtaken) == 0 {
		return true, nil
	}
	needs, err := replay.MayNeed(whole, overtaken, t.Response, run)
	return !needs, err
}
