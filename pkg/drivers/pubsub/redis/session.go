package redis

import (
	"cmp"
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
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pull"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// maxPostponed is how many failed events a session remembers. It keeps only their IDs.
const maxPostponed = 1_000_000

// session reads the events of a topic. It is a consumer of its own in the app's group, so Redis knows which
// events it has: those that the block has got, and those that wait for their next attempt.
type session struct {
	*driver
	// server has the stream. The client of a whole cluster would repeat commands with any setting.
	server             *redis.Client
	topic, group, name string
	batch              int // how many events it reads at a time, if they fit into memory
	memory             *eventmemory.Account
	// tail is set for a broadcast. Such a session has no group, and only reads new events.
	tail *tail
	// reclaimWanted has a value if other consumers may have events.
	reclaimWanted chan struct{}
	// internal says that only sidecars read the topic, so it keeps no history.
	internal bool
	// trimWanted has a value if it is time to trim the stream, and untrimmed counts the bytes acknowledged since the last time.
	trimWanted chan struct{}
	untrimmed  atomic.Int64

	postponed *pull.DelayQueue[entry]
	held      sync.Map // the IDs of the events that the session has read, and that are not settled
	// heartbeating is held during a heartbeat, which would take back an event that is offered to others meanwhile.
	heartbeating sync.Mutex
}

// entry is an event that waits in Redis.
type entry struct {
	id       string
	failures int
	// since is when the session first had the event.
	since time.Time
	// due is the time of its next attempt.
	due time.Time
}

// Subscribe passes the events of a topic to the handler, one at a time, until ctx ends. The block uses Receive instead.
func (d *driver) Subscribe(ctx context.Context, req contrib.SubscribeRequest, handler contrib.Handler) error {
	return pull.Subscribe(ctx, d, req, handler, d.log, redis.ErrClosed)
}

// Receive implements broker.Receiver.
func (d *driver) Receive(ctx context.Context, req contrib.SubscribeRequest, ordered bool) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	if topicapi.HasWildcard(req.Topic) {
		return d.receiveWildcard(ctx, req, ordered)
	}
	s, err := d.newSession(ctx, req, d.consumerID)
	if err != nil {
		return nil, nil, err
	}
	events, end = s.start(ctx, ordered)
	return events, end, nil
}

// ReceiveAndTrim implements broker.Trimmer.
func (d *driver) ReceiveAndTrim(ctx context.Context, req contrib.SubscribeRequest) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	s, err := d.newSession(ctx, req, d.consumerID)
	if err != nil {
		return nil, nil, err
	}
	s.internal = true
	events, end = s.start(ctx, false)
	return events, end, nil
}

