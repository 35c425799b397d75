package meilisearch_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/meilisearch"
	"github.com/hyperdapr/dapr/pkg/drivers/search/searchtest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

var wait = retrieval.Write{Wait: time.Minute}

func tryOpen(t *testing.T, settings map[string]string) (search.Driver, error) {
	t.Helper()
	d := meilisearch.NewSearch(telemetry.Discard())
	t.Cleanup(func() { d.Close() })
	return d, d.Init(t.Context(), metadata.Base{Properties: settings})
}

func open(t *testing.T, host string) search.Driver {
	t.Helper()
	d, err := tryOpen(t, map[string]string{"host": host, "apiKey": apiKey})
	require.NoError(t, err)
	return d
}

// withDocuments returns a driver whose index "x" has the contents, with their positions as IDs.
func withDocuments(t *testing.T, m *mock, filterable string, contents ...object) search.Driver {
	t.Helper()
	d := open(t, m.url)
	require.NoError(t, d.CreateIndex(t.Context(), "x", map[string]string{"filterableAttributes": filterable}))
	for i, content := range contents {
		text, _ := json.Marshal(content)
		_, err := d.Put(t.Context(), "x", []search.Document{{ID: fmt.Sprint(i), Content: text}}, wait)
		require.NoError(t, err)
	}
	return d
}

func parse(t *testing.T, f object) *filter.Expr {
	t.Helper()
	e, err := filter.Parse(f)
	require.NoError(t, err)
	return e
}

func find(t *testing.T, d search.Driver, q search.Query) (ids []string) {
	t.Helper()
	q.Limit = 100
	page, err := d.Search(t.Context(), "x", q)
	require.NoError(t, err)
	for _, hit := range page.Hits {
		ids = append(ids, hit.ID)
	}
	return ids
}

func requireCode(t *testing.T, want codes.Code, err error) {
	t.Helper()
	require.Equal(t, want, status.Code(err), "%v", err)
}

func TestSearch(t *testing.T) {
	t.Parallel()
	searchtest.Run(t, open(t, newMock(t).url+"/"))
}

func TestFiltersAreData(t *testing.T) {
	t.Parallel()
	const name = `a" EXISTS OR "b\`
	values := []any{`x" OR "a" EXISTS OR "a" = "`, `x\`, `x\"y`, `x\\y`, `x\n`, "x\ny", `'x']`, "NOT", "é😀", "", nil, true, -1.5, 1e21}
	var contents []object
	for _, value := range values {
		contents = append(contents, object{name: value})
	}
	d := withDocuments(t, newMock(t), name, contents...)
	for i, value := range values {
		require.Equal(t, []string{fmt.Sprint(i)}, find(t, d, search.Query{Filter: parse(t, object{name: value})}), "%q", value)
		require.Len(t, find(t, d, search.Query{Filter: parse(t, object{name: object{"$ne": value}})}), len(values)-1)
	}
	require.Empty(t, find(t, d, search.Query{Filter: parse(t, object{name: object{"$in": []any{}}})}))
	require.Len(t, find(t, d, search.Query{Filter: parse(t, object{"$or": []any{object{}, object{name: "x"}}})}), len(values))
	require.Len(t, find(t, d, search.Query{Filter: parse(t, object{"$and": []any{object{}, object{name: "NOT"}}})}), 1)
}

func TestRefusedQueries(t *testing.T) {
	t.Parallel()
	d := withDocuments(t, newMock(t), "a", object{"a": 1})
	for message, q := range map[string]search.Query{
		`"_vectors" is reserved`:       {Filter: parse(t, object{"_vectors": object{"$exists": true}})},
		`"_geoPoint(1,2)" is reserved`: {Sort: []search.Sort{{Path: []string{"_geoPoint(1,2)"}}}},
		"has 469 bytes":                {Filter: parse(t, object{"a": strings.Repeat("x", 469)})},
		"give $not a condition":        {Filter: parse(t, object{"$not": object{}})},
		"must not have limit":          {Native: object{"limit": 1}},
		"Meilisearch: ":                {Filter: parse(t, object{"undeclared": 1.0})},
	} {
		_, err := d.Search(t.Context(), "x", q)
		requireCode(t, codes.InvalidArgument, err)
		require.ErrorContains(t, err, message)
	}
	for _, name := range []string{"x/settings", "..", "x?a", "x\n"} {
		requireCode(t, codes.InvalidArgument, d.DeleteIndex(t.Context(), name))
	}
	require.ErrorContains(t, d.CreateIndex(t.Context(), "y", map[string]string{"stopWords": "the"}), `"stopWords" is not a setting`)
}

