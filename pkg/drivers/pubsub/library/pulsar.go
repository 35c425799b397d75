package library

import (
	"context"
	"time"

	"github.com/apache/pulsar-client-go/pulsar"
	contrib "github.com/dapr/components-contrib/pubsub"
	pulsardriver "github.com/dapr/components-contrib/pubsub/pulsar"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var pulsarClientField = unexported.Declare[pulsar.Client]("client", unexported.MadeBy(pulsardriver.NewPulsar))

// pulsarDelays reports whether the driver reads all metadata about the delay. It knows only these names, in this case,
// and only the durations of Go.
func pulsarDelays(metadata map[string]string) bool {
	for name, value := range metadata {
		var err error
		switch {
		case name == delayedevent.At:
			_, err = time.Parse(time.RFC3339, value)
		case name == delayedevent.After:
			_, err = time.ParseDuration(value)
		case delayedevent.Option(name) != "":
			return false
		}
		if err != nil {
			return false
		}
	}
	return true
}

// pulsarBatcher passes each entry through the driver, which applies the schema and the metadata, but does not let it
// wait for the receipt. The client keeps the order.
type pulsarBatcher struct{ driver contrib.PubSub }

func newPulsarBatcher(driver contrib.PubSub) batcher {
	client := pulsarClientField.Of(driver)
	*client = pulsarClient{*client}
	return pulsarBatcher{driver}
}

func (pulsarBatcher) batchLen(entries []contrib.BulkMessageEntry) int { return len(entries) }

func (b pulsarBatcher) publish(ctx context.Context, req *contrib.BulkPublishRequest, errs []error) {
	var sends []*pulsarSend
	for i, e := range req.Entries {
		send := &pulsarSend{index: i, result: make(chan error, 1)}
		errs[i] = b.driver.Publish(context.WithValue(ctx, pulsarSendKey{}, send), single(req, e))
		if status.Code(errs[i]) == codes.Unavailable { // the driver cannot create the producer
			failAll(errs[i:], errs[i])
			break
		}
		if errs[i] == nil {
			sends = append(sends, send)
		}
	}
	if len(sends) > 0 {
		_ = sends[len(sends)-1].producer.FlushWithCtx(ctx) // each send gets its own error
	}
	for _, send := range sends {
		errs[send.index] = contrib.NewRetriableError(send.wait(ctx))
	}
}

// pulsarSendKey marks a context in which a producer does not wait for the receipt. The value is a *pulsarSend.
type pulsarSendKey struct{}

// pulsarSend is an entry on its way to the broker.
type pulsarSend struct {
	index    int
	producer pulsar.Producer
	result   chan error
}

func (s *pulsarSend) wait(ctx context.Context) error {
	if len(s.result) > 0 { // a receipt counts also after the end of the context
		return <-s.result
	}
	select {
	case err := <-s.result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

type pulsarClient struct{ pulsar.Client }

// CreateProducer implements pulsar.Client. Each event stays a message of its own, as with the driver's Publish: the broker
// would give a whole batch to the consumer of its first key, which breaks the order of a key_shared subscription.
func (c pulsarClient) CreateProducer(options pulsar.ProducerOptions) (pulsar.Producer, error) {
	options.BatchingMaxMessages = 1
	producer, err := c.Client.CreateProducer(options)
	if err != nil {
		return nil, err
	}
	return pulsarProducer{producer}, nil
}

type pulsarProducer struct{ pulsar.Producer }

// Send implements pulsar.Producer.
func (p pulsarProducer) Send(ctx context.Context, m *pulsar.ProducerMessage) (pulsar.MessageID, error) {
	send, ok := ctx.Value(pulsarSendKey{}).(*pulsarSend)
	if !ok {
		return p.Producer.Send(ctx, m)
	}
	send.producer = p.Producer
	p.SendAsync(ctx, m, func(_ pulsar.MessageID, _ *pulsar.ProducerMessage, err error) { send.result <- err })
	return nil, nil
}
