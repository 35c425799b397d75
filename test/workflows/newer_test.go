package workflows

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// withNewField gives a message a string in a field that the linked protocol lacks.
func withNewField[M proto.Message](m M, number protowire.Number, value string) M {
	m.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), value))
	return m
}

func TestANewerClientIsNotMisread(t *testing.T) {
	tier.Second(t, "it starts two apps")
	t.Parallel()
	m := rig.NewMachine(t)
	a, other := startApp(m, "shop", rig.Given{}), startApp(m, "other", rig.Given{})
	a.work(code{workflows: map[string]task.Workflow{"deploy": func(*task.WorkflowContext) (any, error) { return "done", nil }}})
	const key, policy, route = "dapr.workflow.ordering_key", "dapr.workflow.ordering_on_predecessor_failure", "/v1.0/workflows/dapr/"
	start := func(id string, options map[string]string) error {
		_, err := a.StartWorkflowBeta1(a.ctx(), &runtimev1.StartWorkflowRequest{WorkflowName: "deploy", InstanceId: id, Options: options})
		return err
	}
	isRefused := func(t *testing.T, err error, text string) {
		t.Helper()
		require.ErrorContains(t, err, text)
		require.Equal(t, codes.InvalidArgument, status.Code(err))
	}

	t.Run("unknown fields", func(t *testing.T) {
		methods := []string{"/dapr.proto.runtime.v1.Dapr/StartWorkflowBeta1", "/dapr.proto.runtime.v1.Dapr/PurgeWorkflowAlpha1"}
		for _, method := range protos.TaskHubSidecarService_ServiceDesc.Methods {
			if !strings.HasPrefix(method.MethodName, "Complete") {
				methods = append(methods, "/TaskHubSidecarService/"+method.MethodName)
			}
		}
		for _, method := range methods {
			isRefused(t, a.Conn.Invoke(a.ctx(), method, withNewField(new(emptypb.Empty), 40, "x"), new(emptypb.Empty)), "does not know the field number 40")
		}
	})

	t.Run("prefix", func(t *testing.T) {
		for _, id := range []api.InstanceID{"night_1", "night-2", "night_3", "Night_4", "night_5", "a-night_6"} {
			a.run("deploy", api.WithInstanceID(id))
		}
		req := withNewField(&protos.ListInstanceIDsRequest{PageSize: new(uint32(2))}, 3, "night_")
		for _, want := range [][]string{{"night_5", "night_3"}, {"night_1"}} {
			page, err := a.hub.ListInstanceIDs(a.ctx(), req)
			require.NoError(t, err)
			require.Equal(t, want, page.GetInstanceIds())
			req.ContinuationToken = page.ContinuationToken
		}
		require.Nil(t, req.ContinuationToken)
		req.ContinuationToken = new("7")
		_, err := a.hub.ListInstanceIDs(a.ctx(), req)
		isRefused(t, err, "the token is not that of a page")
	})

	t.Run("ordering key", func(t *testing.T) {
		require.NoError(t, start("grpc", map[string]string{key: "env-1", policy: "continue", "task_queue": "mine"}))
		a.Call(http.MethodPost, route+"deploy/start?instanceID=http&mine=1&metadata."+key+"=env-1", "").Is(t, http.StatusAccepted, `{"instanceID":"http"}`)
		other.Call(http.MethodPost, route+"deploy/start?instanceID=far&appID=shop&"+key+"=env-1", "").Is(t, http.StatusAccepted, `{"instanceID":"far"}`)
		for _, id := range []string{"grpc", "http", "far"} {
			res, err := a.hub.WaitForInstanceCompletion(a.ctx(), &protos.GetInstanceRequest{InstanceId: id})
			require.NoError(t, err)
			require.Equal(t, "env-1", res.GetWorkflowState().GetTags()["dapr.io/ordering-key"], id)
		}
	})

	t.Run("bad options", func(t *testing.T) {
		for text, options := range map[string]map[string]string{
			`key "a.b" is invalid`:             {key: "a.b"},
			"at most 64":                       {key: strings.Repeat("k", 65)},
			"needs an ordering key":            {policy: "continue"},
			`policy "block" is not supported`:  {key: "k", policy: "block"},
			`policy "cancel" is not supported`: {key: "k", policy: "cancel"},
			`"nope": use continue`:             {key: "k", policy: "nope"},
			`priority" is unknown`:             {"dapr.workflow.priority": "1"},
		} {
			isRefused(t, start("bad", options), text)
		}
		_, err := a.hub.StartInstance(a.ctx(), &protos.CreateInstanceRequest{InstanceId: "bad", Name: "deploy", Tags: map[string]string{"dapr.io/ordering-key": "a||b"}})
		isRefused(t, err, "the ordering key")
		for path, text := range map[string]string{
			route + "deploy/start?orderingKey=k":                     "did you mean " + key,
			route + "deploy/start?dapr.workflow.priority=1":          "is unknown",
			route + "deploy/start?" + key + "=a&" + key + "=b":       "appears twice",
			route + "bad/raiseEvent/go/orStart/deploy?" + key + "=k": "takes no ordering key",
			route + "deploy/start?" + key + "=50%":                   "percent-encode",
			workflowapi.Path:                                         "orderingKey",
		} {
			response := a.Call(http.MethodPost, path, `{"name":"deploy","orderingKey":"k"}`)
			require.Equal(t, http.StatusBadRequest, response.Status, path)
			require.Contains(t, response.Body, text)
		}
		require.Contains(t, a.Call(http.MethodPost, workflowapi.Path+"?"+key+"=a.b", `{"name":"deploy"}`).Body, "the ordering key")
		require.Contains(t, a.Call(http.MethodGet, workflowapi.Path+"?key=50%", "").Body, "percent-encode", "a list must not drop its filter")
		require.Equal(t, http.StatusNotFound, a.Call(http.MethodGet, route+"bad", "").Status)
	})
}

