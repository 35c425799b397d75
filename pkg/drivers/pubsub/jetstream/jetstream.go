// Package jetstream is the driver of pubsub.jetstream, for NATS servers.
//
// The driver of the component library gives an app all old events again after each start, or has a
// durable consumer, which works with one topic only. That driver takes up to 1000 events at a time from the
// server, which sends them again if the app is slow. After two minutes without the server, it never connects
// again. This driver adds a durable consumer for each topic, and takes an event when the app is ready for it.
package jetstream

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	library "github.com/dapr/components-contrib/pubsub/jetstream"
	"github.com/dapr/kit/logger"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/client/natsconn"
	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// driver has one connection, for publishing and for all subscriptions.
type driver struct {
	log      logger.Logger
	settings settings
	// app is the consumerID.
	app  string
	conn *nats.Conn
	js   jetstream.JetStream
	// isLocal says that the server is the local broker, and isTemporary that the consumerID ends with this sidecar.
	isLocal, isTemporary bool
	// sessions has each running *session as a key.
	sessions sync.Map
	// consumers has a consumerRef for each topic that Unsettled was asked about.
	consumers sync.Map
	// publishing has the *context.CancelCauseFunc of each running publication as a key.
	publishing sync.Map

	mu sync.Mutex
	// connection ends when the current connection breaks.
	connection       context.Context //nolint:containedctx // see above
	cancelConnection context.CancelFunc
}

// New returns the driver.
func New(l logger.Logger) contrib.PubSub { return &driver{log: l} }

// Init connects to the server.
func (d *driver) Init(ctx context.Context, m contrib.Metadata) (err error) {
	d.app = broker.Setting(m.Properties, contrib.RuntimeConsumerIDKey)
	d.settings, err = decode(m.Properties)
	if err != nil {
		return err
	}
	if s := &d.settings; !s.isForPull() && s.MaxDeliver > 0 && s.MaxAckPending != 1 && s.mode() != contrib.Parallel {
		d.log.Warn("maxDeliver also counts the events that the server has pushed and the app has not seen yet: set maxAckPending to 1, or remove durableName and queueGroupName")
	}
	d.connection, d.cancelConnection = context.WithCancel(context.Background())
	d.conn, err = natsconn.Connect(ctx, d.settings.NatsURL, d.disconnected, d.settings.identity()...)
	if err != nil {
		return err
	}
	d.isLocal = d.conn.ConnectedServerName() == localbroker.ServerName
	d.isTemporary = broker.HasTemporaryConsumer(ctx)
	d.js, err = d.settings.jetStream(d.conn)
	if err == nil {
		err = d.watchLocalBroker()
	}
	if err != nil {
		d.conn.Close()
	}
	return err
}

func (d *driver) disconnected() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cancelConnection()
	d.connection, d.cancelConnection = context.WithCancel(context.Background())
}

var errDisconnected = errors.New("the connection to the NATS server is lost")

// whileConnected returns a context that ends with errDisconnected when the connection breaks. What was on its
// way will not arrive then.
func (d *driver) whileConnected(ctx context.Context) (context.Context, func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(d.connection, func() { cancel(errDisconnected) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// Features implements contrib.PubSub.
func (d *driver) Features() []contrib.Feature { return nil }

// GetComponentMetadata returns the names of the settings.
func (d *driver) GetComponentMetadata() metadata.MetadataMap {
	return library.NewJetStream(d.log).(interface{ GetComponentMetadata() metadata.MetadataMap }).GetComponentMetadata()
}

// Behaviour implements broker.Declarer.
func (d *driver) Behaviour() broker.Behaviour {
	s := &d.settings
	b := broker.Behaviour{Redelivery: broker.Counted, IgnoresKnownIDs: true, KeepsOrder: true, Parallel: batch, CheckTopic: s.checkTopic, Matches: topicapi.Matches}
	b.ReportsWildcard = true
	b.Broadcast = func(req contrib.SubscribeRequest) broker.Tail { return &tail{driver: d, req: req} }
	b.CheckMetadata = func(metadata map[string]string) error {
		_, err := pack(metadata)
		return err
	}
	b.MaxSize = func() int { return int(d.conn.MaxPayload()) }
	b.Durable = s.isForPull() && s.AckPolicy != "none" && s.MaxDeliver <= 0
	b.NoReadAhead = s.isForPull() && s.MaxDeliver > 0
	switch s.mode() {
	case "":
		b.SerialInternal = true
	case contrib.Single:
		b.Parallel = 1
		b.ParallelSetting = contrib.ConcurrencyKey
	case contrib.Parallel:
		b.Parallel = 100
	}
	switch {
	case !s.isForPull():
		b.Redelivery = broker.Uncounted
		if s.mode() != contrib.Parallel {
			b.Window = 1
			b.WindowReason = namedConsumer
		}
	case s.AckPolicy == "none":
		b.Redelivery = broker.Never
	case s.AckPolicy == "all":
		b.Redelivery = broker.Never
		b.Window = 1
		b.WindowReason = "with the ackPolicy all, a later event would acknowledge a slow or failed one"
	case !s.countsDeliveries():
		b.Redelivery = broker.Uncounted
	}
	if b.Window == 0 && s.isForPull() && s.AckPolicy != "none" && s.MaxAckPending > 0 {
		b.Window = s.MaxAckPending
		b.WindowReason = fmt.Sprintf("%d events fail or are slow, which is the limit maxAckPending", s.MaxAckPending)
	}
	return b
}

const namedConsumer = "a consumer with a durableName or a queueGroupName gets one event at a time; remove these settings, or set concurrencyMode to parallel"

func hash(parts ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return fmt.Sprintf("%x", sum[:16])
}

// Receive implements broker.Receiver.
func (d *driver) Receive(ctx context.Context, req contrib.SubscribeRequest, ordered bool) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	if d.settings.isForPull() {
		s, err := d.newSession(ctx, req)
		if err != nil {
			return nil, nil, err
		}
		return s.events(ctx, ordered), s.end, nil
	}
	var endPush func()
	events, unsubscribe, err := broker.Pull(ctx, func(ctx context.Context, handler contrib.Handler) (err error) {
		endPush, err = d.subscribeToPush(ctx, req.Topic, ordered, handler)
		return err
	})
	return events, func() {
		unsubscribe()
		endPush()
	}, err
}

// streamName returns the name of the stream that has a topic.
func (d *driver) streamName(ctx context.Context, topic string) (string, error) {
	if d.settings.StreamName != "" {
		return d.settings.StreamName, nil
	}
	name, err := d.js.StreamNameBySubject(ctx, topic)
	if err != nil {
		return "", fmt.Errorf("find the stream of the topic %s: %w", topic, err)
	}
	return name, nil
}

// flush sends the last responses about events, before the connection is closed.
func (d *driver) flush() {
	if d.conn.IsConnected() {
		_ = d.conn.FlushTimeout(time.Second) // otherwise these events arrive again
	}
}

// Close closes the connection.
func (d *driver) Close() error {
	if d.conn != nil {
		d.conn.Close()
	}
	return nil
}
