package workers

import (
	"fmt"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	requestField = 1  // WorkItem.workflowRequest
	tokenField   = 10 // WorkItem.completionToken
	// envelopeSize is room for what a work item has beside its request.
	envelopeSize = 64
)

// address is what a response without a token says of its item.
type address struct {
	instance string
	turn     bool
	task     int32
	// onlyToken is the token of an activity that has timed out, and has left its number to a later attempt.
	onlyToken string
}

// item is a turn, or a run of an activity.
type item struct {
	address
	appID   string // of the instance, unless that is this app
	taskID  int32  // differs from address.task if that was taken
	name    string // of the workflow or the activity
	since   time.Time
	size    int // in bytes, once it is posted
	token   string
	worker  *worker
	share   *slots.Share
	release func() // frees its share, under Pool.mu
	// inSidecar says that no worker will run it, and reservesRoom that it is a reservation at the workers.
	inSidecar, reservesRoom bool
	// abandoned says that nobody waits for its response any more.
	abandoned bool
	// order is its place among all items of its worker.
	order uint64
	// position is an activity's sequence number on its worker. mayWait says that it is in worker.mayWait, and overdue
	// that it has timed out.
	position         uint64
	mayWait, overdue bool

	// done is closed when response or err is set.
	done     chan struct{}
	response proto.Message
	err      error
	// addressFreed is made by whoever waits for the address, and closed when that is free.
	addressFreed chan struct{}
}

// newItem returns a new item, which is pending until it is assigned or dropped.
func (p *Pool) newItem(a address, name string) (*item, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.workers) == 0 {
		return nil, ErrNoWorker
	}
	it := &item{address: a, taskID: a.task, name: name, since: p.o.Clock.Now(), token: p.newToken(), done: make(chan struct{}), release: func() {}}
	it.share = new(slots.Share)
	p.pending[it] = struct{}{}
	return it, nil
}

// drop ends an item that was not posted, and returns err.
func (p *Pool) drop(it *item, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.pending, it)
	it.release()
	return err
}

// assign gives an item, whose address is free, to a worker, unless it is a suspect that must wait. The caller holds mu.
func (p *Pool) assign(it *item, w *worker) error {
	if err := p.suspects.admit(it, p.o.Clock.Now(), p.connected); err != nil {
		p.wakeOne() // the room is for another item
		return err
	}
	delete(p.pending, it)
	it.worker, it.since = w, p.o.Clock.Now()
	p.sent[it.address], w.items[it] = it, struct{}{}
	w.assigned++
	it.order = w.assigned
	if it.turn {
		if w.turns++; w.turns == 1 {
			w.lastSeen = it.since
		}
	}
	return nil
}

// post sends an assigned item, or fails it. It encodes without the lock, because a history can be long.
func (p *Pool) post(it *item, message *protos.WorkItem) {
	encoded, err := proto.Marshal(message)
	p.postEncoded(it, encoded, err)
}

// postEncoded is post for the result of encoding the message.
func (p *Pool) postEncoded(it *item, encoded []byte, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := it.worker
	if err != nil {
		p.resolve(it, nil, fmt.Errorf("encode the work item: %w", err))
		return
	}
	if w.items == nil {
		return
	}
	encoded = protowire.AppendString(protowire.AppendTag(encoded, tokenField, protowire.BytesType), it.token)
	it.size = len(encoded)
	if err := p.checkReceivable(it); err != nil {
		p.resolve(it, nil, err)
		return
	}
	if !it.turn {
		w.noteSent(it)
	}
	w.unsent = append(w.unsent, encoded)
	goroutine.Wake(w.hasUnsent)
}

func (it *item) finished() bool { return it.response != nil || it.err != nil }

// finish wakes the caller of an item, unless it has done so before. The caller holds mu.
func (it *item) finish(response proto.Message, err error) {
	if !it.finished() {
		it.response, it.err = response, err
		it.release()
		close(it.done)
	}
}

// freeAddress frees the address of an item. The caller holds mu.
func (p *Pool) freeAddress(it *item) {
	if p.sent[it.address] == it {
		delete(p.sent, it.address)
		if it.addressFreed != nil {
			close(it.addressFreed)
		}
	}
}

// resolve ends an assigned item. The caller holds mu.
func (p *Pool) resolve(it *item, response proto.Message, err error) {
	if !it.finished() { // or else a later attempt may be running
		p.suspects.forget(it.asTask())
	}
	delete(it.worker.items, it)
	if it.turn {
		it.worker.turns--
	}
	p.freeAddress(it)
	p.wakeOne()
	it.finish(response, err)
}

// CompleteWorkflow takes the response to a turn. The error wraps ErrUnknown.
func (p *Pool) CompleteWorkflow(res *protos.WorkflowResponse) error {
	if !p.complete(address{instance: res.GetInstanceId(), turn: true}, res.GetCompletionToken(), res, nil) {
		return fmt.Errorf("%w: %.200s", ErrUnknown, res.GetInstanceId())
	}
	return nil
}

// CompleteActivity takes the result of an activity, and drops it if that has timed out. The error wraps ErrUnknown.
func (p *Pool) CompleteActivity(res *protos.ActivityResponse) error {
	if !p.complete(address{instance: res.GetInstanceId(), task: res.GetTaskId()}, res.GetCompletionToken(), res, nil) {
		return fmt.Errorf("%w: %.200s/%d", ErrUnknown, res.GetInstanceId(), res.GetTaskId())
	}
	return nil
}

// Refused takes a request that the server has refused for its size. If that is the response to an item, the item fails
// with a *TooLargeError, because the worker will send no other.
func (p *Pool) Refused(request any) {
	switch res := request.(type) {
	case *protos.WorkflowResponse:
		p.complete(address{instance: res.GetInstanceId(), turn: true}, res.GetCompletionToken(), nil,
			&TooLargeError{What: "the workflow's response", Size: proto.Size(res), Limit: p.o.MaxBodySize})
	case *protos.ActivityResponse:
		p.complete(address{instance: res.GetInstanceId(), task: res.GetTaskId()}, res.GetCompletionToken(), nil,
			&TooLargeError{What: "the result of the activity", Size: proto.Size(res), Limit: p.o.MaxBodySize})
	}
}

func (p *Pool) complete(a address, token string, response proto.Message, err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	it := p.sent[a]
	if it == nil || it.token != token {
		a.onlyToken = token
		it = p.sent[a]
	}
	if it == nil && a.turn && token == "" {
		p.noteUnknownResponse()
	}
	if it == nil {
		return false
	}
	it.worker.lastSeen = p.o.Clock.Now()
	p.noteReceived(it)
	if res, ok := response.(*protos.ActivityResponse); ok && res.GetFailureDetails() == nil && !it.overdue {
		p.noteDuration(it)
	}
	if !it.turn {
		it.worker.noteResult(it, it.worker.lastSeen)
	}
	if token != "" {
		it.worker.returnsTokens = true
	}
	p.resolve(it, response, err)
	return true
}
