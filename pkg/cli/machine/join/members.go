package join

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// handshakeTimeout limits one attempt to join a sidecar.
	handshakeTimeout = 10 * time.Second
	// firstPause and longestPause are the limits of the pause between two attempts. They are short, because a new
	// pod must be joined before it gets traffic.
	firstPause, longestPause = 50 * time.Millisecond, time.Second
)

type sidecarKey struct{ name, id string }

// member is a sidecar on which the session is kept open. The session's lock protects its fields.
type member struct {
	sidecar Sidecar
	stop    context.CancelFunc
	// open says that the member has a link, and wasOpen that it has had one.
	open, wasOpen bool
	// problem is the error of the last attempt. refuses says that there will be no other attempt.
	problem error
	refuses bool
}

func (m *member) unanswered() bool { return !m.wasOpen && m.problem == nil }

// broken reports whether the link to a sidecar that should go on running is lost.
func (m *member) broken() bool { return m.wasOpen && !m.open && !m.refuses && !m.sidecar.Terminating }

// anyMember reports whether a member passes the test. The caller holds mu.
func (s *Session) anyMember(test func(*member) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.members)), test)
}

// follow makes the members equal to the sidecars that run.
func (s *Session) follow(ctx context.Context, all []Sidecar) {
	s.mu.Lock()
	defer s.mu.Unlock()
	gone := maps.Clone(s.members)
	for _, sidecar := range all {
		key := sidecarKey{sidecar.Name, sidecar.ID}
		delete(gone, key)
		if m := s.members[key]; m != nil {
			m.sidecar = sidecar
			continue
		}
		ctx, stop := context.WithCancel(ctx)
		m := &member{sidecar: sidecar, stop: stop, problem: sidecar.Refusal, refuses: sidecar.Refusal != nil}
		s.members[key] = m
		if !m.refuses {
			s.running.Go(func() { s.keepJoined(ctx, m) })
		}
	}
	for key, m := range gone {
		m.stop()
		delete(s.members, key)
	}
	s.review()
}

// keepJoined keeps the session open on a sidecar, until ctx ends or the sidecar refuses it.
func (s *Session) keepJoined(ctx context.Context, m *member) {
	pauses := backoff.Doubling{First: firstPause, Longest: longestPause}
	for {
		s.mu.Lock()
		sidecar, token, leaving := m.sidecar, s.app.APIToken, s.leaving
		s.mu.Unlock()
		if leaving {
			return
		}
		wire, err := s.handshake(ctx, sidecar, token)
		if err == nil {
			pauses.Reset()
			err = s.serve(ctx, m, sidecar, wire)
		}
		again := ctx.Err() == nil && s.noteFailure(m, err)
		if !again || joinapi.CodeOf(err) == "" { // a response of the sidecar shows that the way to it works
			s.o.Target.Reset(sidecar)
		}
		if !again || pauses.Wait(ctx) != nil {
			return
		}
	}
}

func (s *Session) handshake(ctx context.Context, sidecar Sidecar, token string) (*joinapi.Session, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := s.o.Target.Dial(ctx, sidecar, sidecar.HTTPPort)
	if err != nil {
		return nil, err
	}
	return joinapi.Join(ctx, conn, token, s.o.Hello)
}

// serve uses an open session until it ends, and returns the reason.
func (s *Session) serve(ctx context.Context, m *member, sidecar Sidecar, wire *joinapi.Session) error {
	ctx, cut := context.WithCancel(ctx)
	defer cut()
	l := newLink(ctx, s.o.Target, m, sidecar, wire)
	s.mu.Lock()
	m.open, m.wasOpen, m.problem = true, true, nil
	s.links = append(s.links, l)
	s.review()
	s.mu.Unlock()

	wire.Warn = s.warnOfSidecar
	err := wire.Serve(ctx, s.dialApp)

	s.mu.Lock()
	m.open = false
	s.links = slices.DeleteFunc(s.links, func(other *link) bool { return other == l })
	stopping := m.sidecar.Terminating || joinapi.CodeOf(err) == joinapi.CodeUnavailable
	if joinapi.CodeOf(err) != joinapi.CodeEnded {
		s.review()
	}
	s.mu.Unlock()
	if stopping {
		l.drain(ctx)
	}
	return err
}

// noteFailure handles the end of a link or of an attempt to open one. It reports whether to try again.
func (s *Session) noteFailure(m *member, err error) (again bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch code := joinapi.CodeOf(err); {
	case code == joinapi.CodeEnded:
		if !s.ended() {
			s.o.Warn(err.Error())
		}
		s.failLocked(nil)
	case code == joinapi.CodeNameTaken, code == joinapi.CodeAllTaken, errors.Is(err, ErrPermanent):
		s.failLocked(err)
	case code == "", code == joinapi.CodeUnavailable:
		again = true
	case code == joinapi.CodeNoRoute:
		err = fmt.Errorf(`%w; upgrade Dapr with "dapr upgrade -k", then restart the app with "kubectl rollout restart"`, err)
	case code == joinapi.CodeToken:
		err = fmt.Errorf("%w; set DAPR_API_TOKEN to the token of the app, or unset it to use the one in the cluster", err)
	}
	m.problem, m.refuses = fmt.Errorf("pod %s: %w", m.sidecar.Name, err), !again
	s.review()
	return again
}

// review draws the conclusions from a change of the members or links. The caller holds mu.
func (s *Session) review() {
	close(s.changed)
	s.changed = make(chan struct{})
	if s.ended() || s.leaving {
		return
	}
	hopeless := !s.anyMember(func(m *member) bool { return !m.refuses })
	for _, m := range s.members {
		switch {
		case !m.refuses || m.sidecar.Terminating:
		case hopeless:
			s.failLocked(m.problem)
			return
		case s.opened:
			s.warnOnce(fmt.Sprintf("The pod %s keeps the session's calls and events, because it cannot be joined: %v", m.sidecar.Name, m.problem))
		}
	}
	if !s.opened {
		return
	}
	for _, l := range s.links {
		for _, text := range l.wire.Welcome.Warnings {
			s.warnOnce(text)
		}
	}
	lost := len(s.links) == 0 || s.anyMember((*member).broken)
	switch {
	case lost && !s.lost:
		s.o.Warn("Lost the connection to a sidecar in the cluster; reconnecting")
	case !lost && s.lost:
		s.o.Info("Reconnected to the cluster")
	}
	s.lost = lost
}

// choose returns the link for a request of the local app: the oldest one, unless its pod is terminating or it is
// the one to avoid. It waits for a link, and returns nil if ctx ends first.
func (s *Session) choose(ctx context.Context, avoid *link) *link {
	for {
		s.mu.Lock()
		changed := s.changed
		var chosen *link
		if i := slices.IndexFunc(s.links, func(l *link) bool { return l != avoid && !l.member.sidecar.Terminating }); i >= 0 {
			chosen = s.links[i]
		} else if len(s.links) > 0 {
			chosen = s.links[0]
		}
		s.mu.Unlock()
		if chosen != nil {
			return chosen
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}
