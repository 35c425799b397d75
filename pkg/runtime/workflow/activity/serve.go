package activity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/workers"
)

// The methods of Type.
const (
	// executeMethod takes an ActivityInvocation, as in Dapr, and responds with the event of the result.
	executeMethod = "Execute"
	// findMethod responds with yes if the sidecar runs the task, or has its result. With a slotHeader, it reserves a slot
	// instead, for the activity that the body names: an older sidecar then says no, like one that gives no slots.
	findMethod = "Find"
	// reserveKeyMethod adds the limits of the key in keyHeader to a reservation, and responds with a *refusal as JSON.
	reserveKeyMethod = "ReserveKey"
	// freeMethod gives back the slot that findMethod has reserved.
	freeMethod = "FreeSlot"
	// These take the response of a worker, and respond with yes if the sidecar has waited for it.
	completeActivityMethod, completeWorkflowMethod = "CompleteActivityTask", "CompleteWorkflowTask"

	yes = "yes"
	// yesForKey grants a reservation that needs reserveKeyMethod. Only a call with a keyHeader gets it.
	yesForKey = "yes, for a key"
	// keyHeader has the quoted key of a task's instance. Older sidecars neither send nor read it.
	keyHeader = "Dapr-Workflow-Key"
	// executionHeader has the quoted execution ID of a task.
	executionHeader = "Dapr-Workflow-Execution"
	// slotHeader has the ID that the caller gives a reservation, or anySlot. With it, executeMethod may decline the task
	// with the status ResourceExhausted. Older sidecars neither send nor read it.
	slotHeader, anySlot = "Dapr-Workflow-Slot", "any"
	// withdrawHeader makes findMethod also decline the task if that waits for a slot. With it, executeMethod only joins a
	// run, and declines a task that has none. Older sidecars ignore it.
	withdrawHeader = "Dapr-Workflow-Withdraw"
)

var (
	_ host.Handler  = (*Runner)(nil)
	_ host.Resident = (*Runner)(nil)
)

// Turn implements host.Handler for the calls of other sidecars.
func (r *Runner) Turn(ctx context.Context, c *host.Call) (*app.Response, error) {
	if c.Reminder != nil { // one that was migrated from Dapr: the instance starts its activities again
		return nil, nil
	}
	switch c.Request.Path {
	case executeMethod:
		return r.serveExecute(ctx, c)
	case freeMethod:
		r.claim(ticketOf(c)).waive()
		return yesOrNo(true), nil
	case reserveKeyMethod:
		return r.serveReserveKey(ctx, c)
	case findMethod:
		k, err := keyOf(c)
		if t := ticketOf(c); err == nil && t.id != "" {
			_, knowsKeys := keyIn(c)
			response, err := r.reserve(ctx, t, knowsKeys)
			return &app.Response{Status: http.StatusOK, Data: []byte(response)}, err
		}
		if c.Request.Header.Get(withdrawHeader) != "" {
			return yesOrNo(r.stopWaiting(k)), err
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		return yesOrNo(r.runs[k] != nil), err
	case completeActivityMethod:
		return serveResponse(r.o.AppID, c, new(protos.ActivityResponse), r.o.Workers.CompleteActivity)
	case completeWorkflowMethod:
		return serveResponse(r.o.AppID, c, new(protos.WorkflowResponse), r.o.Workers.CompleteWorkflow)
	}
	return nil, host.Permanent(fmt.Errorf("activities have no method %.100q", c.Request.Path))
}

// Deactivate implements host.Handler.
func (*Runner) Deactivate(context.Context, host.Actor, host.Reason) error { return nil }

// Release implements host.Resident. A run stays where it has begun.
func (*Runner) Release(context.Context, string, func(string) bool) {}

// Count implements host.Resident. It counts the runs without a result.
func (r *Runner) Count(string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	for _, known := range r.runs {
		select {
		case <-known.done:
		default:
			n++
		}
	}
	return n
}

func yesOrNo(found bool) *app.Response {
	if found {
		return &app.Response{Status: http.StatusOK, Data: []byte(yes)}
	}
	return &app.Response{Status: http.StatusOK}
}

// keyOf returns the task that a call names. It belongs to the caller's app.
func keyOf(c *host.Call) (key, error) {
	execution, err := strconv.Unquote(c.Request.Header.Get(executionHeader))
	if err != nil {
		// It would not send the activity again after a failure, and nothing here is stored.
		return key{}, host.Permanent(errors.New("a workflow on a sidecar of Dapr cannot call the activities of this sidecar: move the calling app to this runtime too"))
	}
	rest, generationText := cutLast(c.ID)
	instanceID, taskText := cutLast(rest)
	task, taskErr := strconv.ParseInt(taskText, 10, 32)
	generation, generationErr := strconv.ParseUint(generationText, 10, 64)
	if taskErr == nil && generationErr == nil && c.Caller.AppID != "" {
		return key{c.Caller.AppID, instanceID, execution, generation, int32(task)}, nil
	}
	return key{}, fmt.Errorf("%w: an activity needs the caller's app ID, and an ID of the form INSTANCE::TASK::GENERATION", host.ErrInvalid)
}

// cutLast cuts an actor's id at its last separator, because the id of an instance may end with a colon. after is empty
// if there is none.
func cutLast(id string) (before, after string) {
	if i := strings.LastIndex(id, "::"); i >= 0 {
		return id[:i], id[i+len("::"):]
	}
	return id, ""
}

// ticketOf returns the reservation that a call of findMethod or freeMethod names.
func ticketOf(c *host.Call) ticket {
	return ticket{c.Caller.AppID, string(c.Request.Data), c.Request.Header.Get(slotHeader)}
}

func (r *Runner) serveExecute(ctx context.Context, c *host.Call) (*app.Response, error) {
	k, err := keyOf(c)
	if err != nil {
		return nil, err
	}
	var invocation protos.ActivityInvocation
	err = proto.Unmarshal(c.Request.Data, &invocation)
	event := invocation.GetHistoryEvent()
	if err != nil || event.GetTaskScheduled() == nil || event.GetEventId() != k.taskID {
		return nil, fmt.Errorf("%w: the body is no ActivityInvocation for the task %d", host.ErrInvalid, k.taskID)
	}
	entry := r.claim(ticket{k.appID, event.GetTaskScheduled().GetName(), c.Request.Header.Get(slotHeader)})
	entry.key, entry.hasKey = keyIn(c)
	if err := r.admit(k.appID, &invocation); err != nil {
		entry.waive()
		if status.Code(err) == codes.PermissionDenied {
			return &app.Response{Status: int(codes.PermissionDenied), Message: status.Convert(err).Message()}, nil
		}
		return nil, err
	}
	var finished *run
	if c.Request.Header.Get(withdrawHeader) != "" {
		entry.waive()
		finished, err = r.awaitKnown(ctx, k)
	} else {
		finished, err = r.execute(ctx, k, &Task{
			InstanceID: k.instanceID, ExecutionID: k.executionID, Generation: k.generation, Event: event, PropagatedHistory: invocation.GetPropagatedHistory(),
		}, entry)
	}
	if errors.Is(err, errNoSlot) && entry.mayDecline {
		return &app.Response{Status: int(codes.ResourceExhausted), Message: err.Error()}, nil
	}
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.life.Err() == nil {
			r.working.Go(func() { r.deliver(r.life, k, event.GetTaskScheduled().GetName(), finished) })
		}
		return nil, ctx.Err()
	}
	defer r.leave(k, finished)
	data, err := proto.Marshal(finished.result)
	return &app.Response{Status: http.StatusOK, Data: data}, err
}

