package workflows

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestKeysOfInstances(t *testing.T) {
	t.Parallel()
	const tenant = "a&b %_'ü"
	sink := new(spanSink)
	a := startApp(rig.NewMachine(t), "shop", rig.Given{Config: configuration(fmt.Sprintf(`{
  tracing: {samplingRate: "1", zipkin: {endpointAddress: "http://127.0.0.1:%d/api/v2/spans"}},
  workflow: {keys: [{name: ingest, key: input.tenant}, {name: Ingest, key: input.tenant}, {name: report, key: tenant}]}}`, rig.ServeApp(t, sink)))})
	a.work(code{
		workflows:  map[string]task.Workflow{"ingest": func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CallActivity("embed").Await(nil) }},
		activities: map[string]task.Activity{"embed": func(task.ActivityContext) (any, error) { return "embedded", nil }},
	})
	run := func(id, input, tag string) {
		_, err := a.hub.StartInstance(a.ctx(), &protos.CreateInstanceRequest{
			Name: "ingest", InstanceId: id, Input: wrapperspb.String(input), Tags: map[string]string{"dapr.io/key": tag},
		})
		require.NoError(t, err)
		require.Equal(t, "COMPLETED", a.result(api.InstanceID(id)))
	}
	run("derived", `{"tenant": "`+tenant+`"}`, "")
	run("given", `{"tenant": "other"}`, tenant)
	run("long", `{"tenant": "other"}`, strings.Repeat("secret", 50))
	run("missing", `{"secret": "secret"}`, "")

	list := func(q workflowapi.Query) (found []string) {
		for _, i := range getJSON[workflowapi.Page](a, workflowapi.Path+"?"+q.Values().Encode()).Instances {
			found = append(found, i.ID+"="+i.Key)
		}
		return found
	}
	assert.Equal(t, []string{"missing=", "long=", "given=" + tenant, "derived=" + tenant}, list(workflowapi.Query{}))
	assert.Equal(t, []string{"given=" + tenant, "derived=" + tenant}, list(workflowapi.Query{Key: tenant}))
	assert.Equal(t, []string{"derived=" + tenant}, list(workflowapi.Query{Key: tenant, IDPrefix: "de"}))
	assert.Equal(t, tenant, getJSON[workflowapi.Instance](a, workflowapi.InstancePath("derived", "")).Key)
	for _, query := range []string{"key=", "idprefix=de", "key=" + strings.Repeat("x", 257)} {
		assert.Equal(t, http.StatusBadRequest, a.Call(http.MethodGet, workflowapi.Path+"?"+query, "").Status, query)
	}

	report := fmt.Sprintf("%+v", getJSON[map[string]any](a, "/v1.0-alpha1/symptoms"))
	assert.Contains(t, report, `count:2 error:instance "missing": key "input.tenant": the input lacks the field "tenant"`)
	assert.Contains(t, report, "did you mean ingest?")
	assert.Contains(t, report, "write input.tenant for a field")
	assert.NotContains(t, report, "secret")

	for _, name := range []string{"orchestration||ingest", "activity||embed"} {
		a.Await("the span "+name+" has the key", func() bool {
			sink.mu.Lock()
			defer sink.mu.Unlock()
			return slices.ContainsFunc(sink.spans, func(s zipkinSpan) bool {
				return s.Name == name && s.Tags["durabletask.task.instance_id"] == "derived" && s.Tags["dapr.workflow.key"] == tenant
			})
		})
	}
}

const storedInputs = `---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: files}
spec: {type: binarystore.in-memory, version: v1, metadata: [{name: prefix, value: shop}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: foreign}
spec: {type: binarystore.in-memory, version: v1}
scopes: [kiosk]
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: pubsub}
spec: {type: pubsub.in-memory, version: v1}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: documents}
spec: {pubsubname: pubsub, topic: documents, routes: {rules: [{startWorkflow: {name: ingest, id: event.id}}]}}
`

func TestEveryStartGetsTheKeyOfAStoredInput(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	a := startApp(m, "shop", rig.Given{Resources: sqliteStore(m) + storedInputs, Config: configuration(`{workflow: {keys: [{name: ingest, key: input.tenant}]}}`)})
	const input, workflows = `{"tenant":"acme"}`, "/v1.0/workflows/dapr/"
	sum := sha256.Sum256([]byte(input))
	file := fmt.Sprintf("workflow-payloads/o1/%x", sum)
	ref := fmt.Sprintf(`{"$daprRef":{"v":1,"store":"files","key":%q,"size":%d,"sha256":"%x"}}`, file, len(input), sum)
	post := func(from *app, path, body string) {
		res := from.Call(http.MethodPost, path, body, "Content-Type: application/json")
		require.Less(t, res.Status, 300, res.Body)
	}
	a.work(code{workflows: map[string]task.Workflow{
		"ingest": func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.WaitForSingleEvent("end", -1).Await(nil) },
		"parent": func(ctx *task.WorkflowContext) (any, error) {
			return nil, ctx.CallChildWorkflow("ingest", task.WithChildWorkflowInstanceID("child"), task.WithRawChildWorkflowInput(wrapperspb.String(ref))).Await(nil)
		},
	}})
	a.WaitLog("subscriptions: pubsub/documents")
	post(a, "/v1.0-alpha1/binarystore/files/"+file, input)

	a.run("ingest", api.WithInstanceID("grpc"), api.WithRawInput(wrapperspb.String(ref)))
	a.run("parent")
	post(a, workflows+"ingest/start?instanceID=http", ref)
	post(a, workflows+"raised/raiseEvent/page/orStart/ingest?input="+url.QueryEscape(ref), "1")
	post(a, "/v1.0/publish/pubsub/documents?metadata.cloudevent.id=event", ref)
	post(a, "/v1.0/jobs/job", `{"dueTime": "2020-01-01T00:00:00Z", "data": {"dapr.io/startWorkflow": {"name": "ingest"}, "input": `+ref+`}}`)
	post(startApp(m, "kiosk", rig.Given{}), workflows+"ingest/start?instanceID=other&appID=shop", ref)
	for _, id := range []string{"grpc", "child", "http", "raised", "event", "job-20200101T000000Z", "other"} {
		a.waitStatus(api.InstanceID(id), "RUNNING")
		assert.Equal(t, "acme", getJSON[workflowapi.Instance](a, workflowapi.InstancePath(id, "")).Key, id)
	}

	for cause, wrong := range map[string]string{
		`cannot be read: binary store "foreign" not found`: strings.Replace(ref, "files", "foreign", 1),
		`cannot be read: file "workflow-payloads/o2/`:      strings.Replace(ref, "o1", "o2", 1),
	} {
		post(a, workflows+"ingest/start", wrong)
		assert.Contains(t, fmt.Sprint(getJSON[map[string]any](a, "/v1.0-alpha1/symptoms")), cause)
	}
}
