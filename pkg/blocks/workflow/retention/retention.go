// Package retention purges ended workflow instances when they expire.
//
// The commit that ends an instance stores its expiry, and first makes sure that a reminder fires by then. With an index,
// all instances share that reminder: it purges those that have expired, and creates the one for the next expiry.
// Without an index, each firing of a shared reminder costs a scan. So each instance has a reminder of its own, unless
// the scheduler is short of room.
package retention

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// The shared reminders belong to sharedActor. Their names are sharedPrefix and the due time in Unix nanoseconds, so
	// that two for the same time are one.
	sharedActor  = "retention"
	sharedPrefix = "expire-"
	ownName      = "retention"
	// lastYear keeps that number in range. An instance that would expire later is kept for ever.
	lastYear = 2250
	// noExecution is the ID of no execution, so a purge that expects it spares an instance that has begun meanwhile.
	noExecution = "none"

	// fireEvery is the least time between two firings, and retryAfter the time after one in which a purge has failed.
	fireEvery  = time.Second
	retryAfter = 5 * time.Second
	// Without an index, each firing of a shared reminder scans the store. So these reminders are the retention divided
	// by scansPerRetention apart, and at least minScanInterval. With a retention of 16 hours, a purge can be an hour
	// late.
	scansPerRetention = 16
	minScanInterval   = 10 * time.Second
	// trust is how long a sidecar assumes that a reminder still exists. A scheduler that loses its data is down for longer.
	trust = time.Second
	// callTimeout limits a purge, and is also the longest time that a commit takes.
	callTimeout = time.Minute
	// maxPurging limits the concurrent purges of a firing.
	maxPurging = 16
)

// Options configure a Purger. All but Policy and ExactTimes are required.
type Options struct {
	Records *record.Store
	// Instances has the reminders of single instances, and Shared those of the whole app.
	Instances, Shared recovery.ReminderClient
	// Policy returns how long an instance is kept after it has ended with a status, or false for ever.
	Policy func(protos.OrchestrationStatus) (time.Duration, bool)
	// Purge has the owner of an instance purge an execution that has ended, or any if that is empty. It returns nil if
	// there is no such execution.
	Purge func(ctx context.Context, id, execution string) error
	// Warn reports a purge that is retried.
	Warn  func(error)
	Clock clock.PassiveClock
	// ExactTimes is for a test that advances the clock, and expects each instance to be gone at its expiry.
	ExactTimes bool
}

// Purger schedules and runs the purges of one app. It is safe for concurrent use.
type Purger struct {
	o Options
	// firing keeps the purges of one firing from overlapping with those of the next.
	firing *semaphore.Weighted

	mu sync.Mutex
	// due is the time of a shared reminder, which existed at the time seen.
	due, seen time.Time
}

// New returns a Purger.
func New(o Options) *Purger { return &Purger{o: o, firing: semaphore.NewWeighted(1)} }

// Expiry returns when an instance with an ExecutionCompleted is to be purged, or the zero time for never. least
// replaces a shorter retention.
func (p *Purger) Expiry(ended *protos.HistoryEvent, least time.Duration) time.Time {
	if p.o.Policy == nil {
		return time.Time{}
	}
	keep, limited := p.o.Policy(ended.GetExecutionCompleted().GetWorkflowStatus())
	expires := ended.GetTimestamp().AsTime().Add(max(keep, least))
	if !limited || expires.Year() > lastYear {
		return time.Time{}
	}
	return expires
}

