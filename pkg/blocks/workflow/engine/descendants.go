package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// A recursive termination goes to all children, because one that has ended may have children that still run. The
// instance that it ends stores it, and sends it on like any message. An instance that has ended before stores nothing.
// It responds only when its children have, so its caller repeats the termination after a failure.

const (
	// earlierChildrenField is the field of a start event with the children that earlier executions have left without a
	// result. Its bytes are the version of the format, and then the app and the id of each child, the latest first.
	earlierChildrenField   = 10004
	earlierChildrenVersion = 1
	// maxEarlierChildren limits that field, in bytes.
	maxEarlierChildren = 32 << 10
)

// earlierChildren returns the children that the start event of an instance carries, the latest first.
func earlierChildren(parent string, start *event) (children []address) {
	if start == nil {
		return nil
	}
	var texts []string
	for value := workflowhistory.AddedField(start, earlierChildrenField, earlierChildrenVersion); len(value) > 0; {
		text, size := protowire.ConsumeString(value)
		if size < 0 {
			break
		}
		texts = append(texts, text)
		value = value[size:]
	}
	for ; len(texts) >= 2; texts = texts[2:] {
		children = append(children, address{appID: texts[0], id: texts[1], expectation: expectation{parent: parent}})
	}
	return children
}

// carryChildren gives the start of the next execution the children that have no result when a turn continues as new.
func carryChildren(start *event, t *turn) {
	id := t.request.GetInstanceId()
	settled := make(map[int32]bool)
	for _, e := range t.request.GetNewEvents() {
		if kind, step, ok := dedup.Of(e); ok && kind == dedup.KindChild {
			settled[step] = true
		}
	}
	var children []address
	for _, i := range slices.Backward(t.past.steps.Open()) {
		step := t.request.GetPastEvents()[i]
		if step.GetChildWorkflowInstanceCreated() != nil && !settled[step.GetEventId()] {
			children = append(children, childOf(id, step))
		}
	}
	children = append(children, earlierChildren(id, t.started)...)
	if len(children) == 0 {
		return
	}
	var value []byte
	seen := make(map[address]bool)
	for _, child := range children {
		longer := protowire.AppendString(protowire.AppendString(value, child.appID), child.id)
		if !seen[child] && len(longer) < maxEarlierChildren { // The version takes one byte.
			value = longer
		}
		seen[child] = true
	}
	workflowhistory.AddField(start, earlierChildrenField, earlierChildrenVersion, value)
}

// childrenOf returns the children that an instance knows, some perhaps twice. It omits those that were refused: their
// ids may be those of its own ancestors, which would wait for it in turn.
func childrenOf(id string, d *mutableState) []address {
	refused := make(map[int32]bool)
	for _, e := range d.rec.History {
		if failure := e.GetChildWorkflowInstanceFailed(); failure.GetFailureDetails().GetErrorType() == retry.NotStarted {
			refused[failure.GetTaskScheduledId()] = true
		}
	}
	var children []address
	for _, step := range d.rec.History {
		if step.GetChildWorkflowInstanceCreated() != nil && !refused[step.GetEventId()] {
			children = append(children, childOf(id, step))
		}
	}
	return append(children, earlierChildren(id, d.start)...)
}

// terminateChildren sends a termination to each child, with the unconfirmed start that the child has in starts, if any.
func (o *outbox) terminateChildren(termination *protos.ExecutionTerminatedEvent, starts map[address]childStart) {
	creations := o.startingChildren()
	for _, child := range childrenOf(o.id, o.data) {
		key := workKey{execution: child.appID + " " + child.id, kind: workTerminateChild}
		if o.messages[key] != nil {
			continue
		}
		start := starts[child]
		stop := eventAt(o.engine.uniqueTimestamp())
		stop.Router = &protos.TaskRouter{SourceAppID: o.engine.opts.AppID}
		if child.appID != "" {
			stop.Router.TargetAppID = &child.appID
		}
		stop.EventType = &protos.HistoryEvent_ExecutionTerminated{ExecutionTerminated: termination}
		// The termination waits for a creation that is under way, which could otherwise arrive after it.
		o.sendMessage(key, creations[child], func(ctx context.Context) error {
			sent, err := withStart(stop, start)
			if err == nil {
				err = o.engine.call(ctx, child, methodAddEvent, sent, nil)
			}
			if err == nil || status.Code(err) == codes.NotFound {
				return nil
			}
			return fmt.Errorf("terminate the child workflow %s: %w", child.id, err)
		})
		if start != nil {
			o.messages[key].child = child
			o.messages[key].start = start
		}
	}
}

// terminationOf returns the function of a request that terminates an instance. start is its unconfirmed start, or nil.
func terminationOf(r *request, expected expectation, start, stop *event) func(*instance) error {
	termination := stop.GetExecutionTerminated()
	forwarded := false
	return func(in *instance) error {
		d := in.data
		if forwarded {
			return in.outbox.awaitTerminations()
		}
		if d.terminating && d.index.Ended == nil {
			// The termination that waits may spare the children.
			return errParked
		}
		if start != nil && in.awaitsStart(start) {
			return in.startTerminated(r, start, stop)
		}
		if err := in.admitSignal(r, expected, stop); err != nil {
			return err
		}
		if err := in.terminateUnawaited(); err != nil {
			return err
		}
		if !termination.GetRecurse() || d.index.Ended == nil || d.failedAsTampered() {
			return nil
		}
		in.outbox.terminateChildren(termination, nil)
		if d.index.Terminated.GetRecurse() && d.working() {
			// The stored termination is still being sent, and the next owner would send it again.
			return nil
		}
		forwarded = true
		return in.outbox.awaitTerminations()
	}
}

// awaitTerminations returns nil once all children have responded. It returns errParked while the calls are on their way,
// and a refusal if one fails. The outbox then goes on trying.
func (o *outbox) awaitTerminations() error {
	var result error
	for key := range o.messages {
		if key.kind != workTerminateChild && key.kind != workCreateChild {
			continue
		}
		if why := o.lastError(key); why != "" {
			return refuse(codes.Aborted, "the workflow instance %s has ended, but cannot reach a child: try again later: %s", o.id, why)
		}
		result = errParked
	}
	return result
}
