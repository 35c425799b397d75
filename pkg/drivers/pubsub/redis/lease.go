package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// This file says which instance of an app has which events.
//
// A session keeps its events while it sends heartbeats. When it ends, it moves them to the consumer
// with the name of the group. That is also the consumer of all sidecars of Dapr, and of our first release.
// Any session reclaims the events of an idle session, and those that this consumer has had for longer than
// processingTimeout. An event that keeps failing goes there, too, once in a lease.

const (
	// longestLease is how long a session can be idle, unless processingTimeout is shorter.
	longestLease = 10 * time.Second
	// forever stands for a processingTimeout of 0.
	forever = 24 * time.Hour
	// page is the number of events in one command.
	page = 1000
	// endTimeout is how long a session tries to release its events.
	endTimeout = 3 * time.Second
)

// lease returns how long the consumer can be idle before others get its events.
func (s *session) lease(consumer string) time.Duration {
	timeout := cmp.Or(s.timeout, forever)
	if consumer == s.group {
		return timeout
	}
	return min(timeout, longestLease)
}

// heartbeat waits, and then claims the session's own events, which resets their idle time.
func (s *session) heartbeat(ctx context.Context) error {
	slept := backoff.Sleep(ctx, s.lease(s.name)/5)
	if !slept {
		return ctx.Err()
	}
	s.heartbeating.Lock()
	defer s.heartbeating.Unlock()
	var ids []string
	if e, ok := s.postponed.Peek(); ok {
		ids = append(ids, e.id)
	}
	for id := range s.held.Range {
		ids = append(ids, id.(string))
	}
	_, err := s.claim(ctx, s.name, 0, ids)
	return err
}

// claim gives those of the events to the consumer that nobody has claimed for the time, and returns their IDs.
func (s *session) claim(ctx context.Context, consumer string, idle time.Duration, ids []string, options ...any) ([]string, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	command := []any{"XCLAIM", s.topic, s.group, consumer, idle.Milliseconds()}
	for _, id := range ids {
		command = append(command, id)
	}
	command = append(append(command, options...), "JUSTID")
	return send(ctx, s.reader.commands, s.server, func(p redis.Pipeliner) *redis.StringSliceCmd {
		claim := redis.NewStringSliceCmd(ctx, command...)
		_ = p.Process(ctx, claim) // it only adds the command
		return claim
	})
}

// offer lets any session reclaim the events at once. They are grouped by the number of their failures.
func (s *session) offer(ctx context.Context, byFailures map[int][]string) error {
	if len(byFailures) == 0 {
		return nil
	}
	defer s.requestReclaim()
	s.heartbeating.Lock()
	defer s.heartbeating.Unlock()
	for failures, ids := range byFailures {
		if _, err := s.claim(ctx, s.group, 0, ids, s.releaseOptions(failures)...); err != nil {
			return err
		}
	}
	return nil
}

// claimAll gives those events of a consumer to another one that choose returns true for, and returns their IDs.
func (s *session) claimAll(ctx context.Context, from, to string, idle time.Duration, choose func(redis.XPendingExt) bool, options ...any) (all []string, err error) {
	err = s.eachPage(ctx, from, func(pending []redis.XPendingExt) error {
		var chosen []string
		for _, p := range pending {
			if choose(p) {
				chosen = append(chosen, p.ID)
			}
		}
		claimed, err := s.claim(ctx, to, idle, chosen, options...)
		all = append(all, claimed...)
		return err
	})
	return all, err
}

