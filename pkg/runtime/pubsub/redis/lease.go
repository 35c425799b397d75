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

	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// This file says which instance of an app has which events.
//
// A session keeps its events while it gives a sign of life. When it ends, it moves them to the consumer
// with the name of the group. That is also the consumer of all sidecars of Dapr, and of our first release.
// Any session adopts the events of a silent session, and those that this consumer has had for longer than
// processingTimeout. An event that keeps failing goes there, too, once in a lease.

const (
	// longestLease is how long a session can be silent, unless processingTimeout is shorter.
	longestLease = 10 * time.Second
	// forever stands for a processingTimeout of 0.
	forever = 24 * time.Hour
	// page is the number of events in one command.
	page = 1000
	// endTimeout is how long a session tries to hand its events back.
	endTimeout = 3 * time.Second
)

// lease returns how long the consumer can be silent before others get its events.
func (s *session) lease(consumer string) time.Duration {
	timeout := cmp.Or(s.timeout, forever)
	if consumer == s.group {
		return timeout
	}
	return min(timeout, longestLease)
}

// renew waits, and then gives a sign of life: it claims its own events.
func (s *session) renew(ctx context.Context) error {
	if !resiliency.Sleep(ctx, s.lease(s.name)/5) {
		return ctx.Err()
	}
	s.renewing.Lock()
	defer s.renewing.Unlock()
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
	return s.conn.Do(ctx, append(append(command, options...), "JUSTID")...).StringSlice()
}

// claimAll gives those events of a consumer to another one that choose returns true for, and returns their IDs.
func (s *session) claimAll(ctx context.Context, from, to string, idle time.Duration, choose func(redis.XPendingExt) bool, options ...any) (all []string, err error) {
	for start := "-"; ; {
		pending, err := s.conn.XPendingExt(ctx, &redis.XPendingExtArgs{Stream: s.topic, Group: s.group, Consumer: from, Start: start, End: "+", Count: page}).Result()
		if err != nil && !errors.Is(err, redis.Nil) {
			return nil, err
		}
		var chosen []string
		for _, p := range pending {
			if choose(p) {
				chosen = append(chosen, p.ID)
			}
		}
		claimed, err := s.claim(ctx, to, idle, chosen, options...)
		if all = append(all, claimed...); err != nil || len(pending) < page {
			return all, err
		}
		at, number := splitID(pending[len(pending)-1].ID)
		start = fmt.Sprintf("%d-%d", at, number+1)
	}
}

// adoptFirst adopts the events that others have left. If they must stay in order, it waits until it knows of
// all consumers whether they are alive.
func (s *session) adoptFirst(ctx context.Context, ordered bool) error {
	s.mu.Lock()
	left := s.left[s.topic]
	delete(s.left, s.topic)
	s.mu.Unlock()
	for _, consumer := range left {
		if err := s.handBack(ctx, consumer); err != nil {
			return err // the lease ends by itself
		}
	}
	var all []entry
	// A sign of life must be clearly younger than this session. Redis rounds times, and a killed sidecar's last
	// command can come late.
	for start := time.Now().Add(100 * time.Millisecond); ; {
		adopted, unsure, err := s.adopt(ctx, ordered, time.Since(start))
		if err != nil {
			return err
		}
		if all = append(all, adopted...); !ordered || !unsure {
			break
		}
		if !resiliency.Sleep(ctx, s.wait) {
			return ctx.Err()
		}
	}
	s.queue(all)
	return nil
}

// adoptLater waits, and then adopts the events that others have left since.
func (s *session) adoptLater(ctx context.Context) error {
	if !resiliency.Sleep(ctx, cmp.Or(s.interval, longestLease)) {
		return ctx.Err()
	}
	adopted, _, err := s.adopt(ctx, false, 0)
	s.queue(adopted)
	return err
}

func (s *session) queue(all []entry) {
	slices.SortFunc(all, func(a, b entry) int {
		atA, numberA := splitID(a.id)
		atB, numberB := splitID(b.id)
		return cmp.Or(cmp.Compare(atA, atB), cmp.Compare(numberA, numberB))
	})
	for _, e := range all {
		e.since = time.Now()
		s.postponed.Add(e, 0)
	}
}

// adopt claims the events whose lease has ended. unsure says that other events had no sign of life in the
// recent time. If the topic waits for the result, no consumer has a long lease.
func (s *session) adopt(ctx context.Context, waiting bool, recent time.Duration) (adopted []entry, unsure bool, err error) {
	others, err := s.others(ctx)
	if err != nil {
		return nil, false, err
	}
	for consumer, silent := range others {
		lease := s.lease(consumer)
		if waiting {
			lease = min(lease, longestLease)
		}
		if silent < lease {
			unsure = unsure || silent > recent
			continue
		}
		failures := make(map[string]int)
		claimed, err := s.claimAll(ctx, consumer, s.name, lease, func(p redis.XPendingExt) bool {
			unsure = unsure || recent < p.Idle && p.Idle < lease
			if consumer == s.group && p.Idle >= forever {
				failures[p.ID] = int(p.RetryCount)
			}
			return p.Idle >= lease
		})
		if err != nil {
			return nil, false, err
		}
		for _, id := range claimed {
			adopted = append(adopted, entry{id: id, failures: failures[id]})
		}
	}
	return adopted, unsure, nil
}

// unknown is the silence of a consumer for whose events only their own idle time counts.
const unknown = time.Duration(1<<63 - 1)

// others returns the other consumers that have events, and how long each has been silent.
func (s *session) others(ctx context.Context) (map[string]time.Duration, error) {
	summary, err := s.conn.XPending(ctx, s.topic, s.group).Result()
	if err != nil {
		return nil, err
	}
	others := make(map[string]time.Duration)
	for name := range summary.Consumers {
		others[name] = unknown
	}
	if delete(others, s.name); len(others) == 0 {
		return nil, nil
	}
	for _, c := range s.conn.XInfoConsumers(ctx, s.topic, s.group).Val() { // the account may lack this command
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
	_ = s.conn.Eval(ctx, script, []string{s.topic}, s.group, consumer)
}

// handedBack returns the options of a claim after which any session may adopt an event at once.
func (s *session) handedBack(failures int) []any {
	return []any{"IDLE", max(s.timeout, forever).Milliseconds(), "RETRYCOUNT", failures}
}

// handBack lets any session adopt the events of the consumer at once.
func (s *session) handBack(ctx context.Context, consumer string) error {
	_, err := s.claimAll(ctx, consumer, s.group, 0, func(redis.XPendingExt) bool { return true }, s.handedBack(0)...)
	if err == nil {
		s.remove(ctx, consumer)
	}
	return err
}

func (s *session) end(ctx context.Context) {
	defer s.client.Close()
	ctx, cancel := context.WithTimeout(ctx, endTimeout)
	defer cancel()
	if s.handBack(ctx, s.name) != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.left[s.topic] = append(s.left[s.topic], s.name)
	}
}

func splitID(id string) (at, number uint64) {
	first, second, _ := strings.Cut(id, "-")
	at, _ = strconv.ParseUint(first, 10, 64)
	number, _ = strconv.ParseUint(second, 10, 64)
	return at, number
}
