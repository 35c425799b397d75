package engine_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock"
)

// forwarding has the workflow "w", which passes each event to an effect and continues as new. "total" adds up its events
// in its input, and continues as new after each.
func forwarding(effect func(c *task.WorkflowContext, n int) error) map[string]task.Workflow {
	return map[string]task.Workflow{
		"job": spawning["job"],
		"w": func(c *task.WorkflowContext) (any, error) {
			n, _ := sum(c.WaitForSingleEvent("go", -1))
			if err := effect(c, n); err != nil {
				return nil, err
			}
			c.ContinueAsNew(nil, task.WithKeepUnprocessedEvents())
			return nil, nil
		},
		"total": func(c *task.WorkflowContext) (any, error) {
			var total int
			_ = c.GetInput(&total)
			n, _ := sum(c.WaitForSingleEvent("go", -1))
			c.ContinueAsNew(total+n, task.WithKeepUnprocessedEvents())
			return nil, nil
		},
	}
}

func sdkWithEffects(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse {
	res := replay(past, news)
	sdkmock.Effects(res)
	return res
}

func TestAnEventThatIsSentBeforeContinueAsNewArrivesOnce(t *testing.T) {
	workflows := forwarding(func(c *task.WorkflowContext, n int) error {
		sdkmock.SendEvent(c, "b", "go", strconv.Itoa(n))
		sdkmock.SendEvent(c, "missing", "go", "0")
		return nil
	})
	atEveryWrite(t, 4, []fault{refused, responseLost, killedBefore}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, sdkWithEffects, workflows, func(t *testing.T, env *environment) {
			require.NoError(t, env.create("total", "b"))
			env.pileUp(3)
			arm(env)
			insist(t, func() error { return env.resume("a") })
			time.Sleep(time.Hour)
			assert.Equal(t, "6", env.get("b").GetInput().GetValue())
			assert.Contains(t, env.log.String(), "has refused an event")
		})
	})
}

func TestContinueAsNewWaitsForTheEventsOfEarlierTurns(t *testing.T) {
	var isDown atomic.Bool
	workflows := forwarding(func(*task.WorkflowContext, int) error { return nil })
	withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
		var first sync.Once
		env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
			if res.GetInstanceId() == "a" {
				first.Do(func() {
					send := &protos.SendEventAction{Instance: &protos.WorkflowInstance{InstanceId: "b"}, Name: "go", Data: text("5")}
					res.Actions = append(res.Actions, &protos.WorkflowAction{Id: 9, WorkflowActionType: &protos.WorkflowAction_SendEvent{SendEvent: send}})
				})
			} else if isDown.Load() {
				res.Actions = completion(protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED)
			}
			return nil
		}
		env.sdk = func(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse {
			return replay(slices.DeleteFunc(slices.Clone(past), func(e *protos.HistoryEvent) bool { return e.GetEventSent() != nil }), news)
		}
		isDown.Store(true)
		require.NoError(t, env.create("total", "b"))
		env.sendAll("w", 0, 1)
		env.restart()
		isDown.Store(false)
		env.deploy(workflows)
		time.Sleep(time.Hour)
		assert.Equal(t, "5", env.get("b").GetInput().GetValue())
		assert.Len(t, env.history("a"), 3, "the sender has continued as new")
	})
}

// The receiver has continued as new, so it would not recognize a repetition.
func TestAnOutageOfTheStoreRepeatsNoSentEvent(t *testing.T) {
	workflows := forwarding(nil)
	workflows["w"] = func(c *task.WorkflowContext) (any, error) { return nil, c.CallActivity("install").Await(nil) }
	withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
		env.sdk = func(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse {
			return replay(slices.DeleteFunc(slices.Clone(past), func(e *protos.HistoryEvent) bool { return e.GetEventSent() != nil }), news)
		}
		env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
			if slices.ContainsFunc(res.GetActions(), func(a *protos.WorkflowAction) bool { return a.GetScheduleTask() != nil }) {
				send := &protos.SendEventAction{Instance: &protos.WorkflowInstance{InstanceId: "b"}, Name: "go", Data: text("5")}
				res.Actions = append(res.Actions, &protos.WorkflowAction{Id: 9, WorkflowActionType: &protos.WorkflowAction_SendEvent{SendEvent: send}})
			}
			return nil
		}
		require.NoError(t, env.create("total", "b"))
		require.NoError(t, env.create("w", "a"))
		time.Sleep(50 * time.Millisecond) // The sender has yet to commit its checkpoint.
		require.NoError(t, env.raise("b", "go", 1))
		time.Sleep(50 * time.Millisecond)
		env.inject(func(int) fault { return refused })
		time.Sleep(20 * time.Second)
		env.inject(nil)
		require.Equal(t, "COMPLETED", env.status("a", time.Hour))
		assert.Equal(t, "6", env.get("b").GetInput().GetValue())
	})
}

func TestARepeatedTurnHasTheSameExecutionIDs(t *testing.T) {
	workflows := forwarding(func(*task.WorkflowContext, int) error { return nil })
	atEveryWrite(t, 1, []fault{refused, killedBefore}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
			var seen sync.Map
			var executions atomic.Int64
			env.asked = func(req *protos.WorkflowRequest) {
				if _, known := seen.LoadOrStore(req.GetExecutionId().GetValue(), true); !known {
					executions.Add(1)
				}
			}
			env.pileUp(3)
			arm(env)
			insist(t, func() error { return env.resume("a") })
			time.Sleep(time.Hour)
			assert.EqualValues(t, 4, executions.Load())
		})
	})
}

func TestAStallDoesNotRepeatTheEffectsOfEarlierExecutions(t *testing.T) {
	var isFixed atomic.Bool
	workflows := forwarding(func(c *task.WorkflowContext, n int) error {
		if n == 3 && !isFixed.Load() {
			return assert.AnError
		}
		sdkmock.Detach(c, strconv.Itoa(n), "job", "")
		return nil
	})
	withSDK(t, sdkWithEffects, workflows, func(t *testing.T, env *environment) {
		env.outage.begin(1, "stall")
		env.drain(3)
		require.Equal(t, "STALLED", env.status("a", 0))
		for _, id := range []string{"1", "2"} {
			_, err := env.engine().Purge(t.Context(), id, engine.PurgeOptions{})
			require.NoError(t, err)
		}
		isFixed.Store(true)
		env.deploy(workflows)
		assert.Equal(t, "RUNNING", env.status("a", time.Hour))
		assert.Equal(t, map[string]int{"7": 3}, env.runsByInput())
	})
}
