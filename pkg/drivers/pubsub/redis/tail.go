package redis

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/google/uuid"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// tail reads a stream with XREAD, and has no group. While it reads, a hold keeps its unread events from being trimmed.
type tail struct {
	driver *driver
	req    contrib.SubscribeRequest
	// after is the ID after which the next read begins. It is empty until Receive has succeeded.
	after string
}

// Receive implements broker.Tail.
func (t *tail) Receive(ctx context.Context) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	d := t.driver
	server, err := d.reader.client.Primary(ctx, t.req.Topic)
	if err != nil {
		return nil, nil, err
	}
	s := &session{driver: d, server: server, topic: t.req.Topic, batch: d.batchOf(t.req), memory: eventmemory.Of(ctx), tail: t}
	newest, err := s.lastID(ctx)
	if err != nil {
		return nil, nil, t.failed(ctx, err)
	}
	// After a failover, the stream can end before the position, and a server with a slower clock would add events there.
	if t.after == "" || compareIDs(newest, t.after) < 0 {
		t.after = newest
	}
	if t.after != newest && t.isTrimmed(ctx, server) {
		d.log.Warnf("this replica may have missed events of the topic %s, because the stream was trimmed beyond the position of its broadcast subscription", t.req.Topic)
	}
	progress := t.hold(ctx)
	return func(yield func(*broker.Delivery, error) bool) {
		for ctx.Err() == nil {
			all, err := s.readNew(ctx)
			if err != nil && ctx.Err() == nil {
				yield(nil, t.failed(ctx, err))
				return
			}
			for i := 0; i < len(all) && ctx.Err() == nil; i++ {
				event := all[i]
				all[i] = nil // A settled event must not stay in memory for the rest of its batch.
				t.after = event.ID
				progress.advance(event)
				if !yield(event, nil) {
					return
				}
			}
		}
	}, progress.release, nil
}

// tailHold tells those who trim the stream how far a tail has read.
type tailHold struct {
	after atomic.Pointer[string]
	// unreported counts the bytes since moved last got a value. Only the reader uses it.
	unreported int
	moved      chan struct{}
	// release removes the hold.
	release func()
}

// hold writes the tail's position, and keeps it current until the result is released.
func (t *tail) hold(ctx context.Context) *tailHold {
	d := t.driver
	name := "broadcast-" + uuid.NewString()
	h := &tailHold{moved: make(chan struct{}, 1)}
	h.after.Store(new(t.after))
	d.renewHold(ctx, t.req.Topic, name, t.after)
	var renewing sync.WaitGroup
	released := make(chan struct{})
	renewing.Go(func() {
		for {
			select {
			case <-h.moved:
			case <-time.After(renewInterval):
			case <-released:
				return
			}
			d.renewHold(ctx, t.req.Topic, name, *h.after.Load())
		}
	})
	h.release = sync.OnceFunc(func() {
		close(released)
		renewing.Wait()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
		defer cancel()
		_ = d.client.HDel(ctx, holdsKey(t.req.Topic), name).Err() // otherwise it expires
	})
	return h
}

func (h *tailHold) advance(event *broker.Delivery) {
	h.after.Store(new(event.ID))
	h.unreported += len(event.Data)
	if h.unreported >= trimBytes {
		h.unreported = 0
		goroutine.Wake(h.moved)
	}
}

// isTrimmed reports whether the stream has lost the entry at the position, and all before it. The next read reports an error.
func (t *tail) isTrimmed(ctx context.Context, server *redis.Client) bool {
	if t.after == "0-0" { // the stream was empty
		return false
	}
	passed, err := send(ctx, t.driver.reader.reads, server, func(p redis.Pipeliner) *redis.XMessageSliceCmd {
		return p.XRevRangeN(ctx, t.req.Topic, t.after, "-", 1)
	})
	return err == nil && len(passed) == 0
}

func (t *tail) failed(ctx context.Context, err error) error {
	t.driver.reader.noteFailure(ctx)
	return fmt.Errorf("read the stream %s: %w", t.req.Topic, err)
}
