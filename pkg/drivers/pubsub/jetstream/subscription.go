package jetstream

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// batch is how many events a session reads at a time. A bulk subscription can have more, up to maxBatch.
	batch    = 10
	maxBatch = 1000
	// shortestHeartbeat and longestHeartbeat limit the setting heartbeat. The client wants two in each read of 30 s.
	shortestHeartbeat = time.Second
	longestHeartbeat  = 10 * time.Second
	// standardAckWait is how long a sidecar can be silent before the server sends its events again.
	standardAckWait = 10 * time.Second
	// sharedAckWait is for a consumer that a sidecar of the first release may use, which responds to every 10 s.
	sharedAckWait = 15 * time.Second
	// reservedWait is how long a read keeps the memory for events that do not come, as when another replica has taken them.
	reservedWait = time.Second
	// maxSorted is how many unacknowledged events an ordered subscription puts in order when it begins.
	maxSorted = 2000
	// watchInterval is how often a session looks whether the server's limit blocks its topic, or whether its push consumer exists.
	watchInterval = 5 * time.Second
)

// session reads the events of a topic until the connection breaks.
type session struct {
	*driver
	topic    string
	consumer jetstream.Consumer
	info     *jetstream.ConsumerInfo // at the beginning
	stop     context.CancelFunc
	running  sync.WaitGroup
	batch    int
	// memory counts the fetched events. It is nil without a memory limit.
	memory *eventmemory.Account
	// backlog is how many more events the server had when it last said so.
	backlog atomic.Uint64
	// bandwidth has a token for each byte that rateLimit allows. It is nil without that setting.
	bandwidth *rate.Limiter
	// delivered says that an event has arrived since watch last looked.
	delivered atomic.Bool

	// mu is also held while a response is sent, so that the last one about an event counts.
	mu sync.Mutex
	// held has the events that are not settled, by their number in the stream.
	held map[uint64]jetstream.Msg
	// postponed has, for events that wait at the server, the subject for a response.
	postponed map[uint64]string
}

// newSession creates the consumer, unless it exists.
func (d *driver) newSession(ctx context.Context, req contrib.SubscribeRequest) (s *session, err error) {
	if !d.conn.IsConnected() { // requests would wait for their time-out
		return nil, errDisconnected
	}
	ctx, cancel := d.whileConnected(ctx)
	defer cancel()
	topic := req.Topic
	stream, err := d.streamName(ctx, topic)
	if err != nil {
		return nil, err
	}
	consumer, err := d.pullConsumer(ctx, stream, topic)
	if err != nil {
		return nil, err
	}
	s = &session{driver: d, topic: topic, consumer: consumer, info: consumer.CachedInfo(), held: make(map[uint64]jetstream.Msg), postponed: make(map[uint64]string)}
	s.memory = eventmemory.Of(ctx)
	s.backlog.Store(s.info.NumPending + uint64(s.info.NumAckPending))
	s.batch = min(max(req.BulkSubscribeConfig.MaxMessagesCount, batch), maxBatch)
	if s.info.Config.MaxDeliver > 0 { // the server would count the events that are read ahead
		s.batch = min(max(req.BulkSubscribeConfig.MaxMessagesCount, 1), maxBatch)
	}
	if bits := d.settings.RateLimit; bits > 0 { // the server does the same, but only for push consumers
		s.bandwidth = rate.NewLimiter(rate.Limit(bits)/8, int(d.conn.MaxPayload()))
	}
	d.sessions.Store(s, true)
	// The app can have events for longer than ctx lasts.
	alive, stop := context.WithCancel(context.WithoutCancel(ctx))
	s.stop = stop
	s.running.Go(func() { s.keepInProgress(alive) })
	if s.info.Config.MaxAckPending > 0 {
		s.running.Go(func() { s.watch(alive) })
	}
	return s, nil
}

