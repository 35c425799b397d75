package join

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/sameuser"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// startTimeout is how long the first sidecar may take. A holder's node may have to pull the image.
	startTimeout = 5 * time.Minute
	// slowStart is the time after which the user is told what the start waits for.
	slowStart = 5 * time.Second
	// stragglerWait is how long the start waits for the other sidecars after the first one.
	stragglerWait = 2 * time.Second
	// prepareInterval is the time between two calls of Target.Prepare while the session is open on no sidecar.
	prepareInterval = 3 * time.Second
	// quitTimeout is how long Close waits for the sidecars to free the session's name.
	quitTimeout = time.Second
	// cleanUpTimeout limits Target.Close.
	cleanUpTimeout = 10 * time.Second
)

// Options describe a session.
type Options struct {
	// Target is required.
	Target Target
	// Hello says who joins what. Open sets its Run.
	Hello joinapi.Hello
	// AppAddresses are the host:port pairs at which the local app may listen, in the order in which they are tried.
	AppAddresses []string
	// PortIsTaken, if set, reports whether another program listens there. The app then counts as not listening.
	PortIsTaken func() bool
	// HTTP and GRPC are the local ports of the Dapr API, at least one each. The session closes them, also if Open fails.
	HTTP, GRPC []net.Listener
	// Info and Warn print one line each. They are required, and are called from several goroutines.
	Info, Warn func(text string)
}

// Session is a local app that has joined an app in a cluster.
type Session struct {
	o Options
	// end stops all goroutines. running counts them, and done is closed after end.
	end     context.CancelFunc
	running sync.WaitGroup
	done    <-chan struct{}
	// appUp has a value while the local app has come up and was not inspected yet.
	appUp chan struct{}

	mu      sync.Mutex
	app     App
	err     error
	members map[sidecarKey]*member
	// links are the members' open links, the oldest first.
	links []*link
	// changed is closed and replaced when members or links change.
	changed chan struct{}
	// opened says that Open has succeeded, lost that the user was told of a lost connection, and leaving that
	// no more sidecars are joined.
	opened, lost, leaving bool
	// warned has the warnings that were printed.
	warned map[string]bool
	// warnedAbout has the subjects of the sidecars' warnings.
	warnedAbout joinapi.Subjects
}

// Open joins the sidecars of an app, and returns when the local app can use them. ctx limits only that. Call Close.
func Open(ctx context.Context, o Options) (*Session, error) {
	o.Hello.Run = rand.Text()
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	s := &Session{
		o: o, end: end, done: life.Done(), appUp: make(chan struct{}, 1),
		members: make(map[sidecarKey]*member), changed: make(chan struct{}), warned: make(map[string]bool),
	}
	err := errors.Join(o.Hello.Validate(), sameuser.Check(o.HTTP[0]))
	if err == nil {
		s.app, err = o.Target.Prepare(ctx)
	}
	if err == nil {
		s.running.Go(func() {
			if err := o.Target.Follow(life, func(all []Sidecar) { s.follow(life, all) }); err != nil {
				s.fail(err)
			}
		})
		s.running.Go(func() { s.keepPrepared(life) })
		err = s.awaitStart(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close(context.WithoutCancel(ctx)))
	}
	s.introduce()
	s.running.Go(func() { s.inspectApp(life) })
	s.serveAPI(life)
	return s, nil
}

