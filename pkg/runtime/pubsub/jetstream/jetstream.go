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
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	library "github.com/dapr/components-contrib/pubsub/jetstream"
	"github.com/dapr/kit/logger"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
)

// driver has the consumers of this package, unless the settings are for those of the library.
type driver struct {
	log      logger.Logger
	metadata contrib.Metadata
	settings settings
	// app is the consumerID.
	app  string
	conn *nats.Conn
	js   jetstream.JetStream
	// sessions has each running *session as a key.
	sessions sync.Map
	// consumers has a consumerRef for each topic that Unsettled was asked about.
	consumers sync.Map

	mu sync.Mutex
	// connection ends when the current connection breaks.
	connection       context.Context //nolint:containedctx // see above
	cancelConnection context.CancelFunc
}

// New returns the driver.
func New(l logger.Logger) contrib.PubSub { return &driver{log: l} }

// Init connects to the server.
func (d *driver) Init(_ context.Context, m contrib.Metadata) (err error) {
	d.metadata = m
	d.app = pubsub.Setting(m.Properties, contrib.RuntimeConsumerIDKey)
	d.settings, err = decode(m.Properties)
	if err != nil {
		return err
	}
	d.connection, d.cancelConnection = context.WithCancel(context.Background())
	d.conn, err = d.settings.connect(d.disconnected)
	if err != nil {
		return err
	}
	d.js, err = d.settings.jetStream(d.conn)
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

// Behaviour implements pubsub.Declarer.
func (d *driver) Behaviour() pubsub.Behaviour {
	s := &d.settings
	b := pubsub.Behaviour{Redelivery: pubsub.Counted, IgnoresKnownIDs: true, KeepsOrder: true, Parallel: batch, CheckTopic: s.checkTopic, Matches: matches}
	b.Durable = s.isForPull() && s.AckPolicy != "none" && s.MaxDeliver <= 0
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
		b.Redelivery = pubsub.Uncounted
		if s.mode() != contrib.Parallel {
			b.Window = 1
			b.WindowReason = namedConsumer
		}
	case s.AckPolicy == "none":
		b.Redelivery = pubsub.Never
	case s.AckPolicy == "all":
		b.Redelivery = pubsub.Never
		b.Window = 1
		b.WindowReason = "with the ackPolicy all, a later event would acknowledge a slow or failed one"
	case !s.countsDeliveries():
		b.Redelivery = pubsub.Uncounted
	}
	if b.Window == 0 && s.isForPull() && s.AckPolicy != "none" && s.MaxAckPending > 0 {
		b.Window = s.MaxAckPending
		b.WindowReason = fmt.Sprintf("%d events fail or are slow, which is the limit maxAckPending", s.MaxAckPending)
	}
	return b
}

const namedConsumer = "a consumer with a durableName or a queueGroupName gets one event at a time; remove these settings, or set concurrencyMode to parallel"

// Publish returns when the server has the event. The server drops a CloudEvent if the topic had one with the
// same source and ID in the last minutes.
func (d *driver) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	var event struct{ ID, Source, SpecVersion string }
	var options []jetstream.PublishOpt
	err := json.Unmarshal(req.Data, &event)
	if err == nil && event.ID != "" && event.SpecVersion != "" {
		// The topics of a stream share their IDs, and a header cannot have all characters.
		parts := []string{req.Topic, event.Source, event.ID}
		if by := pubsub.FailedBy(req.Metadata); by != "" {
			parts = append(parts, by)
		}
		if era := pubsub.Era(ctx); era != "" {
			parts = append(parts, era)
		}
		options = append(options, jetstream.WithMsgID(hash(parts...)))
	}
	m := nats.NewMsg(req.Topic)
	m.Data = req.Data
	for _, name := range pubsub.ContextHeaders {
		if value := req.Metadata[name]; value != "" && len(value) <= maxHeader {
			m.Header.Set(name, value)
		}
	}
	if origin := req.Metadata[pubsub.OriginKey]; origin != "" && len(origin) <= 2*maxHeader {
		m.Header.Set(pubsub.OriginKey, origin)
	}
	ctx, cancel := d.whileConnected(ctx)
	defer cancel()
	ack, err := d.js.PublishMsg(ctx, m, options...)
	if errors.Is(err, nats.ErrMaxPayload) && m.Header.Get(pubsub.OriginKey) != "" { // the dead letter matters more
		m.Header.Del(pubsub.OriginKey)
		ack, err = d.js.PublishMsg(ctx, m, options...)
	}
	if errors.Is(err, context.Canceled) {
		return context.Cause(ctx)
	}
	if err == nil && ack.Duplicate {
		d.log.Warnf("the server has dropped the event %q of %q, because the topic %s already had one with this id and source", event.ID, event.Source, req.Topic)
	}
	return err
}

// maxHeader is the size limit of W3C's baggage, in bytes. The server refuses events with much larger headers.
const maxHeader = 8192

func hash(parts ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return fmt.Sprintf("%x", sum[:16])
}

// Subscribe subscribes with a consumer of the library until the context ends.
func (d *driver) Subscribe(ctx context.Context, req contrib.SubscribeRequest, handler contrib.Handler) error {
	one, err := d.subscribeWithLibrary(ctx, req, false, handler)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = one.Close() })
	}
	return err
}

// Receive implements pubsub.Receiver.
func (d *driver) Receive(ctx context.Context, req contrib.SubscribeRequest, ordered bool) (events iter.Seq2[*pubsub.Delivery, error], end func(), err error) {
	if d.settings.isForPull() {
		s, err := d.newSession(ctx, req.Topic)
		if err != nil {
			return nil, nil, err
		}
		return s.events(ctx, ordered), s.end, nil
	}
	var one contrib.PubSub
	events, unsubscribe, err := pubsub.Pull(ctx, func(ctx context.Context, handler contrib.Handler) (err error) {
		one, err = d.subscribeWithLibrary(ctx, req, ordered, handler)
		return err
	})
	return events, func() {
		unsubscribe()
		_ = one.Close() // it fails if there is no connection
	}, err
}

// subscribeWithLibrary returns a driver of the library for one subscription.
func (d *driver) subscribeWithLibrary(ctx context.Context, req contrib.SubscribeRequest, ordered bool, handler contrib.Handler) (contrib.PubSub, error) {
	one := library.NewJetStream(d.log)
	m := d.metadata
	if ordered {
		m.Properties = maps.Clone(m.Properties)
		pubsub.Replace(m.Properties, contrib.ConcurrencyKey, string(contrib.Single))
	}
	if err := one.Init(ctx, m); err != nil {
		return nil, err
	}
	blocked := rate.Sometimes{Interval: time.Minute}
	err := one.Subscribe(ctx, req, func(ctx context.Context, m *contrib.NewMessage) error {
		if subject := m.Metadata["Topic"]; subject != "" {
			m.Topic = subject
		}
		err := handler(ctx, m)
		if err != nil && ctx.Err() == nil {
			if d.settings.mode() != contrib.Parallel {
				blocked.Do(func() {
					d.log.Warnf("the topic is blocked for a second by each failure: %s (topic %s)", namedConsumer, req.Topic)
				})
			}
			backoff.Sleep(ctx, time.Second) // the server sends the event again at once
		}
		return err
	})
	if err != nil {
		_ = one.Close()
		return nil, err
	}
	return one, nil
}

// Close closes the connection.
func (d *driver) Close() error {
	if d.conn != nil {
		d.conn.Close()
	}
	return nil
}
