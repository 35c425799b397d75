package engine_test

import (
	"log/slog"
	"testing"
	"time"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/access"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/security"
)

// allowBank gives the environment a policy that allows the app bank some operations with the workflow "await".
func (env *environment) allowBank(operations string) {
	env.t.Helper()
	all, err := resource.Parse("policy.yaml", []byte(`{apiVersion: dapr.io/v1alpha1, kind: WorkflowAccessPolicy, metadata: {name: p},
  spec: {rules: [{callers: [{appID: bank}], workflows: [{name: await, operations: [`+operations+`]}]}]}}`))
	require.NoError(env.t, err)
	if env.policies == nil {
		env.policies = access.New(access.Options{AppID: "shop", Log: slog.New(slog.DiscardHandler)})
		env.restart()
	}
	require.NoError(env.t, env.policies.Apply(env.t.Context(), &resource.Settings{Resources: all}))
}

// fromBank calls an instance as the sidecar of the app bank does.
func (env *environment) fromBank(id, method string, body proto.Message) codes.Code {
	env.t.Helper()
	data, err := proto.Marshal(body)
	require.NoError(env.t, err)
	res, err := env.engine().Turn(env.t.Context(), &host.Call{
		Actor: host.Actor{Type: workflowType, ID: id}, Request: &app.Request{Path: method, Data: data}, Caller: host.Caller{AppID: "bank", Remote: true},
	})
	require.NoError(env.t, err)
	if res.IsHTTP() {
		return codes.OK
	}
	return codes.Code(res.Status)
}

// childOf returns the request that starts "await" as a child of a workflow of an app.
func childOf(appID string) *protos.CreateWorkflowInstanceRequest {
	return &protos.CreateWorkflowInstanceRequest{StartEvent: &protos.HistoryEvent{EventType: &protos.HistoryEvent_ExecutionStarted{
		ExecutionStarted: &protos.ExecutionStartedEvent{
			Name: "await", ParentInstance: &protos.ParentInstanceInfo{AppID: &appID, WorkflowInstance: &protos.WorkflowInstance{InstanceId: "far"}},
		},
	}}}
}

func TestEachSignalOfAnotherAppNeedsItsOwnOperation(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		env.allowBank("get")
		require.NoError(t, env.create("await", "a"))
		before := "RUNNING"
		for _, step := range []struct {
			operation, others, after string
			event                    *protos.HistoryEvent
		}{
			{"pause", "raise, resume, terminate", "SUSPENDED", &protos.HistoryEvent{
				EventType: &protos.HistoryEvent_ExecutionSuspended{ExecutionSuspended: new(protos.ExecutionSuspendedEvent)},
			}},
			{"resume", "raise, pause, terminate", "RUNNING", &protos.HistoryEvent{
				EventType: &protos.HistoryEvent_ExecutionResumed{ExecutionResumed: new(protos.ExecutionResumedEvent)},
			}},
			{"raise", "pause, resume, terminate", "COMPLETED", &protos.HistoryEvent{
				EventType: &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: "go", Input: text("1")}},
			}},
		} {
			env.allowBank(step.others)
			require.Equal(t, codes.PermissionDenied, env.fromBank("a", "AddWorkflowEvent", step.event), step.operation)
			require.Equal(t, before, env.status("a", time.Second))
			env.allowBank(step.operation)
			require.Equal(t, codes.OK, env.fromBank("a", "AddWorkflowEvent", step.event), step.operation)
			require.Equal(t, step.after, env.status("a", time.Second))
			before = step.after
		}
	})
}

func TestAnotherAppCannotActInTheNameOfAThird(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		env.allowBank("schedule, raise")
		require.NoError(t, env.create("parent", "p"))
		result := &protos.HistoryEvent{EventType: &protos.HistoryEvent_ChildWorkflowInstanceCompleted{
			ChildWorkflowInstanceCompleted: new(protos.ChildWorkflowInstanceCompletedEvent),
		}}
		require.Equal(t, codes.PermissionDenied, env.fromBank("p", "AddWorkflowEvent", result), "the child is not in that app")
		require.Equal(t, "RUNNING", env.status("p", time.Second))

		require.Equal(t, codes.PermissionDenied, env.fromBank("c", "CreateWorkflowInstance", childOf("post")))
		require.Equal(t, codes.OK, env.fromBank("c", "CreateWorkflowInstance", childOf("bank")))

		for _, method := range []string{"WaitForStatus", "DescribeInstance", "Recover", "Troubles"} {
			require.Equal(t, codes.PermissionDenied, env.fromBank("c", method, text("")), method)
		}
		_, err := env.engine().Turn(t.Context(), &host.Call{
			Actor: host.Actor{Type: workflowType, ID: "p"}, Reminder: &internalsv1.Reminder{Name: "retention"},
			Caller: host.Caller{AppID: "bank", Remote: true, ID: &security.ID{AppID: "bank"}},
		})
		require.ErrorIs(t, err, host.ErrDenied)
	})
}

func TestWithoutAPolicyNoAppCanForgeAResult(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("parent", "p"))
		result := &protos.HistoryEvent{EventType: &protos.HistoryEvent_ChildWorkflowInstanceCompleted{
			ChildWorkflowInstanceCompleted: new(protos.ChildWorkflowInstanceCompletedEvent),
		}}
		assert.Equal(t, codes.PermissionDenied, env.fromBank("p", "AddWorkflowEvent", result))
		assert.Equal(t, "RUNNING", env.status("p", time.Second))
		assert.Equal(t, codes.PermissionDenied, env.fromBank("c", "CreateWorkflowInstance", childOf("shop")), "its result would come from this app")
	})
}

func TestAnotherAppCannotDeleteAnInstanceByReusingItsID(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		env.allowBank("schedule, purge")
		require.NoError(t, env.create("chain", "other"))
		env.output("other")
		require.Equal(t, codes.PermissionDenied, env.fromBank("other", "CreateWorkflowInstance", childOf("bank")))
		require.Equal(t, "chain", env.get("other").GetName())

		env.allowBank("schedule")
		require.NoError(t, env.create("await", "same"))
		require.NoError(t, env.raise("same", "go", 1))
		require.Equal(t, "COMPLETED", env.status("same", time.Second))
		require.Equal(t, codes.OK, env.fromBank("same", "CreateWorkflowInstance", childOf("bank")))
		require.Equal(t, "RUNNING", env.status("same", time.Second))
	})
}
