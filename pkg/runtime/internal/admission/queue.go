package admission

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/quantity"
)

const (
	// The bodies of one component's requests may take the sidecar's memory limit divided by bodiesDivisor, or maxBodies
	// without a limit. The divisor is high because a request keeps several copies of its body.
	bodiesDivisor = 16
	maxBodies     = 256 << 20
	// maxStalledBodies is the limit while the component sends no responses or is overloaded. Such requests will probably
	// fail anyway.
	maxStalledBodies = 32 << 20
	// longWait is the wait in a queue that may explain why the app's handler has timed out.
	longWait = time.Second
	// forever is the patience of a call without a timeout.
	forever = time.Duration(math.MaxInt64)
)

// ErrSilent ends the wait of a call that cannot be refused, if the component has responded to no call for a whole
// timeout. That is a failure of the component, and not of the queue.
var ErrSilent = errors.New("the call was not sent, because earlier calls still wait for the server")

// class decides which waiting call is next. Stored work takes turns with the API, whose continued calls come first.
type class int

const (
	continued class = iota // a further call of a request that has begun
	fresh                  // the first call of a request
	stored                 // the sidecar's own work, such as the commit of a workflow
	classes
)

// Queue admits the calls of one component. It is safe for concurrent use.
//
// A burst may wait for as long as its requests allow. Once a request cannot begin in time, the queue sheds load: it
// keeps only one period's worth of requests, and refuses the others at once. So the server always has work, the
// admitted requests are quick, and no backlog is left when the overload ends.
type Queue struct {
	load      *Load
	component string
	maxBytes  int64

	mu       sync.Mutex
	driver   Limited // may be nil
	inFlight int
	bytes    int64              // of the requests that wait or are in flight
	waiting  [classes]list.List // of *waiter
	lastTurn class

	latency    latency
	throughput throughput
	// lastProgress is when the component last responded, or got a call while it had none.
	lastProgress time.Time
	lastRequest  time.Time
	// Calls have been waiting from fullSince until lastFull, without a break as long as a period.
	fullSince, lastFull time.Time
	// Until sheddingUntil, which moves on with each refusal, a request is refused if it would wait for sheddingWait.
	sheddingUntil time.Time
	sheddingWait  time.Duration
	// wasted counts the requests in a row whose callers have left soon after the wait.
	wasted int

	stats stats
}

// Call has the time limits of a call. A zero value means no limit.
type Call struct {
	// Timeout is how long the call may take once it has left the queue.
	Timeout time.Duration
	// Patience is how long a request may wait in the queue.
	Patience time.Duration
	// Deadline is when a request must have ended, in addition to the deadline of its context.
	Deadline time.Time
}

// Slot is the permission for one call to be in flight. Its holder calls Release once.
type Slot struct {
	// Start is when the call has left the queue.
	Start time.Time
	// Fresh says that this is the first call of a request, to which Call.Deadline applies.
	Fresh bool

	queue           *Queue
	size            int64
	inFlight        int
	timeout, waited time.Duration
}

type waiter struct {
	slot    Slot
	request *Request
	class   class
	arrived time.Time
	place   *list.Element // nil once the wait has ended
	result  chan error
}

func newQueue(load *Load, component string) *Queue {
	return &Queue{
		load: load, component: component, maxBytes: load.Budget(bodiesDivisor, maxBodies), throughput: throughput{began: time.Now()},
	}
}

// SetDriver makes the queue follow the limit of an open driver, if the driver implements Limited.
func (q *Queue) SetDriver(driver any) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.driver, _ = driver.(Limited)
	q.latency = latency{}
	q.admit(time.Now())
}

// Acquire waits until a call may reach the driver. The error is a *BusyError for a request that has not begun, or else
// ErrSilent or the error of ctx.
func (q *Queue) Acquire(ctx context.Context, call Call) (Slot, error) {
	now, request := time.Now(), requestOf(ctx)
	class, size := request.describe(q)
	slot := Slot{queue: q, size: size, timeout: call.Timeout, Fresh: class == fresh}

	q.mu.Lock()
	if err := q.check(ctx, request, size, call, now); err != nil {
		q.mu.Unlock()
		return Slot{}, err
	}
	q.bytes += size
	q.admit(now) // the driver's limit may have grown
	if q.length() == 0 && q.inFlight < q.limit(now) {
		defer q.mu.Unlock()
		if wasIdle := q.inFlight == 0 && q.bytes == size; wasIdle {
			q.lastProgress = now
		}
		err := q.start(&slot, request, now)
		return slot, err
	}
	if !q.isFull(now) {
		q.fullSince = now
	}
	w := &waiter{slot: slot, request: request, class: class, arrived: now, result: make(chan error, 1)}
	w.place = q.waiting[class].PushBack(w)
	patience := q.patience(ctx, call, now)
	q.mu.Unlock()

	timer := time.NewTimer(patience)
	defer timer.Stop()
	for {
		select {
		case err := <-w.result:
			return w.slot, err
		case <-ctx.Done():
			q.abandon(w, ctx.Err())
		case <-timer.C:
			q.expire(w)
			timer.Reset(period)
		}
	}
}