// eachPage passes the unacknowledged events of a consumer to visit, oldest first, until that fails.
func (s *session) eachPage(ctx context.Context, consumer string, visit func([]redis.XPendingExt) error) error {
	for start := "-"; ; {
		args := &redis.XPendingExtArgs{Stream: s.topic, Group: s.group, Consumer: consumer, Start: start, End: "+", Count: page}
		pending, err := send(ctx, s.reader.commands, s.server, func(p redis.Pipeliner) *redis.XPendingExtCmd { return p.XPendingExt(ctx, args) })
		if err != nil && !errors.Is(err, redis.Nil) {
			return err
		}
		if err := visit(pending); err != nil || len(pending) < page {
			return err
		}
		at, number := splitID(pending[len(pending)-1].ID)
		start = fmt.Sprintf("%d-%d", at, number+1)
	}
}

// reclaimAtStart reclaims the events that others have left. If they must stay in order, it waits until it knows of
// all consumers whether they are alive.
func (s *session) reclaimAtStart(ctx context.Context, ordered bool) error {
	s.mu.Lock()
	unreleased := s.unreleased[s.subscriber()]
	delete(s.unreleased, s.subscriber())
	s.mu.Unlock()
	for _, consumer := range unreleased {
		if err := s.release(ctx, consumer); err != nil {
			return err // the lease ends by itself
		}
	}
	var all []entry
	// A heartbeat must be clearly younger than this session. Redis rounds times, and a killed sidecar's last
	// command can come late.
	for start := time.Now().Add(100 * time.Millisecond); ; {
		reclaimed, unsure, err := s.reclaim(ctx, ordered, time.Since(start))
		if err != nil {
			return err
		}
		all = append(all, reclaimed...)
		if !ordered || !unsure {
			break
		}
		slept := backoff.Sleep(ctx, readWait)
		if !slept {
			return ctx.Err()
		}
	}
	s.queue(all)
	return nil
}

// requestReclaim makes the session look at the other consumers once more. It does not while the topic is idle.
func (s *session) requestReclaim() {
	goroutine.Wake(s.reclaimWanted)
}

// reclaimLater waits for a request and for redeliverInterval, and then reclaims the events that others have left.
func (s *session) reclaimLater(ctx context.Context) error {
	select {
	case <-s.reclaimWanted:
	case <-ctx.Done():
		return ctx.Err()
	}
	slept := backoff.Sleep(ctx, cmp.Or(s.interval, longestLease))
	if !slept {
		return ctx.Err()
	}
	select {
	case <-s.reclaimWanted: // this look also serves the requests that came meanwhile
	default:
	}
	reclaimed, _, err := s.reclaim(ctx, false, 0)
	s.queue(reclaimed)
	return err
}

func (s *session) queue(all []entry) {
	slices.SortFunc(all, func(a, b entry) int { return compareIDs(a.id, b.id) })
	for _, e := range all {
		e.since = time.Now()
		s.postponed.Add(e, 0)
	}
}

// reclaim claims the events whose lease has ended. unsure says that other events had no heartbeat in the
// recent time. If the topic waits for the result, no consumer has a long lease.
func (s *session) reclaim(ctx context.Context, waiting bool, recent time.Duration) (reclaimed []entry, unsure bool, err error) {
	others, err := s.others(ctx)
	if err != nil {
		return nil, false, err
	}
	for consumer, idle := range others {
		lease := s.lease(consumer)
		if waiting {
			lease = min(lease, longestLease)
		}
		if idle < lease {
			if waiting && !unsure {
				unsure, err = s.lacksHeartbeat(ctx, consumer, recent)
			}
			if err != nil {
				return nil, false, err
			}
			continue
		}
		failures := make(map[string]int)
		claimed, err := s.claimAll(ctx, consumer, s.name, lease, func(p redis.XPendingExt) bool {
			silent := recent < p.Idle && p.Idle < lease
			unsure = unsure || silent
			if consumer == s.group && p.Idle >= forever {
				failures[p.ID] = int(p.RetryCount)
			}
			return p.Idle >= lease
		})
		if err != nil {
			return nil, false, err
		}
		for _, id := range claimed {
			reclaimed = append(reclaimed, entry{id: id, failures: failures[id]})
		}
	}
	return reclaimed, unsure, nil
}

