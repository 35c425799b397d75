package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/resource"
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
	inThisApp := to.appID == "" || to.appID == e.opts.AppID
	if o.Force && inThisApp && !e.hasOwner(ctx, to.id) {
		return e.purgeOwnerless(ctx, to, o)
	}
	var res protos.PurgeInstancesResponse
	err := e.call(ctx, to, methodPurge, &protos.PurgeInstancesRequest{Recursive: o.Recursive, Force: &o.Force}, &res)
	return int(res.GetDeletedInstanceCount()), err
}

// servePurge serves methodPurge. It returns how many instances it has deleted.
func (e *Engine) servePurge(ctx context.Context, id string, expected expectation, o PurgeOptions) (int, error) {
	deleted := 0
	found := false
	from := expected.source()
	purged := make(map[workKey]bool)
	for round := 0; ; round++ {
		var children []unpurgedChild
		mayRecurse := round < maxPurgeRounds
		r := &request{isPurge: true, source: from}
		r.do = func(in *instance) error {
			if o.Recursive {
				children = in.outbox.unpurgedChildren(purged)
			}
			found = found || in.data.exists()
			childrenFirst := len(children) > 0 && mayRecurse
			if !found || childrenFirst {
				return in.checkPurge(expected, o.Force)
			}
			return in.admitPurge(r, expected, o.Force)
		}
		if err := e.submit(ctx, id, r); err != nil {
			return deleted, err
		}
		if len(children) == 0 {
			return deleted + 1, nil
		}
		if !mayRecurse {
			e.opts.Log.Warn("a workflow instance was purged while it kept starting children, which may remain: purge them too",
				"instance", id, "children", len(children), "first", childOf(id, children[0].step).id)
			return deleted + 1, nil
		}
		n, err := e.purgeRound(ctx, id, children, purged, o)
		deleted += n
		if err != nil {
			return deleted, err
		}
		from = fromBegunWork
	}
}

// admitPurge deletes the instance, if it may be deleted. A parent that still waits for it gets a notice.
func (in *instance) admitPurge(r *request, expected expectation, force bool) error {
	d := in.data
	// Of the purges without force, only that of retention names an execution.
	byRequest := expected.execution == "" || force
	if r.tries > 0 && !d.exists() {
		// An earlier try has deleted the record, although the store has reported an error.
		return in.committer.purge(byRequest)
	}
	if err := in.checkPurge(expected, force); err != nil {
		return err
	}
	if !byRequest {
		if err := in.checkExpired(); err != nil {
			return err
		}
	}
	unreported := d.index.Ended == nil || in.outbox.messages[reportKey(d.start)] != nil
	// A parent that purges its child is being purged itself, and needs no notice.
	byParent := expected.parent != ""
	if unreported && !byParent && d.checkVerified(in.engine.opts.Signer) == nil {
		if err := in.engine.schedulePurgeNotice(in.ctx, d.rec, d.start); err != nil {
			return err
		}
	}
	in.turns.abort()
	return in.committer.purge(byRequest)
}

// checkPurge returns nil if the instance may be purged at once.
func (in *instance) checkPurge(expected expectation, force bool) error {
	d := in.data
	if !d.exists() {
		// A purge that was interrupted may have left rows behind.
		if err := in.engine.opts.Records.Purge(in.ctx, d.rec); err != nil {
			return err
		}
		return errNotFound(in.id)
	}
	if !expected.matches(d.start) {
		return errNotFound(in.id)
	}
	if err := in.engine.authorize(expected.caller, resource.WorkflowPurge, nameOf(d.start)); err != nil {
		return err
	}
	switch {
	case force:
		return nil
	case d.index.Ended != nil:
		return in.awaitOutbox()
	case d.index.Stall != nil:
		return in.errStalled()
	}
	return refuse(codes.FailedPrecondition, "orchestration has not yet completed: terminate the instance %s first, or purge it by force", in.id)
}

// awaitOutbox returns nil if an instance that has ended has delivered all its messages and has no events for a successor,
// so that its record may be deleted. It returns errParked until then, and a refusal if the messages keep failing.
func (in *instance) awaitOutbox() error {
	if err := in.awaitDrain(); err != nil {
		return err
	}
	// A purge must not send the unfinished work of a history that cannot be verified.
	if in.data.checkVerified(in.engine.opts.Signer) == nil && !in.isProtected() && mayHaveMessages(in.data) {
		// In a record from before the flag Working, only the recovery reminder shows that work is unfinished.
		names, err := in.engine.reminders.Names(in.ctx, in.id)
		if err == nil && slices.ContainsFunc(names, recovery.IsLegacyReminder) {
			err = in.redispatch()
		}
		if err != nil {
			return err
		}
	}
	for _, work := range append(slices.Collect(maps.Keys(in.outbox.messages)), publishWork) {
		if why := in.lastError(work); why != "" {
			return refuse(codes.Aborted, "the workflow instance %s has ended, but cannot tell its parent or a child, leave its queue, or publish its events: try again later, or purge it by force: %s", in.id, why)
		}
	}
	if len(in.outbox.messages) > 0 || in.data.needsSuccessor() || len(in.data.keptEvents()) > 0 {
		return errParked
	}
	return nil
}

