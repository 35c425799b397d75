// Package pubsubtest tests a driver of publish and subscribe with its real broker.
package pubsubtest

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// Topics are the topics that the tests use. The broker must have them, if it does not make
// topics itself.
var Topics = slices.Concat([]string{
	"batch", "batch-unread", "bulk", "silent", "targets", "targets-dead", "metadata", "metadata-dead", "large", "large-dead",
	"broadcast", "broadcast-paused", "broadcast-failing", "broadcast-cut",
	"poison", "poison-declared", "counted", "counted-dead", "hanging", "ahead", "away", "again", "replicas", "replicas-ordered", "bytes", "raw", "names", "wild.open", "wild.secret",
}, usualTopics, manyTopics)

// usualTopics are the subscribed topics of the app that most tests share.
var usualTopics = []string{"orders", "failing", "dead", "kept", "ordered", "cut", "shared", "slow"}

// patience is long, because a busy machine must not make a test fail.
const patience = time.Minute

// Broker describes what is tested.
type Broker struct {
	Component component.Spec
	// Forgets says that the broker does not keep events while nobody receives them.
	Forgets bool
	// Copies says that every instance of an app gets all events.
	Copies bool
	// Disconnect closes all connections to the broker. It may be nil.
	Disconnect func()
	// Silent is a way to the broker that can go silent. It may be nil.
	Silent *SilentRoute
	// Hasty are settings with which the broker soon sends events again that were lost with a connection. Only that
	// test has them, because a busy machine would then get events twice.
	Hasty map[string]string
	// Waits says that all events of an ordered subscription wait for a failed one.
	Waits bool
	// Durable says that an instance whose app is down hands its events back.
	Durable bool
	// Unordered says that the broker refuses orderedBy.
	Unordered bool
	// Blocks says that enough failed or slow events hold up the others, so that the log must say so.
	Blocks bool
	// Slow says that the server is an emulator that cannot take a thousand events in a test.
	Slow bool
	// Locks says that events which the driver has read ahead can stay locked after its end, until the broker's time is up.
	Locks bool
	// NoHeaders says that the broker carries nothing but the data of a raw payload.
	NoHeaders bool
	// Wildcard is a subscription to the topics wild.open and wild.secret, in which Separator stands for the dot.
	// It is empty if the broker has no wildcards.
	Wildcard, Separator string
	// FixedTopics says that the broker has no topics except Topics.
	FixedTopics bool
	// Meter watches all connections to the broker. It may be nil.
	Meter Meter
	// ConnectionPerTopic says that each subscription is a session at the broker, which needs its own connection.
	ConnectionPerTopic bool
	// Refused is an event that the driver or the broker refuses, also in a batch. It may be nil.
	Refused *envelope.Event
	// SmallTopic names a topic for which the broker refuses messages above 10 kB. It is empty if all topics have one limit.
	SmallTopic string
	// Unbatched says that the component's settings allow only one event at a time, also with bulkSubscribe.
	Unbatched bool
	// OrderedBatches says that a bulk subscription gets the events with the same partitionKey in their order.
	OrderedBatches bool
	// BroadcastHasGaps says that a broadcast subscription misses the events of an interruption, so that the log must say so.
	BroadcastHasGaps bool
}

// Run tests the driver of the broker.
func Run(t *testing.T, b Broker) {
	t.Helper()
	b.Component.Name = "pubsub"
	var waiting sync.WaitGroup
	defer waiting.Wait()
	if b.Silent != nil { // it mostly waits, and the meter does not see its route
		waiting.Go(func() { t.Run("no event is lost with a silent connection", b.silence) })
	}
	RunBatches(t, b) // first, because other components would disturb the meter
	a := start(t, "app1", b.Component)
	t.Run("each event arrives once", a.once)
	t.Run("an event that waits for a slow app arrives once", a.slow)
	t.Run("a failed event arrives again", a.redelivery)
	t.Run("a delayed event arrives when the scheduler fires it", a.later)
	t.Run("a failed event goes to the dead-letter topic", a.deadLetter)
	topics := []string{"orders"}
	if !b.Unordered {
		t.Run("events with the same key stay in order", func(t *testing.T) { a.ordered(t, b.Waits) })
		topics = append(topics, "ordered")
	}
	for _, topic := range topics {
		t.Run("an event that the app processes at the end does not arrive again: "+topic, func(t *testing.T) { a.inFlightAtEnd(t, topic) })
	}
	if !b.Forgets {
		t.Run("events wait while the app is away", a.kept)
	}
	if !b.Copies {
		t.Run("the instances of an app share the events", func(t *testing.T) { shared(t, b.Component) })
	}
	if b.Disconnect != nil {
		t.Run("no event is lost with the connection", func(t *testing.T) {
			f, spec := a, b.Component
			if b.Hasty != nil {
				spec.Metadata = broker.WithDefaults(b.Hasty, spec.Metadata)
				f = start(t, "app1", spec)
			}
			f.disconnected(t, b.Disconnect)
		})
	}
	t.Run("broadcast", b.broadcast)
	b.runIsolated(t)
}

