package actor

import (
	"context"
	"errors"
	"net/http"
	"slices"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/protofield"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
)

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	server := rpc{block: b}
	return grpcapi.Methods{Group: group, ErrorCategory: errorCategory, Server: server, Names: []string{
		"InvokeActor", "GetActorState", "ExecuteActorStateTransaction", "RegisterActorTimer", "UnregisterActorTimer",
		"RegisterActorReminder", "GetActorReminder", "ListActorReminders", "UnregisterActorReminder", "UnregisterActorRemindersByType",
		"SubscribeActorEventsAlpha1",
	}, Added: []grpc.MethodDesc{proto119.Unary("GetActorTimer", server.getActorTimer), proto119.Unary("ListActorTimers", server.listActorTimers)}}
}

// rpc implements the actor methods of the Dapr service.
type rpc struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

func refIn(in interface {
	GetActorType() string
	GetActorId() string
},
) Ref {
	return Ref{Type: in.GetActorType(), ID: in.GetActorId()}
}

// InvokeActor implements runtimev1.DaprServer.
func (r rpc) InvokeActor(ctx context.Context, in *runtimev1.InvokeActorRequest) (*runtimev1.InvokeActorResponse, error) {
	header := headerOf(in.GetMetadata())
	for _, name := range []string{"traceparent", "tracestate", "baggage", host.ReentrancyHeader, host.TurnHeader} {
		if values := metadata.ValueFromIncomingContext(ctx, name); len(values) > 0 && header.Get(name) == "" {
			app.SetHeader(header, name, values[0])
		}
	}
	if header["Content-Type"] == nil {
		header["Content-Type"] = []string{"application/json"}
	}
	resp, err := r.block.Invoke(ctx, refIn(in), &app.Request{
		Verb: http.MethodPut, Path: in.GetMethod(), Header: header, Data: in.GetData(), ContentLength: int64(len(in.GetData())),
	})
	if err != nil {
		return nil, err
	}
	if resp.Header[errorHeader] != nil {
		_ = grpc.SetHeader(ctx, metadata.Pairs(errorHeader, "true")) // fails only if the call has ended
	}
	return &runtimev1.InvokeActorResponse{Data: resp.Data}, nil
}

// callInTurn returns the context of a call, with the turn that its metadata names.
func callInTurn(ctx context.Context) context.Context {
	return host.InTurn(ctx, metadata.ValueFromIncomingContext(ctx, host.TurnHeader), metadata.ValueFromIncomingContext(ctx, "tracestate"))
}

// GetActorState implements runtimev1.DaprServer.
func (r rpc) GetActorState(ctx context.Context, in *runtimev1.GetActorStateRequest) (*runtimev1.GetActorStateResponse, error) {
	item, err := r.block.GetState(callInTurn(ctx), refIn(in), in.GetKey())
	if err != nil {
		return nil, err
	}
	return &runtimev1.GetActorStateResponse{Data: item.Data, Metadata: item.Metadata}, nil
}

// ExecuteActorStateTransaction implements runtimev1.DaprServer.
func (r rpc) ExecuteActorStateTransaction(ctx context.Context, in *runtimev1.ExecuteActorStateTransactionRequest) (*emptypb.Empty, error) {
	operations := make([]state.Operation, len(in.GetOperations()))
	for i, o := range in.GetOperations() {
		operations[i] = state.Operation{Type: o.GetOperationType(), SaveRequest: state.SaveRequest{
			Key: o.GetKey(), Value: o.GetValue().GetValue(), Condition: state.Condition{Metadata: o.GetMetadata()},
		}}
	}
	err := r.block.SaveState(callInTurn(ctx), refIn(in), operations)
	unknown := func(o state.Operation) bool { return o.Type != "upsert" && o.Type != "delete" }
	if e, ok := errors.AsType[*apierror.Error](err); ok && e.Code == codeMalformed && slices.ContainsFunc(operations, unknown) {
		err = e.WithReason("ERR_NOT_SUPPORTED_STATE_OPERATION", nil)
	}
	return new(emptypb.Empty), err
}

// RegisterActorTimer implements runtimev1.DaprServer.
func (r rpc) RegisterActorTimer(ctx context.Context, in *runtimev1.RegisterActorTimerRequest) (*emptypb.Empty, error) {
	alarm := Alarm{Actor: refIn(in), Name: in.GetName(), DueTime: in.GetDueTime(), Period: in.GetPeriod(), TTL: in.GetTtl(), Data: packBytes(in.GetData())}
	return new(emptypb.Empty), r.block.CreateTimer(ctx, alarm, in.GetCallback())
}

