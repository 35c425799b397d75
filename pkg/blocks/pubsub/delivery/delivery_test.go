package delivery

import (
	"context"
	"log/slog"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// recordingDriver keeps what is published.
type recordingDriver struct {
	contrib.PubSub
	published []*contrib.PublishRequest
}

func (*recordingDriver) Init(context.Context, contrib.Metadata) error { return nil }

func (*recordingDriver) Features() []contrib.Feature { return nil }

func (d *recordingDriver) Publish(_ context.Context, req *contrib.PublishRequest) error {
	d.published = append(d.published, req)
	return nil
}

type noTap struct{}

func (noTap) AddSubscriber(broker.TopicName) func() { return func() {} }

func (noTap) Received(broker.TopicName, *envelope.CloudEvent) {}

// managerWith returns a manager that has the given options, and all required ones.
func managerWith(o Options, log *slog.Logger) *Manager {
	o.Report = NewReporter(log, NewMetrics(telemetry.NewMetrics("app1"), ""), nil, nil)
	o.Limiter = limiter.New(nil, nil, nil)
	o.Tap = noTap{}
	return NewManager(o)
}

// plain returns a broker without declared policies.
func plain() *broker.Broker {
	return &broker.Broker{Name: "p", AppTarget: outbound.FromComponent(nil, component.Spec{Name: "p", Type: "pubsub.fake"}, nil)}
}

// handle passes an event to the consumer, and reports whether it was acknowledged.
func handle(ctx context.Context, t *testing.T, c *Consumer, data string) (acknowledged bool) {
	t.Helper()
	e, err := c.newEvent(&broker.Delivery{NewMessage: &contrib.NewMessage{Data: []byte(data)}, Acknowledge: func() error {
		acknowledged = true
		return nil
	}})
	require.NoError(t, err)
	e.process(ctx)
	return acknowledged
}

// ledger is a manager whose log, spans and metrics a test reads.
type ledger struct {
	*Manager
	broker *broker.Broker
	driver *recordingDriver
	log    lockedbuffer.Buffer
}

func newLedger(t *testing.T, o Options, metadata map[string]string) *ledger {
	t.Helper()
	l := &ledger{driver: new(recordingDriver)}
	log := telemetry.NewLogger(&l.log, telemetry.LogOptions{})
	l.Manager = managerWith(o, log)
	spec := component.Spec{Name: "pubsub", Type: "pubsub.fake", Version: "v1", Metadata: metadata}
	var err error
	l.broker, err = broker.Open(t.Context(), l.driver, spec, broker.Options{AppID: "app1", Log: log})
	require.NoError(t, err)
	return l
}

func (l *ledger) drops(reason events.DropReason) int {
	return int(testutil.ToFloat64(l.o.Report.Metrics.Dropped.WithLabelValues("pubsub", "", string(reason), "t")))
}

func subscribed(t *testing.T, spec resource.SubscriptionSpec) *subscription.Subscription {
	t.Helper()
	spec.PubsubName = "pubsub"
	spec.Topic = "t"
	s, err := subscription.New(spec, subscription.Declared)
	require.NoError(t, err)
	return s
}
