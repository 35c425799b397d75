package engine_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

var batches = map[string]task.Workflow{
	"await": await,
	"empty": func(*task.WorkflowContext) (any, error) { return nil, nil },
	"batch": func(c *task.WorkflowContext) (any, error) {
		return nil, c.CallChildWorkflow("await", task.WithChildWorkflowInstanceID("item")).Await(nil)
	},
	"rounds": families["rounds"],
	"endless": func(c *task.WorkflowContext) (any, error) {
		for id := "item"; ; id += "x" {
			_ = leaveChild(c, "await", id)
		}
	},
}

// holdChildStarts delays the start of each child, which arrives even if its sender has given up or died.
func (env *environment) holdChildStarts(delay time.Duration) {
	env.intercept = func(ctx context.Context, c host.Call, deliver func(context.Context) (*app.Response, error)) (*app.Response, error) {
		if c.Request.Path != "CreateWorkflowInstance" || c.Request.Header.Get("Dapr-Workflow-Nested") == "" {
			return deliver(ctx)
		}
		var response *app.Response
		result := make(chan error, 1)
		time.AfterFunc(delay, func() {
			var err error
			response, err = deliver(context.WithoutCancel(ctx))
			result <- err
		})
		select {
		case err := <-result:
			return response, err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func TestAChildWhoseStartIsLateNeverRunsDespiteAFaultAtEveryWrite(t *testing.T) {
	atEveryWrite(t, 3, []fault{refused, responseLost, killedBefore, killedAfter, pausedBefore}, func(t *testing.T, arm func(*environment)) {
		for _, reusesID := range []bool{false, true} {
			withSDK(t, goSDK, batches, func(t *testing.T, env *environment) {
				env.holdChildStarts(5 * time.Minute)
				env.asked = func(turn *protos.WorkflowRequest) {
					for _, e := range turn.GetNewEvents() {
						assert.NotEqual(t, "await", e.GetExecutionStarted().GetName())
					}
				}
				if reusesID {
					require.NoError(t, env.create("empty", "item"))
				}
				require.NoError(t, env.create("batch", "root"))
				arm(env)
				insist(t, func() error { return env.terminateAll("root") })
				assert.Equal(t, "TERMINATED", env.status("item", 10*time.Minute))
				assert.Empty(t, env.reminders())
			})
		}
	})
}

func TestATerminationReachesALateChildOfAnEarlierExecution(t *testing.T) {
	withSDK(t, goSDK, batches, func(t *testing.T, env *environment) {
		env.holdChildStarts(time.Minute)
		require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "rounds", InstanceId: "root", Input: text("1")}))
		time.Sleep(10 * time.Second)
		require.NoError(t, env.terminateAll("root"))
		assert.Equal(t, "TERMINATED", env.status(childOfRound(1), 2*time.Minute))
	})
}

func TestAnUnconfirmedStartReplacesNoInstanceThatWasActiveSinceItsStep(t *testing.T) {
	for _, want := range []string{"RUNNING", "TERMINATED"} {
		withSDK(t, goSDK, batches, func(t *testing.T, env *environment) {
			env.holdChildStarts(time.Minute)
			require.NoError(t, env.create("await", "item"))
			require.NoError(t, env.create("batch", "root"))
			time.Sleep(time.Second)
			if want == "TERMINATED" {
				require.NoError(t, env.terminateAll("item"))
			}
			require.NoError(t, env.terminateAll("root"))
			assert.Equal(t, want, env.status("item", time.Second))
			assert.Nil(t, env.history("item")[1].GetExecutionStarted().GetParentInstance())
		})
	}
}

func TestAnUnconfirmedStartOfAnotherAppNeedsBothOperations(t *testing.T) {
	withSDK(t, goSDK, batches, func(t *testing.T, env *environment) {
		value, err := proto.MarshalOptions{}.MarshalAppend([]byte{1}, childOf("bank"))
		require.NoError(t, err)
		stop := &protos.HistoryEvent{EventType: &protos.HistoryEvent_ExecutionTerminated{ExecutionTerminated: new(protos.ExecutionTerminatedEvent)}}
		stop.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 10030, protowire.BytesType), value))
		for _, operation := range []string{"schedule", "terminate"} {
			env.allowBank(operation)
			require.Equal(t, codes.NotFound, env.fromBank("item", "AddWorkflowEvent", stop), operation)
		}
		env.allowBank("schedule, terminate")
		require.Equal(t, codes.OK, env.fromBank("item", "AddWorkflowEvent", stop))
		require.Equal(t, codes.OK, env.fromBank("item", "CreateWorkflowInstance", childOf("bank")))
		assert.Equal(t, "TERMINATED", env.status("item", time.Second))
		assert.Empty(t, env.history("item")[2].ProtoReflect().GetUnknown(), "the history does not have the start twice")
	})
}

func TestTerminatingAgainReachesAChildThatWasMissed(t *testing.T) {
	withSDK(t, goSDK, batches, func(t *testing.T, env *environment) {
		env.holdChildStarts(time.Minute)
		require.NoError(t, env.create("batch", "root"))
		time.Sleep(time.Second)
		require.NoError(t, env.terminateAll("root"))
		time.Sleep(time.Second)
		_, err := env.engine().Purge(t.Context(), "item", engine.PurgeOptions{})
		require.NoError(t, err)
		require.Equal(t, "RUNNING", env.status("item", 2*time.Minute), "a purge ends deduplication")
		require.NoError(t, env.terminateAll("root"))
		assert.Equal(t, "TERMINATED", env.status("item", 0))
	})
}

func TestAForcedPurgeDeletesAChildThatIsStarting(t *testing.T) {
	for _, delay := range []time.Duration{time.Second, 5 * time.Second} {
		withSDK(t, goSDK, batches, func(t *testing.T, env *environment) {
			env.holdChildStarts(delay)
			require.NoError(t, env.create("batch", "root"))
			count, err := env.engine().Purge(t.Context(), "root", engine.PurgeOptions{Recursive: true, Force: true})
			require.NoError(t, err)
			assert.Equal(t, 2, count)
			time.Sleep(time.Minute)
			_, err = env.engine().Load(t.Context(), "item")
			assert.ErrorContains(t, err, "no such instance")
		})
	}
}

func TestAForcedPurgeEndsAndWarnsIfChildrenKeepStarting(t *testing.T) {
	withSDK(t, goSDK, batches, func(t *testing.T, env *environment) {
		env.holdChildStarts(1500 * time.Millisecond)
		require.NoError(t, env.create("endless", "root"))
		count, err := env.engine().Purge(t.Context(), "root", engine.PurgeOptions{Recursive: true, Force: true})
		require.NoError(t, err)
		assert.Greater(t, count, 2, "it also deletes the children that have started meanwhile")
		assert.Equal(t, 1, strings.Count(env.log.String(), "kept starting children"))
	})
}
