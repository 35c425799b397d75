package engine

import (
	"errors"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
)

// A commit that is refused for good does not say which of its events is to blame, and some stores know their limits
// only on the server. So the events from outside are saved one by one. If their turn is refused again, the worker's
// answer is the cause.

// flushEach writes each unsaved event to the inbox in a commit of its own, and gives up those that are refused. The
// caller has aborted the turn.
func (c *committer) flushEach() error {
	all := c.data.unsaved
	for i, r := range all {
		err := c.flushOne(r)
		if _, _, isResult := dedup.Of(r.event); isResult && permanent.FromStore(err) {
			err = c.flushFailure(r, err)
		}
		if err = refusalIfPermanent(err); errors.As(err, new(refusal)) {
			r.answered <- err
		} else if err != nil {
			c.data.setUnsaved(all[i:])
			return err
		}
	}
	c.data.setUnsaved(nil)
	return nil
}

func (c *committer) flushOne(r *request) error {
	if c.data.setUnsaved([]*request{r}); c.data.start == nil { // it has just been refused
		return errNotFound(c.id)
	}
	return c.flush()
}

// flushFailure saves a failure, which the workflow can catch, in place of a result that was refused.
func (c *committer) flushFailure(r *request, why error) (err error) {
	kind, id, _ := dedup.Of(r.event)
	signer, step := c.engine.opts.Signer, c.data.index.stepEvent(c.data.rec.History, id)
	failure := &protos.TaskFailureDetails{ErrorType: failureResultRefused, ErrorMessage: "the result cannot be stored: " + why.Error(), IsNonRetriable: true}
	other := *r // r runs again after a temporary error
	other.event = &event{EventId: -1, Timestamp: r.event.GetTimestamp(), Router: r.event.GetRouter()}
	switch task := step.GetTaskScheduled(); kind {
	case dedup.KindTask:
		other.event.EventType = &protos.HistoryEvent_TaskFailed{
			TaskFailed: &protos.TaskFailedEvent{TaskScheduledId: id, TaskExecutionId: task.GetTaskExecutionId(), FailureDetails: failure},
		}
		err = signer.AttestActivity(c.id, task.GetName(), task.GetInput(), other.event)
	case dedup.KindChild:
		other.event.EventType = &protos.HistoryEvent_ChildWorkflowInstanceFailed{
			ChildWorkflowInstanceFailed: &protos.ChildWorkflowInstanceFailedEvent{TaskScheduledId: id, FailureDetails: failure},
		}
		err = signer.AttestChild(c.id, step.GetChildWorkflowInstanceCreated().GetInput(), other.event)
	default:
		return why
	}
	if err == nil {
		other.attesterCerts, err = signer.Admit(c.id, step, other.event, nil)
	}
	if err != nil {
		return err
	}
	return c.flushOne(&other)
}

// refusalIfPermanent returns a refusal for a permanent error of the store, so that no caller repeats its request.
func refusalIfPermanent(err error) error {
	if permanent.FromStore(err) {
		return refuse(codes.InvalidArgument, "%v", err)
	}
	return err
}
