package workers

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"weak"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
)

// aliasStep is added to the number of a task while another task of the instance has that number. That one belongs to
// an earlier execution or to another app, or has timed out at a worker that returns no tokens.
const aliasStep = 1_000_001

// TooLargeError says that a work item or its response does not fit into a message.
type TooLargeError struct {
	// What names the payload, such as "the history of the workflow".
	What string
	// Size and Limit are in bytes.
	Size, Limit int
}

// Error implements error.
func (e *TooLargeError) Error() string {
	return fmt.Sprintf("%s has a payload of %d bytes, which exceeds the limit of %d; increase daprd --max-body-size, or pass large data by reference",
		e.What, e.Size, e.Limit)
}

// MaxPayload returns the limit for a work item in bytes: 95 % of Options.MaxBodySize, which leaves room for envelopes.
func (p *Pool) MaxPayload() int { return int(int64(p.o.MaxBodySize) * 95 / 100) }

// RunWorkflow sends a turn to a worker, when the concurrency limits allow it, and waits for the response. It does not
// change the request, and does not use it after it has returned.
//
// PastEvents must be the whole committed history. A worker that keeps it gets only what it lacks, and may call
// GetInstanceHistory during the turn, which must then respond at once with these same events.
//
// The error is ErrNoWorker, ErrWorkerGone, a *TooLargeError, that of ctx, or that of the scheduler. A turn that was
// sent when ctx ends holds up the instance's next one until the worker responds or disconnects.
func (p *Pool) RunWorkflow(ctx context.Context, req *protos.WorkflowRequest) (*protos.WorkflowResponse, error) {
	res, _, err := p.RunWorkflowOn(ctx, req, 0, false)
	return res, err
}

// RunWorkflowOn is RunWorkflow, but prefers the worker with an id, unless that is 0. With only, it takes no other, and
// fails with ErrWorkerGone if that one has disconnected. It also returns the id of the worker that has responded.
//
// With only, PastEvents may also be a part of the history. The worker gets all of them, whatever it keeps.
func (p *Pool) RunWorkflowOn(ctx context.Context, req *protos.WorkflowRequest, worker uint64, only bool) (*protos.WorkflowResponse, uint64, error) {
	id, started := req.GetInstanceId(), startOf(req)
	old, now := p.measure(req, started)
	size := now.size + proto.Size(withPast(req, nil))
	if p.o.Sized != nil {
		p.o.Sized(started.GetName(), size)
	}
	if size > p.MaxPayload() {
		return nil, 0, &TooLargeError{What: "the history of the workflow", Size: size, Limit: p.MaxPayload()}
	}
	it, err := p.newItem(address{instance: id, turn: true}, started.GetName())
	if err != nil {
		return nil, 0, err
	}
	defer p.warnOf(it, warnAfter).Stop()
	if past := req.GetPastEvents(); len(past) > 0 {
		p.awaitGracePeriod(ctx, past[len(past)-1].GetTimestamp().AsTime())
	}
	if err := p.admit(ctx, it); err != nil {
		return nil, 0, p.drop(it, err)
	}
	if err := p.assignTurn(ctx, it, old.worker, worker, only); err != nil {
		return nil, 0, p.drop(it, err)
	}
	if err := p.countStart(ctx, it); err != nil {
		return nil, 0, err
	}
	switch {
	case it.worker == old.worker && !only:
		p.post(it, &protos.WorkItem{Request: &protos.WorkItem_WorkflowRequest{WorkflowRequest: delta(req, old.count)}})
	case plainHistory:
		p.post(it, &protos.WorkItem{Request: &protos.WorkItem_WorkflowRequest{WorkflowRequest: req}})
	default:
		encoded, past, err := encodeWhole(req, old, size)
		now.encoded = weak.Make(&past)
		p.postEncoded(it, encoded, err)
	}

	select {
	case <-it.done:
	case <-ctx.Done():
		p.kept.Remove(id)
		p.mu.Lock()
		defer p.mu.Unlock()
		it.abandoned = true
		return nil, 0, ctx.Err()
	}
	res, _ := it.response.(*protos.WorkflowResponse)
	p.remember(id, it.worker, now, res)
	return res, it.worker.id, it.err
}

