package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// Why sessions end, besides joinapi.ErrLost and joinapi.CodeEnded.
var (
	errStopping = joinapi.Errorf(joinapi.CodeUnavailable, "the sidecar is stopping")
	errReplaced = errors.New("its command has connected again")
	errLeft     = errors.New("its command has left")
)

// Session is one connection of "dapr run --join". It is safe for concurrent use.
type Session struct {
	Name string
	// App calls the local app. It has no health checks and no MaxConcurrency, and speaks HTTP if the sidecar's own
	// app does. It is never nil in a result of Registry.Pick.
	App *app.Channel

	hello joinapi.Hello
	since time.Time
	isApp bool // of a holder

	ctx     context.Context //nolint:containedctx // ends with the session
	end     context.CancelCauseFunc
	gate    *app.Gate
	leaving atomic.Bool

	log    *slog.Logger
	warned joinapi.Subjects

	// link is set when linked is closed. The session is open before that, so that a call which follows the welcome
	// finds it.
	link   *joinapi.Link
	linked chan struct{}
}

func newSession(hello joinapi.Hello, log *slog.Logger) *Session {
	s := &Session{Name: hello.Name, hello: hello, since: time.Now().UTC(), gate: new(app.Gate), linked: make(chan struct{})}
	s.log = log.With("session", s.Name, "user", hello.User, "host", hello.Host)
	s.ctx, s.end = context.WithCancelCause(context.Background())
	return s
}

// connect makes the channel, from the options of the sidecar's own app.
func (s *Session) connect(o app.Options) (err error) {
	const anyPort = 80 // only for the header Host
	o.Protocol, o.Port, o.MaxConcurrency, o.Dial = app.Protocol(s.hello.Protocol), cmp.Or(s.hello.Port, o.Port, anyPort), 0, s.dial
	if s.App, err = app.New(o); err != nil {
		return err
	}
	return s.gate.Guard(s.App)
}

// Done is closed at the end of the session. Its running calls then fail.
func (s *Session) Done() <-chan struct{} { return s.ctx.Done() }

// Gone reports whether a call of App has failed without being sent, because the session has ended or is leaving. Pick
// then returns another destination. It is false for a nil session.
func (s *Session) Gone(err error) bool {
	return s != nil && errors.Is(err, app.ErrNotListening) && !s.receives()
}

// WarnNoRoute tells the user and the log that the pod's app gets what, because the local app has no route for it.
// Only the first call about a subject warns. Call it after a response of App. It does not block.
func (s *Session) WarnNoRoute(about, what string) {
	if !s.warned.Add(about) {
		return
	}
	s.log.Warn(fmt.Sprintf("the local app of the session %s has no route for %s, so the pod's app takes over", s.Name, what))
	text := fmt.Sprintf("The local app has no route for %s, so the app in the cluster takes over. Add the route to handle them here", what)
	go s.link.Warn(s.ctx, joinapi.Warning{About: about, Text: text})
}

func (s *Session) alive() bool { return s.ctx.Err() == nil }

func (s *Session) receives() bool { return s.alive() && !s.leaving.Load() }

func (s *Session) info() joinapi.Info {
	return joinapi.Info{Name: s.Name, User: s.hello.User, Host: s.hello.Host, TakeAll: s.hello.TakeAll, IsApp: s.isApp, Since: s.since}
}

// dial implements app.Options.Dial.
func (s *Session) dial(ctx context.Context) (net.Conn, error) {
	select {
	case <-s.linked:
	case <-s.Done():
		return nil, app.ErrNotListening
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	conn, err := s.link.Dial(ctx)
	if errors.Is(err, joinapi.ErrLost) {
		s.lose() // before the caller asks Gone
	}
	if errors.Is(err, joinapi.ErrNotListening) || err != nil && !s.alive() {
		return nil, app.ErrNotListening
	}
	return conn, err
}

// lose ends the session because its connection has ended.
func (s *Session) lose() {
	if s.leaving.Load() {
		s.end(errLeft)
	}
	s.end(joinapi.ErrLost)
}

// serve runs the session on its connection, until it ends. changed is called when the local app has started
// again, or the client leaves.
func (s *Session) serve(conn net.Conn, changed func()) {
	link, err := joinapi.NewLink(conn, conn)
	if err != nil {
		s.end(err)
		return
	}
	s.link = link
	close(s.linked)
	go func() {
		defer s.lose()
		link.Serve(context.Background(), func(context.Context) { changed() }, func(ctx context.Context) {
			s.leaving.Store(true)
			changed()
			if !s.isApp { // the holder's gate may belong to the next session already
				s.gate.SetClosed(true)
			}
			s.gate.Wait(ctx)
		})
	}()
	<-s.Done()
}

// close tells the client why the session has ended, and frees its connections.
func (s *Session) close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if s.App != nil {
		s.gate.SetClosed(true)
		defer s.App.Close()
		defer s.gate.Wait(ctx) // so that calls fail with the error of the connection
	}
	if s.link == nil {
		return
	}
	if reason, ok := errors.AsType[*joinapi.Error](context.Cause(s.ctx)); ok {
		s.link.End(ctx, reason)
	}
	s.link.Close()
}
