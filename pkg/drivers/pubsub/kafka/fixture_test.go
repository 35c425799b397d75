package kafka_test

import (
	"context"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/kafka"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

type values = map[string]string

// server is a broker in the test's process. Its topic orders has two partitions.
type server struct {
	*kfake.Cluster
	t *testing.T
	// binding says that its components are bindings.
	binding bool
}

// forBoth runs a test for pubsub.kafka and for bindings.kafka, each with a server of its own.
func forBoth(t *testing.T, test func(*server), options ...kfake.Opt) {
	t.Helper()
	t.Parallel()
	for name, binding := range map[string]bool{"pubsub": false, "binding": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, options...)
			s.binding = binding
			test(s)
		})
	}
}

func newServer(t *testing.T, options ...kfake.Opt) *server {
	t.Helper()
	cluster, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.SeedTopics(2, "orders")}, options...)...)
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	return &server{Cluster: cluster, t: t}
}

// client returns a client that is not the driver's.
func (s *server) client(options ...kgo.Opt) *kgo.Client {
	s.t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	require.NoError(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

// write adds one batch with a record for each value.
func (s *server) write(topic string, partition int32, data ...string) {
	s.t.Helper()
	client := s.client()
	defer client.Close()
	var records []*kgo.Record
	for _, value := range data {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)})
	}
	require.NoError(s.t, client.ProduceSync(s.t.Context(), records...).FirstErr())
}

// read returns the first n records of a topic.
func (s *server) read(topic string, n int) (records []*kgo.Record) {
	s.t.Helper()
	client := s.client(kgo.ConsumeTopics(topic))
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), eventually.Limit)
	defer cancel()
	for len(records) < n {
		fetches := client.PollFetches(ctx)
		require.NoError(s.t, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

// awaitCommits waits until the group app has the offsets, by partition.
func (s *server) awaitCommits(topic string, offsets ...int64) {
	s.t.Helper()
	eventually.True(s.t, func() bool {
		group := s.GroupInfo("app")
		for partition, offset := range offsets {
			if group == nil {
				return false
			}
			if commit, ok := group.Commits[topic][int32(partition)]; !ok || commit.Offset != offset {
				return false
			}
		}
		return true
	}, "the group has the offsets %v of %s", offsets, topic)
}

// requests records those of one kind.
type requests[R kmsg.Request] struct {
	mu  sync.Mutex
	all []R
}

func watch[R kmsg.Request](s *server, key kmsg.Key) *requests[R] {
	seen := new(requests[R])
	s.ControlKey(key.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		seen.mu.Lock()
		defer seen.mu.Unlock()
		seen.all = append(seen.all, request.(R))
		return nil, nil, false
	})
	return seen
}

func (r *requests[R]) list() []R {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.all)
}

// await returns the requests once there are n.
func (r *requests[R]) await(t *testing.T, n int) []R {
	t.Helper()
	eventually.True(t, func() bool { return len(r.list()) >= n }, "the broker has %d requests", n)
	return r.list()
}

// component is an open driver of either type. It publishes to orders.
type component struct {
	io.Closer
	t      *testing.T
	topics []string
	log    lockedbuffer.Buffer
}

// tryOpen opens a member of the group app. Its setting topics has those of its subscription.
func (s *server) tryOpen(own values) (*component, error) {
	all := values{
		"brokers": s.ListenAddrs()[0], "authType": "none", "consumerGroup": "app", "initialOffset": "oldest",
		"heartbeatInterval": "200ms", "consumeRetryInterval": "10ms", "backOffDuration": "10ms", "topics": "orders", "publishTopic": "orders",
	}
	maps.Copy(all, own)
	c := &component{t: s.t, topics: strings.Split(all["topics"], ",")}
	log := telemetry.ForDriver(telemetry.NewLogger(&c.log, telemetry.LogOptions{}))
	s.t.Cleanup(func() {
		require.NoError(s.t, c.Close())
		if s.t.Failed() {
			s.t.Log(c.log.String())
		}
	})
	if s.binding {
		d := kafka.NewBinding(log)
		c.Closer = d
		return c, d.Init(s.t.Context(), bindings.Metadata{Base: metadata.Base{Properties: all}})
	}
	d := kafka.NewPubSub(log)
	c.Closer = d
	return c, d.Init(s.t.Context(), pubsub.Metadata{Base: metadata.Base{Properties: all}})
}

