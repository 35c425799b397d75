package vector_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/vectortest"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing/spantest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// api is the HTTP API of a store with the empty collection c, which has one dimension.
type api struct {
	*testing.T
	server   *httpapi.Server
	metrics  *telemetry.Metrics
	symptoms *diagnostics.Recorder
}

func newAPI(t *testing.T) api {
	t.Helper()
	a := api{T: t, metrics: telemetry.NewMetrics("app"), symptoms: diagnostics.New(telemetry.Discard())}
	rules := resiliency.NewRules("", a.metrics, telemetry.Discard())
	rules.Symptoms = a.symptoms
	b := vector.New(vector.Options{Rules: rules, Log: telemetry.Discard(), Metrics: a.metrics})
	require.NoError(t, b.Components().Open(t.Context(), vectortest.Spec(typ, map[string]string{"timeout": "1m"})))
	t.Cleanup(func() { b.Components().Close(context.WithoutCancel(t.Context()), "vectors") })
	a.server = httpapi.New(httpapi.Options{Routes: b.Routes()})
	a.call(200, "POST c", `{"dimensions": 1}`)
	return a
}

// call sends a request such as "POST c/query", and returns the body of the response.
func (a api) call(want int, request, body string) string {
	a.Helper()
	method, path, _ := strings.Cut(request, " ")
	w := httptest.NewRecorder()
	a.server.ServeHTTP(w, httptest.NewRequest(method, "/v1.0-alpha1/vector/vectors/collections/"+path, strings.NewReader(body)))
	require.Equal(a.T, want, w.Code, "%s %.200s: %s", request, body, w.Body.String())
	return w.Body.String()
}

func (a api) rejects(request, body, message string) {
	a.Helper()
	var e struct{ Message string }
	require.NoError(a.T, json.Unmarshal([]byte(a.call(400, request, body)), &e))
	require.Contains(a.T, e.Message, message)
}

// ids lists the collection.
func (a api) ids(pageSize int) (ids []string) {
	a.Helper()
	for token := new(""); token != nil; {
		page := new(pb.ListVectorsResponseAlpha1)
		body := a.call(200, "POST c/vectors/list", fmt.Sprintf(`{"pageSize": %d, "continuationToken": %q}`, pageSize, *token))
		require.NoError(a.T, protojson.Unmarshal([]byte(body), page))
		require.LessOrEqual(a.T, len(page.GetRecords()), min(pageSize, 1000))
		for _, r := range page.GetRecords() {
			ids = append(ids, r.GetId())
		}
		token = page.ContinuationToken
	}
	return ids
}

func (a api) scrape() string {
	w := httptest.NewRecorder()
	a.metrics.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	return w.Body.String()
}

