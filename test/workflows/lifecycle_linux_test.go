package workflows

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/topicapi"
	"github.com/hyperdapr/dapr/test/rig"
	"github.com/hyperdapr/dapr/test/tier"
)

func TestLifecycleEventsOutlastTheBrokerAndTheSidecar(t *testing.T) {
	tier.Second(t, "is a long kill test")
	t.Parallel()
	var received sync.Map
	port := rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var e struct {
			Source, Type, Subject string
			Data                  struct{ Output json.RawMessage }
		}
		if r.URL.Path == "/dapr/subscribe" {
			fmt.Fprint(w, `[{"pubsubname": "bus", "topic": "flows", "route": "/flows"}]`)
		} else if r.URL.Path == "/flows" && assert.NoError(t, json.NewDecoder(r.Body).Decode(&e)) {
			received.Store(strings.TrimSpace(fmt.Sprintf("%s %s %s %s", e.Source, e.Subject, e.Type, e.Data.Output)), true)
		}
	}))
	m, broker := rig.NewMachine(t), chaosRedis(t)
	bus := func(metadata string) string {
		return sqliteStore(m) + "---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: bus}\n" +
			"spec: {type: pubsub.redis, version: v1, metadata: [{name: redisHost, value: '" + broker.Address + "'}" + metadata + "]}\n"
	}
	config := configuration("{workflow: {lifecycleEvents: {pubsubname: bus, topic: flows, includePayloads: true}}}")
	var a *app
	start := func(resources string) {
		a = startApp(m, "shop", rig.Given{AppPort: port, Resources: resources, Config: config})
		a.WaitFor("/v1.0/healthz")
	}
	work := func() {
		a.work(code{workflows: map[string]task.Workflow{"w": func(*task.WorkflowContext) (any, error) { return 7, nil }}})
	}
	run := func(id api.InstanceID) {
		require.Equal(t, "COMPLETED 7", a.result(a.run("w", api.WithInstanceID(id))))
		require.NoError(t, a.client.PurgeWorkflowState(a.ctx(), id))
	}
	awaitProblem := func(text string) {
		a.Await("the delayed events have the problem "+text, func() bool {
			return strings.Contains(a.Call(http.MethodGet, topicapi.Path+"?delayed=true", "").Body, text)
		})
	}
	awaitEvents := func(id string) {
		a.Await("the events of "+id+" have arrived", func() bool {
			_, started := received.Load("shop " + id + " com.dapr.workflow.started")
			_, completed := received.Load("shop " + id + " com.dapr.workflow.completed 7")
			return started && completed
		})
	}

	start(sqliteStore(m))
	work()
	run("missing")
	awaitProblem("pubsub bus is not found")
	a.Kill()

	start(bus(", {name: publishingScopes, value: 'shop=other'}"))
	work()
	run("forbidden")
	awaitProblem("not allowed")
	a.Kill()
	received.Range(func(event, _ any) bool { return assert.Fail(t, "the scopes forbid the topic", event) })

	start(bus(""))
	work()
	broker.Process.Stop()
	run("down")
	a.Kill()
	broker.Start()
	start(bus("")) // The events need no worker.
	for _, id := range []string{"missing", "forbidden", "down"} {
		awaitEvents(id)
	}
}
