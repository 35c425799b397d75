package testapi

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Mode is the test mode of one process. It is nil outside "dapr test"; the methods that allow that say so. It is safe
// for concurrent use.
type Mode struct {
	clock Clock
	world *World
	mux   http.ServeMux
	// self is set by Serve.
	self Process

	events    recorder[Event]
	calls     recorder[Call]
	resetting atomic.Bool

	mu      sync.Mutex
	begun   uint64
	running map[uint64]string
	// drained is closed and replaced by each drain of a reset.
	drained chan struct{}
}

// Join returns the Mode for the value of Env, and nil if that is empty.
func Join(dir string) (*Mode, error) {
	if dir == "" {
		return nil, nil //nolint:nilnil // see above
	}
	w, err := open(dir)
	if err != nil {
		return nil, err
	}
	return &Mode{world: w, running: make(map[uint64]string), drained: make(chan struct{})}, nil
}

// Handle adds an internal route, which World.Call reaches. Its path begins with a slash.
func Handle[In, Out any](m *Mode, path string, f func(context.Context, In) (Out, error)) {
	m.mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		var in In
		var out Out
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&in)
		if err == nil {
			out, err = f(r.Context(), in)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		encoder := json.NewEncoder(w)
		encoder.SetEscapeHTML(false) // it would rewrite recorded events
		_ = encoder.Encode(out)      // the caller notices a broken response
	})
}

// Serve sets the clock, lists the process in its World, and serves the internal routes until stop is called. appID is
// empty for the local service. Call it once, before the clock is used.
func (m *Mode) Serve(appID string, parts ...Prober) (stop func() error, err error) {
	Handle(m, ClockPath, func(_ context.Context, offset time.Duration) (struct{}, error) {
		m.clock.set(offset)
		return struct{}{}, nil
	})
	Handle(m, StatusPath, func(ctx context.Context, p Probe) (*Status, error) { return m.status(ctx, p, parts), nil })
	Handle(m, EventsPath, m.events.read)
	Handle(m, CallsPath, m.calls.read)
	if appID != "" {
		if err := m.world.awaitRelease(); err != nil {
			return nil, fmt.Errorf("join the test run: %w", err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("join the test run: %w", err)
	}
	m.self = Process{AppID: appID, Address: l.Addr().String()}
	leave, err := m.world.register(m.self)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("join the test run: %w", err), l.Close())
	}
	// In this order, a jump is either in the file or sent to the process.
	jumps, err := ReadTimeline(m.world.dir)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("join the test run: %w", err), leave(), l.Close())
	}
	m.clock.offset.Store(int64(jumps.Offset())) // no request is served yet
	server := &http.Server{Handler: http.HandlerFunc(m.serve), ReadHeaderTimeout: time.Minute}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) }) // it fails only when it is closed
	return sync.OnceValue(func() error {
		defer serving.Wait()
		return errors.Join(leave(), server.Close())
	}), nil
}

func (m *Mode) serve(w http.ResponseWriter, r *http.Request) {
	if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+m.world.secret)) != 1 {
		http.Error(w, "the secret of the test run is missing or wrong", http.StatusUnauthorized)
		return
	}
	m.mux.ServeHTTP(w, r)
}

// Begin notes work that keeps the world from being quiet, until end is called. what is a sentence, such as "the call
// GET /orders runs".
func (m *Mode) Begin(what string) (end func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.begun++
	id := m.begun
	m.running[id] = what
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.running, id)
	}
}

func (m *Mode) status(ctx context.Context, p Probe, parts []Prober) *Status {
	s := new(Status)
	if m.clock.set(p.Offset); m.clock.offset.Load() > int64(p.Offset) { // other processes may still have the old time
		s.Add(Workflow, "the clock is advancing")
		return s
	}
	m.clock.wake()
	s.process, s.except = m.self, p.Except
	for _, part := range parts {
		part.Probe(ctx, p, s)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.Count += m.begun
	for _, what := range m.running {
		s.Add(Running, what)
	}
	return s
}
