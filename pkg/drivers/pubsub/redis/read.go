package redis

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// readWait is how long a session waits for new events before it is idle. It is also the longest pause between the
	// reads of a session that is not watched.
	readWait = 250 * time.Millisecond
	// shortestPause is the first pause of a session that gets no connection for a blocking read. It then doubles.
	shortestPause = 5 * time.Millisecond
	// reservedWait is how long a blocking read keeps the memory that it has reserved.
	reservedWait = 50 * time.Millisecond
	// longestSleep is how soon an idle session notices a change of its group that adds no event, such as XGROUP SETID.
	longestSleep = time.Minute
)

// readNew waits for events that Redis has not delivered to any instance. It may return none.
func (s *session) readNew(ctx context.Context) ([]*broker.Delivery, error) {
	for start := time.Now(); time.Since(start) < readWait; {
		all, err := s.read(ctx, max(time.Since(start), shortestPause))
		if len(all) > 0 || err != nil {
			return all, err
		}
	}
	// A topic for which the watcher has no room leaves the blocking connections to the busy ones, unless no topic is watched.
	read := s.poll
	if s.reader.watcher.isStopped() {
		read = s.read
	}
	for !s.reader.watcher.hasRoom(s.topic) {
		all, err := read(ctx, readWait)
		if len(all) > 0 || err != nil {
			return all, err
		}
	}
	return s.sleep(ctx)
}

// sleep leaves the topic to the watcher until it grows. It returns the events that come before the watcher takes over.
func (s *session) sleep(ctx context.Context) ([]*broker.Delivery, error) {
	w := s.reader.watcher
	_, done, err := s.memory.Reserve(ctx, 1) // Redis sends the whole event with its ID.
	if err != nil {
		return nil, err
	}
	after, err := s.lastID(ctx)
	done()
	if err != nil {
		w.stopIfForbidden(err)
		return nil, nil // the next read shows whether the session can go on
	}
	sleeper := w.add(s.topic, after)
	if sleeper == nil {
		return nil, nil
	}
	defer w.remove(sleeper)
	// Only an empty read after the look at the last ID shows that the group has all events up to that one.
	all, err := s.poll(ctx, 0)
	for len(all) == 0 && err == nil && w.joining(sleeper) {
		all, err = s.read(ctx, readWait)
	}
	if len(all) > 0 || err != nil {
		return all, err
	}
	select {
	case <-sleeper.woken:
	case <-time.After(backoff.Jitter(longestSleep)):
	case <-ctx.Done():
	}
	return nil, ctx.Err()
}

// lastID returns the ID of the stream's newest event, or one before all IDs if there is no event.
func (s *session) lastID(ctx context.Context) (string, error) {
	last, err := send(ctx, s.reader.reads, s.server, func(p redis.Pipeliner) *redis.XMessageSliceCmd {
		return p.XRevRangeN(ctx, s.topic, "+", "-", 1)
	})
	if err != nil {
		return "", err
	}
	if len(last) == 0 {
		return "0-0", nil
	}
	return last[0].ID, nil
}

// read waits at the server for new events. If all connections for that are in use, it polls with the pause.
func (s *session) read(ctx context.Context, pause time.Duration) ([]*broker.Delivery, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	count, done, err := s.memory.Reserve(ctx, s.batch)
	if err != nil {
		return nil, err
	}
	defer done()
	acquired := s.reader.blocking.TryAcquire(1)
	if !acquired {
		done()
		return s.poll(ctx, pause)
	}
	defer s.reader.blocking.Release(1)
	if s.memory != nil {
		// A read that waits at the server must not keep memory from busy topics. There are only maxBlocking such reads.
		idle := time.AfterFunc(reservedWait, done)
		defer idle.Stop()
	}
	// The read must be over before end looks for the events of the session.
	streams, err := s.readCommand(context.WithoutCancel(ctx), s.server, count, readWait).Result()
	return s.holdNew(ctx, streams, err)
}

// poll returns the new events that there are. If there are none, it returns after the pause.
func (s *session) poll(ctx context.Context, pause time.Duration) ([]*broker.Delivery, error) {
	const noBlock = -1
	count, done, err := s.memory.Reserve(ctx, s.batch)
	if err != nil {
		return nil, err
	}
	streams, err := send(context.WithoutCancel(ctx), s.reader.reads, s.server, func(p redis.Pipeliner) *redis.XStreamSliceCmd {
		return s.readCommand(ctx, p, count, noBlock)
	})
	all, err := s.holdNew(ctx, streams, err)
	done()
	if len(all) > 0 || err != nil {
		return all, err
	}
	backoff.Sleep(ctx, pause)
	return nil, ctx.Err()
}