func TestNoConditionIsIgnored(t *testing.T) {
	a := newAPI(t)
	a.call(200, "POST c/vectors", `{"records": [{"id": "a", "values": [1], "metadata": {"owner": "ann"}}]}`)
	const near, bob = `"vector": {"values": [1]}`, `{"owner": "bob"}`
	for _, tt := range [][3]string{
		{"POST c/query", `{"query": {` + near + `, "filters": ` + bob + `}}`, `"query.filters" is unknown: did you mean query.filter?`},
		{"POST c/query", `{"query": {` + near + `}, "filter": ` + bob + `}`, `"filter" is unknown: it belongs in query`},
		{"POST c/query", `{"query": {` + near + `}, "selector": ` + bob + `}`, `"selector" is unknown: the fields here are`},
		{"POST c/query", `{"query": {` + near + `}, "namespace": "bob"}`, `did you mean query.filter?`},
		{"POST c/query", `{"query": {` + near + `, "owner": "bob"}}`, `"query.owner" is unknown`},
		{"POST c/query", `{"query": {"vector": {"values": [1], "filter": ` + bob + `}}}`, `"query.vector.filter" is unknown: it belongs in query`},
		{"POST c/query", `{"query": {` + near + `, "minScore": 2}}`, `did you mean query.scoreThreshold?`},
		{"POST c/query", `{"query": {` + near + `}, "top_k": 1}`, `did you mean query.topK?`},
		{"POST c/query", `{"query": {` + near + `, "metric": "euclidean"}}`, `"query.metric" has the unknown value "euclidean": use DISTANCE_METRIC_COSINE or`},
		{"POST c/query", `{"query": {` + near + `, "filter": ` + bob + `, "filter": {}}}`, `duplicate field "filter"`},
		{"POST c/query", `{"query": {` + near + `, "filter": {"owner": "bob", "owner": "ann"}}}`, `duplicate map key "owner"`},
		{"POST c/query", `{"query": {` + near + `, "filter": {"owner": {"$like": "bob"}}}}`, `"$like" is not an operator`},
		{"POST c/query?filter=bob", `{"query": {` + near + `}}`, `the parameter "filter" of the URL is unknown: set query.filter in the body`},
		{"POST c/query?metadata.filter=bob", `{"query": {` + near + `}}`, `metadata.filter has no effect`},
		{"POST c/batch-query", `{"queries": [{` + near + `}], "filter": ` + bob + `}`, `it belongs in queries`},
		{"POST c/batch-query", `{"queries": [{` + near + `}, {` + near + `, "where": ` + bob + `}]}`, `"queries[1].where"`},
		{"POST c/batch-query", `{"query": {` + near + `}}`, `"query" is unknown`},
		{"POST c/vectors/get", `{"ids": ["a"], "filter": ` + bob + `}`, `"filter" belongs to another operation`},
		{"POST c/vectors/list", `{"filter": ` + bob + `}`, `"filter" belongs to another operation`},
		{"POST c/vectors/list", `{"token": "x"}`, `did you mean continuationToken?`},
		{"POST c/vectors/list", `{"continuationToken": "1.0.YQ"}`, `does not belong to this listing`},
		{"POST c/vectors", `{"vectors": [{"id": "b", "values": [1]}]}`, `did you mean records?`},
		{"POST c/vectors", `{"id": "b", "values": [1]}`, `"values" is unknown: it belongs in records`},
		{"POST c/vectors", `{"records": [{"id": "b", "embedding": [1]}]}`, `"records[0].embedding" is unknown: did you mean records.values?`},
		{"POST c/vectors", `{"records": [{"id": "b", "values": [1], "metdata": ` + bob + `}]}`, `did you mean records.metadata?`},
		{"POST c/vectors/delete", `{"id": "a"}`, `did you mean ids?`},
		{"POST c/vectors/delete", `{"deleteAll": true}`, `"deleteAll" is unknown, and ids is missing`},
		{"POST c/vectors/delete", `{"filter": {"owner": "ann"}, "dryRun": true}`, `"dryRun" is unknown`},
		{"POST c/vectors/delete", `{"ids": ["a"], "where": ` + bob + `}`, `did you mean filter?`},
		{"POST c/vectors/delete", `{"ids": ["a"], "filter": ` + bob + `}`, `exclude each other`},
		{"POST c/vectors/delete", `{"filter": {}}`, `must not be or contain {}`},
		{"POST c/vectors/delete", `{"filter": {"$or": [` + bob + `, {}]}}`, `must not be or contain {}`},
		{"DELETE c", `{"ids": ["b"]}`, `"ids" belongs to another operation`},
		{"DELETE c?id=b", ``, `"id" of the URL belongs to another operation`},
		{"POST d", `{"dimensions": 1, "records": [{"id": "b", "values": [1]}]}`, `"records" belongs to another operation`},
		{"POST d", `{"dimensions": 1, "metric": "l2"}`, `unknown value "l2"`},
	} {
		a.rejects(tt[0], tt[1], tt[2])
	}
	for _, tt := range [][2]string{
		{"POST c/query?trace=1", `{"query": {` + near + `, "metric": "cosine", "filters": null, "top_k": 1}, "requestId": "x", "filter": {}}`},
		{"POST c/vectors/delete", `{"ids": ["none"], "filter": {}, "reason": "expired"}`},
		{"POST c/vectors/delete", `{"ids": []}`},
		{"POST c/vectors", `{"records": [{"id": "a", "values": [1], "text": "hello"}], "batch": 7}`},
	} {
		a.call(200, tt[0], tt[1])
	}
	require.Equal(t, []string{"a"}, a.ids(1))
}

func TestUnknownProtobufFieldsInAQuery(t *testing.T) {
	s := vectortest.Open(t, vectortest.Spec(typ, nil))
	q := vectortest.Near(1)
	q.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 42, protowire.BytesType), "tenant"))
	_, err := s.Block.Query(t.Context(), &pb.QueryVectorsRequestAlpha1{StoreName: s.Name, Collection: "c", Query: q})
	require.ErrorContains(t, err, "VectorQuery has the field number 42")
	_, err = s.Block.BatchQuery(t.Context(), &pb.BatchQueryVectorsRequestAlpha1{StoreName: s.Name, Collection: "c", Queries: []*pb.VectorQuery{vectortest.Near(1), q}})
	require.ErrorContains(t, err, "VectorQuery has the field number 42")
}