func TestANewerWorkerLosesNoWork(t *testing.T) {
	tier.Second(t, "it replaces a worker")
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{})
	ctx, disconnect := context.WithCancel(a.ctx())
	defer disconnect()
	items, err := a.hub.GetWorkItems(ctx, withNewField(new(protos.GetWorkItemsRequest), 40, "x"))
	require.NoError(t, err)
	a.Await("the worker is connected", func() bool { return a.workers() == 1 })
	nextToken := func() string {
		item, err := items.Recv()
		require.NoError(t, err)
		return item.GetCompletionToken()
	}
	schedule := func(id int32, activity *protos.ScheduleTaskAction) {
		_, err := a.hub.CompleteWorkflowTask(ctx, &protos.WorkflowResponse{InstanceId: "order", CompletionToken: nextToken(), Actions: []*protos.WorkflowAction{
			{Id: id, WorkflowActionType: &protos.WorkflowAction_ScheduleTask{ScheduleTask: activity}},
		}})
		require.NoError(t, err)
	}

	// With a start time, the start does not wait for the first turn.
	id := a.run("order", api.WithInstanceID("order"), api.WithStartTime(time.Now()))
	schedule(0, &protos.ScheduleTaskAction{Name: "charge"})
	result := &protos.ActivityResponse{InstanceId: "order", CompletionToken: nextToken(), Result: wrapperspb.String(`"paid"`)}
	_, err = a.hub.CompleteActivityTask(ctx, withNewField(result, 40, "x"))
	require.NoError(t, err)
	schedule(1, withNewField(&protos.ScheduleTaskAction{Name: "ship"}, 40, "x"))
	a.waitStatus(id, "STALLED")
	explanation := a.Call(http.MethodGet, workflowapi.Path+"/order/"+workflowapi.ExplainPart, "").Body
	require.Contains(t, explanation, "the field number 40 of ScheduleTaskAction")
	require.Contains(t, explanation, "upgrade the sidecar")
	require.NoError(t, a.client.RaiseEvent(a.ctx(), id, "approved"))

	disconnect()
	a.Await("the worker is gone", func() bool { return a.workers() == 0 })
	a.work(code{workflows: map[string]task.Workflow{"order": func(ctx *task.WorkflowContext) (any, error) {
		var receipt string
		err := errors.Join(ctx.CallActivity("charge").Await(&receipt), ctx.WaitForSingleEvent("approved", time.Hour).Await(nil))
		return receipt, err
	}}})
	a.waitStatus(id, "COMPLETED")
	require.Equal(t, `COMPLETED "paid"`, a.result(id))
}
