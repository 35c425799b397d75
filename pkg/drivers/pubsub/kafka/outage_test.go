package kafka_test

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/kafka"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const mayBeStored = "the broker may have stored the event"

// gate is the listener of a broker. While it is shut, the broker closes new connections.
type gate struct {
	net.Listener
	shut atomic.Bool

	mu    sync.Mutex
	conns []net.Conn
}

// Accept implements net.Listener.
func (g *gate) Accept() (net.Conn, error) {
	for {
		conn, err := g.Listener.Accept()
		if err != nil {
			return nil, err
		}
		g.mu.Lock()
		shut := g.shut.Load()
		g.conns = append(g.conns, conn)
		g.mu.Unlock()
		if !shut {
			return conn, nil
		}
		conn.Close()
	}
}

// cut shuts the gate and closes the open connections.
func (g *gate) cut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.shut.Store(true)
	for _, conn := range g.conns {
		conn.Close()
	}
}

// newGatedServer returns a server with a gate for each broker. Partition n of orders is on broker n.
func newGatedServer(t *testing.T, brokers int) (s *server, gates []*gate) {
	t.Helper()
	s = newServer(t, kfake.NumBrokers(brokers), kfake.ListenFn(func(network, address string) (net.Listener, error) {
		l, err := net.Listen(network, address)
		gates = append(gates, &gate{Listener: l})
		return gates[len(gates)-1], err
	}))
	for n := range int32(brokers) {
		require.NoError(t, s.MoveTopicPartition("orders", n, n))
	}
	return s, gates
}

// hold makes the broker leave the next request of a kind without a response until release. arrived is closed when it has one.
func (s *server) hold(key kmsg.Key) (arrived <-chan struct{}, release func()) {
	released, release := context.WithCancel(s.t.Context())
	seen := make(chan struct{})
	var taken atomic.Bool
	s.ControlKey(key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		if !taken.Swap(true) {
			close(seen)
			s.SleepControl(func() { <-released.Done() })
		}
		return nil, nil, false
	})
	return seen, release
}

func (c *component) publishWithin(ctx context.Context, data string) error {
	return c.Closer.(pubsub.PubSub).Publish(ctx, &pubsub.PublishRequest{Topic: "orders", Data: []byte(data), Metadata: inPartition0})
}

var inPartition0 = values{"partitionNumber": "0"}

func (s *server) requireStored(data ...string) {
	s.t.Helper()
	var stored []string
	for _, r := range s.read("orders", len(data)) {
		stored = append(stored, string(r.Value))
	}
	require.Equal(s.t, data, stored)
}

// hungAddress accepts connections, and responds to nothing.
func hungAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

// Each client begins with a random server, so the test has several. One that waited for readTimeout would fail it.
func TestHungBootstrapServersAreSkipped(t *testing.T) {
	forBoth(t, func(s *server) {
		brokers := hungAddress(s.t) + "," + hungAddress(s.t) + "," + s.ListenAddrs()[0]
		var components []*component
		var inboxes []*inbox
		for _, group := range numbers(1, 4) {
			c := s.open(values{"brokers": brokers, "readTimeout": "10m", "consumerGroup": group})
			components = append(components, c)
			inboxes = append(inboxes, c.subscribe(nil, nil))
		}
		for i, c := range components {
			require.NoError(s.t, c.publish("x", nil))
			inboxes[i].expect("x")
		}
	})
}

func TestOpeningNamesEachAddressAndItsCause(t *testing.T) {
	t.Parallel()
	s, gates := newGatedServer(t, 1)
	gates[0].cut()
	hung, closing := hungAddress(t), s.ListenAddrs()[0]
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	d := kafka.NewPubSub(telemetry.ForDriver(telemetry.Discard()))
	err := d.Init(ctx, pubsub.Metadata{Base: metadata.Base{Properties: values{"brokers": hung + "," + closing, "authType": "none"}}})
	require.ErrorContains(t, err, hung+": no response")
	require.Regexp(t, closing+": .*(closed|reset|EOF|broken)", err)
}

func TestAPublishFailsWithoutItsDeadlineAndIsNotStoredLater(t *testing.T) {
	t.Parallel()
	for name, binding := range map[string]bool{"pubsub": false, "binding": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, gates := newGatedServer(t, 1)
			s.binding = binding
			used, unused := s.open(nil), s.open(nil)
			require.NoError(t, used.publish("first", inPartition0))
			gates[0].cut()
			var calls sync.WaitGroup
			for _, c := range []*component{used, unused} {
				calls.Go(func() {
					assert.Error(t, c.publish("failed", inPartition0)) // this one can meet the closed connection
					err := c.publish("failed", inPartition0)
					assert.ErrorContains(t, err, "cannot connect to "+s.ListenAddrs()[0])
					assert.NotErrorIs(t, err, context.DeadlineExceeded)
					assert.NotContains(t, err.Error(), mayBeStored)
				})
			}
			calls.Wait()
			gates[0].shut.Store(false)
			for _, c := range []*component{used, unused} {
				eventually.NoError(t, eventually.Limit, func() error { return c.publish("last", inPartition0) })
			}
			s.requireStored("first", "last", "last")
		})
	}
}

