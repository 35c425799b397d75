package workflows

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// zipkinSpan has what the test reads of a span.
type zipkinSpan struct {
	Tags                        map[string]string
	TraceID, ID, ParentID, Name string
	LocalEndpoint               struct{ ServiceName string }
	Annotations                 []struct{ Value string }
}

// spanSink is a collector with Zipkin's API.
type spanSink struct {
	mu    sync.Mutex
	spans []zipkinSpan
}

// ServeHTTP implements http.Handler.
func (s *spanSink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body io.Reader = r.Body
	var batch []zipkinSpan
	var err error
	if r.Header.Get("Content-Encoding") == "gzip" {
		body, err = gzip.NewReader(body)
	}
	if err != nil || json.NewDecoder(body).Decode(&batch) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spans = append(s.spans, batch...)
	w.WriteHeader(http.StatusAccepted)
}

// below returns the spans under a parent, each with the path of names that leads to it.
func (s *spanSink) below(trace, parent, path string) (paths []string) {
	for _, span := range s.spans {
		if span.TraceID == trace && span.ParentID == parent {
			own := path + " > " + span.LocalEndpoint.ServiceName + " " + span.Name
			paths = append(append(paths, own), s.below(trace, span.ID, own)...)
		}
	}
	return paths
}

// await waits until spans with these paths have arrived. A sidecar that ends tries only for two seconds to send its last ones.
func (s *spanSink) await(t *testing.T, trace, parent string, paths ...string) {
	t.Helper()
	for _, path := range paths {
		eventually.True(t, func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return slices.Contains(s.below(trace, parent, ""), path)
		}, "there is the span%s", path)
	}
}

// has reports whether a span with the name has arrived.
func (s *spanSink) has(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.spans, func(span zipkinSpan) bool { return span.Name == name })
}

func TestAWorkflowIsOneTraceAcrossRestartsChildrenAndApps(t *testing.T) {
	t.Parallel()
	const trace, caller = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
	m, sink := rig.NewMachine(t), new(spanSink)
	g := rig.Given{Config: configuration(fmt.Sprintf(
		`{tracing: {samplingRate: "1", zipkin: {endpointAddress: "http://127.0.0.1:%d/api/v2/spans"}}}`, rig.ServeApp(t, sink)))}
	bank := startApp(m, "bank", g)
	bank.work(code{activities: map[string]task.Activity{"pay": func(ctx task.ActivityContext) (any, error) {
		_, err := bank.Try(http.MethodGet, "/v1.0/state/statestore/account", "", "traceparent: "+ctx.GetTraceContext().GetTraceParent())
		return nil, err
	}}})
	orders := code{
		workflows: map[string]task.Workflow{
			"order": func(ctx *task.WorkflowContext) (any, error) {
				return nil, errors.Join(ctx.CallActivity("reserve").Await(nil), ctx.WaitForSingleEvent("go", time.Hour).Await(nil), ctx.CallChildWorkflow("payment").Await(nil))
			},
			"payment": func(ctx *task.WorkflowContext) (any, error) {
				return nil, ctx.CallActivity("pay", task.WithActivityAppID("bank")).Await(nil)
			},
		},
		activities: map[string]task.Activity{"reserve": func(task.ActivityContext) (any, error) { return "reserved", nil }},
	}
	shop := startApp(m, "shop", g)
	shop.work(orders)
	shop.Call(http.MethodPost, "/v1.0/workflows/dapr/order/start?instanceID=1", "", "traceparent: 00-"+trace+"-"+caller+"-01").Is(t, http.StatusAccepted, `{"instanceID":"1"}`)
	shop.Await("the activity is recorded", func() bool {
		return len(shop.history("1")) > 4
	})
	for _, name := range []string{"/v1.0/workflows/dapr/order/start", "create_orchestration||order", "activity||reserve"} {
		shop.Await("there is the span "+name, func() bool { return sink.has(name) })
	}
	shop.Stop()
	shop = startApp(m, "shop", g)
	shop.work(orders)
	require.NoError(t, shop.client.RaiseEvent(shop.ctx(), "1", "go"))
	require.Equal(t, "COMPLETED", shop.result("1"))

	const (
		start   = " > shop /v1.0/workflows/dapr/order/start"
		create  = start + " > shop create_orchestration||order"
		order   = create + " > shop orchestration||order"
		payment = order + " > shop orchestration||payment"
		pay     = payment + " > bank activity||pay"
	)
	want := []string{start, create, order, order + " > shop activity||reserve", payment, pay, pay + " > bank /v1.0/state/statestore/account"}
	sink.await(t, trace, caller, want...)
	shop.Stop()
	bank.Stop()
	assert.False(t, sink.has("/TaskHubSidecarService/CompleteActivityTask"), "the responses of workers begin no traces")
	sink.mu.Lock()
	defer sink.mu.Unlock()
	assert.ElementsMatch(t, want, sink.below(trace, caller, ""))
}

