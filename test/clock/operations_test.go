package clock

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// policies is the Resiliency resource of the app mail. The app shop has none.
const policies = `apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies:
    timeouts: {short: 10ms}
    retries:
      twice: {policy: constant, duration: 1h, maxRetries: 2, matching: {httpStatusCodes: "500-599"}}
      once: {policy: constant, duration: 1h, maxRetries: 1}
      unavailable: {policy: constant, duration: 1h, maxRetries: 2, matching: {gRPCStatusCodes: "14"}}
    circuitBreakers:
      first: {timeout: 1h, trip: consecutiveFailures >= 1}
  targets:
    apps: {shop: {retry: twice}, mail: {timeout: short}, pay: {retry: unavailable}}
    components:
      events: {inbound: {retry: once}, outbound: {retry: once}}
      locks: {outbound: {circuitBreaker: first}}
`

const buried = `{"pubsubname": "events", "topic": "risky", "route": "/risky", "deadLetterTopic": "dead"}`

// payPolicies is the Resiliency resource of the app pay.
const payPolicies = `apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies:
    retries:
      once: {policy: constant, duration: 1h, maxRetries: 1}
    circuitBreakers:
      first: {timeout: 1h, trip: consecutiveFailures >= 1}
  targets:
    apps: {mail: {circuitBreaker: first}}
    actors: {shop: {retry: once}}
    components: {web: {outbound: {retry: once}}}
`

// tested are three apps whose world is reset before each case.
type tested struct {
	*apps
	*testops.Ops
	// pay is a gRPC app. Its store "kept" and its broker "bus" are on a server outside the world.
	pay *rig.Sidecar
}

func TestFaultsRecordsAndReset(t *testing.T) {
	w := newWorld(t)
	a := tested{Ops: testops.New(w.api, w.Clock), pay: startPay(t, w), apps: &apps{
		world: w, proceed: make(chan struct{}), held: make(chan struct{}, 1),
		shop: w.start(t, given{id: "shop", subscriptions: subscriptions("ping") + "," + ordered}),
		mail: w.start(t, given{id: "mail", subscriptions: subscriptions("pong", "saved") + "," + buried, resources: policies}),
	}}
	a.work(t)

	t.Run("unused faults are remembered", a.unusedFaults) // first, because no reset forgets them
	t.Run("declared retries repeat a failed call", a.failingCalls)
	t.Run("a gRPC app fails with its codes", a.failingGRPC)
	t.Run("a declared time-out ends a delay", a.delays)
	t.Run("errors open a circuit breaker", a.openedBreaker)
	t.Run("all sidecars share the count of a component", a.failingStore)
	t.Run("other components fail", a.failingComponents)
	t.Run("a failed event becomes a dead letter", a.failingEvents)
	t.Run("a fault hits single events of a bulk", a.failingBulk)
	t.Run("a stream gets events after errors, and twice", a.failingStream)
	t.Run("an outbox publishes after errors", a.failingOutbox)
	t.Run("jobs, actors and activities fail", a.failingOthers)
	t.Run("reminders are repeated, and timers are not", a.failingAlarms)
	t.Run("an event arrives twice", a.duplicates)
	t.Run("delayed events follow the clock", a.delayedEvents)
	t.Run("delayed events outlast a failing broker", a.failingDelayedEvents)
	t.Run("a wrong delay is refused", a.refusedDelays)
	t.Run("a seed chooses the calls", a.seeds)
	t.Run("wrong input is refused", a.wrongInput)
	t.Run("only a test run has the routes", a.privateRoutes)

	t.Run("streamed bodies are recorded", a.recordedBodies)
	t.Run("calls of other apps' actors are recorded", a.recordedActors)
	t.Run("calls of other apps' activities are recorded", a.recordedActivities)
	t.Run("lifecycle events are recorded, in virtual time", a.lifecycleEvents)

	t.Run("a reset leaves nothing", a.resetAll)
	t.Run("a reset keeps the named jobs and reminders", a.resetKeepingJobs)
	t.Run("a reset keeps what is real", a.resetReal)
	t.Run("a reset ends failing events and delays", a.resetTrouble)
	t.Run("a reset waits for the app", a.resetBusy)
	t.Run("a reset waits for an activity", a.resetActivity)
	t.Run("a new sidecar has the faults, and no event from before a reset", a.lateSidecar)
	t.Run("a cron binding fires once for two replicas, also after a reset", a.cronOncePerApp)
}

// payApp notes each request as "pay METHOD" or "pay TOPIC DATA".
type payApp struct {
	runtimev1.UnimplementedAppCallbackServer
	world *world
}

