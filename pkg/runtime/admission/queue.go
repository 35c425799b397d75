package admission

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

const (
	// MaxWait is how long a request waits for a busy component before it is refused.
	MaxWait = time.Minute
	// fewCalls is how many calls in a row must end without a response to show an overload. No limit is lowered below it.
	fewCalls = 4
)

// ErrSilent ends the wait of a call if the component has served no call for a whole timeout. That is a failure of the
// component, and not of the queue.
var ErrSilent = errors.New("the call was not sent, because earlier calls still wait for the server")

// class decides which waiting call is next. Stored work takes turns with the API, whose continued calls come first.
// Its two classes share its turns, so that no call expires behind others that could wait.
type class int

const (
	continued class = iota // a further call of a request that has begun
	fresh                  // the first call of a request
	overtaken              // a first call that newer ones pass during an overload
	stored                 // the sidecar's own work, such as the load of a workflow
	expiring               // such work with a deadline, such as a commit
	classes
)

// Queue admits the calls of one component in the order of their arrival. It is safe for concurrent use.
//
// In a lasting overload, that order would begin each request just before its caller leaves. Once that has happened, or
// a request has waited for MaxWait, new requests overtake the old ones for a while. The old ones keep waiting, so a
// burst loses nothing by that.
type Queue struct {
	load      *Load
	component string
	target    string // the component's name in Load.Hold

	mu       sync.Mutex
	driver   Limited // may be nil
	lowered  loweredLimit
	inFlight int
	waiting  [classes]list.List // of *waiter
	// lastTurn is the class of the last call that has left the queue, and lastOwnTurn the same among stored work.
	lastTurn, lastOwnTurn class
	// timedRequests counts the API's calls with a timeout that wait or are in flight. lastRequest is when one last arrived,
	// and lastLongWait when one last ended a wait beyond targetDelay.
	timedRequests             int
	lastRequest, lastLongWait time.Time

	// lastProgress is when the component last served a call, or got one while it had none. newestServed is the latest start
	// of a served call, and lastStart that of any call.
	lastProgress, newestServed, lastStart time.Time
	served, unansweredInARow              int
	// durations has those of the last served calls, by their number.
	durations [initialWindow / 2]time.Duration
	// quickest is the shortest duration of a served call since the component was last idle, and timeout that of the last request.
	quickest, timeout time.Duration
	// lastSpared is when a crowded call last lowered no limit, because the server seemed slow by nature.
	lastSpared time.Time
	// Until overtakingUntil, a request is overtaken once it has waited for overtakeAfter.
	overtakingUntil time.Time
	overtakeAfter   time.Duration

	stats memory.SaturationStats
}

// Call has the time limits of a call.
type Call struct {
	// Timeout is how long the call may take once it has left the queue. With 0, neither that nor the wait has a limit.
	Timeout time.Duration
	// Patience is how long a request may wait, if that is longer than Timeout.
	Patience time.Duration
}

// Slot is the permission for one call to be in flight. Its holder calls Release or Discard once.
type Slot struct {
	// Start is when the call has left the queue.
	Start time.Time
	// Fresh says that this is the first call of a request.
	Fresh bool

	queue                  *Queue
	request                *Request
	inFlight, servedBefore int
	timeout, waited        time.Duration
}

func (s Slot) isTimedRequest() bool { return s.request != nil && s.timeout > 0 }

func (s Slot) hasWaitedLong() bool { return s.isTimedRequest() && s.waited > targetDelay }

type waiter struct {
	slot    Slot
	class   class
	arrived time.Time
	place   *list.Element // nil once the wait has ended
	result  chan error
}

// SetDriver makes the queue follow the limit of an open driver, if the driver implements Limited.
func (q *Queue) SetDriver(driver any) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.driver, _ = driver.(Limited)
	q.admit(time.Now())
}

// Served returns how many calls have got a response.
func (q *Queue) Served() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.served
}

