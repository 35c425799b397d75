package admission

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// A burst begins with initialWindow handlers. At most maxWindow quick ones run, and at most so many slow ones are
	// added in one step.
	initialWindow, maxWindow = 32, 256
	// A handler is slow if it takes slowHandler.
	slowHandler = 500 * time.Millisecond
	// targetDelay is how long requests may wait for a component before windows shrink. Some wait keeps the component busy.
	targetDelay = 100 * time.Millisecond
	// cautiousFor is how long a window grows slowly after it has shrunk, because it is then near the right size.
	cautiousFor = 10 * time.Second
)

// Window limits how many handlers the app runs for one source of stored work, such as a subscription or the reminders
// of an actor type, so that their requests do not run out of time. It only ever delays work.
//
// The sidecar cannot tell which handler has sent a request. So a window shrinks only if the waiting requests have
// increased with its handlers, and if those handlers have become slower. Otherwise it grows.
//
// A Window is safe for concurrent use. A nil *Window never waits.
type Window struct {
	load *Load

	mu      sync.Mutex
	limit   float64
	running int
	waiting list.List // of *Pass
	// foreign is the number of requests at the components that do not come from these handlers.
	foreign int
	// usual is how long a handler takes that no component delays, or 0.
	usual time.Duration
	// ended counts the handlers since the last call of check.
	ended                int
	lastShrunk, lastLeft time.Time
	checking             bool // a call of check is scheduled
}

// Pass is the place of one handler in a Window. A nil *Pass belongs to a nil Window.
type Pass struct {
	window  *Window
	granted chan struct{}
	start   time.Time
	watch   Watch
}

// NewWindow returns the window for one source of work. It needs no cleanup.
func (l *Load) NewWindow() *Window {
	if l == nil {
		return nil
	}
	return &Window{load: l}
}

// Enter waits until the app may run another handler, in the order of arrival. It fails only if ctx ends. Otherwise
// the caller calls Leave once.
func (w *Window) Enter(ctx context.Context) (*Pass, error) {
	if w == nil {
		return nil, nil
	}
	p, now := &Pass{window: w, granted: make(chan struct{})}, time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running == 0 {
		w.limit = initialWindow
		w.foreign = 0
		w.usual = 0
		w.lastLeft = now
	}
	if w.waiting.Len() == 0 && w.running < initialWindow {
		w.foreign = max(w.foreign, w.load.pressure(now).requests-w.running)
	}
	place := w.waiting.PushBack(p)
	w.admit(now)
	if p.start.IsZero() {
		w.mu.Unlock()
		select {
		case <-p.granted:
		case <-ctx.Done():
		}
		w.mu.Lock()
	}
	if p.start.IsZero() {
		w.waiting.Remove(place)
		return nil, ctx.Err()
	}
	return p, nil
}

// Overloaded reports whether an overload has harmed a request since the handler began.
func (p *Pass) Overloaded() bool { return p != nil && p.watch.Overloaded() }

// Leave ends the handler. failed says that it has not done its work.
func (p *Pass) Leave(failed bool) {
	if p == nil {
		return
	}
	w, now := p.window, time.Now()
	took := now.Sub(p.start)
	w.mu.Lock()
	defer w.mu.Unlock()
	load := w.load.pressure(now)
	involved, delay := w.involvement(load)
	switch {
	case failed:
	case w.usual == 0 && (took-load.inQueue).Abs() < took/2: // the wait in the queue explains this duration
		w.usual = max(took-load.inQueue, 1)
	case w.usual == 0:
		w.usual = took
	case load.lastLongWait.After(p.start):
	case delay <= targetDelay && load.inServer == 0, w.running <= fewCalls: // a server that is slow for a few is not busy
		w.usual += (took - w.usual) / fewCalls
	}
	// While each handler runs once, the window loses the part of their time that they wait too long, or grows by half.
	switch {
	case involved && delay > targetDelay && took > w.usual+delay/2:
		excess := max(0, took-w.usual-targetDelay).Seconds() / took.Seconds()
		w.limit = max(fewCalls, min(w.limit, float64(w.running+1))-excess)
		w.lastShrunk = now
	case w.waiting.Len() == 0, w.limit >= maxWindow && took < slowHandler, involved && delay > load.inQueue: // the last is a server's delay
	case now.Sub(w.lastShrunk) < cautiousFor && (delay <= targetDelay || took > w.usual):
		w.limit += 0.5 / fewCalls
	default:
		w.limit += 0.5
	}
	w.running--
	w.ended++
	w.lastLeft = now
	w.admit(now)
}

// Run calls handle within the window, and again as long as Excuses allow. If ctx ends while Run waits, the result is
// notRun. A handler's last failure is returned without its excuse.
func (w *Window) Run(ctx context.Context, notRun error, handle func() error) error {
	var excuses Excuses
	for {
		p, err := w.Enter(ctx)
		if err != nil {
			return notRun
		}
		err = handle()
		p.Leave(err != nil)
		if w == nil || !excuses.Cover(err) {
			if last, ok := errors.AsType[excused](err); ok {
				return last.error
			}
			return err
		}
		if !excuses.Pause(ctx, w.load) {
			return notRun
		}
	}
}

// involvement reports whether an eighth of the handlers may be waiting for components, and by how much those
// delay a request. The caller holds w.mu.
func (w *Window) involvement(p pressure) (involved bool, delay time.Duration) {
	w.foreign = min(w.foreign, p.requests)
	involved = p.requests-w.foreign > w.running/8
	if w.usual > 0 && p.inServer > w.usual+slowHandler/2 { // a driver without a limit lets its calls wait in the server
		return involved, max(p.inQueue, p.inServer)
	}
	return involved, p.inQueue
}

// admit starts waiting handlers while the window has room. The caller holds w.mu.
func (w *Window) admit(now time.Time) {
	for w.waiting.Len() > 0 && w.running < int(w.limit) {
		p := w.waiting.Remove(w.waiting.Front()).(*Pass)
		w.running++
		p.start = now
		p.watch = w.load.Watch()
		close(p.granted)
	}
	if w.waiting.Len() > 0 && !w.checking {
		w.checking = true
		w.ended = 0
		interval := slowHandler
		if unused := now.Sub(w.load.pressure(now).lastRequest) > cautiousFor; unused && w.limit < maxWindow {
			interval = targetDelay / 2
		}
		time.AfterFunc(interval, w.check)
	}
}

// check widens a window whose handlers are slow for their own reasons, so that any number of those can run.
func (w *Window) check() {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checking = false
	involved, delay := w.involvement(w.load.pressure(now))
	switch {
	case w.ended >= w.running/2 || w.waiting.Len() == 0:
	case !involved && now.Sub(w.lastShrunk) > MaxWait:
		w.limit += min(w.limit, maxWindow)
	case !involved, delay <= targetDelay:
		w.limit += fewCalls
	case now.Sub(w.lastLeft) > cautiousFor+2*delay: // handlers that hang must not stop the others
		w.limit = max(w.limit, float64(w.running)) + fewCalls
		w.lastLeft = now
	}
	w.admit(now)
}
