package traffic

import (
	"encoding/json"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func metrics(good, failed int) []byte {
	return fmt.Appendf(nil, `# TYPE dapr_component_pubsub_ingress_count counter
dapr_component_pubsub_ingress_count{component="bus",process_status="success",topic="orders"} %d
dapr_component_pubsub_ingress_count{component="bus",process_status="retry",topic="orders"} %d
# TYPE dapr_runtime_service_invocation_res_recv_total counter
dapr_runtime_service_invocation_res_recv_total{src_app_id="prices",status="14"} 1
dapr_runtime_service_invocation_res_recv_total{src_app_id="prices",status="0"} 1
dapr_runtime_service_invocation_res_recv_total{src_app_id="payment",status="200"} 1
# TYPE dapr_runtime_service_invocation_endpoint_total counter
dapr_runtime_service_invocation_endpoint_total{endpoint="bureau",status="503"} 3
dapr_runtime_service_invocation_endpoint_total{endpoint="bureau",status="200"} 1
# TYPE dapr_component_pubsub_ingress_latencies histogram
dapr_component_pubsub_ingress_latencies_bucket{le="10"} 0
dapr_component_pubsub_ingress_latencies_bucket{le="20"} %[1]d
dapr_component_pubsub_ingress_latencies_bucket{le="+Inf"} %[1]d
dapr_component_pubsub_ingress_latencies_count %[1]d
`, good, failed)
}

func TestCallsOfStoresAreOnTheMap(t *testing.T) {
	for _, block := range []string{"binarystore", "search", "vector"} {
		c, err := parse("shop", fmt.Appendf(nil, "# TYPE dapr_component_%s_count counter\ndapr_component_%[1]s_count{component=\"docs\",success=\"true\"} 3\n", block))
		require.NoError(t, err)
		now := time.Now()
		edges := App{"shop", []Sidecar{{samples: []sample{{now, c}}}}}.Edges(now)
		assert.Equal(t, map[Edge]Rate{{Node{Kind: KindApp, Name: "shop"}, Node{Kind: KindComponent, Name: "docs"}}: {Total: 3}}, edges, block)
	}
}

func TestRates(t *testing.T) {
	start := time.Now()
	var s Sidecar
	add := func(after time.Duration, good, failed int) {
		c, err := parse("payment", metrics(good, failed))
		require.NoError(t, err)
		s.samples = extend(s.samples, []sample{{start.Add(after), c}})
	}
	payment, orders := Node{Kind: KindApp, Name: "payment"}, Node{KindTopic, "orders", "bus"}
	add(0, 10, 1)
	assert.Equal(t, map[Edge]Rate{
		{orders, payment}: {Total: 11, Failed: 1, Failing: true},
		{payment, Node{Kind: KindApp, Name: "prices"}}:      {Total: 2, Failed: 1, Failing: true},
		{payment, Node{Kind: KindEndpoint, Name: "bureau"}}: {Total: 4, Failed: 3, Failing: true},
	}, App{"payment", []Sidecar{s}}.Edges(start))

	add(2*time.Second, 28, 3)
	at := start.Add(2 * time.Second)
	assert.Equal(t, []Point{{at, Rate{62, 6, true, 20, 2, true}, 15 * time.Millisecond, 19500 * time.Microsecond}},
		App{"payment", []Sidecar{s, s}}.Points(), "two replicas")

	add(2*time.Minute, 99, 3)
	assert.Equal(t, Rate{Total: 102, Failed: 3}, App{"payment", []Sidecar{s}}.At(start.Add(2*time.Minute)).Rate, "no rate across a gap")

	add(3*time.Minute, 1, 0)
	assert.Len(t, s.samples, 1, "the counters have begun again")
}

func FuzzParse(f *testing.F) {
	f.Add(metrics(1, 2))
	f.Fuzz(func(t *testing.T, text []byte) {
		c, _ := parse("payment", text)
		for e := range c.edges {
			assert.NotEqual(t, e.From, e.To)
		}
	})
}

func TestActorsAndWorkflows(t *testing.T) {
	var s Sidecar
	require.NoError(t, json.Unmarshal([]byte(`{"workflows":{"connectedWorkers":1},
		"actorRuntime":{"activeActors":[{"type":"cart"},{"type":"dapr.internal.default.shop.workflow"}]}}`), &s.Metadata))
	now, shop := time.Now(), Node{Kind: KindApp, Name: "shop"}
	cart := Edge{shop, Node{Kind: KindActor, Name: "cart"}}
	assert.Equal(t, map[Edge]Rate{cart: {}, {shop, Node{Kind: KindWorkflow}}: {}}, App{"shop", []Sidecar{s}}.Edges(now))

	c, err := parse("shop", []byte(`# TYPE dapr_runtime_workflow_execution_count counter
dapr_runtime_workflow_execution_count{status="success",workflow_name="order"} 2
dapr_runtime_workflow_execution_count{status="failed",workflow_name="order"} 1
# TYPE dapr_runtime_workflow_scheduling_latency histogram
dapr_runtime_workflow_scheduling_latency_count{workflow_name="order"} 5
`))
	require.NoError(t, err)
	s.samples = []sample{{now, c}}
	assert.Equal(t, map[Edge]Rate{cart: {}, {shop, Node{Kind: KindWorkflow, Name: "order"}}: {Total: 5, Failed: 1, Failing: true}}, App{"shop", []Sidecar{s}}.Edges(now))
}

func TestLinesOfTargetsAndOfEventsThatTheSidecarPublishes(t *testing.T) {
	s := Sidecar{Workflows: workflowapi.Settings{LifecyclePubSub: "bus", LifecycleTopic: "ends"}}
	require.NoError(t, json.Unmarshal([]byte(`{"workflows":{"connectedWorkers":1},"subscriptions":[
		{"pubsubname":"bus","topic":"orders","rules":[{"path":"raiseEvent:approval"},{"path":"startWorkflow:order"}]},
		{"pubsubname":"bus","topic":"clicks","rules":[{"path":"invokeActor:Cart/add"},{"path":"/click"}]}]}`), &s.Metadata))
	now, shop := time.Now(), Node{Kind: KindApp, Name: "shop"}
	lines := func(more string) map[Edge]Line {
		c, err := parse("shop", append(metrics(3, 0), more...))
		require.NoError(t, err)
		maps.DeleteFunc(c.edges, func(e Edge, _ count) bool { return e.From == shop && e.To.Kind != KindTopic })
		s.samples = []sample{{now, c}}
		return App{"shop", []Sidecar{s}}.Lines(now)
	}
	line := func(total int, uses ...string) Line { return Line{Rate{Total: total}, "shop", uses} }
	topic := func(name string) Node { return Node{KindTopic, name, "bus"} }
	order, report := Node{Kind: KindWorkflow, Name: "order"}, Node{Kind: KindWorkflow, Name: "report"}
	want := map[Edge]Line{
		{topic("orders"), order}: line(3, "raise", "start"), {shop, order}: line(0), {shop, topic("ends")}: line(0, "lifecycle"),
		{topic("clicks"), shop}: line(0), {topic("clicks"), Node{Kind: KindActor, Name: "Cart"}}: line(0, "call"),
	}
	assert.Equal(t, want, lines(""))

	// With two workflows, nobody knows which one gets a raised event.
	maps.Copy(want, map[Edge]Line{
		{topic("orders"), order}: line(0, "start"), {topic("orders"), shop}: line(3, "raise"), {shop, topic("carts")}: line(0, "delayed"),
		{Node{Kind: KindJobs, Name: "shop"}, report}: line(2, "start"), {shop, report}: line(0),
	})
	assert.Equal(t, want, lines(`# TYPE dapr_component_job_workflow_count counter
dapr_component_job_workflow_count{success="true",workflow_name="report"} 2
# TYPE dapr_component_pubsub_delayed_count counter
dapr_component_pubsub_delayed_count{component="bus",operation="store",success="true",topic="carts"} 7
`))
}
