package sqlstate

import (
	"context"
	"slices"
	"time"
)

// This file decides which waiting calls form the next batch. The caller of each method holds Sharer.mu.

const (
	// A batch of several calls has at most so many keys, and bytes in its keys and values.
	maxBatchKeys, maxBatchBytes = 1024, 1 << 20
	// maxGathering is how long fenced transactions wait for the commit before theirs although a connection is free.
	// Workflows commit so often that larger batches save much of a nearby server's time.
	maxGathering = 5 * time.Millisecond
)

// kind says which calls can share a batch. Reads stay apart from writes, so that they wait for no lock and no commit.
type kind int

const (
	reading kind = iota
	writing
	unshared
	kinds
)

// lane has the calls of one kind.
type lane struct {
	waiting []*call
	calls   int // those that wait or are in a batch
	size    batchSize
}

// dispatch starts batches while connections are free. The kinds take turns.
func (s *Sharer) dispatch() {
	s.updateMeanSize()
	connections := s.Server.Connections()
	for k, skipped := s.lastKind, kind(0); skipped < kinds && s.running < connections; {
		k = (k + 1) % kinds
		// Locked rows must leave a connection to the other calls.
		mayWaitForLock := s.patient < max(1, connections-1)
		calls := s.take(&s.lanes[k], mayWaitForLock)
		if len(calls) == 0 {
			skipped++
			continue
		}
		skipped = 0
		s.lastKind = k
		s.start(&flight{calls: calls, patient: k == writing && len(calls) == 1 && mayWaitForLock})
	}
}

// take removes and returns the first call that is ready, with the later ones that can share its batch.
func (s *Sharer) take(l *lane, mayWaitForLock bool) []*call {
	var b builder
	size := l.size.get()
	gathers := s.gathering != nil && len(l.waiting) < size
	l.waiting = slices.DeleteFunc(l.waiting, func(c *call) bool {
		switch {
		case len(b.calls) == size:
			return false
		case c.lockedKey != "":
			return mayWaitForLock && b.add(c)
		case s.needsLockedKey(c), gathers && c.fenced() && len(b.calls) == 0:
			return false
		}
		return b.add(c)
	})
	return b.calls
}

func (s *Sharer) needsLockedKey(c *call) bool {
	return len(s.locked) > 0 && slices.ContainsFunc(c.writes, func(w Write) bool { return s.locked[w.Key] > 0 })
}

func (s *Sharer) start(f *flight) {
	s.running++
	if f.patient {
		s.patient++
	}
	for _, c := range f.calls {
		c.flight = f
	}
	first := f.calls[0]
	if first.fenced() {
		s.gathering = f
		f.gathered = time.AfterFunc(maxGathering, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.endGathering(f)
			s.dispatch()
		})
	}
	if len(f.calls) == 1 {
		first.turn <- f
		return
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(first.ctx))
	f.cancel = cancel
	go func() {
		defer cancel()
		s.send(ctx, f)
	}()
}

func (s *Sharer) endGathering(f *flight) {
	if s.gathering == f {
		s.gathering = nil
		f.gathered.Stop()
	}
}

// builder collects the calls of a batch.
type builder struct {
	calls       []*call
	keys, bytes int
	// guarded tells for each written key whether one of its writes is guarded. It is nil for a single call.
	guarded map[string]bool
}

// add reports whether the batch has taken the call.
func (b *builder) add(c *call) bool {
	if len(b.calls) > 0 && !b.accepts(c) {
		return false
	}
	b.calls = append(b.calls, c)
	b.keys += c.keys
	b.bytes += c.bytes
	return true
}

func (b *builder) accepts(c *call) bool {
	// Calls that were rolled back have a lower maxBatch. They stay among themselves, or new calls could fail them again and again.
	alike := c.maxBatch == b.calls[0].maxBatch
	fits := len(b.calls) < c.maxBatch && b.keys+c.keys <= maxBatchKeys && b.bytes+c.bytes <= maxBatchBytes
	if !alike || !fits {
		return false
	}
	if b.guarded == nil {
		b.guarded = make(map[string]bool)
		b.noteKeys(b.calls[0])
	}
	// No other call may write the key of a guarded write. That could cause a conflict and then be rolled back by it. And
	// where the ETag is the ID of the transaction, a fence would get the ETag of the other call's value.
	for i := range c.writes {
		w := &c.writes[i]
		guarded, written := b.guarded[w.Key]
		if written && w.Guarded {
			c.maxBatch = 1 // its probable conflict would roll back the next batch
		}
		if guarded || written && w.Guarded {
			return false
		}
	}
	b.noteKeys(c)
	return true
}

func (b *builder) noteKeys(c *call) {
	for i := range c.writes {
		w := &c.writes[i]
		b.guarded[w.Key] = b.guarded[w.Key] || w.Guarded
	}
}