func (payApp) ListTopicSubscriptions(context.Context, *emptypb.Empty) (*runtimev1.ListTopicSubscriptionsResponse, error) {
	return &runtimev1.ListTopicSubscriptionsResponse{Subscriptions: []*runtimev1.TopicSubscription{
		{PubsubName: "events", Topic: "paid"},
		{PubsubName: "events", Topic: "batch", BulkSubscribe: &runtimev1.BulkSubscribeConfig{Enabled: true, MaxAwaitDurationMs: 3_600_000}},
		{PubsubName: "bus", Topic: "outer"},
	}}, nil
}

func (p payApp) OnInvoke(_ context.Context, in *commonv1.InvokeRequest) (*commonv1.InvokeResponse, error) {
	p.world.note("pay " + in.GetMethod())
	return new(commonv1.InvokeResponse), nil
}

func (p payApp) OnTopicEvent(_ context.Context, in *runtimev1.TopicEventRequest) (*runtimev1.TopicEventResponse, error) {
	p.world.note(fmt.Sprintf("pay %s %s", in.GetTopic(), in.GetData()))
	return new(runtimev1.TopicEventResponse), nil
}

func (p payApp) OnBulkTopicEvent(_ context.Context, in *runtimev1.TopicEventBulkRequest) (*runtimev1.TopicEventBulkResponse, error) {
	out := new(runtimev1.TopicEventBulkResponse)
	for _, e := range in.GetEntries() {
		p.world.note(fmt.Sprintf("pay %s %s", in.GetTopic(), e.GetCloudEvent().GetData()))
		out.Statuses = append(out.Statuses, &runtimev1.TopicEventBulkResponseEntry{EntryId: e.GetEntryId()})
	}
	return out, nil
}

func startPay(t *testing.T, w *world) *rig.Sidecar {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	runtimev1.RegisterAppCallbackServer(server, payApp{world: w})
	healthv1.RegisterHealthServer(server, health.NewServer())
	go server.Serve(l)
	t.Cleanup(server.Stop)

	web := rig.ServeApp(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { w.note("web") }))
	outside := "redisHost=" + servers.Redis(t)
	s := w.machine.Start("pay", rig.Given{
		AppPort: l.Addr().(*net.TCPAddr).Port, Args: []string{"--app-protocol", "grpc"}, Env: []string{w.api.Env(), "PIN=1234"},
		Resources: w.resources + component("kept", "state.redis", outside) + component("bus", "pubsub.redis", outside) +
			component("settings", "configuration.redis", outside, "redisDB=1") + component("secrets", "secretstores.local.env") +
			component("web", "bindings.http", fmt.Sprint("url=http://127.0.0.1:", web)) + payPolicies,
	})
	s.WaitFor("/v1.0/healthz")
	return s
}

// begin gives a case an empty world.
func (a tested) begin(t *testing.T) {
	t.Helper()
	a.reset(t)
	a.take()
}

func (a tested) reset(t *testing.T) {
	t.Helper()
	require.NoError(t, a.Reset(t.Context(), patience))
}

// stuck waits until an event of the topic has failed, and all failing events have a long pause.
func (a tested) stuck(t *testing.T, topic string) {
	t.Helper()
	eventually.True(t, func() bool {
		err := a.Quiet(t.Context(), 0)
		return err != nil && strings.Contains(err.Error(), topic+" has failed")
	}, "an event of %s fails", topic)
	require.NoError(t, a.Idle(t.Context(), time.Now(), patience))
}

func (a tested) inject(t *testing.T, f testapi.Fault) {
	t.Helper()
	require.NoError(t, a.Inject(t.Context(), f))
}

// calls describes the recorded calls.
func (a tested) calls(t *testing.T, f testops.CallFilter) (all []string) {
	t.Helper()
	record, err := a.Calls(t.Context(), f)
	require.NoError(t, err)
	for _, c := range record.Items {
		result := fmt.Sprint(c.Error, " ", c.Injected)
		if c.Status != nil {
			result = fmt.Sprint(*c.Status, " ", c.Injected)
		}
		all = append(all, fmt.Sprintf("%s>%s %s %s(%s) %s", c.From, c.To, c.Verb+c.ActorType+c.ActorID+c.Workflow, c.Method, c.Body, result))
	}
	return all
}

// events describes the recorded events.
func (a tested) events(t *testing.T, f testops.EventFilter) (all []string) {
	t.Helper()
	record, err := a.Events(t.Context(), f)
	require.NoError(t, err)
	for _, e := range record.Items {
		all = append(all, fmt.Sprintf("%s %s/%s %s", e.App, e.Pubsub, e.Topic, e.Data))
	}
	return all
}
