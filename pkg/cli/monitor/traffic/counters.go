package traffic

import (
	"bytes"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// The kinds of nodes.
const (
	KindApp       = "app"
	KindTopic     = "topic"
	KindStore     = "store"
	KindComponent = "component"
	// KindEndpoint is an HTTPEndpoint.
	KindEndpoint = "endpoint"
	// KindActor is an actor type. Its edges come from the apps that host it, and have no figures.
	KindActor = "actor"
	// KindWorkflow has an edge from the app that runs it. The node without a name stands for those that have not run since the sidecars started.
	KindWorkflow = "workflow"
	// KindJobs stands for the jobs of an app that start workflows, and has the name of the app.
	KindJobs = "jobs"
)

// Node is something that sends or receives.
type Node struct {
	Kind, Name string
	// Pubsub is the component of a topic.
	Pubsub string
}

// Edge is the way of calls or events.
type Edge struct{ From, To Node }

// count includes the failures in all.
type count struct{ all, failed float64 }

func (c count) plus(n float64, failed bool) count {
	c.all += n
	if failed {
		c.failed += n
	}
	return c
}

// counters are what a sidecar has counted since its start.
type counters struct {
	edges map[Edge]count
	// delayed has the topics to which the app has published for later.
	delayed map[Node]bool
	// handled are the calls and events that the app has got.
	handled count
	// latency has, for each upper bound in milliseconds, how many of them were at most that slow.
	latency map[float64]float64
}

var (
	// wanted matches the lines that parse needs. To parse the others would take most of its time.
	wanted = regexp.MustCompile(`^(# TYPE )?dapr_(component_[a-z_]+_count|component_(pubsub_ingress|input_binding)_latencies|` +
		`http_client_roundtrip_latency|runtime_service_invocation_(res_recv|res_sent|endpoint)_total|runtime_workflow_(execution_count|scheduling_latency))`)
	componentCalls = regexp.MustCompile(`^dapr_component_(state|output_binding|lock|secret|configuration|crypto|conversation|binarystore|search|vector)_count$`)
)

// parse reads the metrics of a sidecar of an app.
func parse(appID string, text []byte) (counters, error) {
	var kept bytes.Buffer
	for line := range bytes.Lines(text) {
		if wanted.Match(line[:min(len(line), 72)]) {
			kept.Write(line)
		}
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(&kept)
	if err != nil {
		return counters{}, fmt.Errorf("read the metrics: %w", err)
	}
	c := counters{edges: make(map[Edge]count), delayed: make(map[Node]bool), latency: make(map[float64]float64)}
	for name, family := range families {
		for _, m := range family.GetMetric() {
			if m.GetCounter() != nil {
				c.add(Node{Kind: KindApp, Name: appID}, name, m)
			}
		}
	}

	// Instances are counted when they begin and when they end, and a sidecar may see only one of the two.
	for _, m := range families["dapr_runtime_workflow_scheduling_latency"].GetMetric() {
		e := Edge{Node{Kind: KindApp, Name: appID}, Node{Kind: KindWorkflow, Name: label(m, "workflow_name")}}
		c.edges[e] = count{max(c.edges[e].all, float64(m.GetHistogram().GetSampleCount())), c.edges[e].failed}
	}

	// Only calls of an HTTP app are measured as such. They include those of actors, but not what an app with the
	// status 200 says of an event.
	var calls count
	for _, m := range families["dapr_http_client_roundtrip_latency"].GetMetric() {
		path := label(m, "path")
		// Without paths, these look like the responses to /dapr/config and /dapr/subscribe. Invocations are counted above.
		mayBeDiscovery := path == "" && label(m, "status") == "404"
		if path != "/healthz" && !strings.HasPrefix(path, "/dapr/") && !mayBeDiscovery {
			calls = calls.plus(float64(m.GetHistogram().GetSampleCount()), failedStatus(label(m, "status")))
			c.addLatency(m)
		}
	}
	if calls.all == 0 {
		for _, m := range slices.Concat(families["dapr_component_pubsub_ingress_latencies"].GetMetric(), families["dapr_component_input_binding_latencies"].GetMetric()) {
			c.addLatency(m)
		}
	}
	c.handled = count{max(c.handled.all, calls.all), max(c.handled.failed, calls.failed)}
	return c, nil
}

func (c *counters) add(app Node, name string, m *dto.Metric) {
	n, failed := m.GetCounter().GetValue(), label(m, "success") == "false"
	topic := Node{KindTopic, label(m, "topic"), label(m, "component")}
	component := Node{Kind: KindComponent, Name: label(m, "component")}
	var e Edge
	switch name {
	case "dapr_runtime_service_invocation_res_recv_total":
		e, failed = Edge{app, Node{Kind: KindApp, Name: label(m, "src_app_id")}}, failedStatus(label(m, "status"))
	case "dapr_runtime_service_invocation_endpoint_total":
		e, failed = Edge{app, Node{Kind: KindEndpoint, Name: label(m, "endpoint")}}, failedStatus(label(m, "status"))
	case "dapr_runtime_service_invocation_res_sent_total":
		c.handled = c.handled.plus(n, failedStatus(label(m, "status")))
	case "dapr_component_pubsub_egress_count", "dapr_component_pubsub_egress_bulk_event_count":
		e = Edge{app, topic}
	case "dapr_component_pubsub_delayed_count":
		c.delayed[topic] = true
		if failed { // the others count when they are due
			e = Edge{app, topic}
		}
	case "dapr_component_job_workflow_count":
		e = Edge{Node{Kind: KindJobs, Name: app.Name}, Node{Kind: KindWorkflow, Name: label(m, "workflow_name")}}
	case "dapr_component_pubsub_ingress_count":
		e, failed = Edge{topic, app}, label(m, "process_status") != "success"
	case "dapr_component_input_binding_count":
		e = Edge{component, app}
	case "dapr_runtime_workflow_execution_count":
		e, failed = Edge{app, Node{Kind: KindWorkflow, Name: label(m, "workflow_name")}}, label(m, "status") == "failed"
	case "dapr_component_state_count":
		e = Edge{app, Node{Kind: KindStore, Name: component.Name}}
	default:
		if componentCalls.MatchString(name) {
			e = Edge{app, component}
		}
	}
	if e.From == e.To { // no edge, or "dapr invoke", which goes through the app's own sidecar
		return
	}
	c.edges[e] = c.edges[e].plus(n, failed)
	if e.To == app {
		c.handled = c.handled.plus(n, failed)
	}
}

// withCallees renames the apps that are called.
func (c *counters) withCallees(name func(id string) string) counters {
	renamed := *c
	renamed.edges = make(map[Edge]count, len(c.edges))
	for e, n := range c.edges {
		if e.From.Kind == KindApp && e.To.Kind == KindApp {
			e.To.Name = name(e.To.Name)
		}
		renamed.edges[e] = n
	}
	return renamed
}

func (c *counters) addLatency(m *dto.Metric) {
	for _, b := range m.GetHistogram().GetBucket() {
		if bound := b.GetUpperBound(); !math.IsNaN(bound) {
			c.latency[bound] += float64(b.GetCumulativeCount())
		}
	}
}

func label(m *dto.Metric, name string) string {
	for _, l := range m.GetLabel() {
		if l.GetName() == name {
			return l.GetValue()
		}
	}
	return ""
}

// failedStatus takes a status of HTTP or a code of gRPC.
func failedStatus(status string) bool {
	n, _ := strconv.Atoi(status) // 0 is success
	return n >= 400 || n > 0 && n < 100
}