// mayHaveMessages reports whether an instance has a parent, an open step that calls another instance, or children to terminate.
func mayHaveMessages(d *mutableState) bool {
	terminatesChildren := d.index.Terminated.GetRecurse() && len(childrenOf("", d)) > 0
	if parentOf(d.start) != nil || terminatesChildren {
		return true
	}
	return slices.ContainsFunc(d.index.steps.Open(), func(i int) bool {
		step := d.rec.History[i]
		return step.GetChildWorkflowInstanceCreated() != nil || step.GetEventSent() != nil
	})
}

// deleteAllReminders deletes all reminders of an instance. It ignores errors, because a reminder that is left fires,
// finds no instance, and is deleted then.
func (e *Engine) deleteAllReminders(ctx context.Context, id string) {
	if err := e.reminders.DeleteAll(ctx, id); err == nil {
		_ = e.retentionReminders.DeleteAll(ctx, id)
	}
}

// purgeOwnerless purges by force an instance that has no owner, directly in the store. An owner that has loaded the
// record in the meantime cannot write it afterwards, because its ETag does not match.
func (e *Engine) purgeOwnerless(ctx context.Context, to address, o PurgeOptions) (int, error) {
	rec, err := e.read(ctx, to.id)
	if rec == nil {
		return 0, err
	}
	if errors.Is(err, record.ErrNotFound) {
		// A purge that was interrupted may have left rows behind.
		if err := e.opts.Records.Purge(ctx, rec); err != nil {
			return 0, err
		}
		return 0, errNotFound(to.id)
	}
	start := firstStart(rec.History, rec.Inbox)
	if !to.matches(start) {
		return 0, errNotFound(to.id)
	}
	verified := e.Verify(rec, err) == nil
	needsNotice := to.parent == "" && !hasEnded(rec.Summary().Status) && verified
	if verified {
		for _, out := range e.unpublishedOf(rec) {
			if err := e.opts.Lifecycle.Publish(ctx, out); err != nil {
				return 0, err
			}
		}
	}
	children := 0
	if o.Recursive {
		children, err = e.purgeChildren(ctx, to.id, rec.History, o)
		if err != nil {
			return children, err
		}
	}
	if needsNotice {
		if err := e.schedulePurgeNotice(ctx, rec, start); err != nil {
			return children, err
		}
	}
	if err := e.purgeRecord(ctx, rec, start, false); err != nil {
		return children, err
	}
	e.deleteAllReminders(ctx, to.id)
	return children + 1, nil
}

// purgeChildren purges each child of a history once, and returns how many instances it has deleted.
func (e *Engine) purgeChildren(ctx context.Context, id string, history []*event, o PurgeOptions) (int, error) {
	var count atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxPurging)
	seen := make(map[address]bool)
	for _, step := range history {
		if step.GetChildWorkflowInstanceCreated() == nil {
			continue
		}
		child := childOf(id, step)
		if seen[child] {
			continue
		}
		seen[child] = true
		group.Go(func() error {
			n, err := e.purge(ctx, child, o)
			count.Add(int64(n))
			return childPurgeError(child.id, err)
		})
	}
	err := group.Wait()
	return int(count.Load()), err
}

// childPurgeError turns the result of a child's purge into that of the parent's. A child that does not exist, or cannot
// exist, is no error.
func childPurgeError(childID string, err error) error {
	s, hasStatus := status.FromError(err)
	switch {
	case err == nil || s.Code() == codes.NotFound || s.Code() == codes.InvalidArgument:
		return nil
	case hasStatus && s.Code() != codes.Internal:
		return refuse(s.Code(), "failed to purge the child workflow %s: %s", childID, s.Message())
	}
	return fmt.Errorf("failed to purge the child workflow %s: %w", childID, err)
}

// minRetention gives the client of a short workflow time to ask for its output before it is purged.
const minRetention = time.Second

// purgeExpired implements retention.Options.Purge.
func (e *Engine) purgeExpired(ctx context.Context, id, execution string) error {
	err := e.call(ctx, address{id: id, expectation: expectation{execution: execution}}, methodPurge, &protos.PurgeInstancesRequest{}, nil)
	if code := status.Code(err); code == codes.NotFound || code == codes.FailedPrecondition {
		// The instance is gone already, or its id is in use again.
		return nil
	}
	return err
}

// applyRetention gives an instance that has ended the expiry of the current policy, if there is one.
func (in *instance) applyRetention() error {
	d := in.data
	expires := in.engine.retention.Expiry(d.index.Ended, in.leastRetention())
	if expires.IsZero() || workflowhistory.OriginOf(in.id, d.start, workflowhistory.KeptEvents) != "" {
		return nil
	}
	changed := !expires.Equal(d.rec.Summary().Expires)
	if changed {
		if err := in.committer.commit(change{Change: record.Change{Expires: expires}}); err != nil {
			return err
		}
	}
	return in.engine.retention.Reschedule(in.ctx, in.id, executionOf(d.start), expires, changed)
}

// PurgeInstance is Purge in the app that a request names.
func (e *Engine) PurgeInstance(ctx context.Context, req *protos.PurgeInstancesRequest) (int, error) {
	to, err := e.addressOf(req, req.GetInstanceId())
	if err != nil {
		return 0, err
	}
	return e.purge(ctx, to, PurgeOptions{Recursive: req.GetRecursive(), Force: req.GetForce()})
}
