package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

const (
	// creationTimeout is how long a wait lets an instance take to exist, such as a child that is about to be created.
	creationTimeout = 10 * time.Second
	// pollEvery is how often a wait reads the store while the instance has no owner.
	pollEvery = 250 * time.Millisecond
	// recheckEvery is how often it does so otherwise. The owner does not notice the commits of a former one.
	recheckEvery = 30 * time.Second
	// lookupTimeout limits the wait for placement where the store can answer too.
	lookupTimeout = time.Second
)

// The conditions of methodWait.
const (
	untilStarted = "started"
	untilEnded   = "ended"
	// untilApplied holds when no suspension or resumption waits for a turn that can come.
	untilApplied = "steered"
)

// Get describes an instance, with its input and output. It needs no owner. A damaged one has the status FAILED.
func (e *Engine) Get(ctx context.Context, id string) (*protos.WorkflowState, error) {
	if !e.canExist(id) {
		return nil, errNotFound(id)
	}
	s, err := e.summary(ctx, id)
	if errors.Is(err, record.ErrNotFound) {
		return nil, errNotFound(id)
	}
	if err != nil {
		return nil, err
	}
	return stateOf(s), nil
}

func stateOf(s record.Summary) *protos.WorkflowState {
	start, end := s.Start.GetExecutionStarted(), s.End.GetExecutionCompleted()
	state := &protos.WorkflowState{
		InstanceId: s.ID, Name: s.Name, Version: start.GetVersion(), WorkflowStatus: s.Status, Tags: start.GetTags(),
		ExecutionId: start.GetWorkflowInstance().GetExecutionId(), ScheduledStartTimestamp: start.GetScheduledStartTimestamp(),
		CreatedTimestamp: timestamppb.New(s.Created), LastUpdatedTimestamp: timestamppb.New(s.Updated), CompletedTimestamp: s.End.GetTimestamp(),
		Input: start.GetInput(), Output: end.GetResult(), CustomStatus: s.CustomStatus, FailureDetails: end.GetFailureDetails(),
	}
	state.StartedAt = s.FirstTurn.GetTimestamp()
	if version := s.FirstTurn.GetWorkflowStarted().GetVersion().GetName(); version != "" {
		state.Version = wrapperspb.String(version)
	}
	if parent := start.GetParentInstance(); parent != nil {
		state.ParentInstanceId = wrapperspb.String(parent.GetWorkflowInstance().GetInstanceId())
		if parent.AppID != nil {
			state.ParentAppId = wrapperspb.String(parent.GetAppID())
		}
	}
	if s.Damage != nil && end == nil {
		state.WorkflowStatus, state.FailureDetails = failed, historyLost(s.Damage)
	}
	return state
}

// WaitStarted is Get, once the instance is no longer PENDING.
func (e *Engine) WaitStarted(ctx context.Context, id string) (*protos.WorkflowState, error) {
	return e.wait(ctx, id, untilStarted)
}

// WaitEnded is Get, once the instance has ended. Like WaitStarted, it outlasts moves of the instance and times without
// an owner. It fails with NotFound if the instance is purged, or does not exist within 10 seconds.
func (e *Engine) WaitEnded(ctx context.Context, id string) (*protos.WorkflowState, error) {
	return e.wait(ctx, id, untilEnded)
}

func (e *Engine) wait(ctx context.Context, id, condition string) (*protos.WorkflowState, error) {
	for deadline := time.Now().Add(creationTimeout); ; {
		if e.hasOwner(ctx, id) {
			if state, err := e.waitAtOwner(ctx, id, condition); err == nil {
				return state, nil
			} else if permanent.FromInstance(err) || status.Code(err) == codes.FailedPrecondition {
				return nil, err
			}
		}
		stored, err := e.Get(ctx, id)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err == nil && (condition == untilApplied || reached(condition, stored.GetWorkflowStatus())):
			return stored, nil
		case err == nil:
			deadline = time.Time{}
		case condition == untilApplied, errors.Is(err, state.ErrNoActorStore), status.Code(err) == codes.FailedPrecondition,
			status.Code(err) == codes.NotFound && time.Now().After(deadline):
			return nil, err
		}
		backoff.Sleep(ctx, pollEvery)
	}
}

func (e *Engine) waitAtOwner(ctx context.Context, id, condition string) (*protos.WorkflowState, error) {
	if condition != untilApplied { // the store cannot answer that one
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, recheckEvery)
		defer cancel()
	}
	state := new(protos.WorkflowState)
	return state, e.call(ctx, address{id: id}, methodWait, wrapperspb.String(condition), state)
}

func reached(condition string, s protos.OrchestrationStatus) bool {
	return hasEnded(s) || condition == untilStarted && s != pending
}

// serveWait answers methodWait.
func (e *Engine) serveWait(ctx context.Context, id, condition string) (proto.Message, error) {
	var state *protos.WorkflowState
	var wakeTimer *time.Timer
	deadline := time.Now().Add(creationTimeout)
	err := e.submit(ctx, id, &request{isWaiter: condition != untilApplied, do: func(in *instance) error {
		d := in.data
		if !d.rec.Exists() {
			if !time.Now().Before(deadline) {
				return errNotFound(id)
			}
			if wakeTimer == nil {
				wakeTimer = time.AfterFunc(creationTimeout, func() { in.mailbox.post(nil) })
			}
			return errParked
		}
		deadline = time.Time{}
		resuming := func() bool { return in.state().runnable() && slices.ContainsFunc(d.rec.Inbox, isSuspendOrResume) }
		if !reached(condition, d.status()) && (condition != untilApplied || resuming()) {
			return errParked
		}
		s := d.rec.Summary()
		s.Start, s.End, s.FirstTurn, s.CustomStatus = d.start, d.index.Ended, d.rec.FirstTurn(), d.rec.CustomStatus
		state = stateOf(s)
		return nil
	}})
	if err != nil {
		return nil, err
	}
	return state, nil
}

// hasOwner reports whether some replica of the app has a worker.
func (e *Engine) hasOwner(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	_, err := e.opts.Placement.Lookup(ctx, e.workflowType, id)
	return err == nil
}
