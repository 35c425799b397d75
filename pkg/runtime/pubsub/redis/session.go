package redis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/google/uuid"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/delay"
	"github.com/hyperdapr/dapr/pkg/runtime/redisclient"
)

// maxPostponed is how many failed events a session remembers. It keeps only their IDs.
const maxPostponed = 1_000_000

// session reads the events of a topic. It is a consumer of its own in the app's group, so Redis knows which
// events it has: those that the block has got, and those that wait for their next attempt.
type session struct {
	*driver
	client *redisclient.Client
	// conn is the server that has the stream.
	conn               *redis.Client
	topic, group, name string
	batch              int64         // how many events it reads at a time
	wait               time.Duration // for new events

	postponed *delay.Queue[entry]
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
}

// Receive implements pubsub.Receiver.
func (d *driver) Receive(ctx context.Context, req contrib.SubscribeRequest, ordered bool) (events iter.Seq2[*pubsub.Delivery, error], end func(), err error) {
	s, err := d.newSession(ctx, req.Topic)
	if err != nil {
		return nil, nil, err
	}
	// The session must look alive as long as the app has its events, which can be longer than ctx.
	alive, stopHeartbeat := context.WithCancel(context.WithoutCancel(ctx))
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	deliveries := make(chan *pubsub.Delivery)
	failed := make(chan error, 1)
	repeat := func(ctx context.Context, step func(context.Context) error) {
		running.Go(func() {
			var err error
			for err == nil && ctx.Err() == nil {
				err = step(ctx)
			}
			if ctx.Err() == nil {
				select {
				case failed <- fmt.Errorf("read the stream %s: %w", s.topic, err):
				default:
				}
			}
		})
	}
	send := func(ctx context.Context, all []*pubsub.Delivery, err error) error {
		for _, event := range all {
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
		return send(ctx, all, err)
	}
	repeat(alive, s.heartbeat)
	catchUp := sync.OnceValue(func() error {
		err := s.reclaimAtStart(ctx, ordered)
		for ordered && err == nil && s.postponed.Len() > 0 {
			err = again(ctx)
		}
		return err
	})
	for _, step := range []func(context.Context) error{again, s.reclaimLater, func(ctx context.Context) error {
		all, err := s.readNew(ctx)
		return send(ctx, all, err)
	}} {
		repeat(ctx, func(ctx context.Context) error {
			if err := catchUp(); err != nil {
				return err
			}
			return step(ctx)
		})
	}
	return pubsub.Channel(ctx, deliveries, failed), func() {
		stop()
		stopHeartbeat()
		running.Wait()
		s.end(context.WithoutCancel(ctx))
	}, nil
}

func (d *driver) newSession(ctx context.Context, topic string) (*session, error) {
	err := d.PubSub.(interface {
		CreateConsumerGroup(ctx context.Context, stream string) error
	}).CreateConsumerGroup(ctx, topic)
	if err != nil {
		return nil, err
	}
	// If an answer is lost, Redis does not send its events again to the next read of new ones. So the
	// client must not repeat a read, but report the error, and the caller begins again.
	properties := pubsub.WithDefaults(d.metadata.Properties, map[string]string{"readTimeout": "5s"})
	pubsub.Replace(properties, "redisMaxRetries", "-1")
	client, err := redisclient.ForStore(ctx, properties)
	if err != nil {
		return nil, err
	}
	conn, err := client.Primary(ctx, topic) // the client of a whole cluster repeats commands with any setting
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	settings := &client.Settings
	s := &session{
		driver: d, client: client, conn: conn, topic: topic, group: settings.ConsumerID, name: settings.ConsumerID + "-" + uuid.NewString(),
		batch: int64(max(settings.QueueDepth, 1)), wait: 250 * time.Millisecond, postponed: delay.New[entry](),
	}
	if limit := time.Duration(settings.ReadTimeout); limit > 0 {
		s.wait = min(s.wait, limit/2)
	}
	return s, nil
}

// readNew returns events that Redis has not delivered to any instance, or none if there are none for a while.
func (s *session) readNew(ctx context.Context) (all []*pubsub.Delivery, err error) {
	// The read must be over before end looks for the events of the session.
	streams, err := s.conn.XReadGroup(context.WithoutCancel(ctx), &redis.XReadGroupArgs{
		Group: s.group, Consumer: s.name, Streams: []string{s.topic, ">"}, Count: s.batch, Block: s.wait,
	}).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	for _, stream := range streams {
		for _, m := range stream.Messages {
			event := s.hold(ctx, m, entry{id: m.ID, since: time.Now()})
			all = append(all, event)
		}
	}
	return all, nil
}

// readPostponed waits for the next event that is due. It returns none if that was deleted from the stream,
// or is offered to all instances.
func (s *session) readPostponed(ctx context.Context) ([]*pubsub.Delivery, error) {
	e, ok := s.postponed.Next(ctx)
	if !ok {
		return nil, ctx.Err()
	}
	if e.failures > 0 && time.Since(e.since) > s.lease(s.name) { // the app of another instance may not fail
		s.heartbeating.Lock()
		defer s.heartbeating.Unlock()
		_, err := s.claim(ctx, s.group, 0, []string{e.id}, s.releaseOptions(e.failures)...)
		return nil, err
	}
	messages, err := s.conn.XClaim(ctx, &redis.XClaimArgs{Stream: s.topic, Group: s.group, Consumer: s.name, Messages: []string{e.id}}).Result()
	switch {
	case err != nil && !errors.Is(err, redis.Nil):
		return nil, err
	case len(messages) == 0 || messages[0].Values == nil:
		return nil, s.conn.XAck(ctx, s.topic, s.group, e.id).Err()
	}
	return []*pubsub.Delivery{s.hold(ctx, messages[0], e)}, nil
}

// message converts what the library's driver has published.
func message(topic string, m redis.XMessage) *contrib.NewMessage {
	data, _ := m.Values["data"].(string)
	converted := &contrib.NewMessage{Topic: topic, Data: []byte(data)}
	if text, ok := m.Values["metadata"].(string); ok {
		_ = json.Unmarshal([]byte(text), &converted.Metadata) // as in the library's driver, an event needs no metadata
	}
	return converted
}

func (s *session) hold(ctx context.Context, m redis.XMessage, e entry) *pubsub.Delivery {
	id := e.id
	failures := e.failures
	s.held.Store(id, true)
	converted := message(s.topic, m)
	delete(converted.Metadata, pubsub.OriginKey) // it is not for the subscribers of a dead-letter topic
	postpone := func(pause time.Duration) {
		s.held.Delete(id)
		s.postponed.Add(entry{id, failures + 1, e.since}, pause)
	}
	return &pubsub.Delivery{
		NewMessage: converted, ID: id, Failures: failures,
		Acknowledge: func() error {
			err := s.conn.XAck(context.WithoutCancel(ctx), s.topic, s.group, id).Err()
			if err != nil {
				postpone(time.Second) // nobody else takes it from a session that is alive
				return err
			}
			s.held.Delete(id)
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
