package retry

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// No transaction spans a parent and its children. So a request first goes up to the topmost ancestor with an error, which
// makes a dry run at its children. Commits then go from the top down, so that each result finds a parent that waits for it.

const (
	// maxCalls limits the concurrent calls from an instance to its children, and maxListed the children in a response.
	maxCalls, maxListed = 16, 100
	// NotStarted is the error type of a child whose start was refused.
	NotStarted = "ChildWorkflowNotStarted"
	// notRetried is the error type of a child that has passed its dry run, but could not continue afterwards.
	notRetried = "ChildWorkflowNotRetried"
	// undecided is the reason with which a parent refuses its child while a fan-out runs, which may yet fail it.
	undecided = "undecided"
)

// Sender says where a request comes from.
type Sender string

const (
	// FromUser is a request of the sidecar's API.
	FromUser Sender = ""
	// FromChild asks a parent whether it waits for a child. A parent with an error continues, together with its children.
	FromChild Sender = "child"
	// FromParent checks or continues a child.
	FromParent Sender = "parent"
	// FromOutbox takes the place of a child's start once the parent is retried, and is repeated like that start. It only
	// continues a failed child.
	FromOutbox Sender = "outbox"
)

// Request asks for a retry. Sidecars exchange its JSON, and that of a Response.
type Request struct {
	DryRun bool `json:"dryRun,omitempty"`
	// Brief makes a dry run fail with FailedPrecondition where it would need more than maxBriefReplays at one instance.
	Brief bool `json:"brief,omitempty"`
	// Force continues a child that has not failed, even if its parent may no longer wait for it. Alone continues any child.
	Force bool `json:"force,omitempty"`
	Alone bool `json:"alone,omitempty"`
	// Start names activities of the instance itself that run as if its code waited for them.
	Start string `json:"start,omitempty"`
	From  Sender `json:"from,omitempty"`
	// Caller is the ID of the relative that sends the request. Owner.Call sets it.
	Caller string `json:"caller,omitempty"`
	// Execution and Step name the parent's step that has created the child, in a request between the two.
	Execution string `json:"execution,omitempty"`
	Step      int32  `json:"step,omitempty"`
	// Failure is Response.Failure of the child's dry run. A child with another one ignores the request.
	Failure int64 `json:"failure,omitempty"`
}

// Response says what a retry has done or would do.
type Response struct {
	workflowapi.Retried
	// Failure is the FailureID of the instance before the request, or 0 unless it had failed.
	Failure int64 `json:"failure,omitempty"`
}

// IsFor reports whether a request from callerApp means the instance of ownApp with a history and a start. Only the app
// itself and the app of the relative may send it.
func (r Request) IsFor(history []*protos.HistoryEvent, start *protos.HistoryEvent, ownApp, callerApp string) bool {
	// An older Dapr records neither the execution of a parent nor its app.
	switch r.From {
	case FromChild:
		isExecution := r.Execution == "" || r.Execution == workflowhistory.ExecutionID(start)
		return isExecution && slices.ContainsFunc(history, func(e *event) bool {
			isStep := e.GetEventId() == r.Step && e.GetChildWorkflowInstanceCreated() != nil
			return isStep && (Step{Begun: e}).childID() == r.Caller && cmp.Or(e.GetRouter().GetTargetAppID(), ownApp) == callerApp
		})
	case FromParent, FromOutbox:
		parent := start.GetExecutionStarted().GetParentInstance()
		of := parent.GetWorkflowInstance()
		isStep := parent != nil && of.GetInstanceId() == r.Caller && parent.GetTaskScheduledId() == r.Step
		return isStep && cmp.Or(of.GetExecutionId().GetValue(), r.Execution) == r.Execution && cmp.Or(parent.GetAppID(), ownApp) == callerApp
	default:
		return r.From == FromUser && callerApp == ownApp
	}
}

