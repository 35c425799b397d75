package sqlstate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// flight is a batch that has a connection.
type flight struct {
	calls []*call
	// patient says that the only call may wait for a lock without a limit.
	patient bool
	// writes holds the writes of all calls, in the order of their execution.
	writes []Write

	// Sharer.mu protects these fields.
	cancel   context.CancelFunc // nil for a single call, which runs with its own context
	finished int                // so many first calls already have their rows
	gathered *time.Timer        // ends Sharer.gathering; may be nil
}

// cancelIfAbandoned ends a batch of several calls for which no caller waits. The caller holds Sharer.mu.
func (f *flight) cancelIfAbandoned() {
	if !slices.ContainsFunc(f.calls[f.finished:], func(c *call) bool { return !c.left }) {
		f.cancel()
	}
}

// send executes a batch, and frees its connection. Afterwards each call has its result, or waits again.
func (s *Sharer) send(ctx context.Context, f *flight) {
	began := time.Now()
	results := make([]result, len(f.calls))
	err := s.exchange(ctx, f, results)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	if f.patient {
		s.patient--
	}
	s.endGathering(f)
	if rolledBack, ok := errors.AsType[*RolledBack](err); ok {
		s.retry(f, rolledBack)
	} else {
		for i := f.finished; i < len(f.calls); i++ {
			results[i].err = err
			s.finish(f.calls[i], results[i])
		}
	}
	size := &s.lanes[f.calls[0].kind].size
	if err == nil {
		size.succeeded(len(f.calls), began)
	} else if len(s.locked) == 0 { // a locked row says nothing about the server's speed
		size.failed(began)
	}
	s.dispatch()
}

func (s *Sharer) exchange(ctx context.Context, f *flight, results []result) (err error) {
	defer func() {
		if p := recover(); p != nil { // no caller could recover it in the goroutine of a batch
			err = fmt.Errorf("the driver has panicked: %v: %w", p, driver.ErrUnconfirmed)
		}
	}()
	switch first := f.calls[0]; first.kind {
	case reading:
		return s.read(ctx, f, results)
	case writing:
		return s.commit(ctx, f, results)
	default:
		return first.run(ctx)
	}
}

// read ends calls early once their rows are large, so that a batch does not keep all its rows in memory.
func (s *Sharer) read(ctx context.Context, f *flight, results []result) error {
	queries := make([]Query, len(f.calls))
	for i, c := range f.calls {
		queries[i] = c.query
	}
	arrived, bytes := 0, 0
	return s.Server.Read(ctx, queries, func(rows []Row) {
		results[arrived].rows = rows
		arrived++
		for i := range rows {
			bytes += len(rows[i].Value)
		}
		if bytes < maxBatchBytes || arrived == len(f.calls) {
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for ; f.finished < arrived; f.finished++ {
			s.finish(f.calls[f.finished], results[f.finished])
			results[f.finished] = result{}
		}
		f.cancelIfAbandoned()
	})
}

func (s *Sharer) commit(ctx context.Context, f *flight, results []result) error {
	for i, c := range f.calls {
		f.writes = slices.Grow(f.writes, len(c.writes))
		for j, w := range c.writes {
			w.Call, w.index = i, j
			f.writes = append(f.writes, w)
		}
	}
	sortForLocks(f.writes) // the writes of each key stay in the order of their calls
	conflicts, err := s.Server.Commit(ctx, f.writes, !f.patient)
	if err != nil {
		return err
	}
	for _, i := range conflicts {
		w := &f.writes[i]
		results[w.Call].conflicts = append(results[w.Call].conflicts, w.index)
	}
	return nil
}

// retry puts the calls of a batch without effect first in their lane. The call that has caused that goes alone, and the
// others in halves, so that none is rolled back more than a few times. The caller holds s.mu.
func (s *Sharer) retry(f *flight, failure *RolledBack) {
	culprit, key := f.blame(failure.Index)
	var again []*call
	for _, c := range f.calls[f.finished:] {
		c.flight = nil
		// Other errors may be due to the batch, such as the violation of a constraint by two calls together.
		final := c == culprit && !failure.Locked && (len(f.calls) == 1 || errors.Is(failure.Err, ErrConflict))
		switch {
		case final:
			s.finish(c, result{err: failure.Err})
			continue
		case c.ctx.Err() != nil:
			s.finish(c, result{err: c.ctx.Err()})
			continue
		case c != culprit:
			c.maxBatch = (len(f.calls) + 1) / 2
		case failure.Locked:
			s.noteLocked(c, key)
		default:
			c.maxBatch = 1
		}
		again = append(again, c)
	}
	l := &s.lanes[f.calls[0].kind]
	l.waiting = append(again, l.waiting...)
}

// blame returns the call for RolledBack.Index, or nil, and the key if that is a write.
func (f *flight) blame(index int) (culprit *call, key string) {
	if len(f.calls) == 1 {
		index = max(index, 0)
	}
	switch {
	case index < 0:
		return nil, ""
	case f.writes == nil:
		return f.calls[index], ""
	}
	return f.calls[f.writes[index].Call], f.writes[index].Key
}

// noteLocked makes a call wait for its lock alone. Further writes of the key wait for its end, without a connection.
func (s *Sharer) noteLocked(c *call, key string) {
	if s.locked == nil {
		s.locked = make(map[string]int)
	}
	s.locked[key]++
	c.lockedKey = key
	c.maxBatch = 1
}

// passOnLock keeps a key marked as locked after the call that waited for it has given up. The calls behind that one are
// about to give up too, so they would end before they find the lock themselves. The newest takes the mark.
func (s *Sharer) passOnLock(ended *call) {
	if ended.ctx.Err() == nil {
		return
	}
	for _, c := range slices.Backward(s.lanes[writing].waiting) {
		if c.lockedKey == "" && slices.ContainsFunc(c.writes, func(w Write) bool { return w.Key == ended.lockedKey }) {
			s.noteLocked(c, ended.lockedKey)
			return
		}
	}
}
