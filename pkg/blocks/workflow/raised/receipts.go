package raised

import (
	"slices"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// A starting event is an event of raise-or-start. If its instance ends without consuming it, the event goes to a new
// instance. SDKs do not report which events they consume, so each turn finds that out, and stores the result
// as receipts. Replays at the end of the instance would be unreliable, because other code may be deployed by then.

// Turn is a request to a worker, and its response.
type Turn struct {
	Request  *protos.WorkflowRequest
	Response *protos.WorkflowResponse
	// CustomStatus is the one before the turn.
	CustomStatus string
	// ReadsAll says that readsAllEvents lists the workflow.
	ReadsAll bool
	// RecordsWaits says that the worker records a wait only if it finds no buffered event.
	RecordsWaits bool
}

func (t Turn) events() []*event {
	return slices.Concat(t.Request.GetPastEvents(), t.Request.GetNewEvents())
}

// carried returns the events that the response carries over to the next execution.
func (t Turn) carried() (events []*event) {
	for _, a := range t.Response.GetActions() {
		events = append(events, a.GetCompleteWorkflow().GetCarryoverEvents()...)
	}
	return events
}

// Receipts finds out which starting events the turn has consumed, if necessary by replaying it without them. Workflow code
// that relies on an omitted event may throw in such a replay, which does not fail the instance. Errors come only from run.
func (t Turn) Receipts(run replay.Run) (receipts []workflowhistory.Receipt, _ error) {
	if !t.ReadsAll && hasNoEffect(t.Request.GetNewEvents()[1:], t.CustomStatus, t.Response) {
		return nil, nil
	}
	events := t.events()
	queues := workflowhistory.BufferOf(events, IsStarting).Queues()
	// If the oldest event of a name is still in the worker's buffer, so are the others.
	isCarried := carriedIn(events, t.carried())
	queues = slices.DeleteFunc(queues, func(queue []int) bool { return isCarried[events[queue[0]]] })
	if len(queues) == 0 {
		return nil, nil
	}
	if t.ReadsAll {
		for _, queue := range queues {
			receipts = append(receipts, workflowhistory.Receipt{At: queue[len(queue)-1], Fate: workflowhistory.Consumed})
		}
		return receipts, nil
	}
	return replay.Consumed(t.Request, t.Response, queues, t.RecordsWaits, run)
}

// hasNoEffect reports whether a turn has brought only raised events, and has changed nothing, so that it needs no replay.
// customStatus is the one before the turn.
func hasNoEffect(events []*event, customStatus string, response *protos.WorkflowResponse) bool {
	onlyRaised := !slices.ContainsFunc(events, func(e *event) bool { return e.GetEventRaised() == nil })
	// One of several events may have changed the status, and another may have changed it back.
	keepsStatus := response.GetCustomStatus().GetValue() == customStatus && (len(events) == 1 || customStatus == "")
	return onlyRaised && keepsStatus && len(response.GetActions()) == 0
}
