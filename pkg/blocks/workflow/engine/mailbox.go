package engine

import (
	"errors"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
)

// These are results of request.do that its caller does not see.
var (
	errParked = errors.New("the request waits for a change of the instance")
	errQueued = errors.New("the request waits for the commit of its event")
)

// request is a call of an instance.
type request struct {
	// do runs on the instance's goroutine, with the record loaded. Its result is the response if it is nil or a refusal.
	// After another error, it runs again.
	do func(in *instance) error
	// source and size, in bytes, decide how the request waits if its instance must be loaded.
	source source
	size   int
	// event is set when do has queued it.
	event *event
	// saveBy is when the event goes to the inbox, unless a turn has committed it.
	saveBy time.Time
	// caller is the app that sends the request. attesterCerts is the certificate chain of a result's attestation.
	caller        string
	attesterCerts []byte
	// isPurge lets do run on a record that cannot be verified.
	isPurge bool
	// isWaiter says that a client waits for the start or the end of the instance.
	isWaiter bool
	// isDelivery says that the caller reads effect, and itself accounts for an event that has none.
	isDelivery bool
	effect     Effect
	// mayQueue says that the instance was about to wait in a queue when do last ran.
	mayQueue bool
	// isConfirmed says that it continues a request for which the store has just written or confirmed the record.
	isConfirmed bool
	// deferred says that its event was stored for a turn that has no permit yet.
	deferred bool
	// execution is the one that a result belongs to, and status the instance's after the commit of the event.
	execution string
	status    protos.OrchestrationStatus

	// usedBy is the start that a write with the event would have stored, if that write has an unknown outcome. The new history
	// may lack the event, so only this shows that it is committed. Another attempt's start has the same ID, but another time.
	usedBy *event
	// version is the count of loads and writes when the instance got the request.
	version uint64
	// tries counts the failures of the store or the scheduler that the request has seen.
	tries int
	// result takes the one response without blocking. abandoned is closed when the caller stops waiting.
	result    chan error
	abandoned <-chan struct{}
}

func (r *request) isAbandoned() bool {
	select {
	case <-r.abandoned:
		return true
	default:
		return false
	}
}

// mailboxState says whether an instance has a goroutine. It has at most one.
type mailboxState uint8

const (
	// mailboxAsleep has no goroutine. Whatever arrives starts one, and leads to mailboxNotified.
	mailboxAsleep mailboxState = iota
	// mailboxIdle is mailboxAsleep for an instance without work. It counts towards maxIdle.
	mailboxIdle
	// mailboxNotified has a goroutine, which has yet to take what has arrived. That leads to mailboxRunning.
	mailboxNotified
	// mailboxRunning has a goroutine, and nothing new. It leads to one of the other states.
	mailboxRunning
	// mailboxClosed marks an instance that was removed. It starts no goroutine, and is final.
	mailboxClosed
)

// mailboxCounts is what the mailboxes of an engine count together. Engine.mu protects it.
type mailboxCounts struct {
	// idle counts the mailboxes in mailboxIdle, and wakeups the notifications of all of them.
	idle    int
	wakeups uint64
}

// mailbox is how other goroutines reach an instance, and starts the instance's own. Engine.mu protects it, so that an
// instance is removed and its mailbox closed in one step. The caller of a method holds that lock, unless the method
// says otherwise.
type mailbox struct {
	engine *Engine
	counts *mailboxCounts
	// start starts the instance's goroutine.
	start    func()
	state    mailboxState
	requests []*request
	// callbacks bring the results of background work to the goroutine.
	callbacks []func()
	wakeTimer *time.Timer
	// drained is closed when the goroutine of a released instance is done.
	drained chan struct{}
}

func (m *mailbox) setState(s mailboxState) {
	if m.state == mailboxIdle {
		m.counts.idle--
	}
	m.state = s
	if s == mailboxIdle {
		m.counts.idle++
	}
}

func (m *mailbox) hasGoroutine() bool { return m.state == mailboxNotified || m.state == mailboxRunning }

// wake makes the instance's goroutine look at the mailbox, and starts it if there is none.
func (m *mailbox) wake() {
	if m.state == mailboxClosed {
		return
	}
	if !m.hasGoroutine() {
		m.start()
	}
	m.counts.wakeups++
	m.setState(mailboxNotified)
}

// put adds a request.
func (m *mailbox) put(r *request) {
	m.requests = append(m.requests, r)
	m.wake()
}

// post adds a callback, or only wakes the instance if that is nil. It takes the lock itself.
func (m *mailbox) post(callback func()) {
	m.engine.mu.Lock()
	defer m.engine.mu.Unlock()
	if callback != nil {
		m.callbacks = append(m.callbacks, callback)
	}
	m.wake()
}

// take empties the mailbox. Unless it is open, the goroutine must respond to the requests and call markDrained.
func (m *mailbox) take() (requests []*request, callbacks []func(), open bool) {
	requests = m.requests
	callbacks = m.callbacks
	open = m.state != mailboxClosed
	m.requests = nil
	m.callbacks = nil
	if open {
		m.setState(mailboxRunning)
	}
	return requests, callbacks, open
}

// wakeAt wakes the instance at a time, or never if that is zero. Only the goroutine calls it, if there is one.
func (m *mailbox) wakeAt(at time.Time) {
	if at.IsZero() {
		if m.wakeTimer != nil {
			m.wakeTimer.Stop()
		}
		return
	}
	if m.wakeTimer == nil {
		m.wakeTimer = time.AfterFunc(time.Until(at), func() { m.post(nil) })
		return
	}
	m.wakeTimer.Reset(time.Until(at))
}

// markDrained is the last call of the goroutine of a released instance. It needs no lock.
func (m *mailbox) markDrained() {
	m.wakeAt(time.Time{})
	close(m.drained)
}