// Schedule makes sure that a reminder purges an execution that the next commit ends. Pass its result to AfterCommit.
func (p *Purger) Schedule(ctx context.Context, id, execution string, expires time.Time) (shared time.Time, _ error) {
	now := p.o.Clock.Now()
	if p.o.Records.Indexed() {
		afterCommit := now.Add(min(expires.Sub(now)/2, callTimeout))
		due := expires
		if expires.Sub(now) > 2*callTimeout {
			// Instances that end together, also at different sidecars, create the same reminder.
			due = expires.Truncate(fireEvery)
		}
		return p.ensureShared(ctx, afterCommit, expires, due)
	}
	data, _ := anypb.New(wrapperspb.String(execution)) // The ID came from a valid message, so it can be encoded.
	own := recovery.Reminder{ActorID: id, Name: ownName, Due: expires, Data: data, Optional: p.o.Records.Scannable()}
	if err := p.o.Instances.Create(ctx, own); !errors.Is(err, recovery.ErrNoRoom) {
		return time.Time{}, err
	}
	latest := latestScan(expires, now)
	return p.ensureShared(ctx, expires.Add(-1), latest, latest)
}

// latestScan returns by when a shared reminder must purge an instance on a store without an index.
func latestScan(expires, since time.Time) time.Time {
	return expires.Add(max(expires.Sub(since)/scansPerRetention, minScanInterval)).Truncate(fireEvery)
}

// AfterCommit runs after that commit, whatever its outcome. The shared reminder may have fired before it.
func (p *Purger) AfterCommit(ctx context.Context, shared time.Time) {
	if now := p.o.Clock.Now(); !shared.IsZero() && !now.Before(shared) {
		_ = p.createShared(ctx, nextFiringAfter(now)) // A later firing or a scan finds the instance too.
	}
}

// Reschedule is Schedule for an instance whose expiry is stored already. changed says that it had another one.
func (p *Purger) Reschedule(ctx context.Context, id, execution string, expires time.Time, changed bool) error {
	if !p.o.Records.Indexed() {
		_, err := p.Schedule(ctx, id, execution, expires)
		return err
	}
	if err := p.createShared(ctx, nextFiringAfter(p.o.Clock.Now())); err != nil || !changed {
		return err
	}
	// The reminder of an earlier release would purge the instance by an earlier policy.
	return p.o.Instances.Delete(ctx, id, ownName)
}

// IsScheduled reports whether a reminder exists for a stored expiry. With an index, one reminder covers all later
// expiries, so IsScheduled creates it if it is missing.
func (p *Purger) IsScheduled(ctx context.Context, s record.Summary) (bool, error) {
	if p.o.Records.Indexed() {
		_, err := p.ensureShared(ctx, time.Time{}, s.Expires, s.Expires)
		return true, err
	}
	if names, err := p.o.Instances.Names(ctx, s.ID); err != nil || slices.Contains(names, ownName) {
		return true, err
	}
	shared, err := p.findShared(ctx, s.Expires.Add(-1), latestScan(s.Expires, s.Updated))
	return !shared.IsZero(), err
}

// ensureShared returns the time of a shared reminder after earliest and not after latest. If there is none, it creates
// one for due.
func (p *Purger) ensureShared(ctx context.Context, earliest, latest, due time.Time) (time.Time, error) {
	if found, err := p.findShared(ctx, earliest, latest); err != nil || !found.IsZero() {
		return found, err
	}
	if err := p.createShared(ctx, due); err != nil {
		return time.Time{}, err
	}
	p.remember(due)
	return due, nil
}

// findShared returns the time of a shared reminder after earliest and not after latest, or zero.
func (p *Purger) findShared(ctx context.Context, earliest, latest time.Time) (time.Time, error) {
	fits := func(due time.Time) bool { return due.After(earliest) && !due.After(latest) }
	p.mu.Lock()
	known, trusted := p.due, time.Since(p.seen) <= trust
	p.mu.Unlock()
	if trusted && fits(known) {
		return known, nil
	}
	names, err := p.o.Shared.Names(ctx, sharedActor)
	for _, name := range names {
		if due, _ := ParseShared(name); fits(due) {
			p.remember(due)
			return due, nil
		}
	}
	return time.Time{}, err
}

func (p *Purger) remember(due time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.due = due
	p.seen = time.Now()
}

// Forget makes the next Schedule ask the scheduler, whose reminders a test may have deleted.
func (p *Purger) Forget() { p.remember(time.Time{}) }