func TestABadRecordFailsAlone(t *testing.T) {
	for _, tt := range [][3]string{
		{`{"id": "bad", "values": [1], "metadata": {"by": "Scanner\u0000"}}`, "bad", "NUL"},
		{`{"id": "bad", "values": [1], "metadata": {"by": "\ud83d"}}`, "bad", "records[1] cannot be decoded"},
		{`{"id": "bad", "values": [1], "metadata": "text"}`, "bad", "records[1] cannot be decoded"},
		{`{"id": "bad", "values": [1], "payload": "no base64!"}`, "bad", "records[1] cannot be decoded: invalid value for bytes field payload"},
		{`{"values": [NaN, -Infinity], "id": "NaN"}`, "NaN", "records[1] cannot be decoded"},
		{`{"id": "bad", "values": [null]}`, "bad", "records[1] cannot be decoded"},
		{`{"id": "bad", "values": [1e99]}`, "bad", "records[1] cannot be decoded"},
		{`{"id": "bad", "values": [1, 2]}`, "bad", "has 2 values"},
		{`{"id": "bad", "vector": [1]}`, "bad", `"records[1].vector" is unknown`},
		{`{"id": 7, "values": [1]}`, "", "records[1] cannot be decoded"},
		{`null`, "", "records[1] cannot be decoded"},
		{`{"values": [1]}`, "", "records[1].id must not be empty"},
		{`{"id": "b\u0000", "values": [1]}`, "b\x00", "NUL"},
		{`{"id": "a", "values": [2]}`, "a", "records[1] is ignored, because records[0] has the same ID"},
	} {
		a, res := newAPI(t), new(pb.UpsertVectorsResponseAlpha1)
		body := a.call(200, "POST c/vectors", `{"metadata": {}, "records": [{"id": "a", "values": [1]}, `+tt[0]+`, {"id": "z", "values": [1]}], "options": {}}`)
		require.NoError(t, protojson.Unmarshal([]byte(body), res))
		require.Len(t, res.GetFailedItems(), 1, tt[0])
		require.Equal(t, tt[1], res.GetFailedItems()[0].GetId())
		require.Contains(t, res.GetFailedItems()[0].GetError().GetMessage(), tt[2])
		require.JSONEq(t, `{"records": [{"id": "a", "values": [1]}, {"id": "z", "values": [1]}]}`, a.call(200, "POST c/vectors/list", ""))
	}
	newAPI(t).rejects("POST c/vectors", `{"records": [{"id": "a", "values": [1]}], "options": 1}`, "line 1")
	newAPI(t).rejects("POST c/vectors", `{"records": [{"id": "a", "values": [1]} {"id": "b", "values": [1]}]}`, "syntax error")
}

func TestDeleteByFilterInSeveralSteps(t *testing.T) {
	a := newAPI(t)
	var records []string
	for n := range 4500 {
		records = append(records, fmt.Sprintf(`{"id": "%d", "values": [1], "metadata": {"kept": %t}}`, n, n%1500 == 0))
	}
	a.call(200, "POST c/vectors", `{"records": [`+strings.Join(records, ",")+`]}`)
	require.Len(t, a.ids(5000), len(records))
	require.JSONEq(t, `{"ack": "INDEX_ACK_COMPLETED"}`, a.call(200, "POST c/vectors/delete", `{"filter": {"kept": false}}`))
	require.ElementsMatch(t, []string{"0", "1500", "3000"}, a.ids(2))
}

func TestRejectedWritesAreASymptom(t *testing.T) {
	const good = `{"records": [{"id": "a", "values": [1]}]}`
	for _, tt := range []struct {
		status                        int
		collection, body, error, want string
	}{
		{200, "c", `{"records": [{"id": "a", "values": [1, 2]}, {"id": "b", "values": [1, 2]}]}`, `2 of 2 items failed, the first with the ID "a": the vector has 2 values`, "6"},
		{400, "c", `{"records": [{"values": [1]}]}`, "must not be empty", "3"},
		{400, "c", `{"points": [1]}`, "did you mean records?", "3"},
		{404, "gone", good, "does not exist", "3"},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := newAPI(t)
			for range 3 {
				require.Empty(t, a.symptoms.Report(t.Context()).Symptoms)
				a.call(tt.status, "POST "+tt.collection+"/vectors", tt.body)
				time.Sleep(symptom.Patience / 2)
			}
			for range 2 { // other calls that work do not hide it
				found := a.symptoms.Report(t.Context()).Symptoms
				require.Len(t, found, 1)
				require.Equal(t, symptom.Subject{Kind: symptom.Rejected, Name: "vectors", Topic: tt.collection, Reason: "write"}, found[0].Subject)
				require.Contains(t, found[0].Error, tt.error)
				a.call(200, "POST c/vectors/delete", `{"ids": ["a"]}`)
			}
			require.Contains(t, a.scrape(), `dapr_component_vector_rejected_total{app_id="app",component="vectors",namespace="",operation="write"} `+tt.want+"\n")

			if tt.collection != "c" {
				a.call(200, "POST "+tt.collection, `{"dimensions": 1}`)
			}
			a.call(200, "POST "+tt.collection+"/vectors", good)
			require.Empty(t, a.symptoms.Report(t.Context()).Symptoms)
		})
	}
}

func TestChecksAtStartupAreNoFailures(t *testing.T) {
	check := func(a api) {
		a.call(409, "POST c", `{"dimensions": 1}`)
		a.call(404, "GET other", "")
		a.call(404, "DELETE other", "")
	}
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		check(a)
		time.Sleep(2 * symptom.Patience)
		require.Empty(t, a.symptoms.Report(t.Context()).Symptoms)
		require.NotContains(t, a.scrape(), `success="false"`)
	})

	a := newAPI(t)
	_, tracer, finish := spantest.Start(t, false)
	a.server.Apply(httpapi.Settings{Tracer: tracer})
	check(a)
	a.call(404, "POST other/vectors/get", `{"ids": ["a"]}`)
	var failed []string
	for _, span := range finish() {
		if span.Tags[zipkin.ErrorTag] != "" {
			failed = append(failed, span.Tags["dapr.api"])
		}
	}
	require.Equal(t, []string{"POST /v1.0-alpha1/vector/vectors/collections/other/vectors/get"}, failed)
}