// Check returns the refusal that Acquire would return at once, or nil. It is for a request that is about to call another
// component first, and can no longer be refused afterwards.
func (q *Queue) Check(ctx context.Context, call Call) error {
	request := requestOf(ctx)
	_, size := request.describe(q)
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.check(ctx, request, size, call, time.Now())
}

// Release frees the slot. responded is false if the call has timed out or was canceled. The result says that such a
// call was probably the victim of an overload, and not of an outage: the server has responded to other calls, and this
// one has lost much of its time behind them.
func (s Slot) Release(responded bool) (crowdedOut bool) {
	q, now := s.queue, time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	took := now.Sub(s.Start)
	q.latency.observe(s, took, responded)
	q.throughput.advance(now)
	beganTooLate := s.waited > took && took < s.timeout
	switch {
	case responded:
		q.lastProgress = now
		q.throughput.counts[0]++
		q.wasted = 0
	case s.Fresh && s.waited > took:
		// An HTTP client does not tell its timeout. If the queue stayed this long, each request would begin just before
		// its client leaves.
		q.wasted++
		if q.wasted >= fewCalls {
			q.shed(now, s.waited/2)
		}
	}
	workedLately := q.lastProgress.After(s.Start.Add(-s.waited - s.timeout))
	crowdedOut = !responded && workedLately && (beganTooLate || s.inFlight > q.limit(now))
	if crowdedOut {
		q.load.noteHarm()
	}
	q.inFlight--
	q.bytes -= s.size
	q.admit(now)
	return crowdedOut
}

// Outlive is for a call whose driver may go on after ctx has ended. The request's body then counts against the queue's
// bytes until returned is called, although the slot is free.
func (s Slot) Outlive(ctx context.Context) (returned func()) {
	add := func(bytes int64) {
		s.queue.mu.Lock()
		defer s.queue.mu.Unlock()
		s.queue.bytes += bytes
	}
	stop := context.AfterFunc(ctx, func() { add(s.size) })
	return func() {
		if wasAdded := !stop(); wasAdded {
			add(-s.size)
		}
	}
}

// abandon ends the wait of a call whose caller has left.
func (q *Queue) abandon(w *waiter, cause error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.place != nil {
		q.fail(w, cause, time.Now())
	}
}

// expire ends the wait of a call that has run out of patience, unless the call cannot be refused and the component works.
func (q *Queue) expire(w *waiter) {
	now := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.place == nil {
		return
	}
	waited := now.Sub(w.arrived)
	if err := q.refuse(w.request, q.describeQueue(now), now); err != nil {
		if waited > period { // one caller's short deadline is no sign of an overload
			q.shed(now, period)
		}
		q.fail(w, err, now)
	} else if timeout := w.slot.timeout; timeout > 0 && min(waited, now.Sub(q.lastProgress)) >= timeout {
		q.fail(w, ErrSilent, now)
	}
}

// The caller of each method below holds q.mu.

// check refuses a request for which the queue has no room.
func (q *Queue) check(ctx context.Context, request *Request, size int64, call Call, now time.Time) error {
	if request == nil {
		return nil
	}
	q.lastRequest = now
	shedding := now.Before(q.sheddingUntil)
	maxBytes := q.maxBytes
	if stalled := call.Timeout > 0 && now.Sub(q.lastProgress) > period; stalled || shedding {
		maxBytes = min(maxBytes, maxStalledBodies)
	}
	if q.inFlight > 0 && q.bytes > 0 && q.bytes+size > maxBytes {
		return q.refuse(request, fmt.Sprintf("has requests of %s waiting for its server, which is its share of the sidecar's memory limit", quantity.Exact(maxBytes)), now)
	}
	if q.waiting[fresh].Len() == 0 {
		return nil
	}
	wait := q.expectedWait(now)
	// Throughput shows the capacity only if the component has been fully used in the measured periods.
	measured := now.Sub(q.fullSince) >= 2*period && q.throughput.steady()
	tooLate := measured && wait > q.patience(ctx, call, now)
	// A few requests may always wait, or even the smallest windows would keep a very slow component shedding.
	isExcess := shedding && wait >= q.sheddingWait && q.waiting[fresh].Len() >= fewCalls
	if !tooLate && !isExcess {
		return nil
	}
	if isExcess || wait >= period {
		q.shed(now, period)
	}
	return q.refuse(request, q.describeQueue(now), now)
}

