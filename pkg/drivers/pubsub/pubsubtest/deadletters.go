package pubsubtest

import (
	"bytes"
	"cmp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
)

// largeDeadLetter fails an event that is too large for SmallTopic, and a small one behind it.
func (b *Broker) largeDeadLetter(t *testing.T) {
	s := to("large")
	s.DeadLetterTopic = cmp.Or(b.SmallTopic, "large-dead")
	f := startWith(t, "large", b.Component, "", s, to(s.DeadLetterTopic))
	f.fail = func(path, _ string) bool { return path == "/large" }
	defer f.receive(t)()
	publish := func(id string, size int) {
		require.NoError(t, f.Publish(t.Context(), "pubsub", "large", envelope.Event{
			Data: bytes.Repeat([]byte("x"), size), Metadata: map[string]string{"cloudevent.id": id, "partitionKey": "same"},
		}))
	}
	publish("large", 30_000)
	publish("small", 1)

	moved, dropped := 2, 0
	if b.SmallTopic != "" {
		moved, dropped = 1, 1
	}
	f.wait(t, "/"+s.DeadLetterTopic, moved)
	small, _ := f.count("/"+s.DeadLetterTopic, "small")
	require.Equal(t, 1, small)
	logged := func(text string) int { return strings.Count(f.log.String(), text) }
	within(t, patience, "the log does not account for both events", func() bool {
		return logged("event moved")+logged("event dropped") >= 2
	})
	require.Equal(t, moved, logged("event moved to the dead-letter topic"))
	require.Equal(t, dropped, logged("reason=dead_letter_refused"))
}