func (s *server) open(own values) *component {
	s.t.Helper()
	c, err := s.tryOpen(own)
	require.NoError(s.t, err)
	return c
}

func (c *component) publish(data string, options values) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), eventually.Limit)
	defer cancel()
	if d, ok := c.Closer.(bindings.OutputBinding); ok {
		_, err := d.Invoke(ctx, &bindings.InvokeRequest{Data: []byte(data), Metadata: options})
		return err
	}
	return c.Closer.(pubsub.PubSub).Publish(ctx, &pubsub.PublishRequest{Topic: "orders", Data: []byte(data), Metadata: options})
}

// inbox has what a subscription gets, and what the driver reports about it.
type inbox struct {
	t        *testing.T
	events   chan *pubsub.NewMessage
	removed  atomic.Int64
	dropped  atomic.Int64 // for other reasons
	statuses driverreport.Receivers
	end      func()
}

// subscribe calls handle, which may be nil, after an event is in the inbox. A binding ignores the options.
func (c *component) subscribe(options values, handle func(ctx context.Context, data string) error) *inbox {
	c.t.Helper()
	in := &inbox{t: c.t, events: make(chan *pubsub.NewMessage, 10_000)}
	status, _ := in.statuses.Add("kafka", "", nil)
	ctx, end := status.Begin(events.WithDropReporter(c.t.Context(), func(cause error) {
		if events.DropReasonOf(cause) == events.Removed {
			in.removed.Add(events.DropCountOf(cause))
		} else {
			in.dropped.Add(1)
		}
	}))
	in.end = func() { end(nil) }
	receive := func(ctx context.Context, m *pubsub.NewMessage) error {
		in.events <- m
		if handle == nil {
			return nil
		}
		return handle(ctx, string(m.Data))
	}
	if d, ok := c.Closer.(bindings.InputBinding); ok {
		require.NoError(c.t, d.Read(ctx, func(ctx context.Context, m *bindings.ReadResponse) ([]byte, error) {
			return nil, receive(ctx, &pubsub.NewMessage{Data: m.Data, Metadata: m.Metadata})
		}))
		return in
	}
	for _, topic := range c.topics {
		require.NoError(c.t, c.Closer.(pubsub.PubSub).Subscribe(ctx, pubsub.SubscribeRequest{Topic: topic, Metadata: options}, receive))
	}
	return in
}

func (in *inbox) next() *pubsub.NewMessage {
	in.t.Helper()
	select {
	case m := <-in.events:
		return m
	case <-time.After(eventually.Limit):
		in.t.Fatal("no event arrives")
		return nil
	}
}

// take returns the data of the next n events.
func (in *inbox) take(n int) (data []string) {
	in.t.Helper()
	for range n {
		data = append(data, string(in.next().Data))
	}
	return data
}

func (in *inbox) expect(data ...string) {
	in.t.Helper()
	require.Equal(in.t, data, in.take(len(data)))
}

// problem returns why the subscription cannot receive, or "".
func (in *inbox) problem() string {
	res := new(runtimev1.GetMetadataResponse)
	in.statuses.Describe(res)
	for _, e := range symptom.ReadNotReceiving(res.GetExtendedMetadata()) {
		return e.Reason
	}
	return ""
}

func (in *inbox) awaitProblem(texts ...string) {
	in.t.Helper()
	eventually.True(in.t, func() bool {
		reason := in.problem()
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(reason, text) })
	}, "the subscription has a problem with %q", texts)
}

func (in *inbox) awaitHealth() {
	in.t.Helper()
	eventually.True(in.t, func() bool { return in.problem() == "" }, "the subscription has no problem")
}

// numbers returns those from first to last as text.
func numbers(first, last int) (all []string) {
	for n := first; n <= last; n++ {
		all = append(all, strconv.Itoa(n))
	}
	return all
}

// holding returns a handler that does not finish the event with the data before release.
func holding(t *testing.T, held string) (handle func(context.Context, string) error, release func()) {
	t.Helper()
	released, release := context.WithCancel(t.Context())
	return func(_ context.Context, data string) error {
		if data == held {
			<-released.Done()
		}
		return nil
	}, release
}
