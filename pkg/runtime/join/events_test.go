package join_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/kafkatest"
	"github.com/hyperdapr/dapr/test/helpers/natstest"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func setting(name, value string) string { return fmt.Sprintf("{name: %s, value: %q}", name, value) }

func (s *sidecar) publishMarked(topic, data, session string) {
	s.T.Helper()
	var header []string
	if session != "" {
		header = []string{"baggage: tenant=blue," + joinapi.Mark(session)}
	}
	a := s.Call(http.MethodPost, "/v1.0/publish/pubsub/"+topic, data, header...)
	require.Equal(s.T, http.StatusNoContent, a.Status, a.Body)
}

// onStoringBrokers runs a test with NATS and an HTTP app, and with Redis and a gRPC app.
func onStoringBrokers(t *testing.T, test func(t *testing.T, protocol, resources string)) {
	t.Helper()
	t.Run("nats http", func(t *testing.T) {
		t.Parallel()
		test(t, "http", component("pubsub", "pubsub.jetstream", setting("natsURL", "nats://"+natstest.JetStream(t, "t", "raw", "bulk", "dead")), setting("streamName", "events")))
	})
	t.Run("redis grpc", func(t *testing.T) {
		t.Parallel()
		test(t, "grpc", component("pubsub", "pubsub.redis", setting("redisHost", servers.Redis(t))))
	})
}

func TestTheMarkOfAPublishReachesTheSession(t *testing.T) {
	t.Parallel()
	onStoringBrokers(t, func(t *testing.T, protocol, resources string) {
		t.Helper()
		pod := new(subscriber)
		s := pod.deploy(t, protocol, resources+component("inner", "pubsub.in-memory")+
			component("store", "state.in-memory", setting("outboxPublishPubsub", "pubsub"), setting("outboxPublishTopic", "t"), setting("outboxPubsub", "inner"))+
			subscription("pubsub", "t", "deadLetterTopic: dead")+subscription("pubsub", "raw", `metadata: {rawPayload: "true"}`)+subscription("pubsub", "dead"))
		ann := &subscriber{respond: func(d delivery) string {
			if d.data == "bad" && d.path == "/t" {
				return "RETRY"
			}
			return "SUCCESS"
		}}
		require.Empty(t, ann.join(t, s, "ann", protocol).Welcome.Warnings)

		const mark, own, publish = "dapr-session=ann", "dapr-session=ann,own=1", "/v1.0/publish/pubsub/"
		for _, c := range []struct{ path, contentType, body, baggage string }{
			{publish + "t", "text/plain", "x", mark},
			{publish + "t?metadata.cloudevent.baggage=own%3D1", "text/plain", "x", own},
			{publish + "t", "application/cloudevents+json", `{"data":"x"}`, mark},
			{publish + "t", "application/cloudevents+json", `{"data":"x","baggage":"dapr-session=bob,own=1"}`, own},
			{publish + "t?metadata.rawPayload=true", "application/json", `{"data":"x","baggage":"own=1"}`, own},
			{publish + "raw?metadata.rawPayload=true", "text/plain", "x", mark},
			{publish + "raw?metadata.rawPayload=true&metadata.baggage=own%3D1", "text/plain", "x", own},
			{publish + "raw", "text/plain", "x", ""}, // the baggage is a part of the data
			{"/v1.0/publish/bulk/pubsub/t", "application/json", `[{"entryId":"1","event":"x","contentType":"text/plain"}]`, mark},
			{"/v1.0/state/store/transaction", "application/json", `{"operations":[{"operation":"upsert","request":{"key":"k","value":"x"}}]}`, mark},
			{"/v1.0/state/store/transaction", "application/json", `{"operations":[{"operation":"upsert","request":{"key":"k","value":"x","metadata":{"baggage":"own=1"}}}]}`, own},
		} {
			t.Log(c.path, c.body)
			a := s.Call(http.MethodPost, c.path, c.body, "Content-Type: "+c.contentType, "baggage: "+mark)
			require.Equal(t, http.StatusNoContent, a.Status, a.Body)
			require.Equal(t, c.baggage, rig.Next(t, ann.events).baggage)
		}
		ctx := metadata.AppendToOutgoingContext(t.Context(), "baggage", mark)
		_, err := s.PublishEvent(ctx, &runtimev1.PublishEventRequest{PubsubName: "pubsub", Topic: "t", Data: []byte("single")})
		require.NoError(t, err)
		_, err = s.BulkPublishEvent(ctx, &runtimev1.BulkPublishRequest{PubsubName: "pubsub", Topic: "t", Entries: []*runtimev1.BulkPublishRequestEntry{{EntryId: "1", Event: []byte("bulk")}}})
		require.NoError(t, err)
		ann.gets(t, "/t", "single", "bulk")

		s.publishMarked("t", "bad", "ann")
		ann.gets(t, "/t", "bad")
		ann.gets(t, "/dead", "bad")

		s.publishMarked("t", "unmarked", "")
		s.publishMarked("t", "for a session that is not open", "bob")
		pod.gets(t, "/t", "unmarked", "for a session that is not open")
		require.Empty(t, ann.events)
	})
}

