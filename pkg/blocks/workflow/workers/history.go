package workers

import (
	"encoding/binary"
	"slices"
	"weak"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// maxKept limits the instances whose last turn is remembered. Others get their whole history.
const maxKept = 10_000

// keptHistory describes the past events of an instance's last turn.
type keptHistory struct {
	// worker has these events, or is nil.
	worker      *worker
	count, size int
	// execution and last tell them from those of another history with the same instance ID.
	execution string
	last      eventKey
	// encoded is these events as fields of a request. The next collection frees it, so only quick turns find it.
	encoded weak.Pointer[[]byte]
}

// eventKey distinguishes the events of a history, also those of one instant, which an insertion before them may have shifted.
type eventKey struct {
	nanos         int64
	id, endedStep int32
}

func keyOfEvent(e *protos.HistoryEvent) eventKey {
	_, step, isResult := dedup.Of(e)
	if !isResult {
		step = -1
	}
	return eventKey{e.GetTimestamp().AsTime().UnixNano(), e.GetEventId(), step}
}

// measure describes the past events of the last turn, if this one continues them, and those of this one. It reads
// only the events that were added.
func (p *Pool) measure(req *protos.WorkflowRequest, started *protos.ExecutionStartedEvent) (old, now keptHistory) {
	past := req.GetPastEvents()
	if len(past) == 0 {
		return old, now
	}
	now = keptHistory{count: len(past), execution: started.GetWorkflowInstance().GetExecutionId().GetValue(), last: keyOfEvent(past[len(past)-1])}
	if value, ok := p.kept.Get(req.GetInstanceId()); ok {
		if k := value.(*keptHistory); k.count <= now.count && k.execution == now.execution && k.last == keyOfEvent(past[k.count-1]) {
			old = *k
		}
	}
	if old.count > 0 && slices.ContainsFunc(past[old.count:], workflowhistory.IsReopening) {
		// A retry has removed events, and a worker compares only their count.
		old = keptHistory{}
	}
	now.size = old.size + proto.Size(&protos.WorkflowRequest{PastEvents: past[old.count:]})
	return old, now
}

// remember records a turn. res is nil if it has failed. A worker drops the history of an execution that ends.
func (p *Pool) remember(instanceID string, w *worker, k keptHistory, res *protos.WorkflowResponse) {
	ends := func(a *protos.WorkflowAction) bool { return a.GetCompleteWorkflow() != nil }
	if res == nil || k.count == 0 || slices.ContainsFunc(res.GetActions(), ends) {
		p.kept.Remove(instanceID)
		return
	}
	if w.keepsHistory {
		k.worker = w
	}
	p.kept.Add(instanceID, &k)
}

// withPast returns a shallow copy of a request with other past events.
func withPast(req *protos.WorkflowRequest, past []*protos.HistoryEvent) *protos.WorkflowRequest {
	return &protos.WorkflowRequest{
		InstanceId: req.GetInstanceId(), ExecutionId: req.GetExecutionId(), PastEvents: past, NewEvents: req.GetNewEvents(),
		Router: req.GetRouter(), PropagatedHistory: req.GetPropagatedHistory(),
	}
}

// encodeWhole returns the work item for a request, and the part of it that has the past events. It copies the events
// that the last turn has encoded, because proto.Marshal of the whole history takes most of the time of a long workflow.
//
// A sidecar that is built with the tag plainhistory uses proto.Marshal instead. test/bench/README.md compares the two:
//
//	go build -tags grpcnotrace,plainhistory -o bin/other ./cmd/daprd
//	go run ./test/bench -against bin/other -only 'workflow step' -duration 20s -turn 1s
//	go run ./test/bench -daprd bin/other -only 'workflow history'
func encodeWhole(req *protos.WorkflowRequest, old keptHistory, size int) (item, past []byte, err error) {
	fresh := req.GetPastEvents()
	const begin = 1 + binary.MaxVarintLen64 // room for the request's tag and length
	item = make([]byte, begin, size+envelopeSize)
	if known := old.encoded.Value(); known != nil {
		item, fresh = append(item, *known...), fresh[old.count:]
	}
	if item, err = (proto.MarshalOptions{}).MarshalAppend(item, &protos.WorkflowRequest{PastEvents: fresh}); err != nil {
		return nil, nil, err
	}
	past = slices.Clip(item[begin:])
	if item, err = (proto.MarshalOptions{}).MarshalAppend(item, withPast(req, nil)); err != nil {
		return nil, nil, err
	}
	head := protowire.AppendVarint(protowire.AppendTag(nil, requestField, protowire.BytesType), uint64(len(item)-begin))
	item = item[begin-len(head):]
	copy(item, head)
	return item, past, nil
}

// delta returns a request for a worker that has the first events.
func delta(req *protos.WorkflowRequest, kept int) *protos.WorkflowRequest {
	short := withPast(req, req.GetPastEvents()[kept:])
	_ = proto119.Write(short, &proto119.WorkflowRequest{CachedHistory: &proto119.CachedHistory{EventCount: int32(kept)}}) // it has no strings
	return short
}
