package scheduler

import (
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// retrySpacing is how much each failing job of a route adds to the longest pause between retries without a failure
// policy. However many jobs keep failing, the route therefore settles at 50 to 100 retries a second.
const retrySpacing = 20 * time.Millisecond

// failure is an attempt that has not completed its firing.
type failure struct {
	job        *entry
	definition definition
	route      *route
	// noHandler says that the replica's app does not know the job.
	noHandler bool
	// nextFiring is the planned time of the firing after this one, or 0 if this is the last.
	nextFiring instant
	// sent is when the attempt began.
	sent instant
}

// planRetry counts the failure, and returns when the firing is tried again. It returns false if the firing is given up.
// The job must be in no queue.
func (f failure) planRetry(now time.Time) (due instant, ok bool) {
	job, d := f.job, f.definition
	after := func(pause time.Duration) instant { return instant(now.Add(pause).UnixMicro()) }
	if f.noHandler {
		job.unhandled = max(job.unhandled+1, 1) // After a week it wraps around, which only shortens a few pauses.
	} else {
		job.attempts++
	}
	if !f.noHandler && d.hasPolicy() {
		due = after(backoff.NonZero(time.Duration(d.retryInterval)*time.Microsecond, int(job.attempts)))
		hasRetry := d.retries == forever || int64(job.attempts) <= d.retries
		return due, hasRetry && !d.expired(due)
	}
	due = after(defaultPause(job.failures(), f.route.failing()))
	superseded := f.nextFiring != 0 && due >= f.nextFiring
	// The firings that were missed during downtime must not all be lost in one bad moment.
	catchesUp := f.sent >= f.nextFiring && job.failures() <= f.retriesOfMissed()
	// An overdue firing must not end at an old replica while a new one has not been asked.
	othersUntried := f.noHandler && job.failures() < 2*len(f.route.members)-1
	// A policy without a limit keeps each firing, even when the next is due.
	persists := !superseded || catchesUp || othersUntried || d.retries == forever
	return due, persists && !d.expired(due)
}

// retriesOfMissed returns about as many retries as a firing would have had until the next one, if it had been on time. A nightly
// job that was missed three times thus survives an app that returns before its database.
func (f failure) retriesOfMissed() int {
	period := time.Duration(f.nextFiring-f.job.planned) * time.Microsecond
	return max(int(period/backoff.LongestPersistent), schedulerapi.DaprsRetries)
}

// defaultPause returns the pause after a number of failures of a job without a failure policy. It is that of events,
// unless many other jobs of the route are failing too. Beside 10,000 others, the pauses are at most 1, 4, 16, 64 and then
// 200 seconds, so a job that has failed only once does not wait for the hopeless ones.
func defaultPause(failures, othersFailing int) time.Duration {
	const mostGrowth = 10 // 4^10 seconds are enough for 50 million jobs
	grown := time.Second << (2 * min(failures-1, mostGrowth))
	spread := min(grown, time.Duration(othersFailing)*retrySpacing)
	return max(backoff.Persistent(failures), backoff.Jitter(spread))
}

// hasPolicy reports whether the user has given the job a failure policy. A job without one is stored with the numbers that
// earlier releases apply, so only the registered message tells it from a job that asks for just these.
func (d definition) hasPolicy() bool {
	if d.retries != schedulerapi.DaprsRetries || d.retryInterval != schedulerapi.DaprsRetryInterval.Microseconds() {
		return true
	}
	var job schedulerv1.Job
	_ = proto.Unmarshal([]byte(d.job), &job) // a damaged job is never sent, so it cannot fail
	return job.GetFailurePolicy().GetPolicy() != nil
}

// failing counts the jobs that wait for a retry.
func (r *route) failing() int { return r.future.failing + r.ready.failing }

// memberForRetry returns the index of the member that gets a firing which has found no handler, or -1. The least busy
// one would often be an old replica, which refuses the job at once. So every other retry goes to the newest member, which
// in a rollout has the new version, and those in between visit the others in turn.
func (r *route) memberForRetry(job *entry) int {
	count := len(r.members)
	skipped := 0
	if job.failures()%2 == 0 {
		skipped = job.failures() / 2
	}
	for n := range count {
		i := count - 1 - (skipped+n)%count
		if m := r.members[i]; m.running < schedulerapi.MaxUnanswered && m.hasRoom() {
			return i
		}
	}
	return -1
}
