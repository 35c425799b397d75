package workflows

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const routes = `---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: pubsub}
spec: {type: pubsub.in-memory, version: v1}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: shop}
spec:
  pubsubname: pubsub
  topic: shop
  deadLetterTopic: dead
  routes:
    rules:
      - {match: 'event.type == "added"', invokeActor: {type: Cart, method: add, id: event.data.user, input: event.data.item}}
      - {match: 'event.type == "approved"', raiseEvent: {name: approval, id: event.data.order, input: event.data.by}}
      - {startWorkflow: {name: order, id: event.data.order}}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: dead}
spec:
  pubsubname: pubsub
  topic: dead
  routes: {rules: [{invokeActor: {type: Cart, method: dead, id: event.id}}]}
`

// The subscriber has no port. Its worker, and the app of the actor, come only after the events.
func TestEventsReachWorkflowsAndActors(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	a := startApp(m, "shop", rig.Given{Resources: sqliteStore(m) + routes})
	a.WaitLog("subscriptions: pubsub/shop, pubsub/dead")
	a.WaitLog("route invokeActor:Cart/dead) has no scopes")
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	publish := func(a *app, id, typ, data string) {
		a.Call(http.MethodPost, "/v1.0/publish/pubsub/shop?metadata.cloudevent.id="+id+"&metadata.cloudevent.type="+typ, data,
			"Content-Type: application/json", "Traceparent: 00-"+trace+"-00f067aa0ba902b7-01").Is(t, http.StatusNoContent, "")
	}
	publish(a, "1", "approved", `{"order":42,"by":"Ann"}`)
	publish(a, "1", "approved", `{"order":42,"by":"Ann"}`)
	publish(a, "2", "ordered", `{"order":42}`)
	publish(a, "3", "added", `{"user":"a||b","item":{"price":1.50}}`)

	a.work(code{workflows: map[string]task.Workflow{"order": func(ctx *task.WorkflowContext) (any, error) {
		var first, second string
		err := errors.Join(ctx.WaitForSingleEvent("approval", -1).Await(&first), ctx.WaitForSingleEvent("approval", -1).Await(&second))
		return []string{min(first, second), max(first, second)}, err
	}}})
	calls := make(chan string, 10)
	actors := http.NewServeMux()
	actors.HandleFunc("GET /dapr/config", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"entities":["Cart"]}`) })
	actors.HandleFunc("PUT /actors/Cart/{id}/method/{method}", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.PathValue("id") == "throws" {
			w.Header().Set("X-Daprerrorresponseheader", "true")
			return
		}
		calls <- fmt.Sprintf("%s %s %s %.35s", r.PathValue("method"), r.PathValue("id"), body, r.Header.Get("Traceparent"))
	})
	startApp(m, "carts", rig.Given{AppPort: rig.ServeApp(t, actors)})
	require.Equal(t, `add a||b {"price":1.50} 00-`+trace, rig.Next(t, calls))
	a.waitStatus("42", "RUNNING")
	a.WaitMetric(`process_status="success",status="success",topic="shop"} 4`)
	publish(a, "4", "approved", `{"order":42,"by":"Bob"}`)
	require.Equal(t, `COMPLETED ["Ann","Bob"]`, a.result("42"))

	for id, event := range map[string][2]string{
		"late": {"approved", `{"order":42,"by":"Cy"}`}, "again": {"ordered", `{"order":42}`},
		"exception": {"added", `{"user":"throws","item":1}`}, "slash": {"added", `{"user":"a/b","item":1}`},
		"instance": {"ordered", `{"order":"a/b"}`}, "missing": {"ordered", `{}`},
	} {
		publish(a, id, event[0], event[1])
		require.Equal(t, "dead "+id+" "+event[1]+" 00-"+trace, rig.Next(t, calls))
	}
	a.WaitLog("event.data.order: the event has no such field")
	publish(a, "2", "ordered", `{"order":42}`)
	publish(a, "4", "approved", `{"order":42,"by":"Bob"}`)
	a.WaitMetric(`process_status="success",status="success",topic="shop"} 7`) // repetitions are no dead letters
	a.Call(http.MethodPost, "/v1.0/workflows/dapr/42/raiseEvent/approval", `"Di"`)
	a.WaitMetric(`reason="workflow_ended",workflow_name="order"} 1`)

	a.Call(http.MethodPost, "/v1.0/workflows/dapr/order/start?instanceID=44", "")
	a.Call(http.MethodPost, "/v1.0/workflows/dapr/44/pause", "")
	for _, want := range []int{http.StatusAccepted, http.StatusTooManyRequests} {
		require.Equal(t, want, a.Call(http.MethodPost, "/v1.0/workflows/dapr/44/raiseEvent/approval", strings.Repeat("1", 1<<20)).Status)
	}

	denied := startApp(m, "denied", rig.Given{Resources: sqliteStore(m) + routes, Config: configuration("{api: {denied: [{name: workflows}]}}")})
	denied.WaitLog("app is subscribed to the following topics")
	publish(denied, "5", "ordered", `{"order":43}`)
	require.Equal(t, `dead 5 {"order":43} 00-`+trace, rig.Next(t, calls))
	denied.WaitLog("spec.api does not allow StartWorkflow")
	job := denied.Call(http.MethodPost, "/v1.0/jobs/order", `{"dueTime": "1h", "data": {"dapr.io/startWorkflow": {"name": "order"}}}`)
	require.Contains(t, job.Body, "spec.api does not allow StartWorkflow")
}

func TestMisspelledMetadataGetsAWarning(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	a := startApp(m, "shop", rig.Given{Resources: sqliteStore(m) + strings.Replace(routes, "  topic: dead\n", "  topic: dead\n  metadata: {ordered_by: subject}\n", 1)})
	a.WaitLog("did you mean orderedBy?")
	a.Call(http.MethodPost, "/v1.0/publish/pubsub/other?metadata.deliver_after=1h", "1").Is(t, http.StatusNoContent, "")
	a.WaitLog("did you mean deliverAfter?")
	a.Call(http.MethodPost, "/v1.0/state/statestore", `[{"key": "k", "value": 1, "metadata": {"ttl_in_seconds": "1"}}]`).Is(t, http.StatusNoContent, "")
	a.WaitLog("did you mean ttlInSeconds?")
	a.Call(http.MethodPost, "/v1.0/jobs/order", `{"dueTime": "1h", "data": {"dapr.io/start_workflow": {"name": "order"}}}`).Is(t, http.StatusNoContent, "")
	a.WaitLog("did you mean dapr.io/startWorkflow?")
}
