package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// tailExpiry is how long the server keeps the consumer of a tail that asks for no events, as after a crash.
const tailExpiry = 10 * time.Second

var errSkipped = errors.New("an event was lost on its way from the NATS server")

// tail reads a topic through ephemeral consumers without acknowledgments. It replaces a consumer that is gone, as after a
// long wait for the app, by one that begins at the tail's position.
type tail struct {
	driver *driver
	req    contrib.SubscribeRequest
	// passed is nil until Receive has found the end of the stream.
	passed atomic.Pointer[mark]

	// consumer is nil while there is none. delivered counts its events.
	consumer  jetstream.Consumer
	delivered uint64
	// stopKeepAlive is nil unless keepAlive runs for the consumer.
	stopKeepAlive func()
}

// mark identifies the last event that a tail needs no more. Its time still holds if the stream is created again.
type mark struct {
	number uint64
	stored time.Time
}

// Receive implements broker.Tail.
func (t *tail) Receive(ctx context.Context) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	connected, cancel := t.driver.whileConnected(ctx)
	if err := t.replaceConsumer(connected); err != nil {
		cancel()
		return nil, nil, err
	}
	events = func(yield func(*broker.Delivery, error) bool) {
		err := t.follow(connected, yield)
		if err != nil && ctx.Err() == nil {
			yield(nil, cmp.Or(context.Cause(connected), err))
		}
	}
	return events, func() {
		cancel()
		t.deleteConsumer(context.WithoutCancel(ctx))
	}, nil
}

// follow passes events on until yield returns false, or until an error that a new consumer does not cure.
func (t *tail) follow(ctx context.Context, yield func(*broker.Delivery, error) bool) error {
	for replaced := false; ctx.Err() == nil; {
		stopped, err := t.fetch(ctx, yield)
		failsAgain := replaced && t.delivered == 0
		switch {
		case stopped:
			return nil
		case err == nil:
			replaced = false
		case failsAgain || ctx.Err() != nil:
			return err
		default:
			if err := t.replaceConsumer(ctx); err != nil {
				return err
			}
			replaced = true
		}
	}
	return ctx.Err()
}

// fetch passes on the events of one request. stopped says that yield has returned false.
func (t *tail) fetch(ctx context.Context, yield func(*broker.Delivery, error) bool) (stopped bool, err error) {
	memory := eventmemory.Of(ctx)
	most := min(max(t.req.BulkSubscribeConfig.MaxMessagesCount, batch), maxBatch)
	count, done, err := memory.Reserve(ctx, memory.Window(most))
	if err != nil {
		return false, err
	}
	done() // The request stays at the server until it is filled, and an idle topic must not keep memory.
	fetched, err := t.consumer.Fetch(count, jetstream.FetchContext(ctx))
	if err != nil {
		return false, err
	}
	for m := range fetched.Messages() {
		about, err := m.Metadata()
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return false, err
		}
		if about.Sequence.Consumer != t.delivered+1 {
			return false, errSkipped
		}
		t.delivered++
		memory.Arrived(len(m.Data()))
		at := &mark{about.Sequence.Stream, about.Timestamp}
		more := yield(&broker.Delivery{NewMessage: newMessage(m.Subject(), m.Data(), m.Headers()), ID: deliveryID(at.number, at.stored)}, nil)
		t.passed.Store(at) // Unsettled must count the event until the sidecar does.
		if !more {
			return true, nil
		}
	}
	return false, fetched.Error()
}

// replaceConsumer creates a consumer that begins at the tail's position.
func (t *tail) replaceConsumer(ctx context.Context) error {
	t.deleteConsumer(ctx)
	stream, err := t.driver.stream(ctx, t.req.Topic)
	if err != nil {
		return err
	}
	info := stream.CachedInfo()
	if info.Config.Retention == jetstream.WorkQueuePolicy {
		return fmt.Errorf("the stream %s is a work queue, which gives each event to one consumer: remove broadcast, or use a stream with the retention limits", info.Config.Name)
	}
	first := t.passed.CompareAndSwap(nil, &mark{info.State.LastSeq, info.State.LastTime})
	at := t.passed.Load()
	config := jetstream.ConsumerConfig{
		Description: "a broadcast to " + t.driver.app, FilterSubject: t.req.Topic, AckPolicy: jetstream.AckNonePolicy,
		InactiveThreshold: tailExpiry, MemoryStorage: true,
	}
	switch {
	case !first && info.State.FirstTime.After(at.stored), at.number > info.State.LastSeq && info.State.Msgs == 0:
		config.DeliverPolicy = jetstream.DeliverAllPolicy // The stream has no old events, and its numbers may have begun again.
	case at.number > info.State.LastSeq: // The server has lost its last events.
		config.DeliverPolicy = jetstream.DeliverByStartTimePolicy
		config.OptStartTime = new(at.stored.Add(time.Nanosecond))
	default:
		config.DeliverPolicy = jetstream.DeliverByStartSequencePolicy
		config.OptStartSeq = at.number + 1
	}
	consumer, err := stream.CreateConsumer(ctx, config)
	if err != nil {
		return fmt.Errorf("create a consumer of the stream %s: %w", info.Config.Name, err)
	}
	if !first && info.Config.Retention == jetstream.InterestPolicy {
		t.driver.log.Warnf("this replica may have missed events of the topic %s, because the stream %s has the retention interest, "+
			"and keeps none while a broadcast subscription is interrupted", t.req.Topic, info.Config.Name)
	} else if !first && info.State.FirstSeq > at.number+1 {
		t.driver.log.Warnf("this replica may have missed events of the topic %s, because the stream %s was trimmed "+
			"beyond the position of its broadcast subscription", t.req.Topic, info.Config.Name)
	}
	t.consumer = consumer
	t.delivered = 0
	if info.Config.Retention == jetstream.InterestPolicy {
		t.stopKeepAlive = keepAlive(ctx, consumer)
	}
	return nil
}

// keepAlive keeps a consumer from expiring while the app takes no events, until ctx ends or stop is called. A stream with
// the retention interest would delete the waiting events with it. The requests fetch nothing, because no event fits into
// one byte. FetchBytes is no alternative: it allocates 32 MB for a million events in each call.
func keepAlive(ctx context.Context, consumer jetstream.Consumer) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for backoff.Sleep(ctx, tailExpiry/4) {
			_, _ = consumer.Fetch(1, jetstream.FetchMaxBytes(1), jetstream.FetchMaxWait(time.Second)) // the next fetch reports a lost consumer
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func (t *tail) deleteConsumer(ctx context.Context) {
	if t.stopKeepAlive != nil {
		t.stopKeepAlive()
		t.stopKeepAlive = nil
	}
	if t.consumer != nil && t.driver.conn.IsConnected() {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		info := t.consumer.CachedInfo()
		_ = t.driver.js.DeleteConsumer(ctx, info.Stream, info.Name) // otherwise it expires
	}
	t.consumer = nil
}

// Unsettled implements broker.Unsettler. It returns 1 for any number of events that the tail has not passed on.
func (t *tail) Unsettled(ctx context.Context, topic string) (int, error) {
	stream, err := t.driver.stream(ctx, topic)
	if err != nil {
		return 0, err
	}
	last, err := stream.GetLastMsgForSubject(ctx, topic)
	if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
		return 0, err
	}
	if at := t.passed.Load(); last != nil && at != nil && last.Sequence > at.number {
		return 1, nil
	}
	return 0, nil
}
