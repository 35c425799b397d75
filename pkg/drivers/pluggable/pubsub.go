package pluggable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/protocol/protofield"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// broker implements contrib.PubSub, contrib.BulkPublisher and broker.Ordered.
type pubSub struct {
	*link
	features []contrib.Feature
}

// NewPubSub returns the driver of a message broker.
func NewPubSub(spec component.Spec, log *slog.Logger) contrib.PubSub {
	return &pubSub{link: newLink(spec, log)}
}

// Init implements contrib.PubSub.
func (b *pubSub) Init(ctx context.Context, m contrib.Metadata) error {
	s, err := b.connect(ctx, func(ctx context.Context, s *session) error {
		if err := s.need("PubSub"); err != nil {
			return err
		}
		_, err := callIn(ctx, s, componentsv1.NewPubSubClient, componentsv1.PubSubClient.Init,
			&componentsv1.PubSubInitRequest{Metadata: &componentsv1.MetadataRequest{Properties: m.Properties}})
		return err
	})
	if err != nil {
		return err
	}
	features, err := featuresOf(ctx, s, componentsv1.NewPubSubClient, componentsv1.PubSubClient.Features)
	for _, f := range features {
		b.features = append(b.features, contrib.Feature(f))
	}
	return err
}

// Behaviour implements broker.Declarer. The protocol does not say what a component does with a failed event.
func (b *pubSub) Behaviour() broker.Behaviour {
	return broker.Behaviour{BatchLen: b.batchLen, Window: maxRunning, WindowReason: fmt.Sprintf(
		"%d events fail or are slow, and a pluggable component may lose one that is handed back; a deadLetterTopic avoids this", maxRunning)}
}

// Features implements contrib.PubSub.
func (b *pubSub) Features() []contrib.Feature { return b.features }

// GetComponentMetadata implements contrib.PubSub. Only the component knows its settings.
func (*pubSub) GetComponentMetadata() metadata.MetadataMap { return nil }

// Publish implements contrib.PubSub.
func (b *pubSub) Publish(ctx context.Context, r *contrib.PublishRequest) error {
	request := &componentsv1.PublishRequest{Data: r.Data, PubsubName: r.PubsubName, Topic: r.Topic, Metadata: r.Metadata}
	if r.ContentType != nil {
		request.ContentType = *r.ContentType
	}
	_, err := call(ctx, b.link, componentsv1.NewPubSubClient, componentsv1.PubSubClient.Publish, request)
	return err
}

// batchLen gives batches only to a component that says that it takes them.
func (b *pubSub) batchLen(entries []contrib.BulkMessageEntry) int {
	if !contrib.FeatureBulkPublish.IsPresent(b.features) {
		return 1
	}
	return len(entries)
}

// BulkPublish implements contrib.BulkPublisher.
func (b *pubSub) BulkPublish(ctx context.Context, r *contrib.BulkPublishRequest) (res contrib.BulkPublishResponse, err error) {
	request := &componentsv1.BulkPublishRequest{PubsubName: r.PubsubName, Topic: r.Topic, Metadata: r.Metadata}
	for _, e := range r.Entries {
		request.Entries = append(request.Entries, &componentsv1.BulkMessageEntry{EntryId: e.EntryId, Event: e.Event, ContentType: e.ContentType, Metadata: e.Metadata})
	}
	response, err := call(ctx, b.link, componentsv1.NewPubSubClient, componentsv1.PubSubClient.BulkPublish, request)
	for _, f := range response.GetFailedEntries() {
		cause := errors.New(cmp.Or(f.GetError(), "the component has refused the event, and gives no reason"))
		res.FailedEntries = append(res.FailedEntries, contrib.BulkPublishResponseFailedEntry{EntryId: f.GetEntryId(), Error: cause})
		err = cmp.Or(err, cause)
	}
	return res, err
}

// Subscribe implements contrib.PubSub.
func (b *pubSub) Subscribe(ctx context.Context, r contrib.SubscribeRequest, handler contrib.Handler) error {
	return receive(ctx, b.link, pull(r.Topic, r.Metadata), func(streamCtx context.Context, m *componentsv1.PullMessagesResponse) *componentsv1.PullMessagesRequest {
		err := handler(streamCtx, message(m))
		if handedBack(ctx, err) {
			return nil
		}
		done := &componentsv1.PullMessagesRequest{AckMessageId: m.GetId()}
		if err != nil {
			done.AckError = &componentsv1.AckMessageError{Message: err.Error()}
		}
		return done
	})
}

// Events implements broker.Ordered. Their order is the one in which the component sends them.
func (b *pubSub) Events(ctx context.Context, topic string) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	s, err := openStream(ctx, b.link, pull(topic, nil))
	if err != nil {
		return nil, nil, err
	}
	return func(yield func(*broker.Delivery, error) bool) {
		for {
			select {
			case <-ctx.Done():
				return
			case m, more := <-s.received:
				if !more {
					yield(nil, s.err)
					return
				}
				acknowledge := func() error { return s.acknowledge(&componentsv1.PullMessagesRequest{AckMessageId: m.GetId()}) }
				if !yield(&broker.Delivery{NewMessage: message(m), Acknowledge: acknowledge}, nil) {
					return
				}
			}
		}
	}, s.end, nil
}

// pull subscribes to a topic.
func pull(topic string, metadata map[string]string) starter[componentsv1.PullMessagesRequest, componentsv1.PullMessagesResponse] {
	return func(ctx context.Context, s *session) (bidi[componentsv1.PullMessagesRequest, componentsv1.PullMessagesResponse], error) {
		stream, err := componentsv1.NewPubSubClient(s).PullMessages(ctx)
		if err != nil {
			return nil, err
		}
		return stream, stream.Send(&componentsv1.PullMessagesRequest{Topic: &componentsv1.Topic{Name: topic, Metadata: metadata}})
	}
}

func message(m *componentsv1.PullMessagesResponse) *contrib.NewMessage {
	return &contrib.NewMessage{Data: m.GetData(), Topic: m.GetTopicName(), Metadata: m.GetMetadata(), ContentType: protofield.Optional(m.GetContentType())}
}
