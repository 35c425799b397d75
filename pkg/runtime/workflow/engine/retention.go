package engine

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// With an index, the commit that ends an instance stores when it expires, and first makes sure that a reminder fires
// by then. That reminder purges all that have expired, and creates one for the next. So an app needs only a few.
// Without an index, each ended instance has its own reminder retentionName.

const (
	// expiryActor is the actor of the type reservedactor.Sweeper that has those reminders. Their names are expiryPrefix and
	// the due time in Unix nanoseconds, so that two for the same time are one.
	expiryActor   = "retention"
	expiryPrefix  = "expire-"
	retentionName = "retention"
	// lastExpiryYear keeps that number in range. An instance that would expire later is kept for ever.
	lastExpiryYear = 2250
	// noExecution is the id of no execution, so a purge that expects it spares an instance that has begun meanwhile.
	noExecution = "none"

	// minRetention gives the client of a short workflow time to ask for its output before it is purged.
	minRetention = time.Second
	// expireEvery is the least time between two firings, and expireRetry the time after one in which a purge has failed.
	expireEvery = time.Second
	expireRetry = 5 * time.Second
	// expiryTrust is how long a sidecar assumes that a reminder still exists. A scheduler that loses its data is away for longer.
	expiryTrust = time.Second
	// maxExpiring limits the concurrent purges of a firing.
	maxExpiring = 16
)

// expiryState is what a sidecar knows of the app's expiry reminders.
type expiryState struct {
	mu sync.Mutex
	// due is the time of one of them, which existed at the time seen.
	due, seen time.Time
	// purging keeps the purges of one firing from overlapping with those of the next.
	purging *semaphore.Weighted
}

func (x *expiryState) known() time.Time {
	x.mu.Lock()
	defer x.mu.Unlock()
	if time.Since(x.seen) > expiryTrust {
		return time.Time{}
	}
	return x.due
}

func (x *expiryState) remember(due time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.due = due
	x.seen = time.Now()
}

// expiryOf returns when an instance with an ExecutionCompleted is to be purged, or the zero time for never.
// least replaces a shorter retention.
func (e *Engine) expiryOf(ended *event, least time.Duration) time.Time {
	if e.opts.Retention == nil {
		return time.Time{}
	}
	keep, limited := e.opts.Retention(ended.GetExecutionCompleted().GetWorkflowStatus())
	expires := ended.GetTimestamp().AsTime().Add(max(keep, least))
	if !limited || expires.Year() > lastExpiryYear {
		return time.Time{}
	}
	return expires
}

// ensureExpiry makes sure that a reminder purges an execution that the next commit ends, not later than expires. It
// returns the time of that reminder if other instances share it, and otherwise zero.
func (e *Engine) ensureExpiry(ctx context.Context, id string, started *event, expires time.Time) (time.Time, error) {
	if !e.usesIndex() {
		return time.Time{}, e.scheduleRetention(ctx, id, started, expires)
	}
	now := e.opts.Clock.Now()
	afterCommit := now.Add(min(expires.Sub(now)/2, commitTimeout))
	return e.ensureExpiryBetween(ctx, afterCommit, expires)
}

// scheduleRetention creates the reminder that purges one execution.
func (e *Engine) scheduleRetention(ctx context.Context, id string, started *event, expires time.Time) error {
	job := dueAt(expires)
	job.Data, _ = anypb.New(wrapperspb.String(executionOf(started))) // The id came from a valid message, so it can be encoded.
	return e.createReminder(ctx, e.retentionType, id, retentionName, job)
}

// ensureExpiryBetween returns the time of an expiry reminder after earliest and not after expires, which it creates if necessary.
func (e *Engine) ensureExpiryBetween(ctx context.Context, earliest, expires time.Time) (time.Time, error) {
	fits := func(due time.Time) bool { return due.After(earliest) && !due.After(expires) }
	if due := e.expiry.known(); fits(due) {
		return due, nil
	}
	names, err := e.reminderNames(ctx, e.sweeperType, expiryActor)
	if err != nil {
		return time.Time{}, err
	}
	for _, name := range names {
		if due, _ := parseExpiry(name); fits(due) {
			e.expiry.remember(due)
			return due, nil
		}
	}
	due := expiryReminderTime(expires, e.opts.Clock.Now())
	if err := e.scheduleExpiry(ctx, due); err != nil {
		return time.Time{}, err
	}
	e.expiry.remember(due)
	return due, nil
}

// expiryReminderTime returns the time of the reminder for an instance that expires at some time. A long retention is rounded down, so that
// instances which end together, also at different sidecars, create the same reminder.
func expiryReminderTime(expires, now time.Time) time.Time {
	if expires.Sub(now) > 2*commitTimeout {
		return expires.Truncate(expireEvery)
	}
	return expires
}

func (e *Engine) scheduleExpiry(ctx context.Context, due time.Time) error {
	return e.createReminder(ctx, e.sweeperType, expiryActor, expiryPrefix+strconv.FormatInt(due.UnixNano(), 10), dueAt(due))
}