// lacksHeartbeat reports whether the consumer has events, and has read or claimed none of them in the recent time. The
// consumer's own idle time proves no life, because Redis resets that time when it loads its append-only file.
func (s *session) lacksHeartbeat(ctx context.Context, consumer string, recent time.Duration) (bool, error) {
	var hasEvents, alive bool
	err := s.eachPage(ctx, consumer, func(pending []redis.XPendingExt) error {
		hasEvents = hasEvents || len(pending) > 0
		alive = alive || slices.ContainsFunc(pending, func(p redis.XPendingExt) bool { return p.Idle <= recent })
		return nil
	})
	return hasEvents && !alive, err
}

// unknown is the idle time of a consumer for whose events only their own idle time counts.
const unknown = time.Duration(1<<63 - 1)

// others returns the other consumers that have events, and how long each has been idle.
func (s *session) others(ctx context.Context) (map[string]time.Duration, error) {
	summary, err := send(ctx, s.reader.commands, s.server, func(p redis.Pipeliner) *redis.XPendingCmd { return p.XPending(ctx, s.topic, s.group) })
	if err != nil {
		return nil, err
	}
	others := make(map[string]time.Duration)
	for name := range summary.Consumers {
		others[name] = unknown
	}
	delete(others, s.name)
	if len(others) == 0 {
		return nil, nil
	}
	s.requestReclaim() // any of them can end before it has settled its events
	consumers, _ := send(ctx, s.reader.commands, s.server, func(p redis.Pipeliner) *redis.XInfoConsumersCmd {
		return p.XInfoConsumers(ctx, s.topic, s.group)
	})
	for _, c := range consumers { // none if the account lacks this command
		switch _, hasEvents := others[c.Name]; {
		case c.Name == s.group || c.Name == s.name || c.Idle < 0:
		case hasEvents:
			others[c.Name] = c.Idle
		case c.Idle > 10*longestLease:
			s.remove(ctx, c.Name)
		}
	}
	return others, nil
}

// remove removes a consumer, unless it has events, which would be lost. If that fails, only its name stays.
func (s *session) remove(ctx context.Context, consumer string) {
	const script = `if #redis.call('XPENDING', KEYS[1], ARGV[1], '-', '+', 1, ARGV[2]) == 0 then
	redis.call('XGROUP', 'DELCONSUMER', KEYS[1], ARGV[1], ARGV[2])
end
return 0`
	_, _ = send(ctx, s.reader.commands, s.server, func(p redis.Pipeliner) *redis.Cmd {
		return p.Eval(ctx, script, []string{s.topic}, s.group, consumer)
	})
}

// releaseOptions returns the options of a claim after which any session may reclaim an event at once.
func (s *session) releaseOptions(failures int) []any {
	return []any{"IDLE", max(s.timeout, forever).Milliseconds(), "RETRYCOUNT", failures}
}

// release lets any session reclaim the events of the consumer at once.
func (s *session) release(ctx context.Context, consumer string) error {
	_, err := s.claimAll(ctx, consumer, s.group, 0, func(redis.XPendingExt) bool { return true }, s.releaseOptions(0)...)
	if err == nil {
		s.remove(ctx, consumer)
	}
	return err
}

func (s *session) end(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, endTimeout)
	defer cancel()
	if err := s.release(ctx, s.name); err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.unreleased[s.subscriber()] = append(s.unreleased[s.subscriber()], s.name)
	}
}

func splitID(id string) (at, number uint64) {
	first, second, _ := strings.Cut(id, "-")
	at, _ = strconv.ParseUint(first, 10, 64)
	number, _ = strconv.ParseUint(second, 10, 64)
	return at, number
}

func compareIDs(a, b string) int {
	atA, numberA := splitID(a)
	atB, numberB := splitID(b)
	return cmp.Or(cmp.Compare(atA, atB), cmp.Compare(numberA, numberB))
}
