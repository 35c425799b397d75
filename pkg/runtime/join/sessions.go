// Package join is the sidecar's part of "dapr run --join". It serves the route of package joinapi, and tells the
// building blocks which session gets a call or an event.
package join

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
)

// Options configures a Registry.
type Options struct {
	AppID string
	// App describes the sidecar's own app. Its Port is 0 if that takes no calls. The channels of the sessions
	// have its token, size limit and observers.
	App app.Options
	// Describe returns the welcome, without what the registry knows itself.
	Describe func() joinapi.Welcome
	// Holder makes the first session the sidecar's app. It is nil if the app is deployed.
	Holder *HolderOptions
	Log    *slog.Logger
}

// Registry has the open sessions of a sidecar. It is safe for concurrent use. A sidecar that accepts no sessions has a
// nil Registry, on which Pick and IsHolder may be called.
type Registry struct {
	o       Options
	holder  *holder // nil if the app is deployed
	running sync.WaitGroup

	mu     sync.RWMutex
	open   map[string]*Session // by name; a session stays for a moment after its end
	ended  recent              // the runs whose session somebody has ended
	closed bool
}

var (
	_ block.HTTP   = (*Registry)(nil)
	_ block.Worker = (*Registry)(nil)
	_ block.Closer = (*Registry)(nil)
)

// New returns a registry without sessions.
func New(o Options) (*Registry, error) {
	o.App.Protocol, o.App.Host, o.App.Health = cmp.Or(o.App.Protocol, app.HTTP), "", nil
	r := &Registry{o: o, open: make(map[string]*Session)}
	if o.Holder == nil {
		return r, nil
	}
	var err error
	r.holder, err = newHolder(*o.Holder, o.App)
	return r, err
}