func (s *session) events(ctx context.Context, ordered bool) iter.Seq2[*broker.Delivery, error] {
	return func(yield func(*broker.Delivery, error) bool) {
		connected, cancel := s.whileConnected(ctx) // the next session finds the events that were on their way
		defer cancel()
		send := func(events iter.Seq[*held]) bool {
			for event := range events {
				s.throttle(connected, len(event.Data))
				if connected.Err() != nil {
					continue
				}
				if !yield(&event.Delivery, nil) {
					return false
				}
			}
			return true
		}
		var err error
		if ordered {
			var left []*held
			left, err = s.unacknowledged(connected)
			if err == nil {
				more := send(slices.Values(left))
				if !more {
					return
				}
			}
		}
		options := []jetstream.FetchOpt{jetstream.FetchContext(connected)}
		if heartbeat := s.settings.Heartbeat; heartbeat > 0 {
			options = append(options, jetstream.FetchHeartbeat(min(max(heartbeat, shortestHeartbeat), longestHeartbeat)))
		}
		for err == nil && connected.Err() == nil {
			var fetched jetstream.MessageBatch
			var events iter.Seq[*held]
			fetched, events, err = s.fetch(connected, options)
			if err != nil {
				break
			}
			more := send(events)
			if !more {
				return
			}
			err = fetched.Error()
		}
		if ctx.Err() == nil {
			yield(nil, cmp.Or(context.Cause(connected), err))
		}
	}
}

// fetch waits until further events fit into memory, and requests them.
func (s *session) fetch(ctx context.Context, options []jetstream.FetchOpt) (jetstream.MessageBatch, iter.Seq[*held], error) {
	// The request stays at the server until it is filled, so only events that are already there can have a reservation.
	stored := int(min(s.backlog.Swap(0), maxBatch))
	count, done, err := s.memory.Reserve(ctx, min(max(stored, s.memory.Window(s.batch)), s.batch))
	if err != nil {
		return nil, nil, err
	}
	fetched, err := s.consumer.Fetch(count, options...)
	if err != nil {
		done()
		return nil, nil, err
	}
	if stored < count {
		done()
	}
	expiry := time.AfterFunc(reservedWait, done)
	return fetched, s.hold(fetched, func() {
		expiry.Stop()
		done()
	}), nil
}

// throttle waits until rateLimit allows an event of the size, or until ctx ends.
func (s *session) throttle(ctx context.Context, size int) {
	if s.bandwidth == nil {
		return
	}
	if pause := s.bandwidth.ReserveN(time.Now(), min(size, s.bandwidth.Burst())).Delay(); pause > 0 {
		backoff.Sleep(ctx, pause)
	}
}

// unacknowledged returns the events that earlier sessions have left, in order, and maybe some new ones. After a
// crash, the server sends these only when their time is up, and meanwhile it would send later ones.
func (s *session) unacknowledged(ctx context.Context) (all []*held, err error) {
	pending := min(s.info.NumAckPending, maxSorted)
	fetch := func(n int) error {
		fetched, err := s.consumer.FetchNoWait(n)
		if err != nil {
			return err
		}
		events := s.hold(fetched, func() {})
		all = slices.AppendSeq(all, events)
		return fetched.Error()
	}
	// After a stop, they are all there. Take no more than one new event, because it would have to wait.
	for n := range pending {
		if err := fetch(1); err != nil {
			return nil, err
		}
		if len(all) == n || all[n].number > s.info.Delivered.Stream {
			backoff.Sleep(ctx, s.info.Config.AckWait+time.Second)
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			err = fetch(pending)
			break
		}
	}
	slices.SortFunc(all, func(a, b *held) int { return cmp.Compare(a.number, b.number) })
	return all, err
}

// held is an event that the session has.
type held struct {
	broker.Delivery
	number uint64
}

// hold takes over events as they arrive, also while the caller is busy with an earlier one. It calls arrived after the last.
func (s *session) hold(fetched jetstream.MessageBatch, arrived func()) iter.Seq[*held] {
	messages := fetched.Messages()
	events := make(chan *held, cap(messages))
	s.running.Go(func() {
		defer close(events)
		defer arrived()
		for m := range messages {
			event := s.take(m)
			if event != nil {
				events <- event
			}
		}
	})
	return func(yield func(*held) bool) {
		for event := range events {
			if !yield(event) {
				return
			}
		}
	}
}

