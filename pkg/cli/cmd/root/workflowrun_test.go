package root

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestRunWaitsForTheResult(t *testing.T) {
	for _, c := range []struct{ end, out, failure string }{
		{`"COMPLETED", "output": "[1]"`, "[1]\n", ""},
		{`"COMPLETED"`, "", ""},
		{`"FAILED", "failureMessage": "no funds"`, "", "a1 is FAILED: no funds"},
		{`"STALLED", "stallMessage": "a bug"`, "", "a1 is STALLED: a bug"},
		{`"TERMINATED", "output": "1"`, "", "a1 is TERMINATED"},
	} {
		p := newPerson(t)
		statuses := []string{`"PENDING"`, "a broken response", `"RUNNING"`, c.end}
		var polls atomic.Int32
		withSidecar(t, p, func(w http.ResponseWriter, r *http.Request) {
			untraced := strings.Contains(r.Header.Get("Traceparent"), symptom.IntrospectionTraceID)
			assert.Equal(t, r.Method == http.MethodGet, untraced, "only the start is traced")
			if r.Method == http.MethodPost {
				io.WriteString(w, `{"instanceID": "a1"}`)
			} else {
				fmt.Fprintf(w, `{"instanceID": "a1", "runtimeStatus": %s}`, statuses[min(int(polls.Add(1)), len(statuses))-1])
			}
		})
		out, errOut, code := p.run("workflow", "run", "order", "--wait")
		assert.Equal(t, c.out, out)
		assert.Contains(t, errOut, c.failure)
		assert.Equal(t, c.failure == "", code == 0, errOut)

		out, _, code = p.run("workflow", "run", "order", "--wait", "-o", "json")
		assert.Contains(t, out, `"runtimeStatus"`)
		assert.Equal(t, c.failure == "", code == 0)

		p.env = append(p.env, "DAPR_WAIT=true")
		out, _, code = p.run("workflow", "run", "order")
		assert.Contains(t, out, "started successfully: a1")
		assert.Zero(t, code)
	}
}

func TestWorkflowCommandsChooseTheOnlyAppWithAWorker(t *testing.T) {
	const worker, refusal = `{"workflows": {"connectedWorkers": 1}}`, "choose one of cart, shop with --app-id"
	host := func(instance, metadata string) string {
		h := &workflowHost{instances: []workflowapi.Instance{{ID: instance, Status: "FAILED"}}, others: map[string]string{"/v1.0/metadata": metadata}}
		return h.serve(t)
	}
	for cart, want := range map[string]string{"{}": "of-shop", worker: refusal, "no JSON": refusal} {
		p := withPods(t, map[string]string{"cart:3500": host("of-cart", cart), "shop:3500": host("of-shop", worker)},
			appPod("default", "cart", "--app-id", "cart"), appPod("default", "shop", "--app-id", "shop"))
		assert.Contains(t, p.types("workflow", "list", "-k"), want)
		assert.Contains(t, p.types("workflow", "purge", "--all", "-k"), refusal)
	}
}

func TestListFiltersByErrorBeforeItsLimit(t *testing.T) {
	p := withWorkflows(t, &workflowHost{instances: []workflowapi.Instance{
		{ID: "a", Status: "FAILED", Failure: "a bug"}, {ID: "b", Status: "FAILED", Failure: "the bank is down"},
		{ID: "c", Status: "RUNNING"}, {ID: "d", Status: "STALLED", Stall: "no bank"},
	}})
	for flags, want := range map[string]string{"": "b\nd\n", "--limit 1": "b\n", "--page 2": "d\n", "-s stalled": "d\n"} {
		out, errOut, _ := p.run(strings.Fields("workflow list -k -o ids --filter-error bank " + flags)...)
		assert.Equal(t, want, out, "%s: %s", flags, errOut)
	}
}