// Pick returns the session that gets a call or an event with these values of the header baggage: the one that they
// name, or else the one that takes all. Nil means the sidecar's own app, which may be the first session of a holder.
func (r *Registry) Pick(baggage ...string) *Session {
	if r == nil {
		return nil
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	if len(r.open) == 0 {
		return nil
	}
	s := r.open[joinapi.Marked(baggage...)]
	if s == nil || s.hello.Protocol == "" || !s.receives() {
		s = r.takesAll()
	}
	if s == nil || s.App == nil {
		return nil
	}
	return s
}

// takesAll returns the session that takes all, or nil. The caller holds mu.
func (r *Registry) takesAll() *Session {
	for _, s := range r.open {
		if s.hello.TakeAll && s.receives() {
			return s
		}
	}
	return nil
}

// IsHolder reports whether the sidecar's own app is a session.
func (r *Registry) IsHolder() bool { return r != nil && r.holder != nil }

// admit opens a session. The caller runs it.
func (r *Registry) admit(hello joinapi.Hello) (*Session, *joinapi.Error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if refusal := r.check(hello); refusal != nil {
		return nil, refusal
	}
	s := newSession(hello, r.o.Log)
	s.isApp = r.holder != nil && r.holder.wants(hello)
	if refusal := r.checkProtocol(s); refusal != nil {
		return nil, refusal
	}
	if !s.isApp && hello.Protocol != "" {
		if err := s.connect(r.o.App); err != nil {
			return nil, joinapi.Errorf(joinapi.CodeMalformed, "%v", err)
		}
	}
	if stale := r.open[s.Name]; stale != nil {
		stale.end(errReplaced)
	}
	r.open[s.Name] = s
	r.running.Add(1)
	if r.holder != nil {
		r.holder.add(s)
	}
	return s, nil
}

// check returns why there is no place for a session, or nil. The caller holds mu.
func (r *Registry) check(hello joinapi.Hello) *joinapi.Error {
	same, all := r.open[hello.Name], r.takesAll()
	switch {
	case hello.AppID != "" && hello.AppID != r.o.AppID:
		return joinapi.Errorf(joinapi.CodeWrongApp, "this is the sidecar of %s, not of %s: check --app-id", r.o.AppID, hello.AppID)
	case r.ended.has(hello.Run):
		return joinapi.Errorf(joinapi.CodeEnded, "somebody has ended the session %s: run the command again for a new one", hello.Name)
	case r.closed:
		return errStopping
	case same != nil && same.alive() && same.hello.Run != hello.Run:
		return joinapi.Errorf(joinapi.CodeNameTaken, "%s has a session named %s: choose another name with --session, or end that one with \"dapr stop -k --session %[2]s\"", same.info().Who(), hello.Name)
	case hello.TakeAll && all != nil && all != same:
		return joinapi.Errorf(joinapi.CodeAllTaken, "the session %s of %s takes all of %s: join without --take all, or end that one with \"dapr stop -k --session %[1]s\"", all.Name, all.info().Who(), r.o.AppID)
	case same == nil && len(r.open) >= joinapi.MaxSessions:
		return joinapi.Errorf(joinapi.CodeFull, "%s has %d sessions, which is the limit: find unused ones with \"dapr list -k\", and end them with \"dapr stop -k --session NAME\"", r.o.AppID, joinapi.MaxSessions)
	}
	return nil
}

// checkProtocol refuses an app for which the sidecar's subscriptions and access rules are not meant.
func (r *Registry) checkProtocol(s *Session) *joinapi.Error {
	local, err := app.ParseProtocol(s.hello.Protocol)
	own, hasPort, localPort := r.o.App.Protocol, r.o.App.Port != 0, s.hello.Protocol != ""
	switch {
	case err != nil:
		return joinapi.Errorf(joinapi.CodeMalformed, "%v", err)
	case s.isApp && (hasPort != localPort || hasPort && local != own):
		flags := "no --app-port"
		if hasPort {
			flags = "--app-port and --app-protocol " + string(own)
		}
		return joinapi.Errorf(joinapi.CodeProtocol, "the sidecar of %s was created for an app with %s: use the same, or delete the sidecar's Job", r.o.AppID, flags)
	case !localPort:
	case !hasPort && !local.IsHTTP():
		return joinapi.Errorf(joinapi.CodeProtocol, "%s has no port in the cluster, so its sidecar passes on only HTTP: leave out --app-port, or give the app a port in the cluster", r.o.AppID)
	case hasPort && local.IsHTTP() != own.IsHTTP():
		return joinapi.Errorf(joinapi.CodeProtocol, "%s speaks %s in the cluster, and the local app %s: use --app-protocol %[2]s", r.o.AppID, own, local)
	}
	return nil
}

// remove forgets a session that has ended.
func (r *Registry) remove(s *Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open[s.Name] == s {
		delete(r.open, s.Name)
	}
	if r.holder != nil {
		r.holder.remove(s, len(r.open) == 0)
	}
}

func (r *Registry) list() []joinapi.Info {
	r.mu.RLock()
	defer r.mu.RUnlock()
	var all []joinapi.Info
	for _, s := range r.open {
		if s.alive() {
			all = append(all, s.info())
		}
	}
	slices.SortFunc(all, func(a, b joinapi.Info) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// endOnPurpose ends a session, and keeps its run from joining again.
func (r *Registry) endOnPurpose(e joinapi.Ending) *joinapi.Error {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.open[e.Name]
	if s == nil || !s.alive() {
		return joinapi.Errorf(joinapi.CodeNotFound, "%s has no session named %s: \"dapr list -k\" shows the open ones", r.o.AppID, e.Name)
	}
	r.ended.add(s.hello.Run)
	s.end(joinapi.Errorf(joinapi.CodeEnded, "%s has ended the session %s", cmp.Or(e.By, "somebody"), e.Name))
	return nil
}

// Work ends a holder that has had no session for too long. It implements block.Worker.
func (r *Registry) Work(ctx context.Context) {
	if r.holder == nil {
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.holder.idle.C:
		}
		r.mu.Lock()
		unused := len(r.open) == 0
		r.closed = r.closed || unused
		r.mu.Unlock()
		if unused {
			r.o.Log.Info(fmt.Sprintf("no session has been open for %s, so the sidecar ends", r.holder.o.Idle))
			r.holder.o.Stop()
			return
		}
	}
}

// Close ends all sessions. They last until the servers have stopped, so that running calls can finish.
func (r *Registry) Close(context.Context) error {
	r.mu.Lock()
	r.closed = true
	for _, s := range r.open {
		s.end(errStopping)
	}
	r.mu.Unlock()
	r.running.Wait()
	return nil
}

// closeTimeout is how long the end of a session waits for the client, and for its calls to fail.
const closeTimeout = time.Second

// recent remembers the ids of the latest runs.
type recent []string

func (r recent) has(run string) bool { return slices.Contains(r, run) }

func (r *recent) add(run string) {
	const limit = 256
	if !r.has(run) {
		*r = append((*r)[max(len(*r)-limit+1, 0):], run)
	}
}
