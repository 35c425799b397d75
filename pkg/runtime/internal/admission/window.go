package admission

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
)

const (
	// A burst begins with initialWindow handlers, and a window never grows beyond maxWindow.
	initialWindow, maxWindow = 32, 256
	// targetDelay is how long requests may wait for a component before the windows shrink. Some wait is necessary to keep
	// the component busy.
	targetDelay = 100 * time.Millisecond
	// cautiousFor is how long a window grows slowly after it has shrunk, because it is then near the right size.
	cautiousFor = 10 * time.Second

	// A handler stops counting for its window after slowHandler, plus the time that callsPerHandler calls currently wait.
	// The components do not explain such a duration.
	slowHandler     = 500 * time.Millisecond
	callsPerHandler = 20
	// If no request has called a component for unusedAfter, a handler stops counting after checkEvery, which is how often
	// a full window looks for slow handlers.
	unusedAfter = 10 * time.Second
	checkEvery  = 50 * time.Millisecond
)

// Window limits how many handlers the app runs for one source of stored work, such as a subscription or the reminders
// of an actor type. The handlers' own saves look like any other request, so the limit follows all queues: it shrinks
// while requests wait and the handlers get slower, and grows otherwise. Slow handlers do not count, so that any number
// of them can run.
//
// A Window is safe for concurrent use. A nil *Window never waits.
type Window struct {
	load *Load

	mu      sync.Mutex
	limit   float64
	running int
	counted list.List // of the running *Pass that are not slow, the oldest first
	waiting list.List // of *Pass
	// fastest is the shortest duration of a successful handler since the window was last empty, or 0.
	fastest                time.Duration
	lastShrunk, lastHalved time.Time
	checking               bool // a call of check is scheduled
}

// Pass is the place of one handler in a Window. A nil *Pass belongs to a nil Window.
type Pass struct {
	window  *Window
	place   *list.Element // in waiting or counted
	granted chan struct{}
	start   time.Time
	watch   Watch
}

// NewWindow returns the window for one source of work. It needs no cleanup.
func (l *Load) NewWindow() *Window {
	if l == nil {
		return nil
	}
	return &Window{load: l, limit: initialWindow}
}

// Enter waits until the app may run another handler, in the order of arrival. The only error is that of ctx. Otherwise
// the caller calls Leave once.
func (w *Window) Enter(ctx context.Context) (*Pass, error) {
	if w == nil {
		return nil, nil
	}
	p := &Pass{window: w, granted: make(chan struct{})}
	w.mu.Lock()
	now := time.Now()
	if w.running == 0 {
		if delay, _ := w.load.pressure(now); delay > targetDelay { // other work already uses a component fully
			w.dropUnusedRoom()
		}
	}
	p.place = w.waiting.PushBack(p)
	w.admit(now)
	isAdmitted := !p.start.IsZero()
	w.mu.Unlock()
	if isAdmitted {
		return p, nil
	}
	select {
	case <-p.granted:
		return p, nil
	case <-ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if p.start.IsZero() {
		w.waiting.Remove(p.place)
	} else {
		w.running--
		w.counted.Remove(p.place)
	}
	w.admit(time.Now())
	return nil, ctx.Err()
}

// Overloaded is Watch.Overloaded for the time since the handler began.
func (p *Pass) Overloaded() bool { return p != nil && p.watch.Overloaded() }

// Leave ends the handler. failed says that it has not done its work.
func (p *Pass) Leave(failed bool) {
	if p == nil {
		return
	}
	w, now := p.window, time.Now()
	took := now.Sub(p.start)
	delay, _ := w.load.pressure(now)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !failed && (w.fastest == 0 || took < w.fastest) {
		w.fastest = max(took, 1)
	}
	// For each place in the window, a round has several slow handlers, which share that place's step.
	step := 0.5 * min(1, float64(slowHandler)/float64(max(took, 1)))
	switch {
	case p.start.Before(w.lastHalved): // it shows the effect of an earlier limit
	case failed && p.Overloaded():
		w.limit = max(1, min(w.limit, initialWindow)/2)
		w.lastHalved = now
		w.lastShrunk = now
	case delay > targetDelay && took > w.fastest+delay/2:
		w.dropUnusedRoom()
		w.limit = max(1, w.limit-step)
		w.lastShrunk = now
	case now.Sub(w.lastShrunk) < cautiousFor:
		w.grow(step / 4)
	default:
		w.grow(step)
	}
	w.running--
	w.counted.Remove(p.place) // a list ignores an element that it no longer has
	w.admit(now)
	if w.running == 0 {
		w.limit = min(w.limit, initialWindow)
		w.fastest = 0
	}
}

// Run calls handle within the window. If handle returns an error that matches ErrOverloaded, Run calls it again after a
// pause. If ctx ends while Run waits, the result is notRun.
func (w *Window) Run(ctx context.Context, notRun error, handle func() error) error {
	pauses := backoff.Doubling{First: time.Second, Longest: 10 * time.Second, Jitter: true}
	for {
		p, err := w.Enter(ctx)
		if err != nil {
			return notRun
		}
		err = handle()
		p.Leave(err != nil)
		if !errors.Is(err, ErrOverloaded) {
			return err
		}
		if pauses.Wait(ctx) != nil {
			return notRun
		}
	}
}

// dropUnusedRoom lowers the limit to the running handlers, or to a few. Otherwise, handlers that pile up slowly would
// overload a component long before the limit has shrunk to their number. The caller holds w.mu.
func (w *Window) dropUnusedRoom() {
	w.limit = min(w.limit, float64(max(w.running, initialWindow/4)))
}

// grow raises the limit if it holds work back. The caller holds w.mu.
func (w *Window) grow(step float64) {
	if w.waiting.Len() > 0 {
		w.limit = min(w.limit+step, maxWindow)
	}
}

// admit starts waiting handlers while the window has room. The caller holds w.mu.
func (w *Window) admit(now time.Time) {
	for w.waiting.Len() > 0 && w.counted.Len() < int(w.limit) {
		p := w.waiting.Remove(w.waiting.Front()).(*Pass)
		p.place = w.counted.PushBack(p)
		w.running++
		p.start = now
		p.watch = w.load.Watch()
		close(p.granted)
	}
	if w.waiting.Len() > 0 && !w.checking {
		w.checking = true
		time.AfterFunc(checkEvery, w.check)
	}
}

// check stops counting the slow handlers.
func (w *Window) check() {
	now := time.Now()
	delay, lastRequest := w.load.pressure(now)
	slow := slowHandler + callsPerHandler*delay
	if delay == 0 && now.Sub(lastRequest) > unusedAfter {
		slow = checkEvery
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checking = false
	for first := w.counted.Front(); first != nil && now.Sub(first.Value.(*Pass).start) >= slow; first = w.counted.Front() {
		w.counted.Remove(first)
		if delay <= targetDelay && now.Sub(w.lastShrunk) >= cautiousFor {
			w.grow(1)
		}
	}
	w.admit(now)
}
