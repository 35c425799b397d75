package redis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/dapr/components-contrib/state"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
)

// BulkSet implements state.BulkStore with one pipeline for each server.
func (s *Store) BulkSet(ctx context.Context, r []state.SetRequest, _ state.BulkStoreOpts) error {
	return writeEach(ctx, s, r, func(r *state.SetRequest) (write, error) { return s.set(r, false) })
}

// BulkDelete implements state.BulkStore with one pipeline for each server.
func (s *Store) BulkDelete(ctx context.Context, r []state.DeleteRequest, _ state.BulkStoreOpts) error {
	return writeEach(ctx, s, r, remove)
}

// writeEach returns a state.BulkStoreError for each request that has failed. A pipeline has no key twice, because a
// command that is refused is sent again after the others.
func writeEach[R state.StateRequest](ctx context.Context, s *Store, requests []R, convert func(*R) (write, error)) error {
	var errs []error
	for _, round := range driver.BatchRounds(requests) {
		entries := make([]*entry, 0, len(round))
		strong := false
		for i := range round {
			w, err := convert(&round[i])
			if err != nil {
				errs = append(errs, state.NewBulkStoreError(round[i].GetKey(), err))
				continue
			}
			entries = append(entries, &entry{call: callOf(w)})
			strong = strong || w.strong
		}
		s.runAll(ctx, entries, strong && s.hasReplicas(ctx))
		for _, e := range entries {
			if err := s.outcome(e.call, e.failed, e.err); err != nil {
				errs = append(errs, state.NewBulkStoreError(e.keys[0], err))
			}
		}
	}
	return errors.Join(errs...)
}

// entry is a call in a pipeline, with its result.
type entry struct {
	call
	failed int // the number of the first write whose etag does not match, or 0
	err    error
	// unconfirmed is why the replicas may lack the writes. It is not in err at first, because the call must not be repeated.
	unconfirmed error
}

// runAll runs the script for each entry. With wait, it waits until the replicas have the writes.
func (s *Store) runAll(ctx context.Context, entries []*entry, wait bool) {
	open := slices.Clone(entries)
	_ = s.client.WhileRefused(ctx, func() error { // each entry has its own error
		if wait {
			s.sendAndWait(ctx, open)
		} else {
			send(ctx, s.client, open)
		}
		open = slices.DeleteFunc(open, func(e *entry) bool { return !redisclient.Refused(e.err) })
		if len(open) == 0 {
			return nil
		}
		return open[0].err
	})
	for _, e := range entries {
		if e.unconfirmed != nil {
			e.err = fmt.Errorf("the primary has executed the write, but strong consistency needs its replicas too: %w", e.unconfirmed)
		}
	}
}

// sendAndWait uses a connection of its own to each primary, because WAIT waits for the writes of its connection, and
// keeps it busy.
func (s *Store) sendAndWait(ctx context.Context, entries []*entry) {
	byPrimary := make(map[*redis.Client][]*entry)
	for _, e := range entries {
		var primary *redis.Client
		if primary, e.err = s.client.Primary(ctx, e.keys[0]); e.err == nil {
			byPrimary[primary] = append(byPrimary[primary], e)
		}
	}
	var all sync.WaitGroup
	for primary, entries := range byPrimary {
		all.Go(func() { s.sendAndWaitAt(ctx, primary, entries) })
	}
	all.Wait()
}

func (s *Store) sendAndWaitAt(ctx context.Context, primary *redis.Client, entries []*entry) {
	attempted := false
	err := s.client.WithConn(ctx, primary, func(ctx context.Context, conn *redis.Conn) error {
		attempted = true
		send(ctx, conn, entries)
		waiting := slices.DeleteFunc(slices.Clone(entries), func(e *entry) bool { return !e.strong || e.err != nil || e.failed != 0 })
		if len(waiting) == 0 {
			return entries[0].err // a refused connection fails all entries
		}
		err := s.wait(ctx, conn)
		for _, e := range waiting {
			e.unconfirmed = err
		}
		return nil
	})
	if !attempted {
		for _, e := range entries {
			e.err = err
		}
	}
}

// pipeliner is a client or a connection.
type pipeliner interface{ Pipeline() redis.Pipeliner }

// send names the script by its hash, and then sends its text for the entries whose server did not know it.
func send(ctx context.Context, to pipeliner, entries []*entry) {
	sendAs(ctx, to, entries, "evalsha", writeScriptHash)
	unknown := slices.DeleteFunc(slices.Clone(entries), func(e *entry) bool { return !redis.HasErrorPrefix(e.err, "NOSCRIPT") })
	sendAs(ctx, to, unknown, "eval", writeScript)
}

func sendAs(ctx context.Context, to pipeliner, entries []*entry, verb, script string) {
	pipe := to.Pipeline()
	commands := make([]*redis.Cmd, len(entries))
	for i, e := range entries {
		if e.conditional || e.strong { // one such command keeps go-redis from repeating the pipeline
			commands[i] = redisclient.Send(ctx, pipe, e.command(verb, script)...)
		} else {
			commands[i] = pipe.Do(ctx, e.command(verb, script)...)
		}
	}
	redisclient.Exec(ctx, pipe)
	for i, e := range entries {
		// If the connection breaks, go-redis gives its error also to the commands that have got their response.
		if failed, responded := commands[i].Val().(int64); responded {
			e.failed, e.err = int(failed), nil
		} else {
			e.failed, e.err = commands[i].Int()
		}
	}
}