func (p *Purger) createShared(ctx context.Context, due time.Time) error {
	return p.o.Shared.Create(ctx, recovery.Reminder{ActorID: sharedActor, Name: sharedPrefix + strconv.FormatInt(due.UnixNano(), 10), Due: due})
}

// ParseShared returns the due time of a shared reminder, or false for another name.
func ParseShared(name string) (due time.Time, ok bool) {
	number, ok := strings.CutPrefix(name, sharedPrefix)
	nanoseconds, err := strconv.ParseInt(number, 10, 64)
	if !ok || err != nil {
		return time.Time{}, false
	}
	return time.Unix(0, nanoseconds), true
}

func nextFiringAfter(t time.Time) time.Time { return t.Truncate(fireEvery).Add(fireEvery) }

// HandleShared handles the firing of a shared reminder. After an error, that fires again.
func (p *Purger) HandleShared(ctx context.Context, due time.Time) error {
	if err := p.firing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer p.firing.Release(1)
	now := p.o.Clock.Now()
	if now.Before(due) {
		// The scheduler's clock is ahead. The next reminder must not get the name of this one.
		now = due
	}
	var next time.Time
	var purges errgroup.Group
	purges.SetLimit(maxPurging)
	listErr := p.o.Records.Expiring(ctx, func(id string, expires time.Time) bool {
		if expires.After(now) {
			next = expires
			return false
		}
		purges.Go(func() error { return p.purgeIfExpired(ctx, id, now) })
		return ctx.Err() == nil
	})
	purgeErr := purges.Wait()
	if err := cmp.Or(listErr, ctx.Err()); err != nil {
		return err
	}
	if !p.o.Records.Indexed() {
		// The later instances have other reminders.
		next = time.Time{}
	}
	if purgeErr != nil {
		p.o.Warn(purgeErr)
		if retry := nextFiringAfter(now.Add(retryAfter)); next.IsZero() || retry.Before(next) {
			next = retry
		}
	}
	if next.IsZero() {
		return nil
	}
	if soonest := nextFiringAfter(now); next.Before(soonest) && !p.o.ExactTimes {
		next = soonest
	}
	return p.createShared(ctx, next)
}

// purgeIfExpired reads an instance again, because its ID may be in use again since it was listed.
func (p *Purger) purgeIfExpired(ctx context.Context, id string, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	s, err := p.o.Records.Get(ctx, id)
	if errors.Is(err, record.ErrNotFound) {
		// A purge that was interrupted may have left rows behind.
		return p.o.Purge(ctx, id, noExecution)
	}
	if err != nil || s.Expires.IsZero() || s.Expires.After(now) {
		return err
	}
	return p.o.Purge(ctx, id, workflowhistory.ExecutionID(s.Start))
}

// HandleOwn handles the firing of an instance's own reminder. After an error, that fires again.
func (p *Purger) HandleOwn(ctx context.Context, id string, data *anypb.Any) error {
	// The data names the execution that has ended. Dapr's reminders have none, and apply to any execution.
	var execution wrapperspb.StringValue
	_ = data.UnmarshalTo(&execution)
	s, err := p.o.Records.Get(ctx, id)
	if err != nil && !errors.Is(err, record.ErrNotFound) {
		return err
	}
	stored := workflowhistory.ExecutionID(s.Start)
	// All executions share the reminder's name, so a commit that has failed can replace that of the stored one.
	early := s.Expires.Sub(p.o.Clock.Now())
	replaced := early > fireEvery || execution.GetValue() != "" && execution.GetValue() != stored
	if early > 0 {
		// The scheduler's clock may only be ahead.
		backoff.Sleep(ctx, min(early, fireEvery))
	}
	if replaced && !s.Expires.IsZero() {
		return p.Reschedule(ctx, id, stored, s.Expires, false)
	}
	return p.o.Purge(ctx, id, execution.GetValue())
}