func TestALostLeaderFailsOnlyItsEntries(t *testing.T) {
	t.Parallel()
	s, gates := newGatedServer(t, 2)
	c := s.open(nil)
	require.NoError(t, c.publish("first", inPartition0))
	gates[1].cut()
	response, err := c.Closer.(pubsub.BulkPublisher).BulkPublish(t.Context(), &pubsub.BulkPublishRequest{Topic: "orders", Entries: []pubsub.BulkMessageEntry{
		{EntryId: "lost", Event: []byte("lost"), Metadata: values{"partitionNumber": "1"}},
		{EntryId: "kept", Event: []byte("kept"), Metadata: inPartition0},
	}})
	require.ErrorContains(t, err, "cannot connect to "+s.ListenAddrs()[1])
	require.NotContains(t, err.Error(), mayBeStored)
	require.Len(t, response.FailedEntries, 1)
	require.Equal(t, "lost", response.FailedEntries[0].EntryId)
}

// The client builds a request before it connects.
func TestAnEventIsWithdrawnWhileItsConnectionOpens(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	c := s.open(nil)
	require.Error(t, c.publish("x", values{"partitionNumber": "9"})) // the client knows the topic, and has sent no record
	connecting, release := s.hold(kmsg.ApiVersions)
	impatient, cancel := context.WithCancel(t.Context())
	failure := make(chan error, 1)
	go func() { failure <- c.publishWithin(impatient, "withdrawn") }()
	<-connecting
	cancel()
	require.NotContains(t, (<-failure).Error(), mayBeStored)
	release()
	require.NoError(t, c.publish("last", inPartition0))
	s.requireStored("last")
}

func TestAnEventIsWithdrawnFromBetweenOthers(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	c := s.open(nil)
	inFlight, release := s.hold(kmsg.Produce)
	var calls sync.WaitGroup
	calls.Go(func() { assert.NoError(t, c.publish("in flight", inPartition0)) })
	<-inFlight
	calls.Go(func() { assert.NoError(t, c.publish("patient", inPartition0)) })
	for range 2 { // the second one is behind the patient one
		short, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		require.ErrorIs(t, c.publishWithin(short, "withdrawn"), context.DeadlineExceeded)
		cancel()
	}
	release()
	calls.Wait()
	require.NoError(t, c.publish("last", inPartition0))
	s.requireStored("in flight", "patient", "last")
}

func TestAnErrorSaysIfTheEventMayBeStored(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	c := s.open(values{"producerRetryMax": "0"})
	s.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas, Count: 1})
	require.NotContains(t, c.publish("refused", inPartition0).Error(), mayBeStored)
	s.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicasAfterAppend, Count: 1})
	require.ErrorContains(t, c.publish("unreplicated", inPartition0), mayBeStored)

	inFlight, release := s.hold(kmsg.Produce)
	defer release()
	impatient, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		<-inFlight
		cancel()
	}()
	require.ErrorContains(t, c.publishWithin(impatient, "sent"), "no confirmation from broker 0 at "+s.ListenAddrs()[0]+"; "+mayBeStored)
}

func TestTheBufferHasALimitInBytes(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	c := s.open(nil)
	inFlight, release := s.hold(kmsg.Produce)
	large := strings.Repeat("x", 900<<10)
	request := &pubsub.BulkPublishRequest{Topic: "orders"}
	data := []byte(large)
	for _, n := range numbers(1, 36) {
		request.Entries = append(request.Entries, pubsub.BulkMessageEntry{EntryId: n, Event: data})
	}
	var calls sync.WaitGroup
	calls.Go(func() {
		_, err := c.Closer.(pubsub.BulkPublisher).BulkPublish(t.Context(), request)
		assert.NoError(t, err)
	})
	<-inFlight
	short, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	require.ErrorContains(t, c.publishWithin(short, large), "32 MiB of earlier events wait")
	calls.Go(func() { assert.NoError(t, c.publish(large, nil), "a patient call waits for room") })
	release()
	calls.Wait()
}

// The server has no older requests than Kafka 4.
//
// Settings of pubsub.kafka and bindings.kafka: version.
func TestAVersionThatTheBrokerHasDropped(t *testing.T) {
	forBoth(t, func(s *server) {
		c := s.open(values{"version": "0.10.2.0"})
		require.NoError(s.t, c.publish("x", nil))
		c.subscribe(nil, nil).expect("x")

		_, err := s.tryOpen(values{"version": "0.8.2.0"})
		require.ErrorContains(s.t, err, "version is 0.8.2.0")
		require.ErrorContains(s.t, err, "remove the setting version")
	})
}
