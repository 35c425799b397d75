package pubsubtest

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// ForgetsFailedPublishes tests that an event whose publish has failed during an outage is not stored when the broker is
// back. cut closes all connections to the broker, and new ones until restore. The app's ID is the topic.
func ForgetsFailedPublishes(t *testing.T, spec component.Spec, topic string, cut, restore func()) {
	t.Helper()
	spec.Name = "pubsub"
	f := startWith(t, topic, spec, "", to(topic))
	stop := f.receive(t)
	defer stop()
	f.awaitRoundTrip(t, topic, "before")

	cut()
	// A broker without confirmations reports success until the driver has noticed the outage.
	within(t, patience, "publishing does not fail", func() bool { return f.publishBriefly(t, topic, "unnoticed") != nil })
	var calls sync.WaitGroup
	for i := range 5 {
		id := "failed" + strconv.Itoa(i)
		calls.Go(func() { assert.Error(t, f.publishBriefly(t, topic, id)) })
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), briefly)
			defer cancel()
			entries := []pubsub.Entry{{ID: "a", Event: keyed(id + "a")}, {ID: "b", Event: keyed(id + "b")}}
			failures, _ := f.BulkPublish(ctx, "pubsub", topic, entries)
			assert.Len(t, failures, len(entries))
		})
	}
	calls.Wait()
	restore()

	f.awaitRoundTrip(t, topic, "after")
	stop() // it waits for the deliveries of all earlier events
	events, _ := f.count("/"+topic, "failed")
	require.Zero(t, events, "events arrive although their publish has failed")
}

// SkipsSilentAddress tests that a component opens within the default initTimeout, and works, although the first
// address in one of its settings is silent. The setting has a list with commas, and is otherwise that of the spec.
func SkipsSilentAddress(t *testing.T, spec component.Spec, topic, setting, silent string) {
	t.Helper()
	const initTimeout = 5 * time.Second
	spec.Name = "pubsub"
	spec.Metadata = broker.WithDefaults(map[string]string{setting: strings.Join([]string{silent, spec.Metadata[setting]}, ",")}, spec.Metadata)
	f := startWith(t, topic, spec, "", to(topic))
	// That has had no deadline. A sidecar has one, and tries again, which a busy machine can need.
	within(t, patience, "the component does not open", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), initTimeout)
		defer cancel()
		return f.Components().Open(ctx, spec) == nil
	})
	defer f.receive(t)()
	f.awaitRoundTrip(t, topic, "event")
}

// briefly is the deadline of a publish that is expected to fail.
const briefly = 2 * time.Second

// keyed returns an event that a broker with partitions keeps in order with the others of this function.
func keyed(id string) envelope.Event {
	return envelope.Event{Data: []byte("x"), Metadata: map[string]string{"cloudevent.id": id, "partitionKey": "same"}}
}

func (f *fixture) publishBriefly(t *testing.T, topic, id string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), briefly)
	defer cancel()
	return f.Publish(ctx, "pubsub", topic, keyed(id))
}

// awaitRoundTrip publishes events whose IDs begin with the prefix until one has arrived.
func (f *fixture) awaitRoundTrip(t *testing.T, topic, prefix string) {
	t.Helper()
	sent := 0
	within(t, patience, "no event arrives: "+prefix, func() bool {
		sent++
		_ = f.publishBriefly(t, topic, prefix+strconv.Itoa(sent)) // only its arrival counts
		events, _ := f.count("/"+topic, prefix)
		return events > 0
	})
}
