package delivery

import (
	"hash/maphash"
	"sync"
	"time"
)

const (
	// minRetryCost and maxRetryCost limit what one retry is assumed to cost apart from the app's time.
	minRetryCost = 500 * time.Microsecond
	maxRetryCost = 100 * time.Millisecond
	// retryInterval is the grid on which delayed retries become due. They come in bursts, because the gaps in a burst
	// show what a retry costs. A single late retry shows only how far away the broker is.
	retryInterval = 250 * time.Millisecond
	// averageOf is roughly the number of samples that an average follows, and maxSample limits each of them.
	averageOf = 32
	maxSample = time.Second
	// maxTimedRetries limits the memory for retries that have not come back, such as from another instance of the app.
	maxTimedRetries = 10_000
)

// retrySchedule spreads the retries of a topic, so that they take at most half of the time. Brokers send retries first,
// so new events would starve otherwise.
type retrySchedule struct {
	created time.Time
	seed    maphash.Seed

	mu sync.Mutex
	// scheduledUntil is when the failed events will have had their next attempt, counted from created.
	scheduledUntil time.Duration
	// due has the times from which the retries may begin.
	due         map[retryID]time.Time
	lastAttempt time.Time
	// cost is the average time in which no attempt began although a retry was due. It includes the broker, the network and a lack of CPU time.
	cost time.Duration
	// gap is the average time between two attempts. A retry cannot cost more, so it corrects an outdated cost when many events fail at once.
	gap time.Duration
}

// retryID identifies the attempt that follows a given number of failures of an event. The zero value is an attempt that is not measured.
type retryID struct {
	event    uint64 // a hash, because a publisher chooses the length of an ID
	failures int
}

func newRetrySchedule() *retrySchedule {
	now := time.Now()
	return &retrySchedule{created: now, seed: maphash.MakeSeed(), lastAttempt: now, due: make(map[retryID]time.Time)}
}

func (r *retrySchedule) id(event string, failures int) retryID {
	return retryID{maphash.String(r.seed, event), failures}
}

// begin is called at the start of each attempt, also the first one.
func (r *retrySchedule) begin(id retryID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	gap := now.Sub(r.lastAttempt)
	r.lastAttempt = now
	r.gap = average(r.gap, gap)
	if due, timed := r.due[id]; timed {
		delete(r.due, id)
		r.cost = average(r.cost, min(gap, now.Sub(due)))
	}
}

func average(old, sample time.Duration) time.Duration {
	sample = min(max(sample, 0), maxSample)
	return old + (sample-old)/averageOf
}

// reserve schedules a retry and returns its backoff delay, which is at least the policy's. appCost is the share of the app's time
// that the last attempt took.
func (r *retrySchedule) reserve(id retryID, policyDelay, appCost time.Duration) (delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	age := now.Sub(r.created)
	start := max(r.scheduledUntil, age)
	measured := min(r.cost, r.gap, maxRetryCost)
	r.scheduledUntil = start + 2*max(appCost, measured, minRetryCost)
	delay = max(policyDelay, start.Truncate(retryInterval)-age, 0)
	if id == (retryID{}) {
		return delay
	}
	if len(r.due) >= maxTimedRetries {
		clear(r.due)
	}
	r.due[id] = now.Add(delay)
	return delay
}
