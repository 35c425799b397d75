package daprd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// An app responds with 200, but its response ends before its announced length. It gets the event again.
func TestCutAnswersToEvents(t *testing.T) {
	t.Parallel()
	for name, padding := range map[string]int{"small": 0, "streamed": 1 << 20} {
		t.Run(name, func(t *testing.T) { cutResponsesToEvents(t, padding) })
	}
}

func cutResponsesToEvents(t *testing.T, padding int) {
	t.Helper()
	arrived := map[string]chan bool{"/single": make(chan bool, 2), "/bulk": make(chan bool, 2)}
	app := httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Method != http.MethodPost {
			return
		}
		var bulk struct{ Entries []struct{ EntryID string } }
		response := `{"status":"SUCCESS"}`
		if json.Unmarshal(body, &bulk) == nil && len(bulk.Entries) > 0 {
			response = fmt.Sprintf(`{"statuses":[{"entryId":%q,"status":"SUCCESS"}]}`, bulk.Entries[0].EntryID)
		}
		response += strings.Repeat(" ", padding)
		w.Header().Set("Content-Length", strconv.Itoa(len(response)+1))
		_, _ = io.WriteString(w, response)
		select {
		case arrived[r.URL.Path] <- true:
		default:
		}
	})
	s := start(t, "a", rig.Given{Args: []string{"--app-port", app}, Resources: component("pubsub", "pubsub.in-memory") + component("tick", "bindings.cron", "schedule=@every 1s") + `---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: single}
spec: {pubsubname: pubsub, topic: single, routes: {default: /single}}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: bulk}
spec: {pubsubname: pubsub, topic: bulk, routes: {default: /bulk}, bulkSubscribe: {enabled: true, maxMessagesCount: 1}}
`})
	s.WaitFor("/v1.0/healthz")
	for _, topic := range []string{"single", "bulk"} {
		require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/publish/pubsub/"+topic, "x").Status)
	}
	for _, path := range []string{"/single", "/bulk"} {
		rig.Next(t, arrived[path])
		rig.Next(t, arrived[path])
	}
	eventually.True(t, func() bool {
		return regexp.MustCompile(`(?m)^dapr_component_input_binding_count{.*success="false".*} [1-9]`).MatchString(s.metrics())
	}, "the event of the binding does not count as processed")
	require.NotRegexp(t, `(?m)^dapr_component_input_binding_count{.*success="true".*} [1-9]`, s.metrics())
}
