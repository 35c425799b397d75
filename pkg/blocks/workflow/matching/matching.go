// Package matching gives the turn of a workflow instance to a worker whose code fits the instance's history, unless
// the Configuration has onCodeMismatch: fail.
//
// The response to a turn does not tell enough: some SDKs pass over a changed step, and a workflow can throw any text. So
// a worker also replays parts of the recorded history, which package replay compares. It does that when it first meets
// an instance, and before it fails one. All other turns take one call of the worker that has run the last one.
package matching

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/dapr/durabletask-go/api/protos"
	"k8s.io/utils/lru"

	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// maxRemembered limits the instances whose last turn is remembered. The next turn of any other is checked.
const maxRemembered = 100_000

// Hint ends the message of a failure by a mismatch.
const Hint = "To stall such an instance until the right code is back, remove spec.workflow.onCodeMismatch: fail from the Configuration"

// Error says that no worker has code that fits the history.
type Error struct{ replay.Mismatch }

// Error implements error.
func (e *Error) Error() string { return e.String() }

// Workers runs turns on this sidecar's workers. *workers.Pool implements it. The Matcher calls it from many goroutines,
// and only RunWorkflowOn may block.
type Workers interface {
	// RunWorkflowOn gives a turn to a worker, and blocks until that responds or ctx ends. It returns the response, which
	// belongs to the caller, and the id of the worker. It must not change the request, or use it after it has returned.
	//
	// It prefers the worker with the given id, unless that is 0. With only, it takes no other worker, and PastEvents may be
	// a part of the history. The error is workers.ErrNoWorker, workers.ErrWorkerGone, a *workers.TooLargeError, that of
	// ctx, or that of the scheduler.
	RunWorkflowOn(ctx context.Context, req *protos.WorkflowRequest, worker uint64, only bool) (*protos.WorkflowResponse, uint64, error)
	// Responsive returns the ids of the workers that are not stuck, the oldest first. The caller may change the slice.
	Responsive() []uint64
	// Changes returns a number that grows whenever a worker connects or disconnects.
	Changes() uint64
}

// Options configure a Matcher. All fields are required.
type Options struct {
	AppID string
	// Stalls reports the current setting. It is called for each turn.
	Stalls  func() bool
	Workers Workers
	// ActorType is one that each replica with a worker hosts as unplaced, and whose calls reach Serve.
	ActorType string
	Placement Placement
	Peers     Peers
}

// Matcher runs turns. It is safe for concurrent use.
type Matcher struct {
	o Options
	// checked has the last turn that a worker of this sidecar has run, and elsewhere the replica that has run it instead.
	// Both are by instance.
	checked, elsewhere *lru.Cache
	tables             atomic.Uint64
}

// New returns a Matcher.
func New(o Options) *Matcher {
	return &Matcher{o: o, checked: lru.New(maxRemembered), elsewhere: lru.New(maxRemembered)}
}

// Changes returns a number that grows whenever a turn may find other workers than before.
func (m *Matcher) Changes() uint64 { return m.o.Workers.Changes() + m.tables.Load() }

// RunWorkflow gives a turn of the engine to a worker, and blocks until that responds or ctx ends. It does not change the
// request, whose PastEvents must be the whole committed history. The response belongs to the caller. The error is
// workers.ErrNoWorker, workers.ErrWorkerGone, a *workers.TooLargeError, that of ctx, or that of the scheduler.
//
// While Options.Stalls is true, it looks for a worker whose code fits the history, also on other replicas, and returns an
// *Error if it finds none. Otherwise any worker of this sidecar responds, and a failure by a mismatch names the setting.
func (m *Matcher) RunWorkflow(ctx context.Context, req *protos.WorkflowRequest) (*protos.WorkflowResponse, error) {
	if !m.o.Stalls() {
		res, _, err := m.o.Workers.RunWorkflowOn(ctx, req, 0, false)
		addHint(req, res)
		return res, err
	}
	if res := m.runAtLastReplica(ctx, req); res != nil {
		return res, nil
	}
	res, err := m.runHere(ctx, req)
	if errors.As(err, new(*Error)) {
		if res := m.runAtOtherReplicas(ctx, req); res != nil {
			return res, nil
		}
	}
	return res, err
}

