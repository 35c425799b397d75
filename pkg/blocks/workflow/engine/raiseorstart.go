package engine

import (
	"context"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// RaiseOrStart raises an event once for each key, and first starts the instance if that is missing or has ended. It uses
// the name, the input and the trace context of start, and returns once the event is stored. Its error has the code
// AlreadyExists if the id belongs to another workflow's instance.
func (e *Engine) RaiseOrStart(ctx context.Context, req *protos.RaiseEventRequest, start *protos.CreateInstanceRequest, key string) error {
	if err := checkIDLength(req.GetInstanceId(), maxNewID); err != nil {
		return err
	}
	to, err := e.addressOf(req, req.GetInstanceId())
	if err != nil {
		return err
	}
	value, err := proto.Marshal(start)
	if err != nil {
		return refuse(codes.InvalidArgument, "the start of the workflow instance %q is invalid: %v", to.id, err)
	}
	added := e.raisedEvent(req)
	addDeliveryKeys(added, newDeliveryKey(key))
	raised.MarkStarting(added, value)
	return e.call(ctx, to, methodRaiseOrStart, added, nil)
}

// serveRaiseOrStart serves methodRaiseOrStart.
func (e *Engine) serveRaiseOrStart(ctx context.Context, id, caller string, added *event) error {
	name := raised.StartOf(added).GetName()
	keys := deliveryKeysOf(added)
	if name == "" || len(keys) != 1 {
		return refuse(codes.InvalidArgument, "%s needs a raised event with one delivery key and the name of a workflow", methodRaiseOrStart)
	}
	for _, operation := range []string{resource.WorkflowSchedule, resource.WorkflowRaise} {
		if err := e.authorize(caller, operation, name); err != nil {
			return err
		}
	}
	r := &request{caller: caller, source: fromDelivery, size: proto.Size(added)}
	r.do = func(in *instance) error {
		switch d := in.data; {
		case !d.exists():
			return in.startWith([]*event{added})
		case in.origin() != "":
			return refuse(codes.AlreadyExists, "the ID %.200q keeps an earlier run, which a new instance would erase: send the event to %.200q", id, in.origin())
		case nameOf(d.start) != name && !d.hasDelivery(keys[0]):
			return in.errOtherWorkflow()
		}
		return in.admitRaiseOnce(r, added, keys[0])
	}
	return e.submitDelivery(ctx, id, r)
}

// needsSuccessor reports whether the instance has ended, and has left events that start the next one.
func (d *mutableState) needsSuccessor() bool {
	return d.index.Ended != nil && slices.ContainsFunc(d.waiting(), raised.MayStart)
}

// startWith commits the start that the first of some events asks for, with all of them in the inbox. It replaces the
// record, and takes its waiting events.
func (in *instance) startWith(events []*event) error {
	failedRun, err := in.saveFailedRun()
	if err != nil {
		return err
	}
	opts := &in.engine.opts
	req := raised.StartOf(events[0])
	req.InstanceId = in.id
	endSpan := opts.Observer.Creating(in.ctx, req)
	start := startEvent(opts.Clock.Now(), &protos.ExecutionStartedEvent{
		Name: req.GetName(), Input: req.GetInput(), WorkflowInstance: newExecution(in.id), ParentTraceContext: req.GetParentTraceContext(),
	})
	start.Router = &protos.TaskRouter{SourceAppID: opts.AppID}
	in.engine.assignKey(in.ctx, start)
	in.data.index.deliveries.carry(start, nil)
	workflowhistory.SetLastFailedRun(start, failedRun)

	inbox := slices.Concat([]*event{start, raised.AsStarter(events[0])}, events[1:])
	err = in.committer.commit(change{Change: record.Change{Reset: true, Inbox: inbox, Ticket: in.newTicket(start)}, taken: in.data.countWaiting()})
	endSpan(err)
	return err
}
