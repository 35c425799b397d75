package pubsubtest

import (
	"context"
	"flag"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// failing is by default more than the sidecar keeps in memory, and more than brokers leave unacknowledged.
var failing = flag.Int("failing", 1200, "the number of events that always fail")

// runIsolated runs the tests that have apps and topics of their own. Most of them mostly wait, so they run at the same time.
func (b *Broker) runIsolated(t *testing.T) {
	tests := map[string]func(*testing.T){
		"events reach actors and workflows":                   b.targets,
		"slow events hold up no others":                       b.hanging,
		"the app gets an event as often as declared":          b.counted,
		"data, source and baggage arrive as they were sent":   b.contents,
		"a name works or is refused, and harms no other one":  b.names,
		"a wildcard tells the topic, and gets no secret ones": b.wildcard,
	}
	tests["metadata reaches every subscriber, and controls no broker"] = b.metadata
	tests["a large dead letter is moved or dropped, as the log says"] = b.largeDeadLetter
	if !b.Forgets && !b.Locks {
		tests["a stop hands back what it has read ahead"] = b.readAhead
	}
	if !b.Copies && !b.Slow {
		tests["a second instance repeats nothing"] = func(t *testing.T) { b.replicas(t, "replicas", nil) }
	}
	if b.Durable {
		tests["an instance without its app leaves the events to the others"] = b.appDown
	}
	if !b.Unordered && !b.Forgets {
		tests["the order outlasts a subscription that goes and comes back"] = b.resubscribe
	}
	if !b.Copies && !b.Unordered {
		tests["nor with orderedBy"] = func(t *testing.T) { b.replicas(t, "replicas-ordered", map[string]string{"orderedBy": "id"}) }
	}
	var group sync.WaitGroup
	for name, test := range tests {
		group.Go(func() { t.Run(name, test) })
	}
	group.Wait()

	// These two retry as fast as they can until their good events have arrived. Beside other tests that takes many
	// times as long, and uses all the CPU time that the others need.
	t.Run("failing events hold up no others", func(t *testing.T) { b.poison(t, "poison", "") })
	t.Run("nor with declared retries", func(t *testing.T) { b.poison(t, "poison-declared", "{policy: constant, duration: 10ms}") })
}

// send publishes events whose IDs are the prefix and a number.
func (f *fixture) send(t *testing.T, topic, prefix string, n int) {
	t.Helper()
	const publishers = 8
	var group sync.WaitGroup
	for first := range publishers {
		group.Go(func() {
			for i := first; i < n && !t.Failed(); i += publishers {
				assert.NoError(t, f.Publish(t.Context(), "pubsub", topic, envelope.Event{
					Data: []byte("x"), Metadata: map[string]string{"cloudevent.id": prefix + strconv.Itoa(i)},
				}))
			}
		})
	}
	group.Wait()
}

// count returns how many events with the prefix have arrived at a path, and how often.
func (f *fixture) count(path, prefix string) (events, deliveries int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, times := range f.seen[path] {
		if strings.HasPrefix(id, prefix) {
			events, deliveries = events+1, deliveries+times
		}
	}
	return events, deliveries
}

func within(t *testing.T, limit time.Duration, failure string, condition func() bool) {
	t.Helper()
	for end := time.Now().Add(limit); !condition(); time.Sleep(20 * time.Millisecond) {
		require.True(t, time.Now().Before(end), failure)
	}
}

// requireGoodEvents publishes events that the app processes at once. They must arrive, or the log must say why not.
func (f *fixture) requireGoodEvents(t *testing.T, topic string, blocks bool, limit time.Duration) {
	t.Helper()
	const good = 20
	start := time.Now()
	f.send(t, topic, "good", good)
	within(t, limit, "good events wait", func() bool {
		events, _ := f.count("/"+topic, "good")
		return events == good || blocks && strings.Contains(f.log.String(), "the topic is blocked: ")
	})
	t.Logf("good events or the warning came after %s", time.Since(start).Round(time.Millisecond))
}

func (b *Broker) poison(t *testing.T, topic, retry string) {
	f := startWith(t, topic, b.Component, retry, to(topic))
	f.fail = func(_, id string) bool { return strings.HasPrefix(id, "bad") }
	defer f.receive(t)()
	bad := *failing
	if b.Slow {
		bad = 20
	}
	limit := 3*patience + time.Duration(bad)*5*time.Millisecond
	f.send(t, topic, "bad", bad)
	f.requireGoodEvents(t, topic, b.Blocks, limit)
	within(t, limit, "failed events do not arrive again", func() bool {
		events, deliveries := f.count("/"+topic, "bad")
		return deliveries > events
	})
}

func (b *Broker) hanging(t *testing.T) {
	f, done := startWith(t, "hanging", b.Component, "", to("hanging")), make(chan struct{})
	f.fail = func(_, id string) bool {
		if strings.HasPrefix(id, "slow") {
			<-done
		}
		return false
	}
	defer f.receive(t)()
	defer close(done)
	f.send(t, "hanging", "slow", 10)
	f.requireGoodEvents(t, "hanging", b.Blocks, 2*patience)
}

func (b *Broker) counted(t *testing.T) {
	const events, retries = 30, 2
	s := to("counted")
	s.DeadLetterTopic = "counted-dead"
	f := startWith(t, "counted", b.Component, "{policy: constant, duration: 20ms, maxRetries: "+strconv.Itoa(retries)+"}", s, to(s.DeadLetterTopic))
	f.fail = func(path, _ string) bool { return path == "/counted" }
	defer f.receive(t)()
	f.send(t, "counted", "e", events)
	f.wait(t, "/counted-dead", events)
	require.Equal(t, events*(1+retries), f.wait(t, "/counted", events))
}

// readAhead stops an app that is busy, while many more events wait.
func (b *Broker) readAhead(t *testing.T) {
	const events = 300
	f, busy := startWith(t, "ahead", b.Component, "", to("ahead")), make(chan struct{})
	f.fail = func(string, string) bool {
		<-busy
		return false
	}
	ctx, stop := context.WithCancel(t.Context())
	var first sync.WaitGroup
	first.Go(func() { f.Receive(ctx) })
	finish := sync.OnceFunc(func() {
		stop()
		close(busy)
		first.Wait()
	})
	defer finish()
	<-f.ready
	f.send(t, "ahead", "e", events)
	within(t, patience, "no event arrives", func() bool {
		n, _ := f.count("/ahead", "")
		return n > 0
	})
	finish()
	defer f.receive(t)()
	require.Equal(t, events, f.wait(t, "/ahead", events), "events have arrived twice")
}

func (b *Broker) appDown(t *testing.T) {
	const events = 100
	gone, other := startWith(t, "away", b.Component, "", to("away")), startWith(t, "away", b.Component, "", to("away"))
	defer gone.receive(t)()
	port, err := freeport.Pause(gone.server.Listener) // or the app of another test could get the port, and the events
	require.NoError(t, err)
	defer port.Close()
	gone.server.Close()
	gone.send(t, "away", "e", events)
	within(t, patience, "the instance takes no event", func() bool { return strings.Contains(gone.log.String(), "the app cannot be reached") })
	defer other.receive(t)()
	require.Equal(t, events, other.wait(t, "/away", events))
}

// resubscribe removes an ordered subscription and adds it again while the app works on its first event.
func (b *Broker) resubscribe(t *testing.T) {
	s := to("again")
	s.Metadata = map[string]string{"orderedBy": "type"}
	f, busy := startWith(t, "again", b.Component, "", s), make(chan struct{})
	var order []string
	f.fail = func(_, id string) bool {
		if id == "again0" {
			<-busy
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if !slices.Contains(order, id) {
			order = append(order, id)
		}
		return false
	}
	finish := sync.OnceFunc(func() { close(busy) })
	stop := f.receive(t)
	defer finish()
	publish := func(numbers ...string) {
		for _, n := range numbers {
			require.NoError(t, f.Publish(t.Context(), "pubsub", "again", envelope.Event{Metadata: map[string]string{"cloudevent.id": "again" + n, "partitionKey": "same"}}))
		}
	}
	publish("0", "1", "2")
	f.wait(t, "/again", 1)
	require.NoError(t, f.Apply(t.Context(), new(resource.Settings)))
	within(t, patience, "the subscription stays", func() bool { return strings.Contains(f.log.String(), "topics: [[]]") })
	require.NoError(t, f.Apply(t.Context(), &resource.Settings{Resources: []resource.Resource{&resource.Subscription{Spec: s}}}))
	publish("3", "4")
	time.Sleep(3 * time.Second) // the time in which these would overtake
	finish()
	f.wait(t, "/again", 5)
	stop()
	require.Equal(t, []string{"again0", "again1", "again2", "again3", "again4"}, order)
}

// replicas starts a second instance while the first one works on events, and stops it again.
func (b *Broker) replicas(t *testing.T, topic string, metadata map[string]string) {
	const events = 200
	s := resource.SubscriptionSpec{PubsubName: "pubsub", Topic: topic, Routes: resource.Routes{Default: "/"}, Metadata: metadata}
	first, second := startWith(t, topic, b.Component, "", s), startWith(t, topic, b.Component, "", s)
	joined := make(chan struct{})
	first.fail = func(string, string) bool {
		<-joined
		return false
	}
	join := sync.OnceFunc(func() { close(joined) })
	stopFirst := first.receive(t)
	defer join()
	first.send(t, topic, "e", events)
	total := func() (all map[string]int) {
		all = make(map[string]int)
		for _, f := range []*fixture{first, second} {
			f.mu.Lock()
			for id, times := range f.seen["/"] {
				all[id] += times
			}
			f.mu.Unlock()
		}
		return all
	}
	within(t, patience, "no event arrives", func() bool { return len(total()) > 0 })
	stopSecond := second.receive(t)
	time.Sleep(time.Second) // the time in which the second one would take the events of the first
	join()
	within(t, 2*patience, "events are lost", func() bool { return len(total()) == events })
	stopSecond()
	stopFirst()
	for id, times := range total() {
		require.Equal(t, 1, times, id)
	}
}
