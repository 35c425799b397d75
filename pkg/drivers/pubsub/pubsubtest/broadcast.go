package pubsubtest

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
)

const missedEvents = "this replica may have missed events"

// toAll returns a broadcast subscription whose path is its topic.
func toAll(topic string) resource.SubscriptionSpec {
	s := to(topic)
	s.Metadata = map[string]string{pubsubrule.BroadcastKey: "true"}
	return s
}

// broadcast tests that the driver broadcasts if "dapr lint" says so, and that the sidecar refuses otherwise.
func (b *Broker) broadcast(t *testing.T) {
	if !pubsubrule.SupportsBroadcast(b.Component.Type) {
		f := startWith(t, "broadcast", b.Component, "", toAll("broadcast"))
		f.receive(t)
		require.Contains(t, f.log.String(), "this broker does not support broadcast")
		return
	}
	var group sync.WaitGroup
	group.Go(func() { t.Run("each replica gets each new event", b.everyReplica) })
	group.Go(func() { t.Run("a pause keeps the events and their order", b.pausedBroadcast) })
	group.Go(func() { t.Run("an event is dropped after its declared retries", b.failingBroadcast) })
	group.Go(func() { t.Run("mistakes are in the log", b.mistakenBroadcast) })
	group.Wait()
	if b.Disconnect != nil {
		t.Run("it outlasts the connection", b.disconnectedBroadcast)
	}
}

func (b *Broker) everyReplica(t *testing.T) {
	const topic, events = "broadcast", 150 // more than a broker sends without acknowledgments
	inBulk := toAll(topic)
	inBulk.BulkSubscribe = resource.BulkSubscribe{Enabled: true, MaxAwaitDurationMs: 10}
	// The second generation must get nothing that was published before its start.
	for _, generation := range []string{"first", "second"} {
		replicas := []*fixture{startWith(t, topic, b.Component, "", toAll(topic)), startWith(t, topic, b.Component, "", inBulk)}
		replicas[0].publishBulk(t, topic, numbered("before-"+generation, 3))
		stops := []func(){replicas[0].receive(t), replicas[1].receive(t)}
		ids := numbered(generation, events)
		replicas[0].publishBulk(t, topic, ids)
		if b.Forgets { // each sidecar has an in-memory broker of its own
			replicas[1].publishBulk(t, topic, ids)
		}
		for i, f := range replicas {
			f.wait(t, "/"+topic, events)
			stops[i]()
			require.ElementsMatch(t, ids, f.arrivals)
			require.NotContains(t, f.log.String(), missedEvents)
		}
	}
}

func (b *Broker) pausedBroadcast(t *testing.T) {
	const topic = "broadcast-paused"
	s := toAll(topic)
	s.Metadata["orderedBy"] = "type"
	f := startWith(t, topic, b.Component, "", s)
	var healthy atomic.Bool
	f.fail = func(_, id string) bool { return id == "failing" && !healthy.Load() }
	pause := f.receive(t)
	f.publishBulk(t, topic, []string{"done", "failing"})
	f.wait(t, "/"+topic, 2)
	want := []string{"failing", "after"}
	if !b.BroadcastHasGaps {
		f.publishBulk(t, topic, numbered("behind", 5))
		want = slices.Concat([]string{"failing"}, numbered("behind", 5), []string{"during", "after"})
	}
	pause()
	f.publishBulk(t, topic, []string{"during"})
	healthy.Store(true)
	before := len(f.arrivals)
	pause = f.receive(t)
	f.publishBulk(t, topic, []string{"after"})
	f.wait(t, "/"+topic, 1+len(want))
	pause()
	require.Equal(t, want, f.arrivals[before:])
	require.Equal(t, b.BroadcastHasGaps, strings.Contains(f.log.String(), missedEvents))
}

func (b *Broker) failingBroadcast(t *testing.T) {
	const topic = "broadcast-failing"
	f := startWith(t, topic, b.Component, "{policy: constant, duration: 10ms, maxRetries: 2}", toAll(topic))
	f.fail = func(_, id string) bool { return id == "bad" }
	f.receive(t)
	f.publishBulk(t, topic, []string{"bad", "good"})
	within(t, patience, "the event is not dropped", func() bool { return strings.Contains(f.log.String(), "retries_exhausted") })
	require.Equal(t, 4, f.wait(t, "/"+topic, 2))
}

func (b *Broker) mistakenBroadcast(t *testing.T) {
	s := toAll("broadcast")
	s.DeadLetterTopic = "dead"
	s.Metadata["consumerID"] = "{uuid}"
	f := startWith(t, "broadcast", b.Component, "", s)
	f.receive(t)
	require.Contains(t, f.log.String(), "broadcast cannot be combined with deadLetterTopic")
	declared := []resource.Resource{&resource.Subscription{Spec: s}}
	component, err := resource.Parse("c.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: pubsub}\nspec: {type: pubsub.in-memory, version: v1}"))
	require.NoError(t, err)
	require.NoError(t, f.Apply(t.Context(), &resource.Settings{Resources: append(declared, component...)}))
	require.Contains(t, f.log.String(), "has a consumerID in its metadata, which has no effect")
}

func (b *Broker) disconnectedBroadcast(t *testing.T) {
	const topic = "broadcast-cut"
	f := startWith(t, topic, b.Component, "", toAll(topic))
	f.receive(t)
	f.publishBulk(t, topic, []string{"before"})
	f.wait(t, "/"+topic, 1)
	b.Disconnect()
	if b.BroadcastHasGaps {
		within(t, patience, "the log lacks the gap", func() bool { return strings.Contains(f.log.String(), missedEvents) })
	}
	within(t, patience, "publishing fails", func() bool { return f.publishBriefly(t, topic, "after") == nil })
	f.wait(t, "/"+topic, 2)
	_, deliveries := f.count("/"+topic, "before")
	require.Equal(t, 1, deliveries)
}
