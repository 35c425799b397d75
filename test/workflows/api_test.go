package workflows

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// apiCode has the workflow "greet", which waits for the event "name" and greets it with its input, and "broken",
// which fails.
var apiCode = code{
	workflows: map[string]task.Workflow{
		"greet": func(ctx *task.WorkflowContext) (any, error) {
			var greeting, name, text string
			ctx.SetCustomStatus("asking")
			if err := errors.Join(ctx.GetInput(&greeting), ctx.WaitForSingleEvent("name", time.Hour).Await(&name)); err != nil {
				return nil, err
			}
			err := ctx.CallActivity("shout", task.WithActivityInput(greeting+" "+name)).Await(&text)
			return text, err
		},
		"broken": func(*task.WorkflowContext) (any, error) { return nil, errors.New("out of tea") },
	},
	activities: map[string]task.Activity{"shout": func(ctx task.ActivityContext) (any, error) {
		var text string
		err := ctx.GetInput(&text)
		return strings.ToUpper(text), err
	}},
}

// getJSON decodes the response of a GET that must succeed.
func getJSON[T any](a *app, path string) (value T) {
	a.T.Helper()
	response := a.Call(http.MethodGet, path, "")
	require.Equal(a.T, http.StatusOK, response.Status, response.Body)
	require.NoError(a.T, json.Unmarshal([]byte(response.Body), &value))
	return value
}

func TestAPI(t *testing.T) {
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{})
	about, err := a.GetMetadata(a.ctx(), new(runtimev1.GetMetadataRequest))
	require.NoError(t, err)
	assert.NotNil(t, about.GetWorkflows(), "gRPC has the message without workers too")
	assert.Equal(t, "placement: disconnected", about.GetActorRuntime().GetPlacement(), "an app without workflows does not connect")
	stop := a.work(apiCode)

	// The parts share the sidecar, and the later ones see the instances of the earlier ones.
	operatorLists(t, a)
	operatorActs(t, a)
	for _, version := range []string{"v1.0", "v1.0-beta1", "v1.0-alpha1"} {
		manageOverHTTP(t, a, "/"+version+"/workflows/dapr/")
	}
	manageOverGRPC(t, a)
	refuseBadRequests(t, a)
	a.WaitMetric(`dapr_runtime_workflow_execution_count{app_id="shop",namespace="",status="failed",workflow_name="broken"} 2`)
	a.WaitMetric(`dapr_runtime_workflow_activity_execution_count{activity_name="shout",app_id="shop",namespace="",status="success"}`)
	a.WaitMetric(`path="/v1.0/workflows/dapr/{instanceId}/raiseEvent/{eventName}"`)

	a.run("greet", api.WithInstanceID("left"), api.WithInput("hi"))
	stop()
	// Only placement knows whether any replica has a worker, and it learns of the disconnection after the sidecar.
	a.Await("the explanation names the missing worker", func() bool {
		why := getJSON[workflowapi.Explanation](a, workflowapi.InstancePath("left", workflowapi.ExplainPart))
		return slices.Contains(kindsOf(why), "worker")
	})
	a.Call(http.MethodPost, workflowapi.InstancePath("left", workflowapi.Purge), `{"force":true}`).Is(t, http.StatusNoContent, "")
}

func kindsOf(e workflowapi.Explanation) (kinds []string) {
	for _, w := range e.Waits {
		kinds = append(kinds, w.Kind)
	}
	return kinds
}

func operatorLists(t *testing.T, a *app) {
	t.Helper()
	for _, id := range []string{"a", "b", "c"} {
		a.Call(http.MethodPost, workflowapi.Path, `{"name":"greet","instanceID":"`+id+`","input":"\"hi\""}`).Is(t, http.StatusCreated, `{"instanceID":"`+id+`"}`)
	}
	between := time.Now()
	require.Equal(t, "FAILED out of tea", a.result(a.run("broken", api.WithInstanceID("d"))))
	list := func(q workflowapi.Query) (ids []string) {
		for {
			page := getJSON[workflowapi.Page](a, workflowapi.Path+"?"+q.Values().Encode())
			for _, i := range page.Instances {
				ids = append(ids, i.ID+" "+i.Status+" "+i.CustomStatus+i.Failure)
			}
			if q.Token = page.Token; q.Token == "" {
				return ids
			}
		}
	}
	running, failed := []string{"a RUNNING asking", "b RUNNING asking", "c RUNNING asking"}, []string{"d FAILED out of tea"}
	assert.ElementsMatch(t, append(failed, running...), list(workflowapi.Query{Limit: 1}))
	assert.ElementsMatch(t, running, list(workflowapi.Query{Name: "greet", Limit: 2}))
	assert.ElementsMatch(t, running, list(workflowapi.Query{CreatedBefore: between}))
	assert.Equal(t, failed, list(workflowapi.Query{CreatedAfter: between}))
	assert.Equal(t, failed, list(workflowapi.Query{Statuses: []string{"failed", "stalled"}}))
	ids, err := a.hub.ListInstanceIDs(a.ctx(), new(protos.ListInstanceIDsRequest))
	require.NoError(t, err)
	assert.ElementsMatch(t, []string{"a", "b", "c", "d"}, ids.GetInstanceIds())
	assert.Nil(t, ids.ContinuationToken) //nolint:protogetter // the SDKs tell nil from empty
}

