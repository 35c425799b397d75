package jetstream

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// maxRemembered is how many postponed events a session can name, which the server does not do.
const maxRemembered = 100_000

var _ broker.Inspector = (*driver)(nil)

// stream returns the stream that has a topic.
func (d *driver) stream(ctx context.Context, topic string) (s jetstream.Stream, err error) {
	if !d.conn.IsConnected() { // requests would wait for their time-out
		return nil, errDisconnected
	}
	name, err := d.streamName(ctx, topic)
	if err != nil {
		return nil, err
	}
	return d.js.Stream(ctx, name)
}

// Subscribers implements broker.Inspector.
func (d *driver) Subscribers(ctx context.Context, topic string) (all []broker.Subscriber, err error) {
	if !d.conn.IsConnected() {
		return nil, errDisconnected
	}
	names := []string{d.settings.StreamName}
	if names[0] == "" {
		list := d.js.StreamNames(ctx)
		names = nil
		for name := range list.Name() {
			names = append(names, name)
		}
		if err := list.Err(); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		stream, err := d.js.Stream(ctx, name)
		if err != nil {
			return nil, err
		}
		list := stream.ListConsumers(ctx)
		for info := range list.Info() {
			app := appOf(&info.Config)
			wanted := topic == "" || topic == info.Config.FilterSubject
			if app != "" && wanted {
				all = append(all, broker.Subscriber{Topic: info.Config.FilterSubject, Consumer: app})
			}
		}
		if err := list.Err(); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// appOf returns the consumerID of a consumer, or "" if it is not known to be that of a sidecar. Older sidecars
// write no description.
func appOf(c *jetstream.ConsumerConfig) string {
	readable, _, _ := strings.Cut(c.Durable, "_")
	escaped, _, _ := strings.Cut(c.Durable, ":")
	first, _ := url.PathUnescape(strings.ReplaceAll(escaped, "=", "%"))
	for _, app := range []string{c.Description, readable, first} {
		if app == "" {
			continue
		}
		if c.Durable == consumerName(app, c.FilterSubject) || c.Durable == firstConsumerName(app, c.FilterSubject) {
			return app
		}
	}
	return ""
}

// subscriber returns the consumer of a subscriber, with its current numbers.
func (d *driver) subscriber(ctx context.Context, s broker.Subscriber) (jetstream.Stream, jetstream.Consumer, error) {
	if s.Consumer == d.app && !d.settings.isForPull() {
		return nil, nil, errors.New("the events of a consumer with a durableName or a queueGroupName cannot be shown or purged; remove these settings, or use the tools of NATS")
	}
	stream, err := d.stream(ctx, s.Topic)
	if err != nil {
		return nil, nil, err
	}
	name, _, err := d.findConsumer(ctx, stream.CachedInfo().Config.Name, s.Consumer, s.Topic)
	if err != nil {
		return nil, nil, err
	}
	consumer, err := stream.Consumer(ctx, name)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		err = fmt.Errorf("%s has not subscribed to the topic %s yet", s.Consumer, s.Topic)
	}
	return stream, consumer, err
}

// Backlog implements broker.Inspector.
func (d *driver) Backlog(ctx context.Context, s broker.Subscriber) (topicapi.Count, error) {
	stream, consumer, err := d.subscriber(ctx, s)
	if err != nil {
		return topicapi.Count{}, err
	}
	info := consumer.CachedInfo()
	count := topicapi.Count{Events: int64(info.NumPending) + int64(info.NumAckPending)}
	if count.Events > 0 {
		var first *broker.Stored
		first, err = next(ctx, stream, s.Topic, ackFloor(info))
		if first != nil {
			count.Oldest = first.Time
		}
	}
	return count, err
}

// ackFloor returns the number up to which all events are acknowledged.
func ackFloor(info *jetstream.ConsumerInfo) uint64 {
	if info.NumAckPending == 0 {
		return info.Delivered.Stream
	}
	return info.AckFloor.Stream
}

// next returns the first event of a topic after a number, or nil.
func next(ctx context.Context, stream jetstream.Stream, topic string, after uint64) (*broker.Stored, error) {
	m, err := stream.GetMsg(ctx, after+1, jetstream.WithGetMsgSubject(topic))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	message := newMessage(m.Subject, m.Data, m.Header)
	if origin := m.Header.Get(envelope.OriginKey); origin != "" {
		message.Metadata[envelope.OriginKey] = origin
	}
	return &broker.Stored{
		Delivery: broker.Delivery{NewMessage: message, ID: deliveryID(m.Sequence, m.Time)}, Position: broker.Position{Major: m.Sequence}, Time: m.Time.UTC(),
	}, nil
}

// Stored implements broker.Inspector.
func (d *driver) Stored(ctx context.Context, topic string, after broker.Position) iter.Seq2[*broker.Stored, error] {
	return func(yield func(*broker.Stored, error) bool) {
		stream, err := d.stream(ctx, topic)
		for err == nil {
			var e *broker.Stored
			e, err = next(ctx, stream, topic, after.Major)
			if err != nil {
				break
			}
			if e == nil {
				return
			}
			if !yield(e, nil) {
				return
			}
			after = e.Position
		}
		yield(nil, err)
	}
}

// Waiting implements broker.Inspector. Of the delivered events, the server says only how many are not acknowledged,
// and which is the first. The others are known if this sidecar has had them all.
func (d *driver) Waiting(ctx context.Context, s broker.Subscriber, after broker.Position) iter.Seq2[*broker.Stored, error] {
	return func(yield func(*broker.Stored, error) bool) {
		stream, consumer, err := d.subscriber(ctx, s)
		if err != nil {
			yield(nil, err)
			return
		}
		info := consumer.CachedInfo()
		done := ackFloor(info)
		delivered := info.Delivered.Stream
		known := slices.DeleteFunc(slices.Sorted(maps.Keys(d.unsettled(s))), func(n uint64) bool { return n <= done || n > delivered })
		first, err := next(ctx, stream, s.Topic, done)
		if first != nil && first.Position.Major <= delivered && !slices.Contains(known, first.Position.Major) {
			known = slices.Insert(known, 0, first.Position.Major)
		}
		for at := max(after.Major, done); err == nil; {
			if i, _ := slices.BinarySearch(known, at+1); len(known) == info.NumAckPending && i < len(known) {
				at = known[i] - 1
			} else if len(known) == info.NumAckPending {
				at = max(at, delivered)
			}
			var e *broker.Stored
			e, err = next(ctx, stream, s.Topic, at)
			if err != nil {
				break
			}
			if e == nil {
				return
			}
			at = e.Position.Major
			_, sure := slices.BinarySearch(known, at)
			e.MaybeDone = !sure && at <= delivered
			if !yield(e, nil) {
				return
			}
		}
		yield(nil, err)
	}
}

// unsettled returns, by number, the subjects for responses about the events that this sidecar has or has postponed.
func (d *driver) unsettled(of broker.Subscriber) map[uint64]string {
	all := make(map[uint64]string)
	for key := range d.sessions.Range {
		if s := key.(*session); s.topic == of.Topic && d.app == of.Consumer {
			s.mu.Lock()
			maps.Copy(all, s.postponed)
			for number, m := range s.held {
				all[number] = m.Reply()
			}
			s.mu.Unlock()
		}
	}
	return all
}

// Purge implements broker.Inspector.
func (d *driver) Purge(ctx context.Context, topic string) error {
	s := broker.Subscriber{Topic: topic, Consumer: d.app}
	stream, consumer, err := d.subscriber(ctx, s)
	if err != nil {
		return err
	}
	last := stream.CachedInfo().State.LastSeq
	if _, err := stream.ResetConsumerToSequence(ctx, consumer.CachedInfo().Name, last+1); err == nil {
		return nil
	}
	// Servers before 2.14 cannot reset a consumer, and none can with the deliverPolicy new or last.
	for more := true; more; {
		more, err = drain(ctx, consumer, last)
		if err != nil {
			return err
		}
	}
	for number, subject := range d.unsettled(s) {
		if number <= last {
			if _, err := d.conn.RequestWithContext(ctx, subject, []byte("+ACK")); err != nil {
				return err
			}
		}
	}
	info, err := consumer.Info(ctx)
	if err != nil {
		return err
	}
	left, err := next(ctx, stream, topic, ackFloor(info))
	if left != nil && left.Position.Major <= last {
		return errors.New("some events are left, because another instance has them or they wait for a retry, and this server cannot reset the consumer: purge again, with one instance of the app")
	}
	return err
}

// Unsubscribe implements broker.Inspector.
func (d *driver) Unsubscribe(ctx context.Context, s broker.Subscriber) error {
	stream, consumer, err := d.subscriber(ctx, s)
	if err != nil {
		return err
	}
	return stream.DeleteConsumer(ctx, consumer.CachedInfo().Name)
}

// drain acknowledges some of the events up to the last, and reports whether there can be more.
func drain(ctx context.Context, consumer jetstream.Consumer, last uint64) (more bool, err error) {
	fetched, err := consumer.FetchNoWait(10 * batch)
	if err != nil {
		return false, err
	}
	for m := range fetched.Messages() {
		about, failed := m.Metadata()
		more = failed == nil && about.Sequence.Stream <= last
		if more {
			failed = m.DoubleAck(ctx)
		} else if failed == nil {
			failed = m.Nak()
		}
		if err == nil {
			err = failed
		}
	}
	return more, errors.Join(err, fetched.Error())
}

// A note is the metadata of a consumer that matches no event, because a stream has no other place for it that
// subscribers do not see.
const noteField = "note"

func noteConsumer(topic, name string) string { return "replayed_" + hash(topic, name) }

// Note implements broker.Inspector.
func (d *driver) Note(ctx context.Context, topic, name string) (string, error) {
	stream, err := d.stream(ctx, topic)
	if err != nil {
		return "", err
	}
	consumer, err := stream.Consumer(ctx, noteConsumer(topic, name))
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return consumer.CachedInfo().Config.Metadata[noteField], nil
}

// SetNote implements broker.Inspector.
func (d *driver) SetNote(ctx context.Context, topic, name, text string) error {
	stream, err := d.stream(ctx, topic)
	if err != nil {
		return err
	}
	durable := noteConsumer(topic, name)
	consumer, err := stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
		Durable: durable, FilterSubject: "_NOTE." + durable, Metadata: map[string]string{noteField: text},
	})
	if err == nil && consumer.CachedInfo().Config.Metadata[noteField] != text {
		err = errors.New("the server has not stored it")
	}
	if err != nil {
		return fmt.Errorf("write the consumer %s, which needs NATS 2.10: %w", durable, err)
	}
	return nil
}
