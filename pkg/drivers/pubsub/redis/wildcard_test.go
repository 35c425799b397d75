package redis

import (
	"iter"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func publishTo(t *testing.T, d *driver, topics ...string) {
	t.Helper()
	for _, topic := range topics {
		require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: topic, Data: []byte(topic)}))
	}
}

// takeTopics acknowledges n events, and returns their topics.
func takeTopics(t *testing.T, events iter.Seq2[*broker.Delivery, error], n int) (topics []string) {
	t.Helper()
	for event, err := range events {
		require.NoError(t, err)
		require.Equal(t, event.Topic, string(event.Data))
		if event.Acknowledge != nil {
			require.NoError(t, event.Acknowledge())
		}
		topics = append(topics, event.Topic)
		if len(topics) == n {
			break
		}
	}
	return topics
}

func TestAWildcardGetsOldAndNewTopics(t *testing.T) {
	t.Parallel()
	d := open(t, servers.Redis(t), "1m")
	all := broker.Subscriber{Topic: "or[d]ers.*", Consumer: "app"}
	publishTo(t, d, "or[d]ers.old", "or[d]ers.too.deep", "orders.other", "or[d]ers.*")
	direct, endDirect, err := d.Receive(t.Context(), contrib.SubscribeRequest{Topic: "or[d]ers.old"}, false)
	require.NoError(t, err)
	defer endDirect()
	require.Len(t, takeTopics(t, direct, 1), 1)
	backlog := func() int64 {
		count, err := d.Backlog(t.Context(), all)
		require.NoError(t, err)
		return count.Events
	}

	events, end, err := d.Receive(t.Context(), contrib.SubscribeRequest{Topic: all.Topic}, false)
	require.NoError(t, err)
	require.EqualValues(t, 2, backlog(), "the subscription to the topic itself has not taken the wildcard's event")
	publishTo(t, d, "or[d]ers.new")
	assert.ElementsMatch(t, []string{"or[d]ers.old", "or[d]ers.*", "or[d]ers.new"}, takeTopics(t, events, 3))
	end()

	publishTo(t, d, "or[d]ers.new", "or[d]ers.unseen")
	require.EqualValues(t, 2, backlog())
	var waiting []string
	for event, err := range d.Waiting(t.Context(), all, broker.Position{}) {
		require.NoError(t, err)
		waiting = append(waiting, event.Topic)
	}
	assert.ElementsMatch(t, []string{"or[d]ers.new", "or[d]ers.unseen"}, waiting)
	require.NoError(t, d.Purge(t.Context(), all.Topic))
	require.Zero(t, backlog())

	subscribers, err := d.Subscribers(t.Context(), "")
	require.NoError(t, err)
	assert.ElementsMatch(t, []broker.Subscriber{all, {Topic: "or[d]ers.old", Consumer: "app"}}, subscribers)
	require.NoError(t, d.Unsubscribe(t.Context(), all))
	subscribers, err = d.Subscribers(t.Context(), "or[d]ers.new")
	require.NoError(t, err)
	assert.Empty(t, subscribers, "nothing keeps the events of a removed wildcard")
}

func TestABroadcastWithAWildcardGetsOnlyNewEvents(t *testing.T) {
	t.Parallel()
	d := open(t, servers.Redis(t), "1m")
	publishTo(t, d, "orders.old", "orders.known")
	tail := d.Behaviour().Broadcast(contrib.SubscribeRequest{Topic: "orders.>"})
	events, end, err := tail.Receive(t.Context())
	require.NoError(t, err)
	publishTo(t, d, "orders.known", "orders.eu.new")
	assert.ElementsMatch(t, []string{"orders.known", "orders.eu.new"}, takeTopics(t, events, 2))
	end()

	publishTo(t, d, "orders.known", "orders.meanwhile")
	events, end, err = tail.Receive(t.Context())
	require.NoError(t, err)
	defer end()
	assert.ElementsMatch(t, []string{"orders.known", "orders.meanwhile"}, takeTopics(t, events, 2))
}

func TestAWildcardPromisesNoOrder(t *testing.T) {
	t.Parallel()
	_, _, err := open(t, servers.Redis(t), "1m").Receive(t.Context(), contrib.SubscribeRequest{Topic: "orders.*"}, true)
	require.ErrorContains(t, err, "remove orderedBy")
}