// ContinueChild sends FromOutbox to the child of a step. It returns the failure that the parent must get if that child will
// report no result. After an error, call it again.
func ContinueChild(ctx context.Context, owner Owner, execution string, step *protos.HistoryEvent, failureID int64) (*protos.TaskFailureDetails, error) {
	s := Step{Begun: step}
	req := Request{From: FromOutbox, Execution: execution, Step: step.GetEventId(), Failure: failureID}
	res, err := owner.Call(ctx, step.GetRouter().GetTargetAppID(), s.childID(), req)
	if failureID == 0 && status.Code(err) != codes.NotFound && unavailable(err) != "" {
		return nil, nil // The child has not failed, so it reports its result without this request.
	}
	isRefused := res.Refused != "" && res.Refused != workflowapi.RefusedNothing
	if !isRefused && status.Code(err) != codes.NotFound {
		return nil, err
	}
	message := fmt.Sprintf("the child workflow %s cannot be retried, because %s", s.childID(), cmp.Or(res.Message, unavailable(err)))
	return &protos.TaskFailureDetails{ErrorType: notRetried, ErrorMessage: message}, nil
}

// IsRetried reports whether a result repeats the report of a child's failure from which a retry continues.
func IsRetried(result *protos.HistoryEvent, failureID int64) bool {
	child := result.GetChildWorkflowInstanceFailed()
	return child != nil && child.GetFailureDetails().GetErrorType() != notRetried && FailureID(result, failures.AttemptOf(result)) == failureID
}

// isOutdated reports whether a parent's request is about another failure than the current one.
func (o *operation) isOutdated() bool {
	if o.From == FromOutbox {
		return o.Failure == 0 || o.Failure != o.state.failure
	}
	return o.From == FromParent && !o.DryRun && o.Failure != o.state.failure
}

// checkWaitsForCaller refuses the request of a child whose result the instance may not use.
func (o *operation) checkWaitsForCaller(fansOut bool) error {
	if o.From != FromChild {
		return nil
	}
	switch i := slices.IndexFunc(o.children, func(s Step) bool { return s.Begun.GetEventId() == o.Step }); {
	case i < 0 && fansOut:
		return Refuse(undecided, "it has received the child's error, and other steps still run (if it then fails, its retry continues the child too)")
	case i < 0 && !o.state.hasError:
		return Refuse(workflowapi.RefusedCompensated, "it has received the child's error, and has not failed with it")
	case i < 0:
		return Refuse(workflowapi.RefusedCompensated, "it has begun other steps after the child failed")
	case o.children[i].Held:
		return Refuse(workflowapi.RefusedOvertaken, "it has gone on after a timer, an event or a failure, so it may no longer wait for the child")
	}
	return nil
}

// unavailable says why a relative will never respond to a request, or returns "". An older sidecar, or Dapr, does not know it.
func unavailable(err error) string {
	switch status.Code(err) {
	case codes.NotFound, codes.InvalidArgument:
		return "it has been purged or replaced"
	case codes.Unimplemented, codes.PermissionDenied:
		return "its sidecar is too old, or denies the request: " + status.Convert(err).Message()
	default:
		return ""
	}
}

// askParent returns nil if the instance may continue. It sets done.Parent if an ancestor has continued it already.
func (o *operation) askParent(ctx context.Context) error {
	parent := o.parent.GetWorkflowInstance()
	req := Request{DryRun: o.DryRun, Brief: o.Brief, From: FromChild, Execution: parent.GetExecutionId().GetValue(), Step: o.parent.GetTaskScheduledId()}
	res, err := o.owner.Call(ctx, o.parent.GetAppID(), parent.GetInstanceId(), req)
	why := cmp.Or(unavailable(err), res.Message)
	// The parent of an instance that has not failed has seen no error.
	hasFailed := o.state.failure != 0
	switch {
	case err == nil && res.Parent != "":
		o.done = res.Retried
		return nil
	case !hasFailed && (o.Force || unavailable(err) != ""):
		return nil
	case res.Refused == workflowapi.RefusedNothing, res.Refused == undecided && o.From == FromChild:
		return Refuse(res.Refused, "its parent %s cannot continue with it, because %s", parent.GetInstanceId(), why)
	case why == "":
		return err
	case o.Alone:
		o.done.NeedsForce = o.DryRun && o.compensates && res.Refused != undecided
		return nil
	}
	return Refuse(workflowapi.RefusedParent, "its parent %s cannot continue with it, because %s", parent.GetInstanceId(), why)
}

func (s Step) childID() string { return s.Begun.GetChildWorkflowInstanceCreated().GetInstanceId() }

func (s Step) wasNotStarted() bool { return s.Details().GetErrorType() == NotStarted }

func (s Step) refusal(why string) error {
	return Refuse(workflowapi.RefusedChild, "its child %s cannot continue, because %s", s.childID(), why)
}