// scheduleExpirySoon creates a reminder that finds what is committed already.
func (e *Engine) scheduleExpirySoon(ctx context.Context) error {
	return e.scheduleExpiry(ctx, nextFiringAfter(e.opts.Clock.Now()))
}

// checkExpiryReminder runs after a commit, whatever its outcome. The reminder for its expiry may have fired before it.
func (e *Engine) checkExpiryReminder(due time.Time) {
	if !due.IsZero() && !e.opts.Clock.Now().Before(due) {
		_ = e.scheduleExpirySoon(e.ctx) // The next firing for another instance finds this one too.
	}
}

func nextFiringAfter(t time.Time) time.Time { return t.Truncate(expireEvery).Add(expireEvery) }

func parseExpiry(name string) (due time.Time, ok bool) {
	number, ok := strings.CutPrefix(name, expiryPrefix)
	nanoseconds, err := strconv.ParseInt(number, 10, 64)
	if !ok || err != nil {
		return time.Time{}, false
	}
	return time.Unix(0, nanoseconds), true
}

// purgeAllExpired handles the firing of an expiry reminder. After an error, that fires again.
func (e *Engine) purgeAllExpired(ctx context.Context, due time.Time) error {
	if err := e.expiry.purging.Acquire(ctx, 1); err != nil {
		return err
	}
	defer e.expiry.purging.Release(1)
	now := e.opts.Clock.Now()
	if now.Before(due) {
		// The scheduler's clock is ahead. The next reminder must not get the name of this one.
		now = due
	}
	var next time.Time
	var purges errgroup.Group
	purges.SetLimit(maxExpiring)
	listErr := e.opts.Records.Expiring(ctx, func(id string, expires time.Time) bool {
		if expires.After(now) {
			next = expires
			return false
		}
		purges.Go(func() error { return e.purgeIfExpired(ctx, id, now) })
		return ctx.Err() == nil
	})
	purgeErr := purges.Wait()
	if err := cmp.Or(listErr, ctx.Err()); err != nil {
		return err
	}
	if purgeErr != nil {
		e.warnExpired.Do(func() {
			e.opts.Log.Warn("a workflow instance cannot be purged after its retention, and is tried again", "error", purgeErr)
		})
		if retry := nextFiringAfter(now.Add(expireRetry)); next.IsZero() || retry.Before(next) {
			next = retry
		}
	}
	if next.IsZero() {
		return nil
	}
	// A test that advances the clock expects each instance to be gone at its exact time.
	if soonest := nextFiringAfter(now); next.Before(soonest) && !e.opts.ClockJumps {
		next = soonest
	}
	return e.scheduleExpiry(ctx, next)
}

// purgeIfExpired reads an instance again, because its id may be in use again since the index has listed it.
func (e *Engine) purgeIfExpired(ctx context.Context, id string, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	s, err := e.opts.Records.Get(ctx, id)
	if errors.Is(err, record.ErrNotFound) {
		// A purge that was interrupted may have left rows behind.
		return e.purgeExpired(ctx, id, noExecution)
	}
	if err != nil || s.Expires.IsZero() || s.Expires.After(now) {
		return err
	}
	return e.purgeExpired(ctx, id, executionOf(s.Start))
}

// handleRetention handles the firing of an instance's own retention reminder, which names an execution or is for any.
func (e *Engine) handleRetention(ctx context.Context, id, execution string) error {
	s, err := e.opts.Records.Get(ctx, id)
	expiresToo := err == nil && !s.Expires.IsZero()
	if expiresToo && execution != "" && execution != executionOf(s.Start) {
		// All executions share the reminder's name, so a commit that has failed can replace that of the stored one.
		return e.Recover(ctx, id)
	}
	return e.purgeExpired(ctx, id, execution)
}

// purgeExpired purges an execution that has ended. An empty one means any.
func (e *Engine) purgeExpired(ctx context.Context, id, execution string) error {
	to := address{id: id, expectation: expectation{execution: execution}}
	err := e.call(ctx, to, methodPurge, &protos.PurgeInstancesRequest{}, nil)
	if code := status.Code(err); code == codes.NotFound || code == codes.FailedPrecondition {
		// The instance is gone already, or its id is in use again.
		return nil
	}
	return err
}

// applyRetention gives an instance that has ended the expiry of the current policy, if there is one.
func (in *instance) applyRetention() error {
	e, d := in.engine, in.data
	expires := e.expiryOf(d.index.Ended, in.leastRetention())
	if expires.IsZero() {
		return nil
	}
	changes := !expires.Equal(d.rec.Summary().Expires)
	if changes {
		if err := in.committer.commit(change{Change: record.Change{Expires: expires}}); err != nil {
			return err
		}
	}
	if !e.usesIndex() {
		return e.scheduleRetention(in.ctx, in.id, d.start, expires)
	}
	if err := e.scheduleExpirySoon(in.ctx); err != nil || !changes {
		return err
	}
	// The reminder of an earlier release would purge the instance by an earlier policy.
	return e.opts.Scheduler.Delete(in.ctx, &schedulerv1.DeleteJobRequest{Name: retentionName, Metadata: e.opts.Scheduler.ReminderMetadata(e.retentionType, in.id)})
}