func TestBatchesAreSplitAmongSessions(t *testing.T) {
	t.Parallel()
	onStoringBrokers(t, func(t *testing.T, protocol, resources string) {
		t.Helper()
		const each = 5
		apps := map[string]*subscriber{"": {}, "ann": {}, "bob": {}}
		s := apps[""].deploy(t, protocol, resources+subscription("pubsub", "bulk", "bulkSubscribe: {enabled: true, maxMessagesCount: 5, maxAwaitDurationMs: 600000}"))
		apps["ann"].join(t, s, "ann", protocol)
		apps["bob"].join(t, s, "bob", protocol)
		for range each {
			for name := range apps {
				s.publishMarked("bulk", "for "+name, name)
			}
		}
		for name, app := range apps {
			app.gets(t, "/bulk", slices.Repeat([]string{"for " + name}, each)...)
			require.EqualValues(t, each, app.batch.Load())
		}
	})
}

// strictInbound would fail an event at a breakpoint, and then refuse all others.
const strictInbound = `
---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies:
    circuitBreakers: {strict: {trip: consecutiveFailures >= 1, timeout: 1h}}
  targets: {components: {pubsub: {inbound: {circuitBreaker: strict}}, timer: {inbound: {circuitBreaker: strict}}}}
`

func TestABreakpointHoldsOnlyItsEventsAndLosesNone(t *testing.T) {
	t.Parallel()
	onStoringBrokers(t, func(t *testing.T, protocol, resources string) {
		t.Helper()
		pod := new(subscriber)
		s := pod.deploy(t, protocol, resources+subscription("pubsub", "t", "deadLetterTopic: dead")+subscription("pubsub", "dead")+strictInbound, "--app-max-concurrency", "1")
		ann := &subscriber{respond: func(delivery) string {
			<-t.Context().Done()
			return "SUCCESS"
		}}
		session := ann.join(t, s, "ann", protocol)
		down := s.joinWith(hello("bob", protocol), "0") // nothing can listen on this port

		var held []string
		for i := range 120 { // more than the slots of a topic
			held = append(held, strconv.Itoa(i))
			s.publishMarked("t", held[i], "ann")
		}
		s.publishMarked("t", "down", "bob")
		rig.Next(t, ann.events)
		s.WaitLog("the local app of a session has not responded")
		s.publishMarked("t", "unmarked", "")
		pod.gets(t, "/t", "unmarked")

		require.NoError(t, down.Close())
		pod.gets(t, "/t", "down")
		require.NoError(t, session.Close())
		pod.gets(t, "/t", held...)
	})
}

func TestEveryStatusOfAGRPCAppIsAnAnswer(t *testing.T) {
	t.Parallel()
	s := new(subscriber).deploy(t, "grpc", component("pubsub", "pubsub.in-memory")+subscription("pubsub", "t", "deadLetterTopic: dead")+
		subscription("pubsub", "bulk", "deadLetterTopic: dead", "bulkSubscribe: {enabled: true, maxMessagesCount: 1}")+subscription("pubsub", "dead"))
	for name, code := range map[string]codes.Code{"ann": codes.Unavailable, "bob": codes.Canceled} {
		for _, topic := range []string{"t", "bulk"} {
			local := &subscriber{failure: status.Error(code, "its database is down")}
			local.join(t, s, name+topic, "grpc")
			s.publishMarked(topic, "x", name+topic)
			local.gets(t, "/"+topic, "x")
			local.gets(t, "/dead", "x")
		}
	}
}

func TestAHolderKeepsAnEventThatItsAppHasNotAnswered(t *testing.T) {
	t.Parallel()
	var crashed atomic.Bool
	app := new(posts)
	port := httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && !crashed.Swap(true) {
			panic(http.ErrAbortHandler)
		}
		app.ServeHTTP(w, r)
	})
	s := start(t, "a", rig.Given{Env: []string{joinapi.Variable + "=" + joinapi.ModeHolder}, AppPort: 1, Resources: component("pubsub", "pubsub.in-memory") +
		subscription("pubsub", "t", "deadLetterTopic: dead")})
	s.joinWith(hello("ann", "http"), port)
	s.WaitLog("app is subscribed to the following topics")
	s.publishMarked("t", "x", "")
	app.await(t, "/t ")
}

func TestTheWelcomeNamesTopicsThatABreakpointHolds(t *testing.T) {
	t.Parallel()
	s := new(subscriber).deploy(t, "http", component("pubsub", "pubsub.in-memory")+
		component("narrow", "pubsub.jetstream", setting("natsURL", "nats://"+natstest.JetStream(t, "t")), setting("streamName", "events"), setting("maxAckPending", "3"))+
		subscription("pubsub", "free")+subscription("pubsub", "ordered", "metadata: {orderedBy: subject}")+subscription("narrow", "t"))
	stream, err := s.SubscribeTopicEventsAlpha1(t.Context())
	require.NoError(t, err)
	require.NoError(t, stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{
		SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_InitialRequest{
			InitialRequest: &runtimev1.SubscribeTopicEventsRequestInitialAlpha1{PubsubName: "pubsub", Topic: "streamed"},
		},
	}))
	_, err = stream.Recv()
	require.NoError(t, err)
	require.Equal(t, []string{
		"Topic ordered of pubsub: a breakpoint also holds other people's events with the same subject, because of orderedBy",
		"Topic streamed of pubsub: the pod's app receives it over a streaming subscription, so no event of it reaches this session",
		"Topic t of narrow: a breakpoint also holds other people's events once 3 of yours wait, because the broker sends no more unacknowledged events",
	}, new(subscriber).join(t, s, "ann", "http").Welcome.Warnings)
}

