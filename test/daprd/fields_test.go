package daprd

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// The sidecar decodes a body before it looks for most components, so these tests need few of them.
func startForFields(t *testing.T) *sidecar {
	t.Helper()
	return start(t, "shop", rig.Given{Resources: store("s") + component("p", "pubsub.in-memory")})
}

func (s *sidecar) send(request, body string) rig.Answer {
	method, path, _ := strings.Cut(request, " ")
	return s.Call(method, path, body)
}

func TestFieldsThatMustNotBeIgnored(t *testing.T) {
	t.Parallel()
	s := startForFields(t)
	for _, tt := range [][3]string{
		{"POST /v1.0/state/s", `[{"key": "k", "data": 1}]`, "and value is missing"},
		{"POST /v1.0/state/s", `[{"key": "k", "value": 1, "value": null}]`, "appears twice"},
		{"POST /v1.0/state/s/bulk", `{"key": ["k"]}`, "did you mean keys?"},
		{"POST /v1.0/state/s/transaction", `{"operation": [{"operation": "delete", "request": {"key": "k"}}]}`, "did you mean operations?"},
		{"POST /v1.0/state/s/transaction", `{"operations": [{"operation": "upsert", "request": {"key": "k"}, "value": 1}]}`, "it belongs in operations.request"},
		{"POST /v1.0-alpha1/state/s/query?filter=red", `{}`, "set filter in the body"},
		{"GET /v1.0-alpha1/state/s/keys?prefx=a", "", "did you mean prefix?"},
		{"POST /v1.0/publish/bulk/p/t", `[{"entryId": "1", "data": {}, "contentType": "application/json"}]`, "and event is missing"},
		{"POST /v1.0/bindings/b", `{"operation": "create", "body": "text"}`, "did you mean data?"},
		{"POST /v1.0/jobs/j", `{"dueTime": "1h", "payload": 1}`, "did you mean data?"},
		{"GET /v1.0/jobs?prefixes=a", "", "did you mean prefix?"},
		{"POST /v1.0/actors/Cart/1/state", `[{"operation": "upsert", "request": {"key": "k", "val": 1}}]`, "and value is missing"},
		{"POST /v1.0/actors/Cart/1/reminders/r", `{"dueTime": "1h", "payload": 1}`, "did you mean data?"},
		{"POST /v1.0/actors/Cart/1/timers/t", `{"dueTime": "1h", "payload": 1}`, "did you mean data?"},
		{"GET /v1.0/configuration/c?keys=a", "", "did you mean key?"},
		{"GET /v1.0/configuration/c/subscribe?keys=a", "", "did you mean key?"},
		{"GET /v1.0-alpha1/workflow-instances?statuses=FAILED", "", "did you mean status?"},
		{"POST /v1.0-alpha1/workflow-instances", `{"name": "order", "inputs": "1"}`, "did you mean input?"},
		{"POST /v1.0-alpha1/workflow-instances/a/terminate", `{"keep_children": true}`, "did you mean keepChildren?"},
	} {
		a := s.send(tt[0], tt[1])
		assert.Equal(t, http.StatusBadRequest, a.Status, "%s %s", tt[0], tt[1])
		assert.Contains(t, a.Body, tt[2], "%s %s", tt[0], tt[1])
	}
	s.Call("GET", "/v1.0/state/s/k", "").Is(t, http.StatusNoContent, "")
}

func TestOnlyUnknownFieldsGetAWarning(t *testing.T) {
	t.Parallel()
	s := startForFields(t)
	// The bodies have what the SDKs and Dapr's reference have. %s is the place for one more field.
	requests := [][2]string{
		{"/v1.0/state/s", `[{%s"key": "k", "value": {"any": 1}, "etag": null, "metadata": {"a": "b"}, "options": {"concurrency": "last-write", "consistency": "strong"}}]`},
		{"/v1.0/state/s/bulk", `{%s"keys": ["k"], "parallelism": 10}`},
		{"/v1.0/state/s/transaction", `{"operations": [{"operation": "delete", "request": {%s"key": "k", "options": {}}}], "metadata": null}`},
		{"/v1.0/publish/bulk/p/t", `[{%s"entryID": "1", "event": {"any": 1}, "contentType": "application/json", "metadata": {}}]`},
		{"/v1.0/bindings/b", `{%s"operation": "get", "metadata": {"any": "b"}}`},
		{"/v1.0-alpha1/lock/l", `{%s"resourceId": "r", "lock_owner": "me", "expiryInSeconds": 1}`},
		{"/v1.0/jobs/j", `{%s"due_time": "1h", "data": {"any": 1}, "overwrite": true, "collapseMissed": true, "failure_policy": {"constant": {"max_retries": 1, "interval": "1m"}}}`},
		{"/v1.0/actors/Cart/1/state", `[{"operation": "upsert", "request": {%s"key": "k", "value": 1, "metadata": {"ttlInSeconds": "1"}}}]`},
		{"/v1.0/actors/Cart/1/reminders/r", `{%s"reminderName": "r", "dueTime": "1h", "period": "1h", "ttl": "2h", "data": "", "failurePolicy": {"drop": {}}}`},
		{"/v1.0/actors/Cart/1/timers/t", `{%s"callback": "tick", "dueTime": "1h", "period": "1h", "data": null}`},
		{"/v1.0-alpha1/conversation/c/converse", `{%s"inputs": [{"content": "hi", "role": "user", "scrubPii": true}], "contextID": "a", "scrubPII": true}`},
		{"/v1.0-alpha2/conversation/c/converse", `{%s"inputs": [{"messages": [{"ofUser": {"content": [{"text": "hi"}]}}], "scrubPII": true}], "maxTokens": 1,
			"tools": [{"function": {"name": "f", "parameters": {"type": "object"}}}]}`},
		{"/v1.0-alpha1/subtlecrypto/c/getkey", `{%s"name": "k", "format": "PEM"}`},
		{"/v1.0-alpha1/vector/v/collections/c/vectors", `{"records": [{%s"id": "a", "values": [1], "metadata": {"any": 1}}]}`},
	}
	const warning = "In a request to "
	for _, r := range requests {
		a := s.Call("POST", r[0], fmt.Sprintf(r[1], ""))
		assert.NotContains(t, a.Body, "ERR_MALFORMED_REQUEST", r[0])
	}
	_, err := s.GetWorkflowBeta1(t.Context(), withUnknown(&runtimev1.GetWorkflowRequest{InstanceId: "a"}, 3)) // app_id of Dapr 1.19
	require.Error(t, err)
	_, err = s.GetState(t.Context(), withUnknown(&runtimev1.GetStateRequest{StoreName: "s", Key: "k"}, 99))
	require.NoError(t, err)
	s.WaitLog("Dapr/GetState, the field number 99 is unknown")
	require.Len(t, s.Lines(warning), 1, s.Log())

	for i, r := range requests {
		for range 2 {
			a := s.Call("POST", r[0], fmt.Sprintf(r[1], fmt.Sprintf(`"colour%d_": "red", `, i)))
			assert.NotContains(t, a.Body, "ERR_MALFORMED_REQUEST", r[0])
		}
		s.WaitLog(fmt.Sprintf("colour%d_", i))
	}
	s.stop()
	require.Len(t, s.Lines(warning), 1+len(requests), s.Log())
	require.Contains(t, s.Lines("colour0_")[0], "POST /v1.0/state/{store}, the field")
}

// withUnknown adds a string field that the message does not have.
func withUnknown[M proto.Message](m M, number protowire.Number) M {
	m.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), "shop"))
	return m
}
