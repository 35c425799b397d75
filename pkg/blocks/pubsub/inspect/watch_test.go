package inspect

import (
	"bytes"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

func TestSlowWatcher(t *testing.T) {
	var l Watchers
	w, remove := l.add(broker.TopicName{PubSub: "pubsub", Topic: "t"})
	publish := func(topic string, size int) {
		l.Published(broker.TopicName{PubSub: "pubsub", Topic: topic}, &contrib.PublishRequest{Data: bytes.Repeat([]byte("x"), size)})
	}
	publish("other", 1)
	require.Empty(t, w.events)
	for range maxWaitingEvents + 5 {
		publish("t", 1)
	}
	require.Len(t, w.events, maxWaitingEvents)
	require.EqualValues(t, 5, w.missed.Load())
	remove()
	require.Nil(t, l.all.Load(), "events cost nothing again")

	w, remove = l.add(broker.TopicName{PubSub: "pubsub", Topic: "t"})
	defer remove()
	publish("t", maxWaitingBytes)
	publish("t", 1)
	require.Len(t, w.events, 1, "large events are limited by their size")
}
