package search_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlite"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// stuck never completes a deletion.
type stuck struct{ search.Driver }

func (stuck) Delete(ctx context.Context, _ string, _ []string, _ retrieval.Write) (search.Written, error) {
	<-ctx.Done()
	return search.Written{}, ctx.Err()
}

func init() {
	search.Drivers.Register("search.stuck", func(l *slog.Logger) search.Driver { return stuck{sqlite.NewInMemory(l)} })
}

type api struct {
	*testing.T
	*search.Block
	server *httpapi.Server
}

func newAPI(t *testing.T, hooks testhooks.Hooks) api {
	t.Helper()
	b := search.New(search.Options{Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop"), Hooks: hooks})
	return api{t, b, httpapi.New(httpapi.Options{Routes: b.Routes()})}
}

// open adds a store with the index i.
func (a api) open(name string, settings map[string]string) api {
	require.NoError(a.T, a.Components().Open(a.Context(), component.Spec{Name: name, Type: "search.stuck", Version: "v1", Metadata: settings}))
	a.Cleanup(func() { a.Components().Close(context.WithoutCancel(a.Context()), name) })
	a.post(http.StatusOK, name+"/indexes/i", "")
	return a
}

func (a api) post(want int, path, body string) string {
	a.Helper()
	w := httptest.NewRecorder()
	a.server.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1.0-alpha1/search/"+path, strings.NewReader(body)))
	require.Equal(a.T, want, w.Code, w.Body.String())
	return w.Body.String()
}

// put stores the contents under the IDs 0, 1 and so on.
func (a api) put(contents ...string) string {
	var documents []any
	for i, content := range contents {
		documents = append(documents, map[string]any{"id": fmt.Sprint(i), "content": []byte(content)})
	}
	body, _ := json.Marshal(map[string]any{"documents": documents})
	return a.post(http.StatusOK, "s/indexes/i/documents", string(body))
}

func (a api) query(fields string) *proto119.SearchResponseAlpha1 {
	out := new(proto119.SearchResponseAlpha1)
	require.NoError(a.T, protojson.Unmarshal([]byte(a.post(http.StatusOK, "s/indexes/i/query", `{"query": {`+fields+`}}`)), out))
	return out
}

func TestPagesFieldsAndHighlights(t *testing.T) {
	a := newAPI(t, nil).open("s", nil)
	a.put(`{"title": "<b>Café</b> guide", "n": 1, "by": {"name": "ann", "id": 12345678901234567891}}`, `{"title": "cafe", "n": 2}`, `{"title": "tea"}`)
	const query = `"text": "CAFE", "topK": 1, "sort": [{"field": "n", "order": "SORT_ORDER_DESC"}], "returnFields": ["by.id", "n"], "highlightFields": ["title", "gone"]`
	first := a.query(query)
	require.Equal(t, "1", first.GetHits()[0].GetDocument().GetId())
	require.EqualValues(t, 2, first.GetTotalHits())
	token := fmt.Sprintf(`, "continuationToken": %q`, first.GetContinuationToken())
	last := a.query(query + token)
	require.Nil(t, last.ContinuationToken)
	require.Len(t, last.GetHits(), 1)
	require.Equal(t, `{"by":{"id":12345678901234567891},"n":1}`, string(last.GetHits()[0].GetDocument().GetContent())) //nolint:testifylint // JSONEq would round the number
	require.Equal(t, map[string]string{"title": "&lt;b&gt;<em>Café</em>&lt;/b&gt; guide"}, last.GetHits()[0].GetHighlights())
	require.Contains(t, a.post(400, "s/indexes/i/query", `{"query": {"text": "tea"`+token+`}}`), "does not belong to this query")
	require.Regexp(t, `(?s)^[^0]*"2".*"0"[^0]*$`, a.post(200, "s/indexes/i/documents/get", `{"ids": ["2", "none", "0", "2"]}`))
}

func TestReturnedFieldsInLists(t *testing.T) {
	a := newAPI(t, nil).open("s", nil)
	a.put(`{"a": [{"b": 1, "c": 2}, {"c": 3}, 4, [{"b": {"d": 5, "e": 6}}]], "f": [{"g": 7}]}`)
	for fields, want := range map[string]string{
		`"a.b", "a.b.d"`: `{"a": [{"b": 1}, {}, null, [{"b": {"d": 5, "e": 6}}]]}`,
		`"a.c", "a.b.d"`: `{"a": [{"c": 2}, {"c": 3}, null, [{"b": {"d": 5}}]]}`,
		`"f.g", "a.x"`:   `{"f": [{"g": 7}]}`,
	} {
		require.JSONEq(t, want, string(a.query(`"returnFields": [` + fields + `]`).GetHits()[0].GetDocument().GetContent()))
	}
}

func TestARoundedNumberDeletesNothing(t *testing.T) {
	a := newAPI(t, nil).open("s", nil)
	a.put(`{"n": 9007199254740991}`, `{"n": 9007199254740992}`, `{"n": 2e18}`)
	const path = "s/indexes/i/documents/delete"
	require.Contains(t, a.post(400, path, `{"filter": {"$or": [{"n": 9007199254740993}]}}`), "delete by ids")
	a.post(200, path, `{"filter": {"$or": [{"n": 9007199254740991}, {"n": {"$gt": 1e18}}]}}`)
	require.EqualValues(t, 1, a.query("").GetTotalHits())
}

func TestBadDocumentsFailAlone(t *testing.T) {
	a := newAPI(t, nil).open("s", nil)
	nested := func(depth int) string { return strings.Repeat(`{"a":`, depth) + `"deep"` + strings.Repeat("}", depth) }
	for content, want := range map[string]string{
		"": "must be a JSON object", "null": "must be a JSON object", `{"a": 1e999}`: "1e999", `{"a": "\u0000"}`: "NUL", "{\"a\": \"\xff\"}": "UTF-8",
		nested(33): "more than 32 levels", nested(20000): "max depth", `{"a": "` + strings.Repeat("x", 1<<20) + `"}`: "the limit is 1048576",
	} {
		require.Contains(t, a.put(nested(32), content), want)
		require.EqualValues(t, 1, a.query("").GetTotalHits())
	}
	require.Len(t, a.query(`"text": "deep", "searchFields": ["a.a"]`).GetHits(), 1)
}

func TestMistakes(t *testing.T) {
	a := newAPI(t, nil)
	require.Contains(t, a.post(500, "s/indexes/i", ""), "ERR_SEARCH_STORE_NOT_CONFIGURED")
	a.open("s", nil)
	const wait = `{"ids": ["a"], "options": {"mode": "INDEXING_MODE_WAIT_FOR_COMPLETION"`
	for _, tt := range [][3]string{
		{strings.Repeat("i", 256), "", "index"},
		{"%00", "", "index"},
		{"/documents", `{"documents": [{}]}`, "documents.id"},
		{"/documents", `{"options": {"waitTimeout": "1s"}}`, "options"},
		{"/documents/delete", wait + `}}`, "options"},
		{"/documents/delete", wait + `, "waitTimeout": "1s"}}`, "options"},
		{"/documents/get", `{"ids": [` + strings.Repeat(`"a",`, 10000) + `"a"]}`, "ids"},
		{"/query", `{"query": {"topK": 1001}}`, "query.top_k"},
		{"/query", `{"query": {"text": "` + strings.Repeat("a", 4097) + `"}}`, "query.text"},
		{"/query", `{"query": {"filter": {"$nor": 1}}}`, "query.filter"},
		{"/query", `{"query": {"sort": [{}]}}`, "query.sort"},
		{"/query", `{"query": {"searchFields": ["a."]}}`, "query.search_fields"},
	} {
		body := a.post(400, "s/indexes/i"+tt[0], tt[1])
		require.Contains(t, body, "ERR_SEARCH_INVALID_REQUEST")
		require.Contains(t, body, `"`+tt[2]+`"`)
		require.Contains(t, body, `"DAPR_SEARCH_INVALID_REQUEST"`)
		require.Regexp(t, `"resource_?[nN]ame":\s*"s"`, body)
	}
	body := a.post(504, "s/indexes/i/documents/delete", wait+`, "waitTimeout": "0.01s", "onWaitTimeout": "INDEXING_WAIT_TIMEOUT_ACTION_FAIL_REQUEST"}}`)
	require.Contains(t, body, "DEADLINE_EXCEEDED")
	require.Contains(t, body, "options.waitTimeout")

	_, err := filter.Parse(retrieval.Object(&structpb.Struct{Fields: map[string]*structpb.Value{"a": structpb.NewNumberValue(math.NaN())}}))
	require.ErrorContains(t, err, "NaN is not a finite number")
}

func TestRetries(t *testing.T) {
	policies := &resiliency.Policies{Retry: &resiliency.Policy{MaxRetries: 5}}
	target := &outbound.Target{Final: retrieval.Final, Declared: func() *resiliency.Policies { return policies }}
	var calls atomic.Int32
	responds := func(all ...codes.Code) func(context.Context) error {
		calls.Store(0)
		return func(context.Context) error { return status.Error(all[calls.Add(1)-1], "no") }
	}
	require.Equal(t, codes.NotFound, status.Code(retrieval.Delete(t.Context(), target, 0, responds(codes.NotFound, codes.OK))))
	require.NoError(t, retrieval.Delete(t.Context(), target, 0, responds(codes.Unavailable, codes.NotFound)))
	require.EqualValues(t, 2, calls.Load())
}
