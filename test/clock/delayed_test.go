package clock

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

const countDelayed = "/v1.0-alpha1/topics?delayed=true"

func (a tested) delayedEvents(t *testing.T) {
	a.begin(t)
	publish := func(data, query string) { do(t, a.shop, "POST", "/v1.0/publish/events/paid?metadata."+query, data) }
	publish("1", "deliverAfter=2h&metadata.ttlInSeconds=600")
	publish("2", "deliverAfter=1h&metadata.deliverKey=a/b")
	publish("3", "deliverAfter=3h&metadata.deliverKey=a/b")
	publish("4", "deliverAfter=1h&metadata.deliverKey=c")
	_, err := a.shop.BulkPublishEvent(t.Context(), &runtimev1.BulkPublishRequest{
		PubsubName: "events", Topic: "paid", Metadata: map[string]string{"deliverAfter": "4h"},
		Entries: []*runtimev1.BulkPublishRequestEntry{
			{EntryId: "a", Event: []byte("5"), ContentType: "application/json"},
			{EntryId: "b", Event: []byte("6"), ContentType: "application/json", Metadata: map[string]string{"deliverAt": "2020-01-01T00:00:00Z"}},
			{EntryId: "c", Metadata: map[string]string{"deliverKey": "c", "deliverCancel": "true"}},
		},
	})
	require.NoError(t, err)
	a.quiet(t)
	assert.Equal(t, []string{"pay paid 6"}, a.take())
	assert.Equal(t, []string{"shop events/paid 6"}, a.events(t, testops.EventFilter{}))
	assert.JSONEq(t, `{"jobs":[]}`, do(t, a.shop, "GET", "/v1.0-alpha1/jobs", ""))
	assert.Contains(t, do(t, a.shop, "GET", countDelayed, ""), `"topic":"paid","events":3`)

	a.advance(t, 110*time.Minute)
	assert.Empty(t, a.take())
	a.advance(t, 3*time.Hour)
	assert.Equal(t, []string{"pay paid 1", "pay paid 3", "pay paid 5"}, a.take())

	publish("7", "deliverAfter=1h")
	a.reset(t)
	a.advance(t, 2*time.Hour)
	assert.Empty(t, a.take())
}

func (a tested) failingDelayedEvents(t *testing.T) {
	a.begin(t)
	var entries []string
	for i := range 200 { // more than a sidecar takes at a time
		entries = append(entries, fmt.Sprintf(`{"entryId": "%d", "event": %[1]d, "contentType": "application/json", "metadata": {"deliverKey": "%[1]d"}}`, i))
	}
	a.inject(t, testapi.Fault{Component: "events", Kind: testapi.Error, Rate: 1})
	do(t, a.shop, "POST", "/v1.0/publish/bulk/events/paid?metadata.deliverAfter=0s", "["+strings.Join(entries, ",")+"]")
	a.quiet(t)
	assert.Regexp(t, `"events":200,"next":"[^"]+","problem":".+"`, do(t, a.shop, "GET", countDelayed, ""))
	assert.JSONEq(t, `{"events":1,"missing":["x"]}`, do(t, a.shop, "POST", "/v1.0-alpha1/topics/events/cancel", `{"topic": "paid", "keys": ["0", "x"]}`))

	require.NoError(t, a.ClearFaults(t.Context()))
	a.advance(t, time.Hour)
	got := a.take()
	assert.Len(t, got, 199)
	assert.NotContains(t, got, "pay paid 0")
	assert.NotContains(t, do(t, a.shop, "GET", countDelayed, ""), "paid")
}

func (a tested) refusedDelays(t *testing.T) {
	a.begin(t)
	for path, c := range map[string]struct{ body, want string }{
		"/v1.0/publish/events/paid?metadata.deliverAfter=soon": {"1", "is not a duration"},
		"/v1.0/publish/bulk/events/paid?metadata.deliverAfter=1h&metadata.deliverKey=k": {
			`[{"entryId": "a", "event": "1"}, {"entryId": "b", "event": "2"}]`, "the same deliverKey",
		},
		"/v1.0/publish/bulk/events/paid?metadata.deliverAt=soon": {`[{"entryId": "a", "event": "1"}, {"entryId": "b", "event": "2"}]`, "RFC 3339"},
		"/v1.0/state/outbox/transaction": {
			`{"operations": [{"operation": "upsert", "request": {"key": "k", "value": 1, "metadata": {"deliverAfter": "1h"}}}]}`, "cannot delay",
		},
	} {
		response := a.shop.Call("POST", path, c.body)
		assert.Equal(t, http.StatusBadRequest, response.Status, path)
		assert.Contains(t, response.Body, c.want)
	}
	response := a.shop.Call("POST", "/v1.0/publish/bulk/events/paid", `[{"entryId": "a", "event": 1, "contentType": "application/json"},
		{"entryId": "b", "event": 2, "contentType": "application/json", "metadata": {"deliverAfter": "soon"}}]`)
	assert.Contains(t, response.Body, `"failedEntries":[{"entryId":"b","error":"invalid metadata: deliverAfter`)
	a.quiet(t)
	assert.Equal(t, []string{"pay paid 1"}, a.take())
	assert.NotContains(t, do(t, a.shop, "GET", countDelayed, ""), "paid")
}