// fixture is an app with its block.
type fixture struct {
	*pubsub.Block
	server    *httptest.Server
	fail      func(path, id string) bool       // may be nil
	observe   func(r *http.Request, id string) // gets the request of each single event; may be nil
	ready     chan struct{}                    // has a value when the app is subscribed
	log       lockedbuffer.Buffer
	scheduler scheduler
	// targets is set for an app that has no port.
	targets events.Routes
	// symptoms may be nil.
	symptoms *diagnostics.Recorder

	mu   sync.Mutex
	seen map[string]map[string]int // deliveries by path and ID
	// done has the IDs of the processed events of the topic with orderedBy, in order.
	done []string
	// arrivals has the ID of each delivery, in order.
	arrivals []string
	// batches counts the bulk requests.
	batches int
	// requests has the last request for each ID.
	requests map[string]request
}

type request struct {
	header http.Header
	body   []byte
}

func start(t *testing.T, appID string, spec component.Spec) *fixture {
	t.Helper()
	var all []resource.SubscriptionSpec
	for _, topic := range usualTopics {
		s := to(topic)
		switch topic {
		case "failing":
			s.DeadLetterTopic = "dead"
		case "ordered":
			s.Metadata = map[string]string{"orderedBy": "data.key"}
		}
		all = append(all, s)
	}
	return startWith(t, appID, spec, "", all...)
}

// to returns a subscription whose path is its topic.
func to(topic string) resource.SubscriptionSpec {
	return resource.SubscriptionSpec{PubsubName: "pubsub", Topic: topic, Routes: resource.Routes{Default: "/" + topic}}
}

// startWith starts an app with the subscriptions. retry is its declared policy in YAML, or empty.
func startWith(t *testing.T, appID string, spec component.Spec, retry string, subscriptions ...resource.SubscriptionSpec) *fixture {
	t.Helper()
	f := newFixture()
	f.server = httptest.NewServer(f)
	t.Cleanup(f.server.Close)
	address, err := url.Parse(f.server.URL)
	require.NoError(t, err)
	port, err := strconv.Atoi(address.Port())
	require.NoError(t, err)
	f.open(t, app.Options{Port: port}, appID, spec, retry, subscriptions...)
	return f
}

func newFixture() *fixture {
	return &fixture{seen: make(map[string]map[string]int), requests: make(map[string]request), ready: make(chan struct{}, 10)}
}

// open makes the block for an app that listens, unless the fixture has targets.
func (f *fixture) open(t *testing.T, listening app.Options, appID string, spec component.Spec, retry string, subscriptions ...resource.SubscriptionSpec) {
	t.Helper()
	var channel *app.Channel
	if f.targets == nil {
		var err error
		channel, err = app.New(listening)
		require.NoError(t, err)
	}
	metrics, log := telemetry.NewMetrics(appID), telemetry.NewLogger(&f.log, telemetry.LogOptions{})
	t.Cleanup(func() {
		if text := f.log.String(); t.Failed() {
			t.Logf("the end of the log of %s:\n%s", appID, text[max(len(text)-5000, 0):])
		}
	})
	rules := resiliency.NewRules("", metrics, log)
	policies := "timeouts: {DefaultComponentOutboundTimeoutPolicy: 1m}" // for a busy machine
	if retry != "" {
		policies += ", retries: {DefaultComponentInboundRetryPolicy: " + retry + "}"
	}
	declared, err := resource.Parse("r.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\nspec: {policies: {"+policies+"}}"))
	require.NoError(t, err)
	require.NoError(t, rules.Apply(t.Context(), &resource.Settings{Resources: declared}))
	f.Block = pubsub.New(pubsub.Options{AppID: appID, App: channel, Scheduler: &f.scheduler, Targets: f.targets, OnlyDeclared: true, Grace: patience, Rules: rules, Symptoms: f.symptoms, Log: log, Metrics: metrics, SetReady: func(reason string) {
		if reason == "" {
			f.ready <- struct{}{}
		}
	}})
	var all []resource.Resource
	for _, s := range subscriptions {
		all = append(all, &resource.Subscription{Spec: s})
	}
	require.NoError(t, f.Apply(t.Context(), &resource.Settings{Resources: all}))
	// Clients have fixed limits for connecting, such as 2 s for NATS. A sidecar would try again too.
	within(t, patience, "the broker does not respond", func() bool {
		err = f.Components().Open(t.Context(), spec)
		return err == nil || !strings.Contains(err.Error(), "timeout")
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, f.Components().Close(context.WithoutCancel(t.Context()), spec.Name)) })
}

