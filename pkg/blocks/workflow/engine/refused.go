package engine

import (
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
)

// When the store refuses a commit permanently, its error does not say which event is the cause. The engine cannot check
// the events beforehand, because some stores know their limits only on the server. So it saves the events from outside
// one by one. If the store then refuses their turn again, the worker's response is the cause.

// flushEach writes each unsaved event to the inbox in a commit of its own. The sender of an event that the store
// refuses gets that error. After a temporary error, the remaining events stay unsaved. The caller has aborted the turn.
func (c *committer) flushEach() error {
	all := c.data.unsaved
	for i, r := range all {
		err := c.flushOne(r)
		if isResult(r.event) && failures.PermanentFromStore(err) {
			err = c.flushFailure(r, err)
		}
		err = refusalIfPermanent(err)
		if isRefusal(err) {
			r.result <- err
			continue
		}
		if err != nil {
			c.data.setUnsaved(all[i:])
			return err
		}
	}
	c.data.setUnsaved(nil)
	return nil
}

// flushOne writes the event of one request to the inbox. The commit acknowledges the request.
func (c *committer) flushOne(r *request) error {
	c.data.setUnsaved([]*request{r})
	if c.data.start == nil {
		// The store has refused the start of the instance, which came before this event.
		return errNotFound(c.id)
	}
	return c.flush()
}

// flushFailure saves a failure, which the workflow can catch, in place of a result that the store has refused with the
// error why. A timer cannot fail, so for its firing flushFailure returns why.
func (c *committer) flushFailure(r *request, why error) error {
	kind, id, _ := dedup.Of(r.event)
	signer := c.engine.opts.Signer
	step := c.data.index.stepEvent(c.data.rec.History, id)
	details := &protos.TaskFailureDetails{ErrorType: failureResultRefused, ErrorMessage: "the result cannot be stored: " + why.Error(), IsNonRetriable: true}
	failure := &event{EventId: -1, Timestamp: r.event.GetTimestamp(), Router: r.event.GetRouter()}
	switch kind {
	case dedup.KindTask:
		task := step.GetTaskScheduled()
		failure.EventType = &protos.HistoryEvent_TaskFailed{
			TaskFailed: &protos.TaskFailedEvent{TaskScheduledId: id, TaskExecutionId: task.GetTaskExecutionId(), FailureDetails: details},
		}
		if err := signer.AttestActivity(c.id, task.GetName(), task.GetInput(), failure); err != nil {
			return err
		}
	case dedup.KindChild:
		failure.EventType = &protos.HistoryEvent_ChildWorkflowInstanceFailed{
			ChildWorkflowInstanceFailed: &protos.ChildWorkflowInstanceFailedEvent{TaskScheduledId: id, FailureDetails: details},
		}
		if err := signer.AttestChild(c.id, step.GetChildWorkflowInstanceCreated().GetInput(), failure); err != nil {
			return err
		}
	default:
		return why
	}
	certs, err := signer.Admit(c.id, step, failure, nil)
	if err != nil {
		return err
	}
	// The request keeps its own event, because it runs again after a temporary error.
	replacement := *r
	replacement.event = failure
	replacement.attesterCerts = certs
	return c.flushOne(&replacement)
}

// refusalIfPermanent returns a refusal for a permanent error of the store, so that no caller repeats its request.
func refusalIfPermanent(err error) error {
	if failures.PermanentFromStore(err) {
		return refuse(codes.InvalidArgument, "%v", err)
	}
	return err
}