func (r rpc) getActorTimer(ctx context.Context, in *proto119.GetActorTimerRequest) (*proto119.GetActorTimerResponse, error) {
	t, err := r.block.getTimer(ctx, refIn(in), in.GetName())
	if err != nil {
		return nil, err
	}
	a := t.registered()
	return &proto119.GetActorTimerResponse{
		ActorType: a.Actor.Type, ActorId: a.Actor.ID, DueTime: protofield.Optional(a.DueTime), Period: protofield.Optional(a.Period), Ttl: protofield.Optional(a.TTL),
		Callback: protofield.Optional(t.firing.callback), Data: a.Data,
	}, nil
}

func (r rpc) listActorTimers(ctx context.Context, in *proto119.ListActorTimersRequest) (*proto119.ListActorTimersResponse, error) {
	all, err := r.block.listTimers(ctx, refIn(in))
	out := new(proto119.ListActorTimersResponse)
	for _, t := range all {
		a := t.registered()
		out.Timers = append(out.Timers, &proto119.NamedActorTimer{Name: a.Name, Timer: &proto119.ActorTimer{
			ActorType: a.Actor.Type, ActorId: a.Actor.ID, DueTime: protofield.Optional(a.DueTime), Period: protofield.Optional(a.Period), Ttl: protofield.Optional(a.TTL),
			Callback: protofield.Optional(t.firing.callback), Data: a.Data,
		}})
	}
	return out, err
}

// UnregisterActorTimer implements runtimev1.DaprServer.
func (r rpc) UnregisterActorTimer(ctx context.Context, in *runtimev1.UnregisterActorTimerRequest) (*emptypb.Empty, error) {
	return new(emptypb.Empty), r.block.DeleteTimer(ctx, refIn(in), in.GetName())
}

// RegisterActorReminder implements runtimev1.DaprServer.
func (r rpc) RegisterActorReminder(ctx context.Context, in *runtimev1.RegisterActorReminderRequest) (*emptypb.Empty, error) {
	alarm := Alarm{Actor: refIn(in), Name: in.GetName(), DueTime: in.GetDueTime(), Period: in.GetPeriod(), TTL: in.GetTtl(), Data: packBytes(in.GetData())}
	var err error
	if alarm.CollapseMissed, err = schedulerclient.CollapseRequested(ctx); err != nil {
		return nil, err
	}
	return new(emptypb.Empty), r.block.CreateReminder(ctx, alarm, in.GetFailurePolicy(), in.Overwrite == nil || in.GetOverwrite())
}

// GetActorReminder implements runtimev1.DaprServer.
func (r rpc) GetActorReminder(ctx context.Context, in *runtimev1.GetActorReminderRequest) (*runtimev1.GetActorReminderResponse, error) {
	a, err := r.block.GetReminder(ctx, refIn(in), in.GetName())
	if err != nil {
		return nil, err
	}
	schedulerclient.ReportCollapse(ctx, a.CollapseMissed)
	return &runtimev1.GetActorReminderResponse{
		ActorType: a.Actor.Type, ActorId: a.Actor.ID, DueTime: protofield.Optional(a.DueTime), Period: protofield.Optional(a.Period), Ttl: protofield.Optional(a.TTL), Data: a.Data,
	}, nil
}

// ListActorReminders implements runtimev1.DaprServer.
func (r rpc) ListActorReminders(ctx context.Context, in *runtimev1.ListActorRemindersRequest) (*runtimev1.ListActorRemindersResponse, error) {
	all, err := r.block.ListReminders(ctx, in.GetActorType(), in.ActorId)
	if err != nil {
		return nil, err
	}
	out := new(runtimev1.ListActorRemindersResponse)
	for _, a := range all {
		out.Reminders = append(out.Reminders, &runtimev1.NamedActorReminder{Name: a.Name, Reminder: &runtimev1.ActorReminder{
			ActorType: a.Actor.Type, ActorId: a.Actor.ID, DueTime: protofield.Optional(a.DueTime), Period: protofield.Optional(a.Period), Ttl: protofield.Optional(a.TTL), Data: a.Data,
		}})
	}
	return out, nil
}

// UnregisterActorReminder implements runtimev1.DaprServer.
func (r rpc) UnregisterActorReminder(ctx context.Context, in *runtimev1.UnregisterActorReminderRequest) (*emptypb.Empty, error) {
	return new(emptypb.Empty), r.block.DeleteReminder(ctx, refIn(in), in.GetName())
}

// UnregisterActorRemindersByType implements runtimev1.DaprServer.
func (r rpc) UnregisterActorRemindersByType(ctx context.Context, in *runtimev1.UnregisterActorRemindersByTypeRequest) (*runtimev1.UnregisterActorRemindersByTypeResponse, error) {
	return new(runtimev1.UnregisterActorRemindersByTypeResponse), r.block.DeleteReminders(ctx, in.GetActorType(), in.ActorId)
}