// receive lets the app receive events until the end of the test or until pause.
func (f *fixture) receive(t *testing.T) (pause func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		f.Receive(ctx)
	}()
	pause = func() {
		cancel()
		<-ended
	}
	t.Cleanup(pause)
	select {
	case <-f.ready:
	case <-time.After(patience):
		t.Fatal("the app is not subscribed")
	}
	return pause
}

// ServeHTTP implements http.Handler. It receives single events and bulk requests.
func (f *fixture) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var event struct {
		ID      string
		Entries []struct {
			EntryID string
			Event   struct{ ID string }
		}
	}
	if err := json.Unmarshal(body, &event); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	type status struct {
		EntryID string `json:"entryId"`
		Status  string `json:"status"`
	}
	if len(event.Entries) > 0 {
		f.mu.Lock()
		f.batches++
		f.mu.Unlock()
	}
	var statuses []status
	for _, e := range event.Entries {
		f.see(r.URL.Path, e.Event.ID)
		statuses = append(statuses, status{e.EntryID, "SUCCESS"})
	}
	if statuses != nil {
		_ = json.NewEncoder(w).Encode(map[string]any{"statuses": statuses})
		return
	}
	f.mu.Lock()
	f.requests[event.ID] = request{r.Header, body}
	f.mu.Unlock()
	if f.observe != nil {
		f.observe(r, event.ID)
	}
	f.see(r.URL.Path, event.ID)
	if f.fail != nil && f.fail(r.URL.Path, event.ID) {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.URL.Path == "/ordered" { // events of other topics may arrive again at any time
		f.done = append(f.done, event.ID)
	}
}

func (f *fixture) see(path, id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.seen[path] == nil {
		f.seen[path] = make(map[string]int)
	}
	f.seen[path][id]++
	f.arrivals = append(f.arrivals, id)
}

// publish publishes n events with the IDs 0 to n-1.
func (f *fixture) publish(t *testing.T, topic string, n int) {
	t.Helper()
	for i := range n {
		require.NoError(t, f.Publish(t.Context(), "pubsub", topic, envelope.Event{
			Data: []byte("x"), Metadata: map[string]string{"cloudevent.id": topic + strconv.Itoa(i)},
		}))
	}
}

// wait waits until the path has n events. It returns the number of deliveries.
func (f *fixture) wait(t *testing.T, path string, n int) (deliveries int) {
	t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		f.mu.Lock()
		events := len(f.seen[path])
		deliveries = 0
		for _, times := range f.seen[path] {
			deliveries += times
		}
		f.mu.Unlock()
		if events == n {
			return deliveries
		}
		if time.Now().After(end) {
			t.Fatalf("%s has %d events, not %d", path, events, n)
		}
	}
}

func (f *fixture) once(t *testing.T) {
	pause := f.receive(t)
	f.publish(t, "orders", 100)
	require.Equal(t, 100, f.wait(t, "/orders", 100))
	pause()
}

// slow needs more time for all events than some brokers give for one.
func (f *fixture) slow(t *testing.T) {
	f.fail = func(string, string) bool {
		time.Sleep(150 * time.Millisecond)
		return false
	}
	defer f.receive(t)()
	f.publish(t, "slow", 10)
	f.wait(t, "/slow", 10)
	require.NoError(t, f.Publish(t.Context(), "pubsub", "slow", envelope.Event{Metadata: map[string]string{"cloudevent.id": "last"}}))
	require.Equal(t, 11, f.wait(t, "/slow", 11))
}

func (f *fixture) redelivery(t *testing.T) {
	failures := 2
	f.fail = func(_, id string) bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		if id == "orders100" && failures > 0 {
			failures--
			return true
		}
		return false
	}
	pause := f.receive(t)
	require.NoError(t, f.Publish(t.Context(), "pubsub", "orders", envelope.Event{Metadata: map[string]string{"cloudevent.id": "orders100"}}))
	for end := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		f.mu.Lock()
		times := f.seen["/orders"]["orders100"]
		f.mu.Unlock()
		if times == 3 {
			break
		}
		require.True(t, time.Now().Before(end), "the event arrived %d times, not 3 times", times)
	}
	pause()
}