func operatorActs(t *testing.T, a *app) {
	t.Helper()
	act := func(id, action, body string) rig.Answer {
		return a.Call(http.MethodPost, workflowapi.InstancePath(id, action), body)
	}
	assert.Contains(t, kindsOf(getJSON[workflowapi.Explanation](a, workflowapi.InstancePath("a", workflowapi.ExplainPart))), "event")
	act("a", workflowapi.Purge, "").IsError(t, http.StatusConflict, workflowapi.CodeConflict, "")
	act("a", workflowapi.Suspend, `{"reason":"lunch"}`).Is(t, http.StatusNoContent, "")
	assert.Equal(t, "SUSPENDED", getJSON[workflowapi.Instance](a, workflowapi.InstancePath("a", "")).Status)
	act("a", workflowapi.Resume, "").Is(t, http.StatusNoContent, "")
	act("a", workflowapi.Recover, "").Is(t, http.StatusNoContent, "")
	act("a", workflowapi.Raise, `{"event":"name","data":"\"ada\""}`).Is(t, http.StatusNoContent, "")
	require.Equal(t, `COMPLETED "HI ADA"`, a.result("a"))
	assert.Equal(t, new(`"HI ADA"`), getJSON[workflowapi.Instance](a, workflowapi.InstancePath("a", "")).Output)
	assert.Empty(t, getJSON[workflowapi.Explanation](a, workflowapi.InstancePath("a", workflowapi.ExplainPart)).Waits)

	events, all := getJSON[workflowapi.History](a, workflowapi.InstancePath("a", workflowapi.HistoryPart)+"?from=1").Events, a.history("a")
	require.Len(t, events, len(all)-1)
	first := new(protos.HistoryEvent)
	require.NoError(t, protojson.Unmarshal(events[0], first))
	assert.Equal(t, "greet", first.GetExecutionStarted().GetName())
	act("a", workflowapi.Rerun, `{"eventId":1,"newInstanceID":"again","data":"\"bye\""}`).Is(t, http.StatusCreated, `{"instanceID":"again"}`)
	assert.Equal(t, `COMPLETED "BYE"`, a.result("again"))

	act("b", workflowapi.Terminate, `{"data":"7"}`).Is(t, http.StatusNoContent, "")
	assert.Equal(t, "TERMINATED 7", a.result("b"))
	act("b", workflowapi.Purge, "").Is(t, http.StatusNoContent, "")
	act("b", workflowapi.Suspend, "").IsError(t, http.StatusNotFound, workflowapi.CodeNotFound, ": b")
	act("c", "pause", "").IsError(t, http.StatusBadRequest, "ERR_BAD_REQUEST", "suspend")
	a.Call(http.MethodPost, workflowapi.Path, `{"name":"greet","instanceID":"c"}`).IsError(t, http.StatusConflict, workflowapi.CodeConflict, "already exists")
}

func manageOverHTTP(t *testing.T, a *app, base string) {
	t.Helper()
	type state struct {
		InstanceID, WorkflowName, RuntimeStatus string
		Properties                              map[string]string
	}
	post := func(path, body string) { a.Call(http.MethodPost, base+path, body).Is(t, http.StatusAccepted, "{}") }
	start := func(input string) {
		a.Call(http.MethodPost, base+"greet/start?instanceID=one", input).Is(t, http.StatusAccepted, `{"instanceID":"one"}`)
	}
	start(`"hello"`)
	post("one/pause", "")
	assert.Equal(t, "SUSPENDED", getJSON[state](a, base+"one").RuntimeStatus)
	post("one/resume", "")
	post("one/raiseEvent/name", `"bob"`)
	a.result("one")
	assert.Equal(t, state{"one", "greet", "COMPLETED", map[string]string{
		"dapr.workflow.input": `"hello"`, "dapr.workflow.output": `"HELLO BOB"`, "dapr.workflow.custom_status": "asking",
	}}, getJSON[state](a, base+"one"))
	start(`"hi"`)
	post("one/terminate", "")
	assert.Equal(t, "TERMINATED", getJSON[state](a, base+"one").RuntimeStatus)
	post("one/purge", "")
	a.Call(http.MethodGet, base+"one", "").IsError(t, http.StatusNotFound, "ERR_INSTANCE_ID_NOT_FOUND", "unable to find workflow with the provided instance ID: one")
}

