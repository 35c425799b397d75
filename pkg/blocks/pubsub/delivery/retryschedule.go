package delivery

import (
	"hash/maphash"
	"sync"
	"time"
)

const (
	// minRetryCost and maxRetryCost bound the estimated overhead of one retry: the time spent in the broker, the
	// network and the sidecar, without the app's handler.
	minRetryCost = 500 * time.Microsecond
	maxRetryCost = 100 * time.Millisecond
	// retryInterval is the step to which the times of scheduled retries are rounded down, so that retries become due in
	// bursts. The time between two attempts of a burst measures the overhead of one retry. The lateness of a lone retry
	// would measure only the latency of the broker.
	retryInterval = 250 * time.Millisecond
	// averageOf is roughly how many recent samples make up a moving average. maxSample limits each sample, so that one
	// long pause does not dominate.
	averageOf = 32
	maxSample = time.Second
	// maxTimedRetries limits how many due times of retries are remembered. Without a limit the map would grow forever,
	// because the entry of a retry that the broker gives to another replica is never removed.
	maxTimedRetries = 10_000
)

// retrySchedule spreads out the retries of a topic, so that they use at most half of the time available for deliveries.
// Brokers send retries before new events, so new events would starve otherwise.
//
// For example, if 1000 events fail and one retry costs 10 ms, each retry reserves 20 ms. The last retry is then due
// after about 20 s, even if the policy's delay is 1 s.
type retrySchedule struct {
	created time.Time
	seed    maphash.Seed

	mu sync.Mutex
	// scheduledUntil is the end of the time reserved for all retries so far, as an offset from the schedule's creation.
	// The next retry is scheduled from there.
	scheduledUntil time.Duration
	// due has the time at which each scheduled retry may begin, from which its lateness is measured.
	due         map[retryID]time.Time
	lastAttempt time.Time
	// cost estimates what one retry costs outside the app: the average time in which no attempt began although a retry
	// was due. The broker, the network and a lack of CPU time all add to cost.
	cost time.Duration
	// gap is the average time between the starts of two attempts. The overhead of one retry cannot exceed that time, so
	// gap caps an outdated estimate of the overhead when many events fail at once.
	gap time.Duration
}

// retryID identifies one retry of an event, so that the schedule can measure how late the retry begins. The zero value
// stands for an attempt that is not measured.
type retryID struct {
	// event is a hash of the event's ID. The ID itself is not kept, because a publisher can make it arbitrarily long.
	event    uint64
	failures int
}

func newRetrySchedule() *retrySchedule {
	now := time.Now()
	return &retrySchedule{created: now, seed: maphash.MakeSeed(), lastAttempt: now, due: make(map[retryID]time.Time)}
}

func (r *retrySchedule) id(event string, failures int) retryID {
	return retryID{maphash.String(r.seed, event), failures}
}

// begin updates the moving averages of the time between attempts and of a retry's overhead. It is called at the start
// of each attempt, including an event's first attempt.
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
// policyDelay. appCost is the duration of the failed attempt divided by the app's concurrency limit.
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
