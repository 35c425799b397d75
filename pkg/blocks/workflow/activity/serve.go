package activity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// serve implements Runner.Turn.
func (e *executor) serve(ctx context.Context, c *host.Call) (*app.Response, error) {
	if c.Reminder != nil { // a reminder that was migrated from Dapr: the instance starts its activities again
		return nil, nil
	}
	switch c.Request.Path {
	case executeMethod:
		return e.serveExecute(ctx, c)
	case freeMethod:
		e.claim(ticketOf(c)).waive()
		return yesOrNo(true), nil
	case reserveKeyMethod:
		return e.serveReserveKey(ctx, c)
	case findMethod:
		k, err := keyOf(c)
		if t := ticketOf(c); err == nil && t.id != "" {
			_, knowsKeys := keyIn(c)
			response, err := e.reserve(ctx, t, knowsKeys)
			return &app.Response{Status: http.StatusOK, Data: []byte(response)}, err
		}
		if c.Request.Header.Get(withdrawHeader) != "" {
			return yesOrNo(e.stopWaiting(k)), err
		}
		return yesOrNo(e.knows(k)), err
	case completeActivityMethod:
		return serveResponse(e.o.AppID, c, new(protos.ActivityResponse), e.o.Workers.CompleteActivity)
	case completeWorkflowMethod:
		return serveResponse(e.o.AppID, c, new(protos.WorkflowResponse), e.o.Workers.CompleteWorkflow)
	}
	return nil, host.Permanent(fmt.Errorf("activities have no method %.100q", c.Request.Path))
}

func (e *executor) serveExecute(ctx context.Context, c *host.Call) (*app.Response, error) {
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
	entry := e.claim(ticket{k.appID, event.GetTaskScheduled().GetName(), c.Request.Header.Get(slotHeader)})
	entry.key, entry.hasKey = keyIn(c)
	if err := e.admit(k.appID, &invocation); err != nil {
		entry.waive()
		if status.Code(err) == codes.PermissionDenied {
			return &app.Response{Status: int(codes.PermissionDenied), Message: status.Convert(err).Message()}, nil
		}
		return nil, err
	}
	entry.repeatable = c.Request.Header.Get(repeatableHeader) == yes
	entry.onlyJoins = c.Request.Header.Get(withdrawHeader) != ""
	finished, err := e.execute(ctx, k, &Task{
		InstanceID: k.instanceID, ExecutionID: k.executionID, Generation: k.generation, Event: event, PropagatedHistory: invocation.GetPropagatedHistory(),
	}, entry)
	if errors.Is(err, errNoSlot) && entry.mayDecline {
		return &app.Response{Status: int(codes.ResourceExhausted), Message: err.Error()}, nil
	}
	if errors.Is(err, workers.ErrUnregistered) && c.Request.Header.Get(parksHeader) == yes {
		return &app.Response{Status: int(codes.FailedPrecondition), Message: err.Error()}, nil
	}
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		e.deliverInBackground(k, event.GetTaskScheduled().GetName(), finished)
		return nil, ctx.Err()
	}
	data, err := proto.Marshal(finished.result)
	if e.o.Stopping() {
		// The owner may be stopping too, and no copy outlives this sidecar. So it sees to the commit itself.
		e.deliverInBackground(k, event.GetTaskScheduled().GetName(), finished)
	} else {
		e.keepCopy(k, finished, len(data))
	}
	return &app.Response{Status: http.StatusOK, Data: data}, err
}

func (e *executor) serveReserveKey(ctx context.Context, c *host.Call) (*app.Response, error) {
	t := ticketOf(c)
	key, ok := keyIn(c)
	if !ok || !e.o.Access.NamesActivity(t.appID, t.name) {
		return nil, fmt.Errorf("%w: %s needs the header %s, and an activity that the caller may call", host.ErrInvalid, reserveKeyMethod, keyHeader)
	}
	refused, err := e.reserveKey(ctx, t, key)
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(refused)
	return &app.Response{Status: http.StatusOK, Data: data}, err
}