// start reads the topic until ctx ends.
func (s *session) start(ctx context.Context, ordered bool) (events iter.Seq2[*broker.Delivery, error], end func()) {
	// The session must look alive as long as the app has its events, which can be longer than ctx.
	alive, stopHeartbeat := context.WithCancel(context.WithoutCancel(ctx))
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	deliveries := make(chan *broker.Delivery)
	failed := make(chan error, 1)
	repeat := func(ctx context.Context, step func(context.Context) error) {
		running.Go(func() {
			var err error
			for err == nil && ctx.Err() == nil {
				err = step(ctx)
			}
			if ctx.Err() == nil {
				s.cutOff.Store(s.subscriber(), nil)
				s.reader.noteFailure(ctx)
				select {
				case failed <- fmt.Errorf("read the stream %s: %w", s.topic, err):
				default:
				}
			}
		})
	}
	deliver := func(ctx context.Context, all []*broker.Delivery, err error) error {
		for i, event := range all {
			all[i] = nil // A settled event must not stay in memory for the rest of its batch.
			select {
			case deliveries <- event:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return err
	}
	again := func(ctx context.Context) error {
		all, err := s.readPostponed(ctx)
		return deliver(ctx, all, err)
	}
	repeat(alive, s.heartbeat)
	if s.internal || !s.retentionChosen {
		goroutine.Wake(s.trimWanted) // An earlier session may have left entries.
		repeat(ctx, s.trimLater)
	}
	catchUp := sync.OnceValue(func() error {
		err := s.reclaimAtStart(ctx, ordered)
		for ordered && err == nil && s.postponed.Len() > 0 {
			err = again(ctx)
		}
		return err
	})
	for _, step := range []func(context.Context) error{again, s.reclaimLater, func(ctx context.Context) error {
		all, err := s.readNew(ctx)
		return deliver(ctx, all, err)
	}} {
		repeat(ctx, func(ctx context.Context) error {
			if err := catchUp(); err != nil {
				return err
			}
			return step(ctx)
		})
	}
	return broker.Channel(ctx, deliveries, failed), func() {
		stop()
		stopHeartbeat()
		running.Wait()
		s.end(context.WithoutCancel(ctx))
	}
}

// newSession creates the stream and the group, unless they exist.
func (d *driver) newSession(ctx context.Context, req contrib.SubscribeRequest, group string) (*session, error) {
	server, err := d.reader.client.Primary(ctx, req.Topic)
	if err != nil {
		return nil, err
	}
	_, err = send(ctx, d.reader.commands, server, func(p redis.Pipeliner) *redis.StatusCmd {
		return p.XGroupCreateMkStream(ctx, req.Topic, group, "0")
	})
	exists := err == nil || redis.HasErrorPrefix(err, "BUSYGROUP")
	if isOutOfMemory(err) { // A full server refuses the command even for an existing group, which must read to make room.
		_, missing := d.group(ctx, broker.Subscriber{Topic: req.Topic, Consumer: group})
		exists = missing == nil
	}
	if !exists {
		d.reader.noteFailure(ctx)
		return nil, fmt.Errorf("create the consumer group %s: %w", group, err)
	}
	// Other groups than the app's own are deleted once their readers have been away for a while.
	_, wasCutOff := d.cutOff.LoadAndDelete(broker.Subscriber{Topic: req.Topic, Consumer: group})
	isLasting := group == d.consumerID && d.temporary == nil
	if wasCutOff && isLasting && err == nil {
		d.client.NoteLostTopic(req.Topic)
	}
	if d.temporary != nil {
		d.temporary.groups.Store(broker.Subscriber{Topic: req.Topic, Consumer: group}, nil)
		d.renewHold(ctx, req.Topic, group, "")
	}
	return &session{
		driver: d, server: server, topic: req.Topic, group: group, name: group + "-" + uuid.NewString(),
		batch: d.batchOf(req), trimWanted: make(chan struct{}, 1),
		reclaimWanted: make(chan struct{}, 1), postponed: pull.NewDelayQueue[entry](), memory: eventmemory.Of(ctx),
	}, nil
}

func (s *session) subscriber() broker.Subscriber {
	return broker.Subscriber{Topic: s.topic, Consumer: s.group}
}

// batchOf returns how many events a subscription reads at a time.
func (d *driver) batchOf(req contrib.SubscribeRequest) int {
	return cmp.Or(d.queueDepth, max(standardQueueDepth, min(req.BulkSubscribeConfig.MaxMessagesCount, page)))
}

func (s *session) acknowledge(ctx context.Context, ids ...string) error {
	_, err := send(ctx, s.reader.commands, s.server, func(p redis.Pipeliner) *redis.IntCmd { return p.XAck(ctx, s.topic, s.group, ids...) })
	return err
}

func (s *session) hold(ctx context.Context, m redis.XMessage, e entry) *broker.Delivery {
	id := e.id
	failures := e.failures
	converted := message(s.topic, m)
	size := len(converted.Data)
	s.memory.Arrived(size)
	delete(converted.Metadata, envelope.OriginKey) // it is not for the subscribers of a dead-letter topic
	if s.tail != nil {
		return &broker.Delivery{NewMessage: converted, ID: id}
	}
	s.held.Store(id, true)
	postpone := func(pause time.Duration) {
		s.held.Delete(id)
		s.postponed.Add(entry{id: id, failures: failures + 1, since: e.since, due: time.Now().Add(pause)}, pause)
	}
	return &broker.Delivery{
		NewMessage: converted, ID: id, Failures: failures,
		Acknowledge: func() error {
			err := s.acknowledge(context.WithoutCancel(ctx), id)
			if err != nil {
				postpone(time.Second) // nobody else takes it from a session that is alive
				return err
			}
			s.held.Delete(id)
			s.noteAcknowledged(size)
			return nil
		},
		Postpone: func(pause time.Duration) error {
			if s.postponed.Len() >= maxPostponed {
				return fmt.Errorf("%d events wait for their next attempt", maxPostponed)
			}
			postpone(pause)
			return nil
		},
	}
}
