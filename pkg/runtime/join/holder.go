package join

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// HolderOptions configures a sidecar whose app is not deployed.
type HolderOptions struct {
	// Idle is how long the sidecar runs without a session. Then Stop is called.
	Idle time.Duration
	Stop func()
	// SetReady is told why the app takes no calls, or "" if it does. The blocks read what the app declares each time
	// that it becomes ready. It must not block.
	SetReady func(reason string)
}

// holder makes one session the sidecar's own app.
type holder struct {
	o    HolderOptions
	app  *app.Channel // nil if the app has no port
	gate app.Gate
	idle *time.Timer

	mu      sync.Mutex
	session *Session // may be nil
	// guests are the runs that have joined beside the app. None of them becomes the app by connecting again.
	guests recent
	// stopWaiting ends the wait for the local app's port.
	stopWaiting context.CancelFunc
}

func newHolder(o HolderOptions, own app.Options) (*holder, error) {
	h := &holder{o: o, idle: time.NewTimer(o.Idle), stopWaiting: func() {}}
	if own.Port == 0 {
		return h, nil
	}
	own.Dial = h.dial
	var err error
	if h.app, err = app.New(own); err != nil {
		return nil, err
	}
	h.restart()
	return h, h.gate.Guard(h.app)
}

// HolderApp returns the channel to the session that is the app of a holder. It stays valid while sessions come and go.
// It is nil if the app has no port.
func (r *Registry) HolderApp() *app.Channel { return r.holder.app }

func (h *holder) dial(ctx context.Context) (net.Conn, error) {
	h.mu.Lock()
	s := h.session
	h.mu.Unlock()
	if s == nil {
		return nil, app.ErrNotListening
	}
	return s.dial(ctx)
}

// wants reports whether a new session becomes the app.
func (h *holder) wants(hello joinapi.Hello) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.guests.has(hello.Run) && (h.session == nil || !h.session.alive() || h.session.Name == hello.Name)
}

func (h *holder) add(s *Session) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.idle.Stop()
	if !s.isApp {
		h.guests.add(s.hello.Run)
		return
	}
	h.session, s.gate = s, &h.gate
	h.restart()
}

func (h *holder) remove(s *Session, last bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if last {
		h.idle.Reset(h.o.Idle)
	}
	if h.session == s {
		h.session = nil
		h.restart()
	}
}

// changed handles a restart of a session's local app, and its leaving.
func (h *holder) changed(s *Session) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.session == s {
		h.restart()
	}
}

// restart makes the app unready until the local app of its session listens. The caller holds mu.
func (h *holder) restart() {
	if h.app == nil {
		return
	}
	h.stopWaiting()
	s := h.session
	away := s == nil || !s.receives()
	h.gate.SetClosed(away)
	if away {
		h.o.SetReady("no session is open")
		return
	}
	h.o.SetReady("the local app of the session " + s.Name + " does not listen yet")
	ctx, cancel := context.WithCancel(s.ctx)
	h.stopWaiting = cancel
	go func() {
		_ = h.app.WaitListening(ctx) // fails only when ctx has ended
		h.mu.Lock()
		defer h.mu.Unlock()
		if ctx.Err() == nil {
			h.o.SetReady("")
		}
	}()
}
