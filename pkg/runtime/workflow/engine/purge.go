package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// maxPurging limits the children of one instance that are purged at once.
const maxPurging = 8

// PurgeOptions say what Purge may delete.
type PurgeOptions struct {
	// Recursive purges the children first, also those in other apps. Those of earlier generations are not known.
	Recursive bool
	// Force purges instances that have not ended, and needs no worker in this app.
	Force bool
}

// Purge deletes an instance with its reminders, and returns how many instances it has deleted. After an error, it can
// be called again for the rest.
func (e *Engine) Purge(ctx context.Context, id string, o PurgeOptions) (int, error) {
	return e.purge(ctx, address{id: id}, o)
}

func (e *Engine) purge(ctx context.Context, to address, o PurgeOptions) (int, error) {
	if o.Force && cmp.Or(to.appID, e.opts.AppID) == e.opts.AppID && !e.hasOwner(ctx, to.id) {
		return e.purgeOwnerless(ctx, to, o)
	}
	var res protos.PurgeInstancesResponse
	err := e.call(ctx, to, methodPurge, &protos.PurgeInstancesRequest{Recursive: o.Recursive, Force: &o.Force}, &res)
	return int(res.GetDeletedInstanceCount()), err
}

// servePurge answers methodPurge.
func (e *Engine) servePurge(ctx context.Context, id string, expected expectation, o PurgeOptions) (int, error) {
	children := 0
	if o.Recursive {
		var history []*event
		err := e.submit(ctx, id, &request{isPurge: true, do: func(in *instance) error {
			history = in.data.rec.History
			return in.checkPurge(expected, o.Force)
		}})
		if err == nil {
			children, err = e.purgeChildren(ctx, id, history, o)
		}
		if err != nil {
			return children, err
		}
	}
	r := &request{isPurge: true}
	r.do = func(in *instance) error {
		if r.tries > 0 && !in.data.exists() { // the write that has failed was executed
			return in.purge()
		}
		if err := in.checkPurge(expected, o.Force); err != nil {
			return err
		}
		unreported := in.data.index.Ended == nil || in.outbox.messages[reportKey(in.data.start)] != nil
		if unreported && expected.parent == "" && in.data.checkVerified(e.opts.Signer) == nil { // a parent that purges its child goes too
			if err := e.schedulePurgeNotice(in.ctx, id, in.data.start); err != nil {
				return err
			}
		}
		return in.purge()
	}
	if err := e.submit(ctx, id, r); err != nil {
		return children, err
	}
	return children + 1, nil
}

func (in *instance) checkPurge(expected expectation, force bool) error {
	switch {
	case !in.data.exists():
		if err := in.engine.opts.Records.Purge(in.ctx, in.data.rec); err != nil { // the rest of one that was interrupted
			return err
		}
		return errNotFound(in.id)
	case !expected.matches(in.data.start):
		return errNotFound(in.id)
	}
	if err := in.engine.authorize(expected.caller, resource.WorkflowPurge, in.data.start); err != nil {
		return err
	}
	switch {
	case force:
		return nil
	case in.data.index.Ended != nil:
		return in.awaitOutbox()
	case in.data.index.Stall != nil:
		return in.errStalled()
	}
	return refuse(codes.FailedPrecondition, "orchestration has not yet completed: terminate the instance %s first, or purge it by force", in.id)
}

// awaitOutbox returns nil if an instance that has ended has nothing more to tell others, so that its record may go.
func (in *instance) awaitOutbox() error {
	d := in.data
	concernsOthers := func(i int) bool {
		return d.rec.History[i].GetChildWorkflowInstanceCreated() != nil || d.rec.History[i].GetEventSent() != nil
	}
	if !in.outbox.caughtUp && (d.start.GetExecutionStarted().GetParentInstance() != nil || slices.ContainsFunc(d.index.steps.Open(), concernsOthers)) {
		names, err := in.engine.reminderNames(in.ctx, in.id)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(names, isRecoveryReminder) {
			if err := in.resend(); err != nil {
				return err
			}
		}
		in.outbox.caughtUp = true
	}
	if len(in.outbox.messages) == 0 {
		return nil
	}
	if stuck := in.engine.troublesOf(in.id); len(stuck) > 0 {
		return refuse(codes.Aborted, "the workflow instance %s has ended, but cannot tell its parent or a child: try again later, or purge it by force: %s", in.id, stuck[0].Error)
	}
	return errParked
}

func (in *instance) purge() error {
	in.turns.abort()
	return in.committer.purge()
}

// deleteAllReminders deletes all reminders of an instance. One that stays fires, finds nothing, and is gone.
func (e *Engine) deleteAllReminders(ctx context.Context, id string) {
	s := e.opts.Scheduler
	for _, actorType := range []string{e.workflowType, e.retentionType} {
		if s.DeleteByMetadata(ctx, &schedulerv1.DeleteByMetadataRequest{Metadata: s.ReminderMetadata(actorType, id)}) != nil {
			return
		}
	}
}

// purgeOwnerless is a forced purge, straight in the store. An owner that turns up cannot write afterwards.
func (e *Engine) purgeOwnerless(ctx context.Context, to address, o PurgeOptions) (int, error) {
	rec, err := e.read(ctx, to.id)
	if rec == nil {
		return 0, err
	}
	if errors.Is(err, record.ErrNotFound) {
		return 0, cmp.Or(e.opts.Records.Purge(ctx, rec), errNotFound(to.id))
	}
	start := firstStart(rec.History, rec.Inbox)
	if !to.matches(start) {
		return 0, errNotFound(to.id)
	}
	announce := to.parent == "" && !hasEnded(rec.Summary().Status) && e.Verify(rec, err) == nil
	children := 0
	if o.Recursive {
		if children, err = e.purgeChildren(ctx, to.id, rec.History, o); err != nil {
			return children, err
		}
	}
	if announce {
		if err := e.schedulePurgeNotice(ctx, to.id, start); err != nil {
			return children, err
		}
	}
	if err := e.opts.Records.Purge(ctx, rec); err != nil {
		return children, err
	}
	e.deleteAllReminders(ctx, to.id)
	return children + 1, nil
}

func (e *Engine) purgeChildren(ctx context.Context, id string, history []*event, o PurgeOptions) (int, error) {
	var count atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxPurging)
	seen := make(map[address]bool)
	for _, step := range history {
		if step.GetChildWorkflowInstanceCreated() == nil || seen[childOf(id, step)] {
			continue
		}
		child := childOf(id, step)
		seen[child] = true
		group.Go(func() error {
			n, err := e.purge(ctx, child, o)
			count.Add(int64(n))
			switch s, refused := status.FromError(err); {
			case err == nil || s.Code() == codes.NotFound || s.Code() == codes.InvalidArgument:
				return nil
			case refused && s.Code() != codes.Internal:
				return refuse(s.Code(), "failed to purge the child workflow %s: %s", child.id, s.Message())
			}
			return fmt.Errorf("failed to purge the child workflow %s: %w", child.id, err)
		})
	}
	err := group.Wait()
	return int(count.Load()), err
}
