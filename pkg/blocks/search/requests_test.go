package search_test

import (
	"fmt"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/hyperdapr/dapr/pkg/drivers/search/searchtest"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlite"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestNoConditionIsIgnored(t *testing.T) {
	a := newAPI(t, nil).open("s", nil)
	for _, tt := range [][3]string{
		{"/query", `{"query": {"text": "salary", "filters": {"tenant": "red"}}}`, "did you mean query.filter?"},
		{"/query", `{"query": {"text": "salary"}, "filter": {"tenant": "red"}}`, "it belongs in query"},
		{"/query", `{"query": {"q": "salary"}}`, "did you mean query.text?"},
		{"/query", `{"text": "salary"}`, "it belongs in query"},
		{"/query", `{"question": "salary"}`, "query is missing"},
		{"/query?q=salary", ``, "set query.text in the body"},
		{"/query", `{"query": {"searchField": ["title"]}}`, "did you mean query.searchFields?"},
		{"/query", `{"query": {"sort": [{"field": "n", "order": "desc"}]}}`, "use SORT_ORDER_ASC or SORT_ORDER_DESC"},
		{"/query", `{"query": {"sort": [{"field": "n", "direction": "desc"}]}}`, "the fields here are field, order"},
		{"/documents", `{"docs": [{"id": "a", "content": "e30="}]}`, "did you mean documents?"},
		{"/documents", `{"documents": [{"id": "a", "title": "Refunds"}]}`, "content is missing"},
		{"/documents/get", `{"id": "a"}`, "did you mean ids?"},
		{"/documents/delete", `{"filter": {}}`, "must not be or contain {}"},
		{"/documents/delete", `{"filter": {"a": 1}, "ids": ["a"]}`, "exclude each other"},
		{"2", `{"documents": [{"id": "a", "content": "e30="}]}`, "belongs to another operation"},
	} {
		require.Contains(t, a.post(400, "s/indexes/i"+tt[0], tt[1]), tt[2])
	}
	a.query(`"sort": [{"field": "n", "order": "asc"}]`)
}

func TestBadIDsAndEncodingsFailAlone(t *testing.T) {
	a, out := newAPI(t, nil).open("s", nil), new(proto119.IndexDocumentsResponseAlpha1)
	body := a.post(200, "s/indexes/i/documents", `{"documents": [{"id": "a", "content": "e30="}, {"id": "a", "content": "e30="}, {"content": "e30="},
		{"id": "plain", "content": {"title": "no base64"}}, {"id": "number", "content": "e30=", "metadata": {"page": 1}}, {"id": "z", "content": "e30="}]}`)
	require.NoError(t, protojson.Unmarshal([]byte(body), out))
	var failed []string
	for _, item := range out.GetFailedItems() {
		failed = append(failed, item.GetId())
	}
	require.Equal(t, []string{"a", "", "plain", "number"}, failed)
	require.EqualValues(t, 2, a.query("").GetTotalHits())
}

func TestDeleteByFilterAndList(t *testing.T) {
	a := newAPI(t, nil).open("s", nil)
	var contents []string
	for n := range 2500 {
		contents = append(contents, fmt.Sprintf(`{"kept":%t}`, n%1000 == 0))
	}
	a.put(contents...)
	a.post(200, "s/indexes/i/documents/delete", `{"filter": {"kept": false}}`)
	var ids []string
	for token := new(""); token != nil; {
		page, request := new(proto119.ListDocumentsResponseAlpha1), fmt.Sprintf(`{"pageSize": 2, "continuationToken": %q}`, *token)
		if *token != "" {
			require.Contains(t, a.post(400, "s/indexes/other/documents/list", request), "does not belong to this listing")
		}
		require.NoError(t, protojson.Unmarshal([]byte(a.post(200, "s/indexes/i/documents/list", request)), page))
		for _, d := range page.GetDocuments() {
			require.JSONEq(t, `{"kept":true}`, string(d.GetContent()))
			ids = append(ids, d.GetId())
		}
		token = page.ContinuationToken
	}
	require.ElementsMatch(t, []string{"0", "1000", "2000"}, ids)
}

func TestListingInMemory(t *testing.T) {
	d := sqlite.NewInMemory(telemetry.Discard())
	require.NoError(t, d.Init(t.Context(), metadata.Base{}))
	defer d.Close()
	searchtest.RunListing(t, d)
}
