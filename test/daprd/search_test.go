package daprd

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// wire encodes the fields 1, 2 and so on of a message, which are strings or messages. So the test also checks the
// numbers of the fields.
func wire(fields ...string) string {
	var b []byte
	for i, field := range fields {
		b = protowire.AppendString(protowire.AppendTag(b, protowire.Number(i+1), protowire.BytesType), field)
	}
	return string(b)
}

func TestSearchSurvivesRestarts(t *testing.T) {
	t.Parallel()
	const indexes = "/v1.0-alpha1/search/texts/indexes"
	file := filepath.Join(t.TempDir(), "new", "search.db")
	given := rig.Given{Resources: component("texts", "search.sqlite", "connectionString="+file) + component("mem", "search.in-memory")}
	s := start(t, "a", given)
	overGRPC := func(method string, fields ...string) (string, error) {
		in, out := new(emptypb.Empty), new(emptypb.Empty)
		in.ProtoReflect().SetUnknown([]byte(wire(fields...)))
		err := s.Conn.Invoke(t.Context(), "/dapr.proto.runtime.v1.Dapr/"+method+"Alpha1", in, out)
		return string(out.ProtoReflect().GetUnknown()), err
	}
	ok := func(method, path, body string) string {
		a := s.Call(method, indexes+path, body)
		require.Equal(t, http.StatusOK, a.Status, a.Body)
		return a.Body
	}
	encode := func(content string) string { return base64.StdEncoding.EncodeToString([]byte(content)) }

	require.JSONEq(t, `{"indexes": []}`, ok("GET", "", ""))
	s.Call("POST", indexes+"/books/query", "").IsError(t, 404, "NOT_FOUND", `the index "books" does not exist`)
	s.Call("GET", "/v1.0-alpha1/search/other/indexes", "").IsError(t, 404, "ERR_SEARCH_STORE_NOT_FOUND", "other")
	require.NoDirExists(t, filepath.Dir(file))
	ok("POST", "/books", "")
	s.Call("POST", indexes+"/books", "{}").IsError(t, 409, "ALREADY_EXISTS", "books")
	s.Call("POST", indexes+"/books", "{").IsError(t, 400, "ERR_MALFORMED_REQUEST", "")
	deep := strings.Repeat(`{"$not":`, 20000) + "{}" + strings.Repeat("}", 20000)
	s.Call("POST", indexes+"/books/query", `{"query": {"filter": `+deep+`}}`).IsError(t, 400, "ERR_MALFORMED_REQUEST", "depth")
	require.JSONEq(t, `{"ack": "INDEX_ACK_COMPLETED", "failedItems": [{"id": "list", "error": {"code": 3, "message": "content must be a JSON object", "details": []}}]}`,
		ok("POST", "/books/documents", fmt.Sprintf(`{"documents": [{"id": "one", "content": %q, "metadata": {"by": "ann"}}, {"id": "list", "content": %q}]}`,
			encode(`{"title": "alpha guide"}`), encode("[]"))))
	_, err := overGRPC("IndexDocuments", "texts", "books", wire("two", `{"title": "beta guide"}`))
	require.NoError(t, err)
	_, err = overGRPC("CreateIndex", "mem", "gone")
	require.NoError(t, err)

	s.Kill()
	s = start(t, "b", given) // apps share the indexes
	_, err = overGRPC("GetIndex", "mem", "gone")
	require.Equal(t, codes.NotFound, status.Code(err))
	require.JSONEq(t, `{"index": "books", "documentCount": "2", "properties": {}}`, ok("GET", "/books?metadata.a=b", ""))
	require.JSONEq(t, `{"totalHits": "1", "totalHitsRelation": "TOTAL_HITS_RELATION_EXACT",
		"hits": [{"document": {"id": "one", "content": "", "metadata": {"by": "ann"}}, "score": 0, "highlights": {}}]}`,
		ok("POST", "/books/query", `{"query": {"filter": {"title": "alpha guide"}}}`))
	hits, err := overGRPC("Search", "texts", "books", wire("beta"))
	require.NoError(t, err)
	require.Contains(t, hits, wire("two"))
	require.NotContains(t, hits, wire("one"))
	_, err = overGRPC("DeleteDocuments", "texts", "books", "one")
	require.NoError(t, err)
	s.WaitMetric(`operation="delete_documents",success="true"} 1`)

	s.stop()
	given.Config = configuration("  api:\n    denied:\n    - {name: search, version: v1alpha1, protocol: grpc}\n")
	s = start(t, "a", given)
	_, err = overGRPC("ListIndexes", "texts")
	require.Equal(t, codes.Unimplemented, status.Code(err))
	require.JSONEq(t, fmt.Sprintf(`{"documents": [{"id": "two", "content": %q, "metadata": {}}]}`, encode(`{"title": "beta guide"}`)),
		ok("POST", "/books/documents/get", `{"ids": ["one", "two"], "includeContent": true}`))
	require.JSONEq(t, `{"ack": "INDEX_ACK_COMPLETED"}`, ok("POST", "/books/documents/delete", `{"ids": ["two"]}`))
	ok("DELETE", "/books", "")
	require.JSONEq(t, `{"indexes": []}`, ok("GET", "", ""))
}