func (f *fixture) deadLetter(t *testing.T) {
	f.fail = func(path, _ string) bool { return path == "/failing" }
	pause := f.receive(t)
	f.publish(t, "failing", 10)
	f.wait(t, "/dead", 10)
	pause()
}

// inFlightAtEnd ends the subscription while the app processes an event.
func (f *fixture) inFlightAtEnd(t *testing.T, topic string) {
	ending := make(chan struct{})
	f.fail = func(_, id string) bool {
		if id == "last-"+topic {
			<-ending
			time.Sleep(500 * time.Millisecond) // the subscription ends before the app responds
		}
		return false
	}
	send := func(id string) {
		require.NoError(t, f.Publish(t.Context(), "pubsub", topic, envelope.Event{Metadata: map[string]string{"cloudevent.id": id}}))
	}
	events := func() int {
		f.mu.Lock()
		defer f.mu.Unlock()
		return len(f.seen["/"+topic])
	}
	before := events()
	pause := f.receive(t)
	send("last-" + topic)
	f.wait(t, "/"+topic, before+1)
	close(ending)
	pause()
	pause = f.receive(t)
	send("next-" + topic)
	f.wait(t, "/"+topic, before+2)
	pause()
	require.Equal(t, 1, f.seen["/"+topic]["last-"+topic])
}

func shared(t *testing.T, spec component.Spec) {
	const events = 40
	first, second, other := start(t, "app2", spec), start(t, "app2", spec), start(t, "app3", spec)
	for _, f := range []*fixture{first, second, other} {
		f.receive(t)
	}
	first.publish(t, "shared", events)
	other.wait(t, "/shared", events)
	deliveries := func(f *fixture) (n int) {
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, times := range f.seen["/shared"] {
			n += times
		}
		return n
	}
	for end := time.Now().Add(patience); deliveries(first)+deliveries(second) < events; time.Sleep(5 * time.Millisecond) {
		require.True(t, time.Now().Before(end), "%d and %d events arrived, not %d", deliveries(first), deliveries(second), events)
	}
	require.Equal(t, events, deliveries(first)+deliveries(second))
}

// disconnected closes the connection at any time. Events can arrive twice then.
func (f *fixture) disconnected(t *testing.T, disconnect func()) {
	pause := f.receive(t)
	const cuts, events = 5, 200 // for each cut
	published := make(chan struct{})
	go func() {
		defer close(published)
		for i := range cuts * events {
			for t.Context().Err() == nil && f.Publish(t.Context(), "pubsub", "cut", envelope.Event{
				Data: []byte("x"), Metadata: map[string]string{"cloudevent.id": strconv.Itoa(i)},
			}) != nil {
				time.Sleep(10 * time.Millisecond) // as an app would do
			}
		}
	}()
	for i := range cuts {
		for end := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
			f.mu.Lock()
			seen := len(f.seen["/cut"])
			f.mu.Unlock()
			if seen > i*events+events/2 {
				break
			}
			require.True(t, time.Now().Before(end), "%d events after %d cuts", seen, i)
		}
		disconnect()
	}
	<-published
	t.Logf("%d deliveries of %d events", f.wait(t, "/cut", cuts*events), cuts*events)
	pause()
}

func (f *fixture) kept(t *testing.T) {
	f.publish(t, "kept", 10)
	pause := f.receive(t)
	f.wait(t, "/kept", 10)
	pause()
}

// ordered fails the first event with the key "a". The other events with this key must not
// overtake it.
func (f *fixture) ordered(t *testing.T, waits bool) {
	const events = 20
	var want, got []string
	failures := 2
	f.fail = func(_, id string) bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		if id == "a0" {
			failures--
		}
		return id == "a0" && (failures >= 0 || !waits && len(f.done) == 0) // b0 may be published late
	}
	pause := f.receive(t)
	for i := range events {
		for _, key := range []string{"a", "b"} {
			id := key + strconv.Itoa(i)
			require.NoError(t, f.Publish(t.Context(), "pubsub", "ordered", envelope.Event{
				Data: []byte(`{"key": "` + key + `"}`), ContentType: "application/json",
				Metadata: map[string]string{"cloudevent.id": id, "partitionKey": key},
			}))
			if key == "a" {
				want = append(want, id)
			}
		}
	}
	f.wait(t, "/ordered", 2*events)
	pause()
	for _, id := range f.done {
		if strings.HasPrefix(id, "a") {
			got = append(got, id)
		}
	}
	require.Equal(t, want, got)
	if !waits {
		require.Equal(t, "b0", f.done[0], "events with other keys go on")
	}
}
