package dashboard

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// settledOverview returns the overview when all has been read.
func settledOverview(t *testing.T, s *Server) (body string) {
	t.Helper()
	eventually.True(t, func() bool {
		body = call(s, "/?_wait=1", nil).Body.String()
		return !strings.Contains(body, "Still checking")
	}, "the overview has checked everything")
	require.NotContains(t, body, "data-bug")
	return body
}

func TestOverviewLeadsWithWhatNeedsAttention(t *testing.T) {
	s := newTestServer(t, Options{})
	register(t, s, 1, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/metrics":
			io.WriteString(w, `# TYPE dapr_runtime_service_invocation_res_recv_total counter
dapr_runtime_service_invocation_res_recv_total{src_app_id="payment",status="14"} 21
# TYPE dapr_runtime_service_invocation_endpoint_total counter
dapr_runtime_service_invocation_endpoint_total{endpoint="bureau",status="503"} 3
`)
		case r.Header.Get(symptom.IntrospectionHeader) == "":
			t.Errorf("%s counts as traffic", r.URL)
		case r.URL.Path == "/v1.0/metadata":
			io.WriteString(w, `{"workflows":{"connectedWorkers":1},"httpEndpoints":[{"name":"bureau"},{"name":"archive"}],"subscriptions":[{"pubsubname":"p","topic":"t","deadLetterTopic":"d"}]}`)
		case r.URL.Path == workflowapi.Path:
			io.WriteString(w, `{"total":4,"counts":{"FAILED":2,"STALLED":2}}`)
		case r.FormValue("delayed") == "true":
			io.WriteString(w, `{"delayed":[{"pubsub":"p","topic":"refused","events":2,"next":"2020-01-01T00:00:00Z","problem":"the topic is closed"},
				{"pubsub":"p","topic":"slow","events":1,"next":"2020-01-01T00:00:00Z"},{"pubsub":"p","topic":"early","events":1,"next":"2200-01-01T00:00:00Z"}]}`)
		case strings.Contains(r.URL.Path, "topics"):
			io.WriteString(w, `{"subscriptions":[{"pubsub":"p","topic":"t","deadLetterTopic":"d","deadLetters":{"events":3}},
				{"pubsub":"p","topic":"u","deadLetterTopic":"e","problem":"the broker is down"}]}`)
		}
	})
	for _, a := range []apps.Inactive{{ID: "mail", ExitCode: 3}, {ID: "late", WaitsFor: []string{"db"}}, {ID: "migration"}, {ID: "foreign", Namespace: "north", Stopped: true}} {
		_, withdraw, err := apps.AnnounceInactive(t.Context(), s.source.Layout.Instances(), a)
		require.NoError(t, err)
		t.Cleanup(withdraw)
	}
	body := settledOverview(t, s)
	for _, shown := range []string{
		`<a href="app?id=payment">payment: not running</a>`, "mail: exited with code 3", "late: waiting", "app-00: degraded",
		`<a href="traces?app=app-00&amp;errors=1">Calls from app-00 to payment are failing</a>`, "21 of 21 failed",
		`<a href="events?app=app-00&amp;of=dead-letters&amp;pubsub=p&amp;topic=t">app-00 has 3 dead letters</a>`,
		"Could not read the dead letters of app-00 from u", "the broker is down",
		`<a href="workflows?app=app-00&amp;status=FAILED">app-00 has 2 failed workflows</a>`, "app-00 has 2 stalled workflows",
		"Calls from app-00 to the HTTPEndpoint bureau are failing", "<title>bureau: HTTPEndpoint</title>", "<title>archive: HTTPEndpoint</title>",
		"Delayed events from app-00 to refused are overdue", "the topic is closed", "to slow are overdue",
		"0 <small>of 4</small>", "21 <small>of 21</small>", `action="app-start?id=mail"`,
	} {
		assert.Contains(t, body, shown)
	}
	for _, hidden := range []string{"Nothing needs attention", "to early", "bureau: not running", "migration: finished", "foreign", "app-start?id=late", "app-start?id=payment"} {
		assert.NotContains(t, body, hidden)
	}
	for _, id := range []string{"late", "payment", "foreign"} {
		assert.Equal(t, http.StatusBadRequest, call(s, "/app-start?id="+id, url.Values{}).Code, id)
	}
}

func TestOnlyAMissingStoreMeansNoWorkflows(t *testing.T) {
	for code, unreadable := range map[string]bool{attention.CodeNoWorkflows: false, "ERR_WORKFLOW": true} {
		s := newTestServer(t, Options{})
		register(t, s, 1, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == workflowapi.Path {
				w.WriteHeader(http.StatusInternalServerError)
				fmt.Fprintf(w, `{"errorCode":%q,"message":"no"}`, code)
			}
			mockSidecar(w, r)
		})
		assert.Equal(t, unreadable, strings.Contains(settledOverview(t, s), "Could not read the workflows of app-00"), code)
	}
}

func TestSlowSurveysAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s shared[int64]
		var calls atomic.Int64
		poll := func() (int64, bool) {
			return s.latest(t.Context(), surveyEvery, func(context.Context) int64 {
				time.Sleep(3 * time.Second)
				return calls.Add(1)
			})
		}
		for i := range 300 {
			_, ok := poll()
			require.Equal(t, i >= 2, ok, "poll %d", i)
			time.Sleep(refreshEvery)
		}
		require.EqualValues(t, 10, calls.Load(), "once a minute")
		time.Sleep(time.Hour)
		_, ok := poll()
		require.False(t, ok, "an old result is no reason to say that all is well")
		time.Sleep(time.Minute)
	})
}

func TestMapKeepsItsEdgesWhenRatesChange(t *testing.T) {
	store := traffic.Node{Kind: traffic.KindStore, Name: "store"}
	app := func(i int) traffic.Node { return traffic.Node{Kind: traffic.KindApp, Name: fmt.Sprintf("app-%03d", i)} }
	edges := func(total func(int) int) (drawn []traffic.Edge) {
		rates := make(map[traffic.Edge]traffic.Line)
		for i := range maxEdges + 10 {
			rate := traffic.Line{Rate: traffic.Rate{Total: total(i), Failed: i / (maxEdges + 9)}}
			rates[traffic.Edge{From: app(i), To: app(i + 1)}], rates[traffic.Edge{From: app(i), To: store}] = rate, rate
		}
		for _, e := range draw(nil, nil, rates, "").Edges {
			drawn = append(drawn, e.Edge)
		}
		require.Len(t, draw(nil, nil, rates, "app-005").Edges, 3, "a focus shows the edge to the store")
		return drawn
	}
	drawn := edges(func(i int) int { return i + 1 })
	require.Equal(t, drawn, edges(func(i int) int { return 1000 - i }))
	require.Len(t, drawn, maxEdges)
	require.Contains(t, drawn, traffic.Edge{From: app(maxEdges + 9), To: store}, "it has a failure")
	require.NotContains(t, drawn, traffic.Edge{From: app(0), To: store})
}