// Acquire waits until a call may reach the driver. The error is a *BusyError for a request that has not begun, or else
// ErrSilent or the error of ctx.
func (q *Queue) Acquire(ctx context.Context, call Call) (Slot, error) {
	now, request := time.Now(), requestOf(ctx)
	class := request.classIn(q)
	if class == continued {
		if reserved := request.slot.Swap(nil); reserved != nil {
			reserved.Start = now
			return *reserved, nil
		}
	}
	slot := Slot{queue: q, request: request, timeout: call.Timeout, Fresh: class == fresh}

	q.mu.Lock()
	if err := q.check(request, now); err != nil {
		q.mu.Unlock()
		return Slot{}, err
	}
	if slot.isTimedRequest() {
		q.timedRequests++
		q.lastRequest, q.timeout = now, call.Timeout
	}
	q.endUnusedLimit(now)
	q.admit(now) // the driver's limit may have grown
	hasRoom := q.length() == 0 && q.fits(q.inFlight+1)
	if hasRoom || q.needsProbe(now) {
		defer q.mu.Unlock()
		if q.inFlight == 0 {
			q.lastProgress = now
			q.quickest = math.MaxInt64
		}
		err := q.start(&slot, now)
		return slot, err
	}
	if _, hasDeadline := ctx.Deadline(); hasDeadline && class == stored {
		class = expiring
	}
	q.stats.BeginWait(now)
	w := &waiter{slot: slot, class: class, arrived: now, result: make(chan error, 1)}
	w.place = q.waiting[class].PushBack(w)
	q.mu.Unlock()

	var expiry <-chan time.Time
	if call.Timeout > 0 {
		expiry = time.After(call.Timeout)
	}
	for {
		select {
		case err := <-w.result:
			return w.slot, err
		case <-ctx.Done():
			q.abandon(w, ctx.Err())
		case <-expiry:
			expiry = time.After(q.expire(w, call))
		}
	}
}

// Check waits like Acquire, and keeps the slot for the next call of a request that has not begun. If that call is late,
// it loses the slot, but still precedes new requests.
func (q *Queue) Check(ctx context.Context, call Call) error {
	slot, err := q.Acquire(ctx, call)
	if err != nil {
		return err
	}
	if slot.waited == 0 || slot.request.classIn(q) != continued || !slot.request.slot.CompareAndSwap(nil, &slot) {
		slot.Discard()
		return nil
	}
	time.AfterFunc(targetDelay, func() {
		if slot.request.slot.CompareAndSwap(&slot, nil) {
			slot.Discard()
		}
	})
	return nil
}

// Release frees the slot. responded is false if the call has timed out or was canceled. The result says that such a
// call was the victim of an overload, and not of an outage: the server has served other calls, and this one has spent
// most of its time in the queue, or was one of more than the server carries. Only the former excuses a handler.
func (s Slot) Release(responded bool) (crowdedOut bool) {
	q, now := s.queue, time.Now()
	took := now.Sub(s.Start)
	q.mu.Lock()
	defer q.mu.Unlock()
	if responded {
		q.served++
		q.unansweredInARow = 0
		q.durations[q.served%len(q.durations)] = took
		q.quickest = min(q.quickest, took)
		q.lastProgress = now
		q.newestServed = later(q.newestServed, s.Start)
		q.lowered.raise(s, took)
	} else {
		works := q.lastProgress.After(s.Start.Add(-s.waited - s.timeout))
		beganTooLate := s.waited > 0 && (s.timeout == 0 || took < s.timeout)
		q.unansweredInARow++
		crowded, isRepeated := q.wasCrowded(s, now), q.unansweredInARow >= fewCalls
		if isRepeated && (crowded || s.Start.Before(q.lastSpared)) {
			q.lowerLimit(s, crowded, now)
		}
		if isRepeated && beganTooLate && s.Fresh { // also if the server seems silent, which late calls alone can cause
			q.overtake(s.waited/2, now)
		}
		waitedOut := beganTooLate && s.waited > took
		crowdedOut = works && s.timeout > 0 && (waitedOut || !q.fits(s.inFlight))
		if works && waitedOut && s.hasWaitedLong() {
			s.request.noteTimeout(s.waited+took >= s.timeout)
		}
	}
	q.free(s, now)
	return crowdedOut
}

// Discard frees the slot of a call that shows nothing about the server's load, as after a refused connection.
func (s Slot) Discard() {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	s.queue.free(s, time.Now())
}

// abandon ends the wait of a call whose caller has left.
func (q *Queue) abandon(w *waiter, cause error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.place != nil {
		q.fail(w, cause, time.Now())
	}
}

// expire ends the wait of a call if its server is silent or its time is up. It returns when to look again.
func (q *Queue) expire(w *waiter, call Call) time.Duration {
	now := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	untilSilent, untilRefusal := call.Timeout-now.Sub(q.lastProgress), call.Patience-now.Sub(w.arrived)
	switch {
	case w.place == nil:
	case untilSilent <= 0:
		q.fail(w, ErrSilent, now)
	case untilRefusal > 0:
		return min(untilSilent, untilRefusal)
	default:
		err := q.refuse(w.slot.request, q.describeQueue(now), now)
		if err == nil {
			return untilSilent
		}
		if call.Patience >= MaxWait {
			q.overtake(targetDelay, now)
		}
		q.fail(w, err, now)
	}
	return MaxWait
}