func (s *session) readCommand(ctx context.Context, to redis.StreamCmdable, count int, block time.Duration) *redis.XStreamSliceCmd {
	if s.tail != nil {
		return to.XRead(ctx, &redis.XReadArgs{Streams: []string{s.topic, s.tail.after}, Count: int64(count), Block: block})
	}
	return to.XReadGroup(ctx, &redis.XReadGroupArgs{Group: s.group, Consumer: s.name, Streams: []string{s.topic, ">"}, Count: int64(count), Block: block})
}

// holdNew converts the result of readCommand.
func (s *session) holdNew(ctx context.Context, streams []redis.XStream, err error) (all []*broker.Delivery, _ error) {
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	s.requestReclaim() // other instances may have taken the events before these
	for _, stream := range streams {
		for _, m := range stream.Messages {
			event := s.hold(ctx, m, entry{id: m.ID, since: time.Now()})
			all = append(all, event)
		}
	}
	return all, nil
}

// readPostponed waits until events are due, and returns a batch of them. It leaves out those that were deleted from the
// stream, or that it offers to all instances.
func (s *session) readPostponed(ctx context.Context) (all []*broker.Delivery, err error) {
	first, ok := s.postponed.Next(ctx)
	if !ok {
		return nil, ctx.Err()
	}
	s.held.Store(first.id, true) // The heartbeat keeps the event while it waits for memory.
	count, done, err := s.memory.Reserve(ctx, s.batch)
	s.held.Delete(first.id)
	if err != nil {
		return nil, err
	}
	defer done()
	var kept []entry
	offered := make(map[int][]string) // by failures
	for _, e := range s.dueWith(ctx, first, count) {
		if e.failures > 0 && time.Since(e.since) > s.lease(s.name) { // the app of another instance may not fail
			offered[e.failures] = append(offered[e.failures], e.id)
		} else {
			kept = append(kept, e)
		}
	}
	if err := s.offer(ctx, offered); err != nil {
		return nil, err
	}
	if len(kept) == 0 {
		return nil, ctx.Err()
	}
	messages, err := s.fetch(ctx, kept)
	if err != nil {
		return nil, err
	}
	var deleted []string
	for _, e := range kept {
		m, found := messages[e.id]
		if !found {
			deleted = append(deleted, e.id)
			continue
		}
		event := s.hold(ctx, m, e)
		all = append(all, event)
	}
	if len(deleted) > 0 {
		err = s.acknowledge(ctx, deleted...)
	}
	return all, err
}

// dueWith returns the first event with the postponed ones that are also due, up to count. It returns none if ctx ends.
func (s *session) dueWith(ctx context.Context, first entry, count int) []entry {
	due := []entry{first}
	for len(due) < count {
		if next, ok := s.postponed.Peek(); !ok || time.Until(next.due) > 0 {
			break
		}
		e, ok := s.postponed.Next(ctx)
		if !ok {
			return nil
		}
		due = append(due, e)
	}
	return due
}

// fetch claims the events, and returns by ID those that are still in the stream.
func (s *session) fetch(ctx context.Context, entries []entry) (map[string]redis.XMessage, error) {
	command := []any{"xclaim", s.topic, s.group, s.name, 0}
	for _, e := range entries {
		command = append(command, e.id)
	}
	// Before version 7, Redis responds with null for a deleted event. There XClaim of go-redis stops reading, and would
	// take the rest for the response to the next command.
	response, err := send(context.WithoutCancel(ctx), s.reader.reads, s.server, func(p redis.Pipeliner) *redis.Cmd { return p.Do(ctx, command...) })
	if err != nil {
		return nil, err
	}
	list, _ := response.([]any)
	messages := make(map[string]redis.XMessage, len(list))
	for _, item := range list {
		pair, _ := item.([]any)
		if len(pair) != 2 || pair[1] == nil {
			continue
		}
		fields, _ := pair[1].([]any)
		m := redis.XMessage{ID: fmt.Sprint(pair[0]), Values: make(map[string]any)}
		for i := 0; i+1 < len(fields); i += 2 {
			m.Values[fmt.Sprint(fields[i])] = fields[i+1]
		}
		messages[m.ID] = m
	}
	return messages, nil
}
