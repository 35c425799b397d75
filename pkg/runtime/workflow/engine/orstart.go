package engine

import (
	"context"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// A starting event is a raised event that carries the request to start its instance. It outlasts an instance that ends
// without having consumed it: the commit of the end leaves it in the inbox, and the next commit starts a successor with it.
// An event starts only one instance, so a workflow that never consumes its events is not restarted for ever.

const (
	// startField is the field of HistoryEvent that marks a starting event. Its bytes are the version of the format, and then
	// a CreateInstanceRequest, unless the event has started an instance already.
	startField   = 10005
	startVersion = 1
)

func startBytes(e *event) []byte {
	if e.GetEventRaised() == nil {
		return nil
	}
	return workflowhistory.AddedField(e, startField, startVersion)
}

func isStarting(e *event) bool { return startBytes(e) != nil }

// mayStart reports whether an event is a starting event that has not started an instance yet.
func mayStart(e *event) bool { return len(startBytes(e)) > 0 }

// isStarter reports whether an event is a starting event that has started its instance, or has come with a rerun.
func isStarter(e *event) bool { return isStarting(e) && !mayStart(e) }

// startOf returns the request of an event that may start an instance. It has no name if the event has no valid one.
func startOf(e *event) *protos.CreateInstanceRequest { return decodeStart(startBytes(e)) }

func decodeStart(value []byte) *protos.CreateInstanceRequest {
	start := new(protos.CreateInstanceRequest)
	if proto.Unmarshal(value, start) != nil {
		start.Reset()
	}
	return start
}

// RaiseOrStart raises an event once for each key, and first starts the instance if that is missing or has ended. It uses
// the name, the input and the trace context of start, and returns once the event is stored. Its error has the code
// AlreadyExists if the id is that of another workflow's instance, and Unimplemented if the owner is of an earlier release.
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
	raised := e.raisedEvent(req)
	addDeliveryKeys(raised, newDeliveryKey(key))
	workflowhistory.AddField(raised, startField, startVersion, value)
	return e.call(ctx, to, methodRaiseOrStart, raised, nil)
}

// serveRaiseOrStart serves methodRaiseOrStart.
func (e *Engine) serveRaiseOrStart(ctx context.Context, id, caller string, raised *event) error {
	name := startOf(raised).GetName()
	keys := deliveryKeysOf(raised)
	if name == "" || len(keys) != 1 {
		return refuse(codes.InvalidArgument, "%s needs a raised event with one delivery key and the name of a workflow", methodRaiseOrStart)
	}
	for _, operation := range []string{resource.WorkflowSchedule, resource.WorkflowRaise} {
		if err := e.authorize(caller, operation, name); err != nil {
			return err
		}
	}
	r := &request{caller: caller, source: fromDelivery, size: proto.Size(raised)}
	r.do = func(in *instance) error {
		switch d := in.data; {
		case !d.exists():
			return in.startWith([]*event{raised})
		case in.origin() != "":
			return refuse(codes.AlreadyExists, "the ID %.200q keeps an earlier run, which a new instance would erase: send the event to %.200q", id, in.origin())
		case nameOf(d.start) != name && !d.hasDelivery(keys[0]):
			return in.errOtherWorkflow()
		}
		return in.admitRaiseOnce(r, raised, keys[0])
	}
	return e.submitDelivery(ctx, id, r)
}

// needsSuccessor reports whether the instance has ended, and has left events that start the next one.
func (d *mutableState) needsSuccessor() bool {
	return d.index.Ended != nil && slices.ContainsFunc(d.waiting(), mayStart)
}

// startWith commits the start that the first of some events asks for, with all of them in the inbox. It replaces the
// record, and takes its waiting events.
func (in *instance) startWith(events []*event) error {
	failedRun, err := in.saveFailedRun()
	if err != nil {
		return err
	}
	opts := &in.engine.opts
	req := startOf(events[0])
	req.InstanceId = in.id
	endSpan := opts.Observer.Creating(in.ctx, req)
	start := startEvent(opts.Clock.Now(), &protos.ExecutionStartedEvent{
		Name: req.GetName(), Input: req.GetInput(), WorkflowInstance: newExecution(in.id), ParentTraceContext: req.GetParentTraceContext(),
	})
	start.Router = &protos.TaskRouter{SourceAppID: opts.AppID}
	in.engine.assignKey(in.ctx, start)
	in.data.index.deliveries.carry(start, nil)
	workflowhistory.SetLastFailedRun(start, failedRun)

	inbox := slices.Concat([]*event{start, asStarter(events[0])}, events[1:])
	err = in.committer.commit(change{Change: record.Change{Reset: true, Inbox: inbox, Ticket: in.newTicket(start)}, taken: in.data.countWaiting()})
	endSpan(err)
	return err
}

// asStarter returns a copy of a starting event that cannot start another instance.
func asStarter(e *event) *event {
	starter := ordinary(e)
	workflowhistory.AddField(starter, startField, startVersion, nil)
	return starter
}

// ordinary returns a copy of a starting event that lacks the mark.
func ordinary(e *event) *event {
	plain := &event{EventId: -1, Timestamp: e.GetTimestamp(), EventType: e.GetEventType()}
	addDeliveryKeys(plain, deliveryKeysOf(e)...)
	return plain
}