// awaitStart waits until the session is open on a sidecar, and the others have responded too.
func (s *Session) awaitStart(ctx context.Context) error {
	slow, late := time.After(slowStart), time.After(startTimeout)
	var stragglers <-chan time.Time
	for {
		s.mu.Lock()
		changed, open, unanswered := s.changed, len(s.links) > 0, s.anyMember((*member).unanswered)
		s.mu.Unlock()
		if open && !unanswered {
			return s.Err()
		}
		if open && stragglers == nil {
			stragglers = time.After(stragglerWait)
		}
		select {
		case <-changed:
		case <-stragglers:
			if open {
				return s.Err()
			}
			stragglers = nil
		case <-slow:
			s.o.Info("Waiting for a sidecar of " + s.o.Hello.AppID + ": " + s.obstacle())
		case <-late:
			return fmt.Errorf(`no sidecar of %s has responded within %s: %s; check its pods with "dapr list -k"`, s.o.Hello.AppID, startTimeout, s.obstacle())
		case <-s.done:
			if err := s.Err(); err != nil {
				return err
			}
			return errors.New("the session has ended before the app could start")
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// obstacle says why the session is open on no sidecar.
func (s *Session) obstacle() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.members {
		if m.problem != nil && !m.refuses {
			return m.problem.Error()
		}
	}
	return "none runs yet"
}

// keepPrepared lets the target replace a holder that has exited.
func (s *Session) keepPrepared(ctx context.Context) {
	for backoff.Sleep(ctx, prepareInterval) {
		s.mu.Lock()
		needed := len(s.links) == 0 && !s.leaving
		s.mu.Unlock()
		if !needed {
			continue
		}
		app, err := s.o.Target.Prepare(ctx)
		switch {
		case err == nil:
			s.mu.Lock()
			s.app = app
			s.mu.Unlock()
		case errors.Is(err, ErrPermanent):
			s.fail(err)
		}
	}
}

// introduce prints what the user has joined.
func (s *Session) introduce() {
	s.mu.Lock()
	defer s.mu.Unlock()
	var welcome joinapi.Welcome
	if len(s.links) > 0 {
		welcome = s.links[0].wire.Welcome
	}
	hello := s.o.Hello
	s.o.Info(fmt.Sprintf("Joined the app %s in the namespace %s of the cluster %s, as the session %s", hello.AppID, s.app.Namespace, s.app.Cluster, hello.Name))
	var stores []string
	for _, c := range welcome.Components {
		if kind, _, _ := strings.Cut(c.Type, "."); slices.Contains([]string{"state", "pubsub", "bindings", "lock", "binarystore", "search", "vector"}, kind) {
			stores = append(stores, c.Name+" ("+c.Type+")")
		}
	}
	if len(stores) > 0 {
		s.o.Warn("Writes are real. The app uses the cluster's " + strings.Join(stores, ", "))
	} else {
		s.o.Warn("Writes are real. The app has no stores in the cluster, but calls the cluster's other apps")
	}
	switch {
	case welcome.IsApp:
		s.o.Info("The app is not deployed, so all its calls and events come here")
	case hello.Protocol == "":
		s.o.Info("No calls or events come here, because the app has no port")
	case hello.TakeAll:
		s.o.Warn("All calls, events and jobs of the app come here, except those of other sessions")
	default:
		s.o.Info(fmt.Sprintf("Calls and events with the baggage %s come here. All others stay in the cluster", joinapi.Mark(hello.Name)))
	}
	s.opened = true
	s.review()
}

// warnOnce prints a warning unless it was printed before. The caller holds mu.
func (s *Session) warnOnce(text string) (printed bool) {
	if s.warned[text] {
		return false
	}
	s.warned[text] = true
	s.o.Warn(text)
	return true
}

// warnOfSidecar prints the first warning about each subject.
func (s *Session) warnOfSidecar(w joinapi.Warning) {
	if s.warnedAbout.Add(w.About) {
		s.o.Warn(w.Text)
	}
}

// fail ends the session with an error, unless it has ended.
func (s *Session) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failLocked(err)
}

func (s *Session) failLocked(err error) {
	if !s.ended() {
		s.err = err
		s.end()
	}
}

func (s *Session) ended() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// App describes the app in the cluster.
func (s *Session) App() App {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.app
}

// Done is closed when the session has ended.
func (s *Session) Done() <-chan struct{} { return s.done }

// Err returns why the session has ended. It is nil before that, and if somebody has ended it on purpose.
func (s *Session) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// AppIsUp tells the session that the local app runs. again says that it has run before, so that what it declares may
// have changed.
func (s *Session) AppIsUp(ctx context.Context, again bool) {
	if again {
		s.eachLink(func(l *link) { _ = l.wire.AppStarted(ctx) }) // a sidecar that is joined again reads the app anyway
	}
	goroutine.Wake(s.appUp)
}

// Leave gives the session's traffic back to the cluster, and waits until the running calls and events have ended, or
// until ctx ends. The local app can use the Dapr API until Close.
func (s *Session) Leave(ctx context.Context) {
	s.mu.Lock()
	s.leaving = true
	s.mu.Unlock()
	s.eachLink(func(l *link) { _ = l.wire.Leave(ctx) }) // a lost link has left too
}

// eachLink calls f for all links at the same time, and waits for the calls.
func (s *Session) eachLink(f func(*link)) {
	s.mu.Lock()
	links := slices.Clone(s.links)
	s.mu.Unlock()
	var calls sync.WaitGroup
	for _, l := range links {
		calls.Go(func() { f(l) })
	}
	calls.Wait()
}

// Close ends the session at once, and removes what it has created in the cluster.
func (s *Session) Close(ctx context.Context) error {
	s.mu.Lock()
	s.leaving = true
	s.mu.Unlock()
	quitting, stop := context.WithTimeout(ctx, quitTimeout)
	defer stop()
	s.eachLink(func(l *link) { l.wire.Quit(quitting) })
	s.fail(nil)
	s.running.Wait()
	for _, l := range slices.Concat(s.o.HTTP, s.o.GRPC) {
		l.Close()
	}
	ctx, cancel := context.WithTimeout(ctx, cleanUpTimeout)
	defer cancel()
	return s.o.Target.Close(ctx)
}