// The caller of each method below holds q.mu.

// check refuses a request for which the sidecar has no memory. One request may always try the server.
func (q *Queue) check(request *Request, now time.Time) error {
	if request == nil || request.Memory.HoldUntilClose(q.target) || q.inFlight == 0 {
		return nil
	}
	return q.refuse(request, "has so many requests waiting for its server that they fill the sidecar's memory", now)
}

// overtake lets new requests pass those that have waited for some time. That ends after half of MaxWait even if the
// overload lasts, because the overtaken requests may be the only reason why it seems to last.
func (q *Queue) overtake(after time.Duration, now time.Time) {
	if now.After(q.overtakingUntil) {
		q.overtakingUntil = now.Add(MaxWait / 2)
		q.overtakeAfter = after
	}
	q.overtakeAfter = min(q.overtakeAfter, after)
}

// refuse returns the error for a request, or nil if the request can no longer be refused. state is a predicate of the
// component.
func (q *Queue) refuse(request *Request, state string, now time.Time) error {
	refusal := &BusyError{Reason: fmt.Sprintf("%s %s, so this request was not sent: retry later", q.target, state)}
	if !request.refuse(refusal) {
		return nil
	}
	q.noteRefusal(state, now)
	return refusal
}

func (q *Queue) length() (n int) {
	for class := range classes {
		n += q.waiting[class].Len()
	}
	return n
}

// admit starts waiting calls while the component has room.
func (q *Queue) admit(now time.Time) {
	for q.length() > 0 && q.fits(q.inFlight+1) {
		w := q.next(now)
		q.remove(w, now)
		w.result <- q.start(&w.slot, now)
	}
}

func (q *Queue) next(now time.Time) *waiter {
	request := q.oldestRequest()
	if now.Before(q.overtakingUntil) {
		for e := q.waiting[fresh].Front(); e != nil && now.Sub(e.Value.(*waiter).arrived) > q.overtakeAfter; e = q.waiting[fresh].Front() {
			w := q.waiting[fresh].Remove(e).(*waiter)
			w.class = overtaken
			w.place = q.waiting[overtaken].PushBack(w)
		}
		request = cmp.Or(q.waiting[fresh].Front(), q.waiting[overtaken].Back())
	}
	own := cmp.Or(q.waiting[expiring].Front(), q.waiting[stored].Front())
	if q.lastOwnTurn == expiring {
		own = cmp.Or(q.waiting[stored].Front(), own)
	}
	next := cmp.Or(q.waiting[continued].Front(), request, own)
	if q.lastTurn < stored {
		next = cmp.Or(own, next)
	}
	q.lastTurn = next.Value.(*waiter).class
	if next == own {
		q.lastOwnTurn = q.lastTurn
	}
	return next.Value.(*waiter)
}

// oldestRequest returns the first call that has waited longest, or nil.
func (q *Queue) oldestRequest() *list.Element {
	return cmp.Or(q.waiting[overtaken].Front(), q.waiting[fresh].Front())
}

// start puts a call in flight, unless another call of its request was refused.
func (q *Queue) start(slot *Slot, now time.Time) error {
	if err := slot.request.begin(q); err != nil {
		q.end(*slot)
		return err
	}
	q.inFlight++
	q.lastStart = now
	slot.Start = now
	slot.inFlight = q.inFlight
	slot.servedBefore = q.served
	return nil
}

func (q *Queue) free(s Slot, now time.Time) {
	q.inFlight--
	q.end(s)
	q.admit(now)
}

func (q *Queue) end(s Slot) {
	if s.isTimedRequest() {
		q.timedRequests--
	}
}

func (q *Queue) fail(w *waiter, err error, now time.Time) {
	q.remove(w, now)
	q.end(w.slot)
	if w.slot.hasWaitedLong() {
		w.slot.request.noteTimeout(!errors.Is(err, ErrSilent) && w.slot.waited > w.slot.timeout)
	}
	w.result <- err
}

func (q *Queue) remove(w *waiter, now time.Time) {
	q.waiting[w.class].Remove(w.place)
	w.place = nil
	w.slot.waited = now.Sub(w.arrived)
	if w.slot.hasWaitedLong() {
		q.lastLongWait = now
	}
	q.stats.EndWait(w.arrived, now)
}