// posts is an HTTP app that records its POST requests as the path and the body.
type posts struct {
	// hang says that the app never responds.
	hang bool

	mu  sync.Mutex
	all []string
}

func (p *posts) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		return
	}
	body, _ := io.ReadAll(r.Body)
	p.mu.Lock()
	p.all = append(p.all, r.URL.Path+" "+string(body))
	p.mu.Unlock()
	if p.hang {
		<-r.Context().Done()
	}
}

func (p *posts) has(prefix string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.all, func(post string) bool { return strings.HasPrefix(post, prefix) })
}

func (p *posts) await(t *testing.T, prefixes ...string) {
	t.Helper()
	for _, prefix := range prefixes {
		eventually.True(t, func() bool { return p.has(prefix) }, "the app gets POST %s", prefix)
	}
}

func TestTakeAllTakesEventsBindingsAndJobs(t *testing.T) {
	t.Parallel()
	pod, ann, bob := new(posts), &posts{hang: true}, new(posts)
	s := &sidecar{rig.NewMachine(t).Start("a", rig.Given{Env: []string{joinable}, AppPort: rig.ServeApp(t, pod), Resources: component("pubsub", "pubsub.in-memory") +
		component("timer", "bindings.cron", setting("schedule", "@every 1s")) + subscription("pubsub", "t") + subscription("pubsub", "marked") + strictInbound})}
	s.WaitFor("/v1.0/healthz")
	all := hello("ann", "http")
	all.TakeAll = true
	session := s.joinWith(all, httpApp(t, ann.ServeHTTP))
	s.joinWith(hello("bob", "http"), httpApp(t, bob.ServeHTTP))
	s.publishMarked("t", "x", "")
	s.publishMarked("marked", "x", "bob")
	a := s.Call(http.MethodPost, "/v1.0-alpha1/jobs/once", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
	require.Equal(t, http.StatusNoContent, a.Status, a.Body)
	ann.await(t, "/t ", "/timer ", "/job/once ")
	bob.await(t, "/marked ")
	require.False(t, pod.has("/t ") || pod.has("/job/") || ann.has("/marked "))

	require.NoError(t, session.Close())
	pod.await(t, "/t ", "/job/once ")
}

func TestInputBindingsFollowTheirBaggage(t *testing.T) {
	t.Parallel()
	pod, ann := new(posts), &posts{hang: true}
	address, _ := kafkatest.Broker(t, "t")
	s := start(t, "a", rig.Given{Program: "daprd-all", Env: []string{joinable}, AppPort: rig.ServeApp(t, pod), Resources: component("queue", "bindings.kafka",
		setting("brokers", address), setting("topics", "t"), setting("publishTopic", "t"), setting("consumerGroup", "g"), setting("authType", "none"), setting("initialOffset", "oldest"))})
	s.WaitFor("/v1.0/healthz")
	session := s.joinWith(hello("ann", "http"), httpApp(t, ann.ServeHTTP))
	require.Equal(t, []string{"Input bindings queue: a breakpoint also holds other people's events if the driver delivers one at a time"}, session.Welcome.Warnings)
	send := func(data, baggage string) {
		t.Helper()
		a := s.Call(http.MethodPost, "/v1.0/bindings/queue", fmt.Sprintf(`{"operation":"create","data":%s}`, data), "baggage: "+baggage)
		require.Less(t, a.Status, 300, a.Body)
	}
	send("1", "tenant=blue")
	pod.await(t, "/queue 1")
	send("2", joinapi.Mark("ann"))
	ann.await(t, "/queue 2")
	require.False(t, pod.has("/queue 2") || ann.has("/queue 1"))
	require.NoError(t, session.Close())
	pod.await(t, "/queue 2")
}

// The rule's id fails, so the dead letter shows that the pod's sidecar has taken the event to its target.
func TestTargetsStayWithThePod(t *testing.T) {
	t.Parallel()
	const starting = `
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: starting}
spec: {pubsubname: pubsub, topic: t, deadLetterTopic: dead, routes: {rules: [{startWorkflow: {name: order, id: event.missing}}]}}
`
	pod, ann := new(subscriber), new(subscriber)
	s := pod.deploy(t, "http", component("pubsub", "pubsub.in-memory")+subscription("pubsub", "dead")+starting)
	require.Contains(t, fmt.Sprint(ann.join(t, s, "ann", "http").Welcome.Warnings), "its events go to actors and workflows")
	s.publishMarked("t", "order", "ann")
	ann.gets(t, "/dead", "order")
	require.Empty(t, pod.events)
}
