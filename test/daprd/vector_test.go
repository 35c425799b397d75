package daprd

import (
	"encoding/binary"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestVectorsSurviveRestarts(t *testing.T) {
	t.Parallel()
	const collections = "/v1.0-alpha1/vector/vectors/collections"
	file := filepath.Join(t.TempDir(), "new", "vectors.db")
	given := rig.Given{Resources: component("vectors", "vector.sqlite", "connectionString="+file) + component("mem", "vector.in-memory")}
	s := start(t, "a", given)
	overGRPC := func(method string, fields ...string) (string, error) {
		in, out := new(emptypb.Empty), new(emptypb.Empty)
		in.ProtoReflect().SetUnknown([]byte(wire(fields...)))
		err := s.Conn.Invoke(t.Context(), "/dapr.proto.runtime.v1.Dapr/"+method+"Alpha1", in, out)
		return string(out.ProtoReflect().GetUnknown()), err
	}
	packed := func(values ...float32) string {
		encoded, err := binary.Append(nil, binary.LittleEndian, values)
		require.NoError(t, err)
		return string(encoded)
	}
	expect := func(method, path, body, want string) {
		t.Helper()
		a := s.Call(method, collections+path, body)
		require.Equal(t, http.StatusOK, a.Status, a.Body)
		require.JSONEq(t, want, a.Body)
	}

	expect("GET", "", "", `{"collections": []}`)
	s.Call("POST", collections+"/cars/query", `{"query": {"byId": "a"}}`).IsError(t, 404, "NOT_FOUND", `the collection "cars" does not exist`)
	s.Call("POST", collections+"/cars/query", `{}`).IsError(t, 400, "ERR_VECTOR_INVALID_REQUEST", "query is required")
	s.Call("POST", collections+"/cars", `{}`).IsError(t, 400, "ERR_VECTOR_INVALID_REQUEST", "dimensions is 0")
	s.Call("POST", collections+"/cars", `{`).IsError(t, 400, "ERR_MALFORMED_REQUEST", "")
	s.Call("GET", "/v1.0-alpha1/vector/other/collections", "").IsError(t, 404, "ERR_VECTOR_STORE_NOT_FOUND", "other")
	require.NoDirExists(t, filepath.Dir(file))
	expect("POST", "/cars", `{"dimensions": 2, "unknown": true}`, `{}`)
	s.Call("POST", collections+"/cars", `{"dimensions": 2}`).IsError(t, 409, "ALREADY_EXISTS", "cars")
	s.Call("POST", "/v1.0-alpha1/vector/mem/collections/gone", `{"dimensions": 2}`).Is(t, 200, "{}")
	expect("POST", "/cars/vectors",
		`{"records": [{"id": "one", "values": [1, 0], "metadata": {"year": 2023}, "payload": "aGk="}, {"id": "bad", "values": [1, "NaN"]}]}`,
		`{"ack": "INDEX_ACK_COMPLETED", "failedItems": [{"id": "bad", "error": {"code": 3, "message": "values[1] is NaN: every value must be a finite number", "details": []}}]}`)
	_, err := overGRPC("UpsertVectors", "vectors", "cars", wire("two", packed(0, 2)))
	require.NoError(t, err)

	s.Kill()
	s = start(t, "b", given) // apps share the collections
	_, err = overGRPC("GetCollection", "mem", "gone")
	require.Equal(t, codes.NotFound, status.Code(err))
	require.Regexp(t, `"recordCount": ?"2"`, s.Call("GET", collections+"/cars", "").Body)
	expect("POST", "/cars/query", `{"query": {"vector": {"values": [3, 4]}, "filter": {"year": {"$gt": 2000}}, "includePayload": true}}`,
		`{"metric": "DISTANCE_METRIC_COSINE", "matches": [{"score": 0.6, "record": {"id": "one", "values": [], "payload": "aGk=", "metadata": {"year": 2023}}}]}`)
	expect("POST", "/cars/batch-query", `{"queries": [{"byId": "two", "topK": 1, "includeValues": true}, {"topK": 1}]}`, `{"results": [
		{"response": {"metric": "DISTANCE_METRIC_COSINE", "matches": [{"score": 1, "record": {"id": "two", "values": [0, 2]}}]}},
		{"error": {"code": 3, "message": "exactly one of vector or by_id must be set", "details": [
			{"@type": "type.googleapis.com/google.rpc.BadRequest", "fieldViolations": [{"field": "queries[1]", "description": "exactly one of vector or by_id must be set", "reason": ""}]},
			{"@type": "type.googleapis.com/google.rpc.ResourceInfo", "resourceType": "vector", "resourceName": "vectors", "owner": "", "description": ""},
			{"@type": "type.googleapis.com/google.rpc.ErrorInfo", "reason": "DAPR_VECTOR_INVALID_REQUEST", "domain": "dapr.io", "metadata": {}}]}}]}`)
	matches, err := overGRPC("QueryVectors", "vectors", "cars", wire(wire("", packed(0, 1))))
	require.NoError(t, err)
	require.Regexp(t, `(?s)two.*one`, matches)
	_, err = overGRPC("DeleteVectors", "vectors", "cars", "one")
	require.NoError(t, err)
	s.WaitMetric(`operation="delete",success="true"} 1`)

	s.stop()
	given.Config = configuration("  api:\n    denied:\n    - {name: vector, version: v1alpha1, protocol: grpc}\n")
	s = start(t, "a", given)
	_, err = overGRPC("ListCollections", "vectors")
	require.Equal(t, codes.Unimplemented, status.Code(err))
	expect("POST", "/cars/vectors/get", `{"ids": ["one", "two"], "includeValues": true}`, `{"records": [{"id": "two", "values": [0, 2]}]}`)
	expect("POST", "/cars/vectors/delete", `{"ids": ["two"]}`, `{"ack": "INDEX_ACK_COMPLETED"}`)
	expect("POST", "/cars/query", `{"query": {"vector": {"values": [3, 4]}}}`, `{"metric": "DISTANCE_METRIC_COSINE", "matches": []}`)
	expect("DELETE", "/cars", "", `{}`)
	expect("GET", "", "", `{"collections": []}`)
}
