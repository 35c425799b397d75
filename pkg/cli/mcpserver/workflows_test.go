package mcpserver

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func stalledBy(id, message string) workflowapi.Instance {
	return workflowapi.Instance{ID: id, Name: "order", Status: "STALLED", StallReason: workflowapi.StallFailure, Stall: message, StallError: message}
}

// withInstances returns a client for the app "shop", and the IDs that its sidecar retries. It refuses the instance
// "locked", and no longer has "purged".
func withInstances(t *testing.T, page workflowapi.Page) (c client, retried <-chan string) {
	t.Helper()
	ids := make(chan string, len(page.Instances))
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1.0/healthz/outbound", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET "+workflowapi.Path, func(w http.ResponseWriter, _ *http.Request) { json.NewEncoder(w).Encode(page) })
	mux.HandleFunc("POST "+workflowapi.Path+"/{id}/retry", func(w http.ResponseWriter, r *http.Request) {
		switch id := r.PathValue("id"); id {
		case "locked":
			http.Error(w, `{"errorCode":"`+workflowapi.CodeConflict+`","message":"refused"}`, http.StatusConflict)
		case "purged":
			http.Error(w, `{"errorCode":"`+workflowapi.CodeNotFound+`","message":"no such instance"}`, http.StatusNotFound)
		default:
			ids <- id
			io.WriteString(w, "{}")
		}
	})
	sidecar := httptest.NewServer(mux)
	t.Cleanup(sidecar.Close)
	src := source.Source{Namespace: "default", Layout: layout.Layout{Root: t.TempDir()}}
	entry, err := instances.Register(src.Layout.Instances(), instances.Instance{AppID: "shop", PID: os.Getpid(), HTTPPort: sidecar.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	t.Cleanup(func() { entry.Close() })
	return connect(t, Options{AllowChanges: true}, func(context.Context) (source.Source, error) { return src, nil }), ids
}

func TestStalledInstancesAreGroupedByError(t *testing.T) {
	c, _ := withInstances(t, workflowapi.Page{Total: 10, Instances: []workflowapi.Instance{
		stalledBy("ann", "a bug"), stalledBy("bob", "bank 1 is down"), stalledBy("cy", "bank 2 is down"),
	}})
	text := c.call("workflows", "app", "shop")
	assert.Regexp(t, `"instances":2,.*"newest":"bob",.*"bank 1 is down"\}\n.*"instances":1,.*"a bug"`, text)
	assert.Contains(t, text, `"instancesNotGrouped":7`)

	c, _ = withInstances(t, workflowapi.Page{Instances: []workflowapi.Instance{{ID: "ann", Status: "STALLED", StallReason: "code_mismatch"}}})
	text = c.call("workflows", "app", "shop")
	assert.Contains(t, text, `"ann"`)
	assert.NotContains(t, text, "errorGroup")
}

func TestARetryOfAnErrorGroupCountsOnlyWhatItHasRetried(t *testing.T) {
	c, retried := withInstances(t, workflowapi.Page{Instances: []workflowapi.Instance{
		stalledBy("ann", "a bug"), stalledBy("bob", "down"), stalledBy("locked", "down"), stalledBy("purged", "down"),
	}})
	group := regexp.MustCompile(`"errorGroup":"(\w+)"`).FindStringSubmatch(c.call("workflows", "app", "shop"))
	require.NotNil(t, group)
	text := c.call("steer_workflow", "app", "shop", "action", "retry", "errorGroup", group[1])
	assert.Contains(t, text, "Retried 1 of 3 instances.")
	assert.Regexp(t, `"id":"locked","error":".*refused`, text)
	require.Len(t, retried, 1)
	assert.Equal(t, "bob", <-retried)
}