// callChildren calls some children concurrently, and passes each outcome to handle, one at a time.
func (o *operation) callChildren(ctx context.Context, children []Step, dryRun bool, handle func(Step, Response, error) error) error {
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxCalls)
	for _, s := range children {
		id := s.Begun.GetEventId()
		req := Request{DryRun: dryRun, Brief: o.Brief, From: FromParent, Execution: o.state.execution, Step: id, Failure: o.checked[id].Failure}
		group.Go(func() error {
			res, err := o.owner.Call(ctx, s.Begun.GetRouter().GetTargetAppID(), s.childID(), req)
			mu.Lock()
			defer mu.Unlock()
			return handle(s, res, err)
		})
	}
	return group.Wait()
}

// checkChildren makes a dry run at each child. A failed instance is refused if a child can give no new result. A stalled one
// has missed no result, so it needs nothing of its open children, and may handle the error of a failed one later.
func (o *operation) checkChildren(ctx context.Context) error {
	checked := make(map[int32]Response)
	o.final = make(map[int32]error)
	isStalled := o.state.hasError && o.state.failure == 0
	refuse := func(s Step, why string) error {
		if !isStalled || s.Failure == nil {
			return s.refusal(why)
		}
		o.final[s.Begun.GetEventId()] = s.refusal(why)
		return nil
	}
	err := o.callChildren(ctx, o.children, true, func(s Step, res Response, err error) error {
		isOver := res.Status == "FAILED" || res.Status == "TERMINATED"
		isUnreachable := err != nil && status.Code(err) != codes.NotFound
		isCaller := o.From == FromChild && s.Begun.GetEventId() == o.Step
		switch why := unavailable(err); {
		case isStalled && s.Failure == nil && isUnreachable && !isCaller:
		case why != "" && o.state.hasError && !s.wasNotStarted():
			return refuse(s, why)
		case why != "":
		case err != nil:
			return err
		case s.Held && res.Refused == "":
			why = "its parent may no longer wait for it"
			checked[s.Begun.GetEventId()] = Response{Retried: workflowapi.Retried{Refused: workflowapi.RefusedParent, Message: why}}
		case s.Held:
			checked[s.Begun.GetEventId()] = Response{Retried: res.Retried}
		case res.Refused != "" && isOver && o.state.hasError:
			return refuse(s, res.Message)
		default:
			checked[s.Begun.GetEventId()] = res
		}
		return nil
	})
	o.checked = checked
	return err
}

// continueChildren continues the children that have passed their dry runs. It refuses a request that changes nothing.
func (o *operation) continueChildren(ctx context.Context) error {
	var ready []Step
	nothing := Refuse(workflowapi.RefusedNothing, "it has neither failed nor stalled on an uncaught error")
	if len(o.done.Held) > 0 {
		nothing = Refuse(workflowapi.RefusedNothing, "it has no error, and no replay shows that its code waits for the held activity %.100q; only if the workflow needs its result, name it with --start", o.done.Held[0])
	}
	for _, s := range o.children {
		switch res, exists := o.checked[s.Begun.GetEventId()]; {
		case !exists && s.wasNotStarted():
			o.addChild(s, res)
		case !exists || res.Refused == workflowapi.RefusedNothing:
		case res.Refused != "":
			nothing = s.refusal(res.Message)
		case o.DryRun, res.Failure != 0 && o.state.hasError: // The outbox continues a failed child.
			o.addChild(s, res)
		default:
			ready = append(ready, s)
		}
	}
	err := o.callChildren(ctx, ready, false, func(s Step, res Response, err error) error {
		if err != nil {
			return fmt.Errorf("retry the child workflow %s: %w", s.childID(), err)
		}
		if res.Refused == "" {
			o.addChild(s, res)
		}
		return nil
	})
	slices.Sort(o.done.Children)
	if err == nil && o.commit == nil && len(o.done.Children) == 0 {
		return nothing
	}
	return err
}

func (o *operation) addChild(s Step, res Response) {
	o.done.Activities = withNames(o.done.Activities, res.Activities...)
	o.done.Held = withNames(o.done.Held, res.Held...)
	all := slices.Concat(o.done.Children, []string{s.childID()}, res.Children)
	o.done.Children = all[:min(len(all), maxListed)]
}