func manageOverGRPC(t *testing.T, a *app) {
	t.Helper()
	started, err := a.StartWorkflowAlpha1(a.ctx(), &runtimev1.StartWorkflowRequest{WorkflowName: "broken"}) //nolint:staticcheck // old SDKs call it
	require.NoError(t, err)
	a.result(api.InstanceID(started.GetInstanceId()))
	got, err := a.GetWorkflowBeta1(a.ctx(), &runtimev1.GetWorkflowRequest{InstanceId: started.GetInstanceId()})
	require.NoError(t, err)
	assert.Equal(t, "out of tea", got.GetProperties()["dapr.workflow.failure.error_message"])

	_, err = a.StartWorkflowBeta1(a.ctx(), &runtimev1.StartWorkflowRequest{
		WorkflowName: "greet", InstanceId: "later", Options: map[string]string{"dapr.workflow.start_time": "2100-01-01T00:00:00Z"},
	})
	require.NoError(t, err)
	a.waitStatus("later", "PENDING")

	got, err = a.GetWorkflowBeta1(a.ctx(), &runtimev1.GetWorkflowRequest{InstanceId: "nobody"})
	require.NoError(t, err)
	assert.Equal(t, "nobody", got.GetInstanceId()+got.GetRuntimeStatus())
	_, err = a.PauseWorkflowBeta1(a.ctx(), new(runtimev1.PauseWorkflowRequest))
	require.EqualError(t, err, "rpc error: code = InvalidArgument desc = no instance ID was provided")
	_, err = a.StartWorkflowBeta1(a.ctx(), new(runtimev1.StartWorkflowRequest))
	require.EqualError(t, err, "rpc error: code = InvalidArgument desc = workflow name is not configured")
	_, err = a.RaiseEventWorkflowBeta1(a.ctx(), &runtimev1.RaiseEventWorkflowRequest{InstanceId: "later"})
	require.EqualError(t, err, "rpc error: code = InvalidArgument desc = missing workflow event name")

	purged, err := a.hub.PurgeInstances(a.ctx(), &protos.PurgeInstancesRequest{Request: &protos.PurgeInstancesRequest_InstanceId{InstanceId: "nobody"}})
	require.NoError(t, err)
	assert.Zero(t, purged.GetDeletedInstanceCount())
}

func refuseBadRequests(t *testing.T, a *app) {
	t.Helper()
	const base = "/v1.0/workflows/dapr/"
	for _, tt := range []struct {
		path, body    string
		status        int
		code, message string
	}{
		{"greet/start?instanceID=a$b", "", 400, "ERR_INSTANCE_ID_INVALID", "'a$b' is invalid"},
		{"greet/start?instanceID=" + strings.Repeat("x", 65), "", 400, "ERR_INSTANCE_ID_TOO_LONG", "64 characters"},
		{"greet/start", "\xff", 400, "ERR_BAD_REQUEST", "the input is not UTF-8"},
		{"greet/start?instanceID=c", "", 409, "ERR_START_WORKFLOW", "an active workflow with ID 'c' already exists"},
		{"c/terminate?appID=shop.workflow", "", 400, "ERR_WORKFLOW_APP_ID_INVALID", "is invalid: it must not contain a dot"},
		{"c/purge", "", 500, "ERR_PURGE_WORKFLOW", "error purging workflow c"},
		{"nobody/purge", "", 404, "ERR_INSTANCE_ID_NOT_FOUND", "nobody"},
		{"nobody/terminate", "", 404, "ERR_INSTANCE_ID_NOT_FOUND", "nobody"},
		{"nobody/pause", "", 500, "ERR_PAUSE_WORKFLOW", "error pausing workflow nobody"},
		{"nobody/raiseEvent/x", "", 500, "ERR_RAISE_EVENT_WORKFLOW", "no such instance exists"},
	} {
		a.Call(http.MethodPost, base+tt.path, tt.body).IsError(t, tt.status, tt.code, tt.message)
	}
	a.Call(http.MethodGet, workflowapi.Path+"?status=done", "").IsError(t, http.StatusBadRequest, "ERR_BAD_REQUEST", "COMPLETED")
	a.Call(http.MethodGet, workflowapi.InstancePath("c", workflowapi.HistoryPart)+"?from=-1", "").IsError(t, http.StatusBadRequest, "ERR_BAD_REQUEST", "from")
}

