package engine

import (
	"errors"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// A commit that is refused for good does not say which of its events is to blame, and some stores know their limits
// only on the server. So the events from outside are saved one by one. If their turn is refused again, the worker's
// answer is the cause.

// saveEach writes each unsaved event to the inbox in a commit of its own, and gives up those that are refused.
func (in *instance) saveEach() error {
	in.dropTurn()
	all := in.unsaved
	for i, r := range all {
		err := in.saveAlone(r)
		if _, _, isResult := dedup.Of(r.event); isResult && permanent.FromStore(err) {
			err = in.saveFailure(r, err)
		}
		if err = refusalIfPermanent(err); errors.As(err, new(refusal)) {
			r.answered <- err
		} else if err != nil {
			in.unsaved = all[i:]
			return err
		}
	}
	in.unsaved = nil
	in.survey()
	return nil
}

func (in *instance) saveAlone(r *request) error {
	in.unsaved = []*request{r}
	if in.survey(); in.start == nil { // it has just been refused
		return errNotFound(in.id)
	}
	return in.commit(change{keep: true})
}

// saveFailure saves a failure, which the workflow can catch, in place of a result that was refused.
func (in *instance) saveFailure(r *request, why error) (err error) {
	kind, id, _ := dedup.Of(r.event)
	signer, step := in.e.o.Signer, in.index.beginning(in.rec.History, id)
	failure := &protos.TaskFailureDetails{ErrorType: failureResultRefused, ErrorMessage: "the result cannot be stored: " + why.Error(), IsNonRetriable: true}
	other := *r // r runs again after a temporary error
	other.event = &event{EventId: -1, Timestamp: r.event.GetTimestamp(), Router: r.event.GetRouter()}
	switch task := step.GetTaskScheduled(); kind {
	case dedup.KindTask:
		other.event.EventType = &protos.HistoryEvent_TaskFailed{
			TaskFailed: &protos.TaskFailedEvent{TaskScheduledId: id, TaskExecutionId: task.GetTaskExecutionId(), FailureDetails: failure},
		}
		err = signer.AttestActivity(in.id, task.GetName(), task.GetInput(), other.event)
	case dedup.KindChild:
		other.event.EventType = &protos.HistoryEvent_ChildWorkflowInstanceFailed{
			ChildWorkflowInstanceFailed: &protos.ChildWorkflowInstanceFailedEvent{TaskScheduledId: id, FailureDetails: failure},
		}
		err = signer.AttestChild(in.id, step.GetChildWorkflowInstanceCreated().GetInput(), other.event)
	default:
		return why
	}
	if err == nil {
		other.attester, err = signer.Admit(in.id, step, other.event, nil)
	}
	if err != nil {
		return err
	}
	return in.saveAlone(&other)
}

// giveUpTurn follows a turn whose commit is refused for good, although its events from outside are in the store.
func (in *instance) giveUpTurn(why error) error {
	if errors.Is(why, record.ErrInvalid) {
		return in.fail(badAction(why))
	}
	return in.stall(tooLarge(fmt.Errorf("the answer of the workflow cannot be stored: %w", why)))
}

// refusalIfPermanent returns a refusal for a permanent error of the store, so that no caller repeats its request.
func refusalIfPermanent(err error) error {
	if permanent.FromStore(err) {
		return refuse(codes.InvalidArgument, "%v", err)
	}
	return err
}
