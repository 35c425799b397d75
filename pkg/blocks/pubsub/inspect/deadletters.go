package inspect

import (
	"cmp"
	"context"
	"maps"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delivery"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

const (
	// maxScanned limits how many stored events are read from the broker for one page of results or one count.
	maxScanned = 10_000
	// recountAfter is how long a cached count of dead letters is updated by reading only the new ones. After that time
	// the count starts from scratch, because the broker may have removed old dead letters.
	recountAfter = time.Minute
)

// DeadLetters reads, counts and replays the dead letters of a running subscription. A value serves one API request.
type DeadLetters struct {
	consumer  *delivery.Consumer
	broker    *broker.Broker
	topic     string
	inspector broker.Inspector
	s         *subscription.Subscription
	replayed  *replayRecord
}

// deadLetterEvent is a stored dead letter, converted back into the event that the app failed to process.
type deadLetterEvent struct {
	*envelope.CloudEvent
	stored *broker.Stored
	origin topicapi.Origin
	// traceParent identifies the trace span of the failed delivery that made the event a dead letter.
	traceParent string
}

// OpenDeadLetters gives access to a subscription's dead letters, and loads from the broker which of them were already
// replayed or discarded. It fails if the component's scopes do not let the app read the dead-letter topic.
func OpenDeadLetters(ctx context.Context, c *delivery.Consumer, in broker.Inspector) (*DeadLetters, error) {
	d := &DeadLetters{consumer: c, broker: c.Broker(), topic: c.Topic(), inspector: in, s: c.Subscription()}
	if !c.Broker().MayRead(d.s.DeadLetterTopic) {
		return nil, d.broker.Forbidden(d.s.DeadLetterTopic)
	}
	note, err := in.Note(ctx, d.deadLetterTopic(), d.noteName())
	if err != nil {
		return nil, err
	}
	d.replayed, err = parseReplayRecord(note)
	return d, err
}

func (d *DeadLetters) deadLetterTopic() string { return d.broker.Prefix + d.s.DeadLetterTopic }

func (d *DeadLetters) noteName() string { return d.broker.ConsumerID + "||" + d.topic }

// scan calls visit with each of the subscription's dead letters after a position, and skips those that were replayed or
// discarded. The scan stops when visit returns false, or after maxScanned events. reached is the last position that was
// read, and more says that further dead letters may follow it.
func (d *DeadLetters) scan(ctx context.Context, after broker.Position, visit func(*deadLetterEvent) bool) (reached broker.Position, more bool, err error) {
	scanned := 0
	for {
		inSpan := false
		for stored, err := range d.inspector.Stored(ctx, d.deadLetterTopic(), after) {
			if err != nil {
				return after, false, err
			}
			after, inSpan = d.replayed.spanEnd(stored.Position)
			if inSpan {
				break // skip the whole range of replayed events, by starting a new read at its end
			}
			l, err := d.decode(stored)
			if err != nil {
				return after, false, err
			}
			scanned++
			wantsMore := true
			if l != nil {
				wantsMore = visit(l)
			}
			if !wantsMore || scanned == maxScanned {
				return after, true, nil
			}
		}
		if !inSpan {
			return after, false, nil
		}
	}
}

// decode restores the event that the app has failed. Subscriptions can share a dead-letter topic, so decode returns nil
// for a dead letter that is known to come from another subscription.
func (d *DeadLetters) decode(stored *broker.Stored) (*deadLetterEvent, error) {
	br := d.broker
	o := envelope.OriginOf(stored.Metadata)
	if o == nil {
		// Dead letters from Dapr or from before origins do not record in which subscription they failed. Such a dead
		// letter counts as this subscription's, unless its CloudEvent names a topic outside the subscription.
		published := envelope.FieldOf(stored.Data, contrib.TopicField)
		if published != "" && !d.consumer.SubscribesTo(published) {
			return nil, nil
		}
		o = &envelope.Origin{Consumer: br.ConsumerID, Subscribed: d.topic, Topic: published}
	}
	topic := cmp.Or(o.Topic, d.topic)
	if o.Consumer != br.ConsumerID || o.Subscribed != d.topic || !br.Scopes.MayReceive(topic, br.Matches) {
		return nil, nil
	}
	m := *stored.NewMessage
	m.Topic = br.Prefix + topic
	m.Metadata = maps.Clone(m.Metadata)
	delete(m.Metadata, envelope.OriginKey)
	// To get past the broker's deduplication, the sidecar appended "-" and the dead-letter topic to the event's ID. The
	// suffix is removed here, so that the app sees the original ID.
	if br.IgnoresKnownIDs && !d.s.Raw {
		changedID := envelope.FieldOf(m.Data, contrib.IDField)
		if id, ok := strings.CutSuffix(changedID, "-"+d.s.DeadLetterTopic); ok {
			m.Data = envelope.WithID(m.Data, id)
		}
	}
	e, err := envelope.Parse(&m, cmp.Or(o.Delivery, stored.ID), br.Name, topic, d.s.Raw)
	if err != nil {
		return nil, err
	}
	e.Wildcard = d.consumer.ReportedWildcard(topic)
	return &deadLetterEvent{e, stored, o.Describe(), o.TraceParent}, nil
}

// count counts the subscription's dead letters. It resumes from a recent cached count, so a dashboard that polls reads
// only the new dead letters.
func (d *DeadLetters) count(ctx context.Context) (topicapi.Count, error) {
	t := delivery.DeadLetterCount{Key: d.s.DeadLetterTopic + " " + d.replayed.note(), Begun: time.Now()}
	if old := d.consumer.LastCount.Load(); old != nil && old.Key == t.Key && time.Since(old.Begun) < recountAfter {
		t = *old
	}
	var err error
	t.Scanned, t.AtLeast, err = d.scan(ctx, t.Scanned, func(l *deadLetterEvent) bool {
		t.Events++
		if t.Events == 1 {
			t.Oldest = l.stored.Time
		}
		return true
	})
	if err == nil {
		d.consumer.LastCount.Store(&t)
	}
	return t.Count, err
}

// Peek fills the page with the subscription's dead letters after a position, without consuming them.
func (d *DeadLetters) Peek(ctx context.Context, after broker.Position, p *Pager) error {
	reached, more, err := d.scan(ctx, after, func(l *deadLetterEvent) bool {
		e := describeEvent(l.CloudEvent, l.stored, l.traceParent)
		e.Origin = &l.origin
		return p.add(e)
	})
	if more && p.Next == "" {
		p.Next = reached.String()
	}
	return err
}