// runHere asks one worker of this sidecar after the other, until the code of one fits.
func (m *Matcher) runHere(ctx context.Context, req *protos.WorkflowRequest) (*protos.WorkflowResponse, error) {
	last := m.lastTurn(req)
	var first error
	var tried []uint64
	for next := last.worker; ; {
		res, worker, err := m.o.Workers.RunWorkflowOn(ctx, req, next, len(tried) > 0)
		var f fit
		if err == nil {
			res, f, err = m.check(ctx, response{req, res, worker}, last)
		}
		if err == nil {
			m.remember(response{req, res, worker}, f)
			return res, nil
		}
		if !errors.As(err, new(*Error)) {
			return nil, err
		}
		if tried = append(tried, worker); first == nil {
			first = err
		}
		others := slices.DeleteFunc(m.o.Workers.Responsive(), func(w uint64) bool { return slices.Contains(tried, w) })
		if len(others) == 0 {
			return nil, first
		}
		next = others[len(others)-1] // the newest
	}
}

// checkedTurn is a turn whose worker fits the history up to it.
type checkedTurn struct {
	worker uint64
	// at is the index of its WorkflowStarted, once it is committed, and nanos the time of that.
	at    int
	nanos int64
	fit   fit
}

func (m *Matcher) remember(a response, f fit) {
	if ends(a.res) {
		m.checked.Remove(a.req.GetInstanceId())
		return
	}
	began := a.req.GetNewEvents()[0].GetTimestamp().AsTime()
	m.checked.Add(a.req.GetInstanceId(), checkedTurn{a.worker, len(a.req.GetPastEvents()), began.UnixNano(), f})
}

// InOrder returns the request of a replay with the numbers that the activities had in the instance's last turn on this sidecar.
func (m *Matcher) InOrder(req *protos.WorkflowRequest) *protos.WorkflowRequest {
	value, _ := m.checked.Get(req.GetInstanceId())
	last, ok := value.(checkedTurn)
	if !ok || last.fit.order.IsZero() || !slices.Contains(m.o.Workers.Responsive(), last.worker) {
		return req
	}
	return last.fit.order.Request(req)
}

// lastTurn returns the last turn of the history, or zero unless a worker of this sidecar has run it.
func (m *Matcher) lastTurn(req *protos.WorkflowRequest) checkedTurn {
	value, _ := m.checked.Get(req.GetInstanceId())
	last, ok := value.(checkedTurn)
	if !ok {
		return checkedTurn{}
	}
	for at, e := range slices.Backward(req.GetPastEvents()) {
		if e.GetWorkflowStarted() == nil {
			continue
		}
		if at == last.at && e.GetTimestamp().AsTime().UnixNano() == last.nanos {
			return last
		}
		break
	}
	return checkedTurn{}
}

func ends(res *protos.WorkflowResponse) bool {
	return slices.ContainsFunc(res.GetActions(), func(a *protos.WorkflowAction) bool { return a.GetCompleteWorkflow() != nil })
}

// failureOf returns the failure with which a response ends the workflow, or nil. res may be nil.
func failureOf(res *protos.WorkflowResponse) *protos.TaskFailureDetails {
	for _, a := range res.GetActions() {
		if failure := a.GetCompleteWorkflow().GetFailureDetails(); failure != nil {
			return failure
		}
	}
	return nil
}

// addHint adds the setting to the message of a failure that it would have prevented.
func addHint(req *protos.WorkflowRequest, res *protos.WorkflowResponse) {
	past := req.GetPastEvents()
	if failureOf(res) == nil || workflowhistory.ProgressOf(past).Started == nil || replay.Diagnose(past, req.GetNewEvents(), res) == nil {
		return
	}
	// The Go SDK can fail a workflow twice in one response, and lists its actions in any order.
	for _, a := range res.GetActions() {
		if failure := a.GetCompleteWorkflow().GetFailureDetails(); failure != nil {
			failure.ErrorMessage += " (" + Hint + ".)"
		}
	}
}