// assignTurn waits until the instance has no other turn out. The worker with the id wanted comes before the preferred one.
func (p *Pool) assignTurn(ctx context.Context, it *item, preferred *worker, wanted uint64, only bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if wanted != 0 {
		preferred = p.find(wanted)
	}
	for {
		w, err := p.await(ctx, it, preferred, only)
		if err != nil {
			return err
		}
		earlier := p.sent[it.address]
		switch {
		case earlier == nil:
			return p.assign(it, w)
		case earlier.worker.returnsTokens:
			p.resolve(earlier, nil, ErrWorkerGone)
		default:
			if earlier.addressFreed == nil {
				earlier.addressFreed = make(chan struct{})
			}
			p.wakeOne() // the room is for another item
			p.sleep(ctx, earlier.addressFreed)
		}
	}
}

// RunActivity sends an activity to a worker, when the concurrency limits allow it, and waits for the result. ctx ends
// only the wait before that: nothing can stop an activity that a worker has. The error is ErrNoWorker, ErrWorkerGone or
// a *TooLargeError, or comes from ctx, the scheduler, or a timeout which the workflow block has put into ctx.
func (p *Pool) RunActivity(ctx context.Context, req *protos.ActivityRequest) (*protos.ActivityResponse, error) {
	if size := proto.Size(req); size > p.MaxPayload() {
		return nil, &TooLargeError{What: fmt.Sprintf("the activity %q", req.GetName()), Size: size, Limit: p.MaxPayload()}
	}
	it, err := p.newItem(address{instance: req.GetWorkflowInstance().GetInstanceId(), task: req.GetTaskId()}, req.GetName())
	if err != nil {
		return nil, err
	}
	it.appID = slots.ClaimOf(ctx).AppID
	if err := p.admit(ctx, it); err != nil {
		return nil, p.drop(it, err)
	}
	if err := p.assignActivity(ctx, it); err != nil {
		return nil, p.drop(it, err)
	}
	if err := p.countStart(ctx, it); err != nil {
		return nil, err
	}
	if it.task != it.taskID {
		req = proto.CloneOf(req)
		req.TaskId = it.task
	}
	p.post(it, &protos.WorkItem{Request: &protos.WorkItem_ActivityRequest{ActivityRequest: req}})
	defer p.warnOf(it, warnOfActivityAfter).Stop()
	p.awaitActivity(ctx, it)
	if it.err != nil {
		return nil, it.err
	}
	res := it.response.(*protos.ActivityResponse)
	if size := proto.Size(res); size > p.MaxPayload() { // no turn could carry it
		return nil, &TooLargeError{What: "the result of the activity", Size: size, Limit: p.MaxPayload()}
	}
	res.TaskId = it.taskID
	return res, nil
}

func (p *Pool) assignActivity(ctx context.Context, it *item) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.ContainsFunc(p.workers, (*worker).hasRoom) {
		ctx = slots.ClaimOf(ctx).Wait
	}
	w, err := p.await(ctx, it, nil, false)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	if earlier := p.sent[it.address]; earlier != nil && earlier.overdue && earlier.worker.returnsTokens {
		// Apps build idempotency keys from the number, and the token is enough to recognize the late result.
		p.freeAddress(earlier)
		earlier.onlyToken = earlier.token
		p.sent[earlier.address] = earlier
	}
	for p.sent[it.address] != nil {
		it.task += aliasStep
	}
	return p.assign(it, w)
}

// startOf returns the event that has begun the execution, or nil.
func startOf(req *protos.WorkflowRequest) *protos.ExecutionStartedEvent {
	for _, events := range [][]*protos.HistoryEvent{req.GetPastEvents(), req.GetNewEvents()} {
		for _, e := range events {
			if started := e.GetExecutionStarted(); started != nil {
				return started
			}
		}
	}
	return nil
}