func TestErrorsSayWhatTheSidecarLacks(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	for message, g := range map[string]rig.Given{
		"the state store is not configured to use the actor runtime": {},
		"workflows need placement, but this sidecar has no":          {Resources: sqliteStore(m), Args: []string{"--placement-host-address", ""}},
		"workflows need a scheduler, but this sidecar has no":        {Resources: sqliteStore(m), Args: []string{"--scheduler-host-address", ""}},
	} {
		a := appOf(m.Start("shop", g))
		a.work(apiCode)
		a.WaitLog("a worker has connected, but " + message)
		a.Call(http.MethodPost, "/v1.0/workflows/dapr/greet/start", "").IsError(t, http.StatusInternalServerError, "ERR_START_WORKFLOW", message)
		_, err := a.client.ScheduleNewWorkflow(a.ctx(), "greet")
		require.ErrorContains(t, err, message)
		if g.Resources != "" {
			a.Call(http.MethodPost, "/v1.0/workflows/dapr/nobody/purge", "").IsError(t, http.StatusNotFound, workflowapi.CodeNotFound, "nobody")
		}
		a.Stop()
	}
}

func TestTokenAndAPIListsGuardWorkflows(t *testing.T) {
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{
		Env:    []string{"DAPR_API_TOKEN=secret"},
		Config: configuration(`{api: {denied: [{name: workflows, version: v1, protocol: http}, {name: workflows, version: v1, protocol: grpc}]}}`),
	})
	request := &protos.GetInstanceRequest{InstanceId: "a"}
	_, err := a.hub.GetInstance(a.ctx(), request)
	assert.Equal(t, codes.Unauthenticated, status.Code(err))
	_, err = a.hub.GetInstance(metadata.AppendToOutgoingContext(a.ctx(), "dapr-api-token", "secret"), request)
	require.ErrorContains(t, err, "API lists do not allow it")
	assert.Equal(t, http.StatusUnauthorized, a.Call(http.MethodGet, workflowapi.Path, "").Status)
	for _, path := range []string{workflowapi.Path, "/v1.0/workflows/dapr/a"} {
		response := a.Call(http.MethodGet, path, "", "dapr-api-token: secret")
		assert.Equal(t, http.StatusNotFound, response.Status, path)
		assert.NotContains(t, response.Body, workflowapi.CodeNotFound)
	}
}

// A worker's stream and a client that waits would keep the servers from ending.
func TestShutdownFinishesActivitiesAndEndsWaits(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	g := rig.Given{Args: []string{"--dapr-graceful-shutdown-seconds", "60"}}
	running, release := make(chan struct{}, 2), make(chan struct{})
	slow := code{workflows: apiCode.workflows, activities: map[string]task.Activity{"shout": func(task.ActivityContext) (any, error) {
		running <- struct{}{}
		<-release
		return "once", nil
	}}}
	a := startApp(m, "shop", g)
	a.work(slow)
	id, never := a.run("greet", api.WithInput("hi")), a.run("greet", api.WithInput("hi"))
	waited := make(chan error, 1)
	go func() {
		_, err := a.hub.WaitForInstanceCompletion(t.Context(), &protos.GetInstanceRequest{InstanceId: string(never)})
		waited <- err
	}()
	require.NoError(t, a.client.RaiseEvent(a.ctx(), id, "name", api.WithEventPayload("ada")))
	rig.Next(t, running)
	a.Call(http.MethodPost, "/v1.0/shutdown", "").Is(t, http.StatusNoContent, "")
	a.WaitLog("Dapr is shutting down")
	close(release)
	require.Zero(t, a.Wait())
	assert.Equal(t, codes.Unavailable, status.Code(rig.Next(t, waited)))

	a = startApp(m, "shop", g)
	a.work(slow)
	assert.Equal(t, `COMPLETED "once"`, a.result(id))
	assert.Empty(t, running, "the activity has run again")
}

func TestAChangedConfigurationAppliesWhileTheWorkerStays(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "config.yaml")
	require.NoError(t, os.WriteFile(file, []byte(configuration("{}")), 0o600))
	a := startApp(rig.NewMachine(t), "shop", rig.Given{Args: []string{"--config", file}})
	a.work(apiCode)
	kept := a.run("broken")
	a.result(kept)

	require.NoError(t, os.WriteFile(file, []byte(configuration(`{features: [{name: Changed, enabled: true}],
  workflow: {stateRetentionPolicy: {anyTerminal: 24h, failed: 0s}},
  metrics: {workflow: {latencyDistributionBuckets: [7], latencyDistributionUnits: h}}}`)), 0o600))
	a.Await("the sidecar has the new Configuration", func() bool { return strings.Contains(a.Call(http.MethodGet, "/v1.0/metadata", "").Body, `"Changed"`) })
	a.Call(http.MethodPost, "/v1.0/workflows/dapr/broken/start?instanceID=gone", "").Is(t, http.StatusAccepted, `{"instanceID":"gone"}`)
	a.Await("the instance is purged", func() bool {
		return a.Call(http.MethodGet, "/v1.0/workflows/dapr/gone", "").Status == http.StatusNotFound
	})
	a.WaitMetric(`workflow_name="broken",le="2.52e+07"} 1`)
	a.waitStatus(kept, "FAILED")
}