func (r *Runner) serveReserveKey(ctx context.Context, c *host.Call) (*app.Response, error) {
	t := ticketOf(c)
	key, ok := keyIn(c)
	if !ok || !r.o.Access.NamesActivity(t.appID, t.name) {
		return nil, fmt.Errorf("%w: %s needs the header %s, and an activity that the caller may call", host.ErrInvalid, reserveKeyMethod, keyHeader)
	}
	refused, err := r.reserveKey(ctx, t, key)
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(refused)
	return &app.Response{Status: http.StatusOK, Data: data}, err
}

func serveResponse[M proto.Message](appID string, c *host.Call, res M, complete func(M) error) (*app.Response, error) {
	if c.Caller.AppID != appID {
		return nil, fmt.Errorf("%w: only replicas of %q may pass on the responses of its workers", host.ErrDenied, appID)
	}
	if err := proto.Unmarshal(c.Request.Data, res); err != nil {
		return nil, host.Permanent(err)
	}
	return yesOrNo(complete(res) == nil), nil
}

// CompleteActivity implements CompleteActivityTask. It passes the result to the replica that waits for it. The error has
// the gRPC code NotFound if none does.
func (r *Runner) CompleteActivity(ctx context.Context, res *protos.ActivityResponse) error {
	return r.forward(ctx, r.o.Workers.CompleteActivity(res), completeActivityMethod, res.GetCompletionToken(), res)
}

// CompleteWorkflow implements CompleteWorkflowTask and CompleteOrchestratorTask, like CompleteActivity.
func (r *Runner) CompleteWorkflow(ctx context.Context, res *protos.WorkflowResponse) error {
	return r.forward(ctx, r.o.Workers.CompleteWorkflow(res), completeWorkflowMethod, res.GetCompletionToken(), res)
}

// forward offers a response to the other replicas, if this one has said that it does not know it.
func (r *Runner) forward(ctx context.Context, own error, method, token string, res proto.Message) error {
	if !errors.Is(own, workers.ErrUnknown) {
		return own
	}
	if token == "" && (r.o.Balanced == nil || !r.o.Balanced()) {
		return status.Errorf(codes.NotFound, "%v: the response is late or repeated; if a load balancer is between the worker and the sidecars, "+
			"turn on the feature WorkflowsClusteredDeployment", own)
	}
	body, err := proto.Marshal(res)
	if err != nil {
		return err
	}
	actor := host.Actor{Type: Type(r.o.Namespace, r.o.AppID), ID: "answer"}
	if _, taken, _ := r.ask(ctx, actor.Type, func() host.Call { return callOf(actor, key{}, method, body) }); !taken {
		return status.Errorf(codes.NotFound, "%v: the response is late or repeated", own)
	}
	return nil
}