// take returns nil for an event that the session already has.
func (s *session) take(m jetstream.Msg) *held {
	about, err := m.Metadata()
	if err != nil {
		return nil // it is not from a stream
	}
	number := about.Sequence.Stream
	s.delivered.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held[number] != nil {
		return nil
	}
	s.held[number] = m
	s.backlog.Store(about.NumPending)
	s.memory.Arrived(len(m.Data()))
	delete(s.postponed, number)
	settle := func(respond func() error) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.held, number)
		return respond()
	}
	event := &held{number: number, Delivery: broker.Delivery{
		NewMessage: newMessage(m.Subject(), m.Data(), m.Headers()), ID: deliveryID(number, about.Timestamp),
		Acknowledge: func() error { return settle(m.Ack) },
		Postpone: func(pause time.Duration) error {
			return settle(func() error {
				if len(s.postponed) < maxRemembered {
					s.postponed[number] = m.Reply()
				}
				s.warnIfLast(m)
				return m.NakWithDelay(pause)
			})
		},
	}}
	if s.settings.countsDeliveries() {
		event.Failures = int(about.NumDelivered) - 1
	}
	return event
}

// warnIfLast is called for an event that goes back to the server.
func (s *session) warnIfLast(m jetstream.Msg) {
	if about, err := m.Metadata(); err == nil {
		s.warnIfGivenUp(s.info.Config.MaxDeliver, m.Subject(), about.Sequence.Stream, about.NumDelivered)
	}
}

// warnIfGivenUp logs an event that the server will not deliver again. Only the server's advisories would show that.
func (d *driver) warnIfGivenUp(limit int, topic string, number, deliveries uint64) {
	if limit > 0 && deliveries >= uint64(limit) {
		d.log.Warnf("event dropped: the server gives up the event %d of the topic %s after %d deliveries, which is the limit maxDeliver", number, topic, deliveries)
	}
}

func newMessage(subject string, data []byte, header nats.Header) *contrib.NewMessage {
	message := &contrib.NewMessage{Topic: subject, Data: data, Metadata: events.UnpackMetadata(header.Get(events.PackedHeader))}
	message.Metadata[events.TopicKey] = subject
	for _, name := range envelope.ContextHeaders {
		if value := header.Get(name); value != "" {
			message.Metadata[name] = value
		}
	}
	return message
}

func deliveryID(number uint64, stored time.Time) string {
	return strconv.FormatUint(number, 10) + " " + strconv.FormatInt(stored.UnixNano(), 10)
}

// keepInProgress tells the server again and again not to send the held events to anybody else.
func (s *session) keepInProgress(ctx context.Context) {
	for ctx.Err() == nil {
		s.mu.Lock()
		for _, m := range s.held {
			_ = m.InProgress() // without a connection, the next one counts
		}
		s.mu.Unlock()
		backoff.Sleep(ctx, cmp.Or(s.info.Config.AckWait, standardAckWait)/5)
	}
}

// watch says in the log when the server sends no new events, because too many are not acknowledged. It asks
// nothing while the topic is idle.
func (s *session) watch(ctx context.Context) {
	ackFloor := s.info.AckFloor.Stream
	unsettled := s.info.NumAckPending > 0
	for {
		backoff.Sleep(ctx, watchInterval)
		if ctx.Err() != nil {
			return
		}
		delivered := s.delivered.Swap(false)
		unsettled = unsettled || delivered
		if !unsettled {
			continue
		}
		consumer, err := s.js.Consumer(ctx, s.info.Stream, s.info.Name)
		if err != nil {
			continue
		}
		info := consumer.CachedInfo()
		if info.NumAckPending >= info.Config.MaxAckPending && info.NumPending > 0 && info.AckFloor.Stream == ackFloor {
			s.log.Warnf("the topic is blocked: %d events of %s fail or are slow, which is the limit maxAckPending", info.NumAckPending, s.topic)
			backoff.Sleep(ctx, time.Minute)
		}
		ackFloor = info.AckFloor.Stream
		unsettled = info.NumAckPending > 0
	}
}

// end hands the events back that the app has not processed.
func (s *session) end() {
	s.sessions.Delete(s)
	s.stop()
	s.running.Wait()
	for _, number := range slices.Sorted(maps.Keys(s.held)) {
		s.warnIfLast(s.held[number])
		_ = s.held[number].Nak() // or it arrives again after ackWait
	}
	s.flush()
}