func TestEachExecutionHasATraceThatLinksToThePreviousOne(t *testing.T) {
	t.Parallel()
	const trace, caller = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
	sink := new(spanSink)
	shop := startApp(rig.NewMachine(t), "shop", rig.Given{Config: configuration(fmt.Sprintf(
		`{tracing: {samplingRate: "1", zipkin: {endpointAddress: "http://127.0.0.1:%d/api/v2/spans"}}}`, rig.ServeApp(t, sink)))})
	shop.work(code{
		workflows: map[string]task.Workflow{"monitor": func(ctx *task.WorkflowContext) (any, error) {
			var round int
			err := errors.Join(ctx.GetInput(&round), ctx.CallActivity("poll").Await(nil))
			if round < 3 {
				ctx.ContinueAsNew(round + 1)
			}
			return nil, err
		}},
		activities: map[string]task.Activity{"poll": func(task.ActivityContext) (any, error) { return "polled", nil }},
	})
	shop.Call(http.MethodPost, "/v1.0/workflows/dapr/monitor/start?instanceID=1", "1", "traceparent: 00-"+trace+"-"+caller+"-01").Is(t, http.StatusAccepted, `{"instanceID":"1"}`)
	require.Equal(t, "COMPLETED", shop.result("1"))

	find := func(match func(zipkinSpan) bool) (found zipkinSpan) {
		eventually.True(t, func() bool {
			sink.mu.Lock()
			defer sink.mu.Unlock()
			i := slices.IndexFunc(sink.spans, match)
			if i >= 0 {
				found = sink.spans[i]
			}
			return i >= 0
		}, "there is the span")
		return found
	}
	traces := []string{trace}
	for range 2 {
		previous := find(func(s zipkinSpan) bool {
			return s.TraceID == traces[len(traces)-1] && s.Name == "orchestration||monitor"
		})
		root := find(func(s zipkinSpan) bool {
			return len(s.Annotations) == 1 && s.Annotations[0].Value == "link "+previous.TraceID+"-"+previous.ID
		})
		require.NotContains(t, traces, root.TraceID)
		traces = append(traces, root.TraceID)
		sink.await(t, root.TraceID, "", " > shop create_orchestration||monitor > shop orchestration||monitor > shop activity||poll")
	}
}

func TestAnErrorWithoutAMessageShowsItsType(t *testing.T) {
	t.Parallel()
	sink := new(spanSink)
	shop := startApp(rig.NewMachine(t), "shop", rig.Given{Config: configuration(fmt.Sprintf(
		`{tracing: {samplingRate: "1", zipkin: {endpointAddress: "http://127.0.0.1:%d/api/v2/spans"}}}`, rig.ServeApp(t, sink)))})
	shop.work(code{
		workflows:  map[string]task.Workflow{"order": func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CallActivity("charge").Await(nil) }},
		activities: map[string]task.Activity{"charge": func(task.ActivityContext) (any, error) { return nil, errors.New("") }},
	})
	shop.run("order")
	shop.Await("the activity has a span", func() bool { return sink.has("activity||charge") })
	sink.mu.Lock()
	defer sink.mu.Unlock()
	span := sink.spans[slices.IndexFunc(sink.spans, func(s zipkinSpan) bool { return s.Name == "activity||charge" })]
	require.Equal(t, "*errors.errorString", span.Tags["error"])
}

func TestTheLocalStoreGetsAWholeTraceThatIsNotSampled(t *testing.T) {
	t.Parallel()
	const trace, caller = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
	const parent = "00-" + trace + "-" + caller + "-02"
	m, sink, forwarded := rig.NewMachine(t), new(spanSink), make(chan string, 10)
	store := rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Dapr-Local-Traces", "true")
		sink.ServeHTTP(w, r)
	}))
	config := configuration(fmt.Sprintf(`{tracing: {samplingRate: "1", zipkin: {endpointAddress: "http://127.0.0.1:%d/api/v2/spans"}}}`, store))
	carts := http.NewServeMux()
	carts.HandleFunc("GET /dapr/config", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"entities":["Cart"]}`) })
	carts.HandleFunc("PUT /", func(_ http.ResponseWriter, r *http.Request) { forwarded <- r.Header.Get("Traceparent") })
	carts.HandleFunc("GET /dapr/subscribe", http.NotFound)
	startApp(m, "carts", rig.Given{Config: config, AppPort: rig.ServeApp(t, carts)})
	shop := startApp(m, "shop", rig.Given{Config: config, Resources: sqliteStore(m) + routes})
	shop.WaitLog("subscriptions: pubsub/shop")

	_, err := shop.PublishEvent(metadata.AppendToOutgoingContext(shop.ctx(), "traceparent", parent), &runtimev1.PublishEventRequest{
		PubsubName: "pubsub", Topic: "shop", Data: []byte(`{"user":"ann","item":1}`), DataContentType: "application/json", Metadata: map[string]string{"cloudevent.type": "added"},
	})
	require.NoError(t, err)
	assert.Regexp(t, trace+"-.*-02$", rig.Next(t, forwarded))
	shop.Call(http.MethodPut, "/v1.0/invoke/carts/method/prices", "", "traceparent: "+parent).Is(t, http.StatusOK, "")
	assert.Regexp(t, trace+"-.*-02$", rig.Next(t, forwarded))
	sink.await(t, trace, caller, " > shop CallLocal/carts/prices > carts CallLocal/carts/prices",
		" > shop /dapr.proto.runtime.v1.Dapr/PublishEvent > shop CallActor/Cart/add > carts CallActor/Cart/add")
}