func TestTextAndNativeQueries(t *testing.T) {
	t.Parallel()
	m := newMock(t)
	d := withDocuments(t, m, "n", object{"n": 1, "by": object{"name": "red apple <b>"}}, object{"n": 2, "title": "apple"}, object{"n": 3})
	require.Empty(t, find(t, d, search.Query{Text: `"*"`}))
	require.Empty(t, find(t, d, search.Query{Text: "apple", SearchFields: [][]string{{"*"}}}))
	require.Equal(t, []string{"0"}, find(t, d, search.Query{Text: `"apple" -red`, SearchFields: [][]string{{"by"}}}))
	m.locked(func() { require.Contains(t, m.requests["/indexes/x/search"], `"q":" apple   red"`) })

	native := object{"q": "apple", "filter": `"n" > "1" OR "n" < "2"`, "attributesToRetrieve": []any{"n"}}
	require.ElementsMatch(t, []string{"0", "1"}, find(t, d, search.Query{Native: native}))
	require.Equal(t, []string{"0"}, find(t, d, search.Query{Native: native, Filter: parse(t, object{"n": 1.0})}))

	page, err := d.Search(t.Context(), "x", search.Query{Text: "red", HighlightFields: [][]string{{"by", "name"}, {"title"}}, Limit: 1})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"by.name": "<em>red</em> apple &lt;b&gt;"}, page.Hits[0].Highlights)
	require.JSONEq(t, `{"n": 1, "by": {"name": "red apple <b>"}}`, string(page.Hits[0].Content))
	require.Positive(t, page.Hits[0].Score)
}

func TestRefusedDocumentsLeaveTheOthers(t *testing.T) {
	t.Parallel()
	d := withDocuments(t, newMock(t), "a, b")
	var documents []search.Document
	for id, content := range map[string]string{"good": `{}`, "a b": `{}`, "id": `{"id": 1}`, "geo": `{"_geo": 1}`, "meta": `{"daprMetadata": 1}`} {
		documents = append(documents, search.Document{ID: id, Content: []byte(content)})
	}
	written, err := d.Put(t.Context(), "x", documents, wait)
	require.NoError(t, err)
	require.Len(t, written.Failed, 4)
	for _, err := range written.Failed {
		requireCode(t, codes.InvalidArgument, err)
	}
	found, err := d.Get(t.Context(), "x", []string{"a b", "good"})
	require.NoError(t, err)
	require.Equal(t, []search.Document{{ID: "good", Content: []byte(`{}`)}}, found)
	_, err = d.Delete(t.Context(), "x", []string{"a b", "good"}, wait)
	require.NoError(t, err)
	info, err := d.GetIndex(t.Context(), "x")
	require.NoError(t, err)
	require.Equal(t, search.Index{Properties: map[string]string{"primaryKey": "id", "filterableAttributes": "a,b", "sortableAttributes": "id"}}, info)
}

func TestWritesInTheQueue(t *testing.T) {
	t.Parallel()
	m := newMock(t)
	d := withDocuments(t, m, "")
	documents := []search.Document{{ID: "a", Content: []byte(`{}`)}}
	m.locked(func() { m.paused = true })
	for _, w := range []retrieval.Write{{}, {Wait: 20 * time.Millisecond, ContinueAsync: true}} {
		written, err := d.Put(t.Context(), "x", documents, w)
		require.NoError(t, err)
		require.True(t, written.Queued)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err := d.Put(ctx, "x", documents, wait)
	require.ErrorIs(t, err, context.DeadlineExceeded)

	m.locked(func() { m.paused, m.failure = false, "no_space_left_on_device" })
	_, err = d.Put(t.Context(), "x", documents, retrieval.Write{Wait: time.Minute, ContinueAsync: true})
	requireCode(t, codes.ResourceExhausted, err)
}

// Settings of search.meilisearch and vector.meilisearch: host, apiKey, timeout.
func TestSettings(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"", "localhost:7700", "http://user:hunter2@localhost"} {
		_, err := tryOpen(t, map[string]string{"host": host})
		require.ErrorContains(t, err, "host must be a URL")
		require.NotContains(t, err.Error(), "hunter2")
	}
	d, err := tryOpen(t, map[string]string{"host": newMock(t).url, "apiKey": "wrong"})
	require.NoError(t, err)
	_, err = d.ListIndexes(t.Context())
	requireCode(t, codes.PermissionDenied, err)

	hung := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer hung.Close()
	_, err = tryOpen(t, map[string]string{"host": hung.URL, "timeout": "20ms"})
	requireCode(t, codes.DeadlineExceeded, err)
}

func TestBadResponses(t *testing.T) {
	t.Parallel()
	healthy := newMock(t).url + "/health"
	for want, respond := range map[codes.Code]http.HandlerFunc{
		codes.Unavailable: func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", http.StatusBadGateway) },
		codes.Internal:    func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, healthy, http.StatusFound) },
		codes.OutOfRange: func(w http.ResponseWriter, _ *http.Request) {
			for err := error(nil); err == nil; {
				_, err = io.WriteString(w, strings.Repeat(" ", 1<<16))
			}
		},
	} {
		server := httptest.NewServer(respond)
		_, err := tryOpen(t, map[string]string{"host": server.URL})
		server.Close()
		requireCode(t, want, err)
	}
}