// shed makes the queue refuse, for a while, each request that would wait for longer than maxWait or a period.
func (q *Queue) shed(now time.Time, maxWait time.Duration) {
	if now.After(q.sheddingUntil) {
		q.sheddingWait = period
	}
	q.sheddingWait = min(q.sheddingWait, maxWait)
	q.sheddingUntil = now.Add(4 * period)
}

// refuse returns the error for a request, or nil if the request can no longer be refused. state is a predicate of the
// component.
func (q *Queue) refuse(request *Request, state string, now time.Time) error {
	refusal := &BusyError{
		Reason: fmt.Sprintf("the component %s %s, so this request was not sent: retry later", q.component, state),
		Wait:   min(q.expectedWait(now), 5*time.Second),
	}
	if !request.refuse(refusal) {
		return nil
	}
	q.noteRefusal(state, now)
	return refusal
}

// patience returns how long a request may wait. A call that begins just before its deadline wastes the server's time,
// and its cancellation may destroy a connection. So the wait ends early enough to leave time for a usual call.
func (q *Queue) patience(ctx context.Context, call Call, now time.Time) time.Duration {
	patience := forever
	if call.Patience > 0 {
		patience = call.Patience
	}
	own, _ := ctx.Deadline()
	for _, deadline := range []time.Time{own, call.Deadline} {
		if left := deadline.Sub(now); !deadline.IsZero() {
			patience = min(patience, left-min(left/2, left/20+2*q.latency.usual))
		}
	}
	return patience
}

// expectedWait returns how long a new request would wait at least.
func (q *Queue) expectedWait(now time.Time) time.Duration {
	q.throughput.advance(now)
	requests := q.waiting[fresh].Len()
	ahead := q.waiting[continued].Len() + requests + min(requests, q.waiting[stored].Len())
	return time.Duration(ahead) * period / time.Duration(q.throughput.best())
}

// delay returns how long requests are currently held up, in this queue or in one of the driver or the server.
func (q *Queue) delay(now time.Time) (delay time.Duration) {
	if q.inFlight > fewCalls && q.latency.share > congestedShare {
		delay = max(0, q.latency.usual-2*q.latency.unloaded)
	}
	if first := q.waiting[fresh].Front(); first != nil {
		delay = max(delay, now.Sub(first.Value.(*waiter).arrived))
	}
	return delay
}

func (q *Queue) length() int {
	return q.waiting[continued].Len() + q.waiting[fresh].Len() + q.waiting[stored].Len()
}

func (q *Queue) isFull(now time.Time) bool { return q.length() > 0 || now.Sub(q.lastFull) < period }

func (q *Queue) limit(now time.Time) int {
	if driver, ok := q.driver.(Adaptive); ok {
		return driver.MaxInFlight()
	}
	limit := q.latency.limit(&q.throughput, now)
	if q.driver == nil {
		return limit
	}
	if declared := q.driver.MaxInFlight(); declared > 0 {
		return min(limit, declared)
	}
	return limit
}

// admit starts waiting calls while the component has room.
func (q *Queue) admit(now time.Time) {
	for q.length() > 0 && q.inFlight < q.limit(now) {
		w := q.next()
		q.remove(w, now)
		w.result <- q.start(&w.slot, w.request, now)
	}
}

func (q *Queue) next() *waiter {
	order := [...]class{continued, fresh, stored}
	if q.lastTurn != stored {
		order = [...]class{stored, continued, fresh}
	}
	for _, class := range order {
		if first := q.waiting[class].Front(); first != nil {
			q.lastTurn = class
			return first.Value.(*waiter)
		}
	}
	return nil
}

// start puts a call in flight, unless another call of its request was refused.
func (q *Queue) start(slot *Slot, request *Request, now time.Time) error {
	if err := request.begin(q); err != nil {
		q.bytes -= slot.size
		return err
	}
	q.inFlight++
	slot.Start = now
	slot.inFlight = q.inFlight
	return nil
}

func (q *Queue) fail(w *waiter, err error, now time.Time) {
	q.remove(w, now)
	q.bytes -= w.slot.size
	w.result <- err
}

func (q *Queue) remove(w *waiter, now time.Time) {
	q.waiting[w.class].Remove(w.place)
	w.place = nil
	w.slot.waited = now.Sub(w.arrived)
	q.lastFull = now
	q.stats.waited += w.slot.waited
	if w.request != nil && w.slot.waited > longWait {
		q.load.noteHarm()
	}
}
