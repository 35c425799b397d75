// Package replicas keeps the addresses behind the host name of an app. Calls over gRPC and over direct connections
// use the same list, and both skip a replica that has refused a call.
//
// gRPC's own DNS resolver cannot do that: it looks up a name only after a connection has failed, and at most every
// 30 seconds. A sidecar whose app has stopped keeps its connections.
package replicas

import (
	"context"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc/resolver"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

const (
	// lookUpEvery is how often a name that is in use is looked up. While its replicas change, the interval is
	// lookUpSoon.
	lookUpEvery, lookUpSoon = 30 * time.Second, time.Second
	// minLookupInterval is the minimum time between two lookups that refused calls or silent addresses cause.
	minLookupInterval = 100 * time.Millisecond
	// patience is how long a refused call waits for a lookup.
	patience      = 250 * time.Millisecond
	lookupTimeout = 10 * time.Second
	// avoidFor is how long a replica gets no calls after it has refused one. Its app may only be restarting.
	avoidFor = 5 * time.Second
)

// LookupHost returns the IP addresses of a name, like that method of net.Resolver.
type LookupHost func(ctx context.Context, host string) ([]string, error)

// Dialer opens a connection to "IP:port".
type Dialer func(ctx context.Context, address string) (net.Conn, error)

// Set has the addresses of one target. It looks them up only while it is used, and keeps the known ones if a lookup
// fails. It is safe for concurrent use.
type Set struct {
	host, port string
	lookupHost LookupHost // nil if the target has no name to look up

	mu sync.Mutex
	// found is the result of the last lookup, and usable is the subset that gets calls. Both are replaced, never
	// changed.
	found, usable []string
	avoided       map[string]time.Time // until when
	lookedUp, due time.Time
	corrected     time.Time // when Dial has last given up an address
	// running is closed at the end of the running lookup, and is nil without one.
	running chan struct{}
	conn    resolver.ClientConn // nil while gRPC needs no addresses
}

// New returns the set of a target, which is "host:port" or any other target of grpc.NewClient.
func New(target string, lookupHost LookupHost) *Set {
	host, port, err := net.SplitHostPort(target)
	if err != nil {
		return new(Set)
	}
	if net.ParseIP(host) != nil {
		return &Set{usable: []string{target}}
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil || host == "" {
		return new(Set)
	}
	return &Set{host: host, port: port, lookupHost: lookupHost, avoided: make(map[string]time.Time)}
}

// Addresses returns "IP:port" of the replicas that take calls, or of all if none does. It waits only if it knows
// none. The caller must not change the slice.
func (s *Set) Addresses(ctx context.Context) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refresh(); len(s.usable) == 0 {
		s.awaitLookup(ctx)
	}
	return s.usable
}

// Use starts a lookup if one is due. Call it before each call over gRPC.
func (s *Set) Use() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh()
}

// Failed reports that a connection has failed, so the replicas may have changed.
func (s *Set) Failed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expediteLookup(lookUpSoon)
}

// Dial connects to one of the addresses with dial, or over TCP if that is nil. While the address is silent, Dial looks the
// name up again, because the last response may have been stale. It fails as soon as the name has only other addresses.
func (s *Set) Dial(ctx context.Context, address string, dial Dialer) (net.Conn, error) {
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) { return deadpeer.Dial(ctx, "tcp", address) }
	}
	if s.lookupHost == nil {
		return dial(ctx, address)
	}
	return deadpeer.DialWhileListed(ctx, func(ctx context.Context) (net.Conn, error) { return dial(ctx, address) }, func(ctx context.Context) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		// A distant replica needs time to respond, even if its name has another address in each response.
		if time.Since(s.corrected) >= lookUpSoon {
			s.expediteLookup(minLookupInterval)
			s.awaitLookup(ctx)
		}
		listed := slices.Contains(s.found, address)
		if !listed {
			s.corrected = time.Now()
		}
		return listed
	})
}

// Avoid excludes a replica for avoidFor, and reports whether another one accepts calls.
func (s *Set) Avoid(ctx context.Context, address string) (other bool) {
	if s.lookupHost == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.avoided[address] = time.Now().Add(avoidFor)
	s.publish()
	// In a rolling update, the other known replicas may be gone too.
	s.expediteLookup(minLookupInterval)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	s.awaitLookup(ctx)
	return slices.ContainsFunc(s.found, s.takesCalls)
}

// The callers of the following methods hold mu.

func (s *Set) takesCalls(address string) bool { return s.avoided[address].IsZero() }

// expediteLookup makes the next lookup due at most delay after the last one.
func (s *Set) expediteLookup(delay time.Duration) {
	if due := s.lookedUp.Add(delay); due.Before(s.due) {
		s.due = due
	}
	s.refresh()
}

func (s *Set) refresh() {
	if s.lookupHost == nil || s.running != nil || time.Now().Before(s.due) {
		return
	}
	s.running = make(chan struct{})
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
		defer cancel()
		hosts, err := s.lookupHost(ctx, s.host)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.record(hosts, err)
		close(s.running)
		s.running = nil
	}()
}

// awaitLookup waits for the running lookup, if there is one. It releases mu meanwhile.
func (s *Set) awaitLookup(ctx context.Context) {
	running := s.running
	if running == nil {
		return
	}
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-running:
	case <-ctx.Done():
	}
}

func (s *Set) record(hosts []string, err error) {
	s.lookedUp = time.Now()
	if err == nil {
		s.found = make([]string, len(hosts))
		for i, host := range hosts {
			s.found[i] = net.JoinHostPort(host, s.port)
		}
		slices.Sort(s.found)
	}
	maps.DeleteFunc(s.avoided, func(_ string, until time.Time) bool { return !s.lookedUp.Before(until) })
	s.due = s.lookedUp.Add(lookUpEvery)
	if len(s.found) == 0 || len(s.avoided) > 0 {
		s.due = s.lookedUp.Add(lookUpSoon)
	}
	if len(s.found) == 0 && s.conn != nil {
		s.conn.ReportError(err)
	}
	s.publish()
}

// publish computes the usable addresses, and notifies gRPC if they have changed.
func (s *Set) publish() {
	usable := slices.DeleteFunc(slices.Clone(s.found), func(address string) bool { return !s.takesCalls(address) })
	if len(usable) == 0 {
		usable = s.found
	}
	if !slices.Equal(usable, s.usable) {
		s.usable = usable
		s.updateConn()
	}
}
