package engine_test

import (
	"context"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

var spawning = map[string]task.Workflow{
	"await": await,
	"job":   func(c *task.WorkflowContext) (any, error) { return sum(echo(c, 7)) },
	"spawn": func(*task.WorkflowContext) (any, error) { return "spawned", nil },
	"again": func(c *task.WorkflowContext) (any, error) {
		var first bool
		if _ = c.GetInput(&first); first {
			c.ContinueAsNew(false)
		}
		return "spawned", nil
	},
}

// spawns makes the worker start a detached workflow in each turn that ends the instance "a" with a status. The SDK
// that we link cannot do that.
func (env *environment) spawns(ending protos.OrchestrationStatus, d *protos.CreateDetachedWorkflowAction, router *protos.TaskRouter) {
	env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
		if all := res.GetActions(); res.GetInstanceId() == "a" && len(all) == 1 && all[0].GetCompleteWorkflow().GetWorkflowStatus() == ending {
			all[0].Id = 1
			res.Actions = append(all, &protos.WorkflowAction{Router: router, WorkflowActionType: &protos.WorkflowAction_CreateDetachedWorkflow{CreateDetachedWorkflow: d}})
		}
		return nil
	}
}

const whenCompleted = protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED

func TestADetachedWorkflowIsOnItsOwn(t *testing.T) {
	withEachSDK(t, spawning, func(t *testing.T, env *environment) {
		env.spawns(whenCompleted, &protos.CreateDetachedWorkflowAction{InstanceId: "d", Name: "await", Input: text("1"), Tags: map[string]string{"k": "v"}}, nil)
		require.NoError(t, env.create("spawn", "a"))
		require.Equal(t, `"spawned"`, env.output("a"))
		require.Equal(t, "d", env.history("a")[2].GetDetachedWorkflowInstanceCreated().GetInstanceId())
		n, err := env.engine().Purge(t.Context(), "a", engine.PurgeOptions{Recursive: true})
		require.NoError(t, err)
		require.Equal(t, 1, n)
		d := env.get("d")
		require.Equal(t, "1", d.GetInput().GetValue())
		require.Equal(t, map[string]string{"k": "v"}, d.GetTags())
		require.Nil(t, d.GetParentInstanceId())

		require.NoError(t, env.create("spawn", "a"))
		require.Equal(t, `"spawned"`, env.output("a"), "a refusal is not the starter's failure")
		require.Equal(t, d.GetExecutionId().GetValue(), env.get("d").GetExecutionId().GetValue())
		require.Equal(t, "RUNNING", env.status("d", time.Second))
	})
}

func TestADetachedWorkflowStartsOnceDespiteAnyFault(t *testing.T) {
	for name, ending := range map[string]protos.OrchestrationStatus{"spawn": whenCompleted, "again": protos.OrchestrationStatus_ORCHESTRATION_STATUS_CONTINUED_AS_NEW} {
		t.Run(name, func(t *testing.T) {
			atEveryWrite(t, 4, []fault{refused, responseLost, killedBefore, killedAfter}, func(t *testing.T, arm func(*environment)) {
				withEachSDK(t, spawning, func(t *testing.T, env *environment) {
					env.spawns(ending, &protos.CreateDetachedWorkflowAction{InstanceId: "d", Name: "job"}, nil)
					later := &protos.CreateInstanceRequest{Name: name, InstanceId: "a", Input: text("true"), ScheduledStartTimestamp: inAMinute()}
					require.NoError(t, env.engine().Create(t.Context(), later))
					arm(env)
					executions := make(map[string]bool)
					for range 200 {
						time.Sleep(500 * time.Millisecond)
						if d, err := env.engine().Get(t.Context(), "d"); err == nil {
							executions[d.GetExecutionId().GetValue()] = true
						}
					}
					require.Equal(t, `"spawned"`, env.output("a"))
					require.Equal(t, "7", env.output("d"))
					require.Len(t, executions, 1)
				})
			})
		})
	}
}

func TestATurnWaitsForTheAppOfItsDetachedWorkflow(t *testing.T) {
	withEachSDK(t, spawning, func(t *testing.T, env *environment) {
		env.spawns(whenCompleted, &protos.CreateDetachedWorkflowAction{InstanceId: "d", Name: "job"}, &protos.TaskRouter{TargetAppID: new("bank")})
		require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "spawn", InstanceId: "a", ScheduledStartTimestamp: inAMinute()}))
		require.Equal(t, "PENDING", env.status("a", 2*time.Minute))
		_, err := env.engine().Get(t.Context(), "d")
		require.Equal(t, codes.NotFound, status.Code(err), "it belongs to another app")
		require.NoError(t, env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: "a"}))
		require.Equal(t, "TERMINATED", env.status("a", time.Second))
	})
}

func TestADetachedWorkflowNeedsAName(t *testing.T) {
	withEachSDK(t, spawning, func(t *testing.T, env *environment) {
		env.spawns(whenCompleted, &protos.CreateDetachedWorkflowAction{InstanceId: "d"}, nil)
		require.NoError(t, env.create("spawn", "a"))
		require.Equal(t, "FAILED", env.status("a", time.Second))
		require.Contains(t, env.get("a").GetFailureDetails().GetErrorMessage(), "without a name")
	})
}

func TestARetriedChildKeepsItsLinkToTheFirstAttempt(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		const link = "\x07\x0a\x05first" // a RetryParentInstanceInfo with its length
		env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
			for _, a := range res.GetActions() {
				if child := a.GetCreateChildWorkflow(); child != nil {
					child.ProtoReflect().SetUnknown(append([]byte{7<<3 | 2}, link...))
				}
			}
			return nil
		}
		require.NoError(t, env.create("parent", "p"))
		require.EqualValues(t, append([]byte{8<<3 | 2}, link...), env.history("p")[2].GetChildWorkflowInstanceCreated().ProtoReflect().GetUnknown())
	})
}

func inAMinute() *timestamppb.Timestamp { return timestamppb.New(time.Now().Add(time.Minute)) }

func TestADetachedWorkflowInheritsTheKeyUnlessItHasOne(t *testing.T) {
	for own, want := range map[string]string{"": "acme", "other": "other"} {
		withEachSDK(t, spawning, func(t *testing.T, env *environment) {
			env.spawns(whenCompleted, &protos.CreateDetachedWorkflowAction{InstanceId: "d", Name: "await", Tags: map[string]string{workflowkey.Tag: own}}, nil)
			require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "spawn", InstanceId: "a", Tags: map[string]string{workflowkey.Tag: "acme"}}))
			require.Equal(t, `"spawned"`, env.output("a"))
			require.Equal(t, want, env.get("d").GetTags()[workflowkey.Tag])
		})
	}
}
