package pubsubtest

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// Meter counts what passes between the components and their broker. A *servers.Cable is one.
type Meter interface {
	// RoundTrips calls f, and returns how often the clients have waited for the broker meanwhile.
	RoundTrips(f func()) int
	// Requests returns how often the clients have sent something so far.
	Requests() int
	// Connections returns the number of open connections.
	Connections() int
}

// manyTopics are the topics for an app with many subscriptions.
var manyTopics = numbered("many", 30)

func numbered(prefix string, n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = prefix + strconv.Itoa(i)
	}
	return names
}

// RunBatches is the part of Run that tests what a driver sends to its broker, and in how many requests.
func RunBatches(t *testing.T, b Broker) {
	t.Helper()
	b.Component.Name = "pubsub"
	t.Run("a bulk publish keeps the order and the result of each entry", b.bulkPublish)
	t.Run("a bulk subscription gets batches", b.bulkSubscribe)
	if b.Meter != nil {
		t.Run("a bulk publish needs few round trips", b.roundTrips)
		t.Run("many topics share connections, and do not poll", b.manyTopics)
	}
}

// entries returns events with the IDs, which all have the same key.
func entries(ids []string) []pubsub.Entry {
	all := make([]pubsub.Entry, len(ids))
	for i, id := range ids {
		all[i] = pubsub.Entry{ID: id, Event: envelope.Event{Data: []byte("x"), Metadata: map[string]string{"cloudevent.id": id, "partitionKey": "same"}}}
	}
	return all
}

func (f *fixture) publishBulk(t *testing.T, topic string, ids []string) {
	t.Helper()
	failed, err := f.BulkPublish(t.Context(), "pubsub", topic, entries(ids))
	require.NoError(t, err)
	require.Empty(t, failed)
}

// batchIDs returns the IDs for a bulk request of a size that the broker can take in a test.
func (b *Broker) batchIDs(prefix string) []string {
	if b.Slow {
		return numbered(prefix, 10)
	}
	return numbered(prefix, 100)
}

func (b *Broker) bulkPublish(t *testing.T) {
	s := to("batch")
	if !b.Unordered {
		s.Metadata = map[string]string{"orderedBy": "type"}
	}
	f := startWith(t, "batch", b.Component, "", s)
	stop := f.receive(t)
	ids := b.batchIDs("batch")
	request := entries(ids)
	var refused []string
	if b.Refused != nil {
		refused = []string{"refused"}
		request = slices.Insert(request, len(ids)/2, pubsub.Entry{ID: "refused", Event: *b.Refused})
	}
	failures, err := f.BulkPublish(t.Context(), "pubsub", "batch", request)
	require.NoError(t, err)
	var failed []string
	for _, failure := range failures {
		require.Error(t, failure.Err)
		failed = append(failed, failure.ID)
	}
	require.Equal(t, refused, failed, "%v", failures)
	f.wait(t, "/batch", len(ids))
	stop()
	if !b.Unordered {
		require.Equal(t, ids, f.arrivals)
	}
}

func (b *Broker) bulkSubscribe(t *testing.T) {
	ids := b.batchIDs("bulk")
	s := to("bulk")
	s.BulkSubscribe = resource.BulkSubscribe{Enabled: true, MaxMessagesCount: len(ids) / 2}
	f := startWith(t, "bulk", b.Component, "", s)
	stop := f.receive(t)
	f.publishBulk(t, "bulk", ids)
	f.wait(t, "/bulk", len(ids))
	stop()
	require.GreaterOrEqual(t, f.batches, 2, "a batch is larger than maxMessagesCount")
	if !b.Unbatched {
		require.Less(t, f.batches, min(len(ids), 25), "requests for %d events", len(ids))
	}
	if b.OrderedBatches {
		require.Equal(t, ids, f.arrivals)
	}
}

func (b *Broker) roundTrips(t *testing.T) {
	f := startWith(t, "unread", b.Component, "")
	f.publishBulk(t, "batch-unread", numbered("first", 2)) // this connects, and creates the topic
	roundTrips := b.Meter.RoundTrips(func() { f.publishBulk(t, "batch-unread", numbered("unread", 500)) })
	t.Logf("%d round trips for 500 entries", roundTrips)
	require.LessOrEqual(t, roundTrips, 50)
}

func (b *Broker) manyTopics(t *testing.T) {
	var subscriptions []resource.SubscriptionSpec
	for _, topic := range manyTopics {
		subscriptions = append(subscriptions, to(topic))
	}
	others := b.Meter.Connections()
	connections := func() int { return b.Meter.Connections() - others }
	f := startWith(t, "many", b.Component, "", subscriptions...)
	defer f.receive(t)()
	for _, topic := range manyTopics {
		f.publish(t, topic, 1)
	}
	for _, topic := range manyTopics {
		f.wait(t, "/"+topic, 1)
	}
	few := len(manyTopics) / 2
	t.Logf("%d connections for %d topics", connections(), len(manyTopics))
	if !b.ConnectionPerTopic {
		within(t, patience, "the connections grow with the topics", func() bool { return connections() < few })
	}
	// Heartbeats and one long poll for all topics stay below the limit.
	within(t, patience, "idle subscriptions poll", func() bool {
		const idle = 3 * time.Second
		before := b.Meter.Requests()
		time.Sleep(idle)
		requests := b.Meter.Requests() - before
		t.Logf("%d requests in %s", requests, idle)
		return requests < few
	})
}
