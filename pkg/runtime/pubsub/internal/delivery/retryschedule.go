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
	// retryInterval is the grid on which spread retries become due, so that retries come in bursts. The gaps within a
	// burst show what one retry costs. The lateness of a single retry would show only the latency of the broker.
	retryInterval = 250 * time.Millisecond
	// averageOf is roughly how many recent samples make up a moving average. maxSample limits each sample, so that one
	// long pause does not dominate.
	averageOf = 32
	maxSample = time.Second
	// maxTimedRetries limits the size of retrySchedule.due. A retry that the broker gives to another instance of the app
	// never leaves that map.
	maxTimedRetries = 10_000
)

// retrySchedule spreads the retries of a topic, so that retries take at most half of the time. Brokers send retries
// first, so new events would starve otherwise.
//
// For example, if 1000 events fail and one retry costs 10 ms, each retry reserves 20 ms. The last retry is then due
// after about 20 s, even if the policy's delay is 1 s.
type retrySchedule struct {
	created time.Time
	seed    maphash.Seed

	mu sync.Mutex
	// scheduledUntil is when the failed events will have had their next attempt, counted from created.
	scheduledUntil time.Duration
	// due has the time at which each scheduled retry may begin, from which its lateness is measured.
	due         map[retryID]time.Time
	lastAttempt time.Time
	// cost estimates what one retry costs outside the app: the average time in which no attempt began although a retry
	// was due. The broker, the network and a lack of CPU time all add to cost.
	cost time.Duration
	// gap is the average time between the starts of two attempts. A retry cannot cost more than gap, so gap caps an
	// outdated cost when many events fail at once.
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

// begin updates the averages at the start of each attempt, including an event's first attempt.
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

// reserve schedules a retry behind the retries that are scheduled already, and returns its delay, which is at least
// policyDelay. appCost is the failed attempt's share of the app's time: see slots.share.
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
