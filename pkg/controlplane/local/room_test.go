package local

import (
	"encoding/json"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// smallBroker has room for about 100 photos.
type smallBroker struct {
	*broker
	conn   *nats.Conn
	js     jetstream.JetStream
	stream jetstream.Stream
}

var photo = make([]byte, 100_000)

func startSmallBroker(tb testing.TB, dir string, o brokerOptions) (s smallBroker, stop func()) {
	tb.Helper()
	key, signed := newKey(tb)
	var err error
	s.broker, err = startBroker(tb.Context(), dir, 0, key, slog.New(slog.DiscardHandler), o)
	require.NoError(tb, err)
	s.conn, err = dial(s.broker, signed)
	require.NoError(tb, err)
	s.js, err = jetstream.New(s.conn, jetstream.WithDefaultTimeout(patience))
	require.NoError(tb, err)
	s.stream, err = s.js.Stream(tb.Context(), streamName)
	require.NoError(tb, err)
	return s, func() {
		s.conn.Close()
		s.close()
	}
}

var small = brokerOptions{noSync: true, maxBytes: 10_000_000}

func (s smallBroker) room(t *testing.T, topic string) (room localbroker.Room) {
	t.Helper()
	response, err := s.conn.Request(localbroker.RoomSubject, []byte(topic), patience)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(response.Data, &room))
	return room
}

// publish sends photos, and asks for room before each, as a sidecar does from time to time.
func (s smallBroker) publish(t *testing.T, topic string, n int, header nats.Header) {
	t.Helper()
	for range n {
		s.room(t, topic)
		_, err := s.js.PublishMsg(t.Context(), &nats.Msg{Subject: topic, Data: photo, Header: header})
		require.NoError(t, err)
	}
}

func (s smallBroker) subscribe(t *testing.T, app, topic string) jetstream.Consumer {
	t.Helper()
	c, err := s.stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: app + "_" + topic, Description: app, FilterSubject: topic})
	require.NoError(t, err)
	return c
}

func (s smallBroker) count(t *testing.T, topic string) int {
	t.Helper()
	info, err := s.stream.Info(t.Context(), jetstream.WithSubjectFilter(topic))
	require.NoError(t, err)
	return int(info.State.Subjects[topic])
}

func TestBusyTopicsLeaveWhatWaits(t *testing.T) {
	s, stop := startSmallBroker(t, t.TempDir(), small)
	defer stop()
	s.subscribe(t, "billing", "orders")
	s.publish(t, "orders", 5, nil)
	s.publish(t, "dead", 2, nats.Header{topicapi.DeadLetterOriginKey: {"{}"}})

	s.publish(t, "unread", 200, nil)
	handler := s.subscribe(t, "gallery", "handled")
	for range 200 {
		s.publish(t, "handled", 1, nil)
		m, err := handler.Next(jetstream.FetchMaxWait(patience))
		require.NoError(t, err)
		require.NoError(t, m.DoubleAck(t.Context()))
	}
	require.Equal(t, 5, s.count(t, "orders"))
	require.Equal(t, 2, s.count(t, "dead"))
	require.Positive(t, s.count(t, "unread"), "each topic keeps a history")
	require.Positive(t, s.count(t, "handled"))

	for _, number := range []int{5, 6} { // an order, and a dead letter
		response, err := s.conn.Request(localbroker.ReleaseSubject, []byte(strconv.Itoa(number)), patience)
		require.NoError(t, err)
		require.Empty(t, response.Data)
	}
	require.Equal(t, 5, s.count(t, "orders"))
	require.Equal(t, 1, s.count(t, "dead"))

	response, err := s.conn.Request(localbroker.ReleaseSubject, []byte("4 6 7"), patience) // 6 is gone already
	require.NoError(t, err)
	require.Empty(t, response.Data)
	require.Equal(t, 5, s.count(t, "orders"))
	require.Equal(t, 0, s.count(t, "dead"))
	require.NoError(t, s.checkFiles())
}

func TestAFullBrokerNamesItsHolder(t *testing.T) {
	s, stop := startSmallBroker(t, t.TempDir(), small)
	defer stop()
	s.subscribe(t, "billing", "orders")
	s.publish(t, "orders", 99, nil)
	_, err := s.js.Publish(t.Context(), "orders", photo, jetstream.WithMsgID("refused"))
	require.ErrorContains(t, err, "maximum bytes exceeded")
	eventually.True(t, func() bool { return !s.room(t, "orders").Available }, "the topic has no room")
	room := s.room(t, "other")
	require.True(t, room.Available)
	require.Equal(t, []string{"orders", "billing"}, []string{room.Largest.Topic, room.Largest.Consumer})
	require.Equal(t, 99, s.count(t, "orders"))

	require.NoError(t, s.stream.DeleteConsumer(t.Context(), "billing_orders"))
	eventually.True(t, func() bool { return s.room(t, "orders").Available }, "the topic has room again")
	s.publish(t, "orders", 20, nil)
	repeated, err := s.js.Publish(t.Context(), "orders", photo, jetstream.WithMsgID("refused"))
	require.NoError(t, err)
	require.False(t, repeated.Duplicate, "the broker has never stored it")
}

func TestAStreamOfAnEarlierReleaseKeepsItsEvents(t *testing.T) {
	dir := t.TempDir()
	s, stop := startSmallBroker(t, dir, small)
	earlier := s.stream.CachedInfo().Config
	earlier.MaxAge = 7 * 24 * time.Hour
	earlier.Discard = jetstream.DiscardOld
	_, err := s.js.UpdateStream(t.Context(), earlier)
	require.NoError(t, err)
	s.subscribe(t, "billing", "orders")
	s.publish(t, "orders", 3, nil)
	stop()

	s, stop = startSmallBroker(t, dir, small)
	defer stop()
	require.Zero(t, s.stream.CachedInfo().Config.MaxAge)
	require.Equal(t, jetstream.DiscardNew, s.stream.CachedInfo().Config.Discard)
	require.EqualValues(t, 3, s.subscribe(t, "billing", "orders").CachedInfo().NumPending)
}
