package engine

import (
	"context"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// The start of a child is unconfirmed until the child's owner has acknowledged it. Such a start can arrive after the
// parent's termination, even if its call was canceled. So the termination carries the start, and an owner that lacks the
// child stores both. The child ends without a turn, and its record makes the late start a repetition.

const (
	// unconfirmedStartField is the field of a termination with the start of its instance. Its bytes are the version of
	// the format, and then a CreateWorkflowInstanceRequest.
	unconfirmedStartField   = 10030
	unconfirmedStartVersion = 1
)

// cancelStarts gives up the starts of children that are on their way, and returns all unconfirmed starts. With
// recovered, a former owner may have sent that of any child without a result.
func (o *outbox) cancelStarts(recovered bool) map[address]childStart {
	starts := make(map[address]childStart)
	for key, m := range o.messages {
		if o.continuesChild(key) {
			m.cancel() // The message stays until its current call is over.
		} else if key.kind == workCreateChild {
			starts[m.child] = m.start
			o.cancel(key)
		}
	}
	if !recovered || !o.data.working() {
		return starts
	}
	history := o.data.rec.History
	for _, i := range o.data.owed().Pending(owed.Child) {
		starts[childOf(o.id, history[i])] = o.startOfChild(history[i], history[:i+1])
	}
	return starts
}

// withStart returns a termination that carries a start, which may be nil.
func withStart(stop *event, start childStart) (*event, error) {
	if start == nil {
		return stop, nil
	}
	req, err := start()
	if err != nil {
		return nil, err
	}
	value, err := proto.Marshal(req)
	if err != nil {
		return nil, err
	}
	stop = proto.CloneOf(stop)
	workflowhistory.AddField(stop, unconfirmedStartField, unconfirmedStartVersion, value)
	return stop, nil
}

// takeStart removes the start from a termination, and returns its event. It returns nil if there is none, or if the
// caller may not both start and terminate that child.
func (e *Engine) takeStart(ctx context.Context, id string, expected expectation, stop *event) *event {
	value := workflowhistory.AddedField(stop, unconfirmedStartField, unconfirmedStartVersion)
	if value == nil {
		return nil
	}
	stop.ProtoReflect().SetUnknown(nil)
	req := new(protos.CreateWorkflowInstanceRequest)
	if proto.Unmarshal(value, req) != nil || e.prepareStart(ctx, id, expected.caller, req) != nil {
		return nil
	}
	start := req.GetStartEvent()
	if e.checkNamespace(start) != nil || e.authorize(expected.caller, resource.WorkflowTerminate, nameOf(start)) != nil {
		return nil
	}
	return start
}

// awaitsStart reports whether the start of a child has yet to create this instance. An instance that has been active
// since the parent's step keeps its record: it may have refused the start, and may even be an ancestor of the child.
func (in *instance) awaitsStart(start *event) bool {
	d := in.data
	if !d.exists() {
		return true
	}
	endedBefore := d.index.Ended != nil && !d.index.Ended.GetTimestamp().AsTime().After(start.GetTimestamp().AsTime())
	return endedBefore && !sameCreation(d.start, start)
}

// startTerminated stores a start together with its termination, which ends the instance before its first turn.
func (in *instance) startTerminated(r *request, start, stop *event) error {
	d := in.data
	if d.exists() {
		if err := in.checkReuse(r.caller, start, false); err != nil {
			return err
		}
	}
	d.index.deliveries.carry(start, nil)
	return in.committer.commit(change{Change: record.Change{Reset: true, Inbox: []*event{start, stop}}, taken: len(d.rec.Inbox)})
}
