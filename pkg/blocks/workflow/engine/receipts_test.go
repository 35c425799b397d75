package engine_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/observe"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock"
)

func javaScriptSDK(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse {
	res := replay(past, news)
	sdkmock.JavaScript(res)
	return res
}

var bufferingSDKs = map[string]sdk{"Go": goSDK, "Python": pythonSDK, "JavaScript": javaScriptSDK, ".NET": dotnetSDK}

// commands handles so many events, each within a minute.
func commands(count int) task.Workflow {
	return func(c *task.WorkflowContext) (any, error) {
		for range count {
			var n int
			if err := c.WaitForSingleEvent("go", -1).Await(&n); err != nil {
				return nil, err
			}
			_ = echo(c, n).Await(nil)
			_ = c.CreateTimer(time.Minute).Await(nil)
		}
		return uuid.NewString(), nil
	}
}

// collector returns what show makes of the sum of the events that follow the first within a minute.
func collector(show func(sum int) any) task.Workflow {
	return func(c *task.WorkflowContext) (any, error) {
		_, _ = commands(1)(c)
		sum := 0
		for n := 0; c.WaitForSingleEvent("go", 0).Await(&n) == nil; {
			sum += n
		}
		return show(sum), nil
	}
}

func TestBufferedEventsAreHandledOnceAndNoReplayFails(t *testing.T) {
	withSDKs(t, bufferingSDKs, map[string]task.Workflow{"w": commands(3)}, func(t *testing.T, env *environment) {
		env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
			for _, a := range res.GetActions() {
				assert.Nil(t, a.GetCompleteWorkflow().GetFailureDetails())
			}
			return nil
		}
		env.sendAll("w", time.Second, 1, 2, 3, 4, 5, 6)
		assert.Equal(t, map[string]int{"1": 1, "2": 1, "3": 1, "4": 1, "5": 1, "6": 1}, env.runsByInput())
		assert.Empty(t, env.copies("events"))
	})
}

func TestEventsThatAWorkflowMayHaveReadAreCountedWhenPassedOn(t *testing.T) {
	// The first instance passes on two events, and the second one.
	for recordsWaits, want := range map[bool]int{false: 3, true: 0} {
		withSDK(t, goSDK, map[string]task.Workflow{"w": commands(1)}, func(t *testing.T, env *environment) {
			metrics := prometheus.NewRegistry()
			env.observer = observe.New(observe.Options{Metrics: metrics})
			env.observer.SetMetrics(true, nil)
			env.recordsWaits.Store(recordsWaits)
			env.restart()
			env.sendAll("w", time.Second, 1, 2, 3)
			assert.Equal(t, map[string]int{"1": 1, "2": 1, "3": 1}, env.runsByInput())

			families, err := metrics.Gather()
			require.NoError(t, err)
			passed := 0
			for _, f := range families {
				if f.GetName() == "dapr_runtime_workflow_events_passed_total" {
					passed = int(f.GetMetric()[0].GetCounter().GetValue())
				}
			}
			assert.Equal(t, want, passed)
		})
	}
}

func TestAnEffectIsFoundBesideRandomValues(t *testing.T) {
	w := collector(func(sum int) any { return fmt.Sprint(uuid.NewString(), " has ", sum) })
	withSDKs(t, bufferingSDKs, map[string]task.Workflow{"w": w}, func(t *testing.T, env *environment) {
		env.sendAll("w", time.Second, 1, 2, 3)
		assert.Equal(t, []string{"1"}, env.echoed())
		assert.Empty(t, env.copies("events"))
	})
}

func TestChangedCodePassesOnExactlyTheWaitingEvents(t *testing.T) {
	withSDKs(t, bufferingSDKs, map[string]task.Workflow{"w": commands(9)}, func(t *testing.T, env *environment) {
		for n := range 4 {
			require.NoError(t, env.raiseOrStart("w", n+1))
		}
		time.Sleep(90 * time.Second)
		env.deploy(map[string]task.Workflow{"child": commands(0), "w": func(c *task.WorkflowContext) (any, error) {
			if err := c.CallChildWorkflow("child").Await(nil); err != nil {
				return nil, err
			}
			return commands(9)(c)
		}})
		time.Sleep(time.Hour)
		assert.Equal(t, map[string]int{"1": 1, "2": 1, "3": 1, "4": 1}, env.runsByInput())
		assert.Len(t, env.copies("failed"), 1)
	})
}

func TestUndecidedEventsAreKeptUntilTheyAreDelivered(t *testing.T) {
	var nonce atomic.Int64
	w := collector(func(sum int) any { return 100*nonce.Add(1) + int64(sum) })
	atEveryWrite(t, 3, []fault{responseLost, killedBefore}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, map[string]task.Workflow{"w": w}, func(t *testing.T, env *environment) {
			env.retention = func(protos.OrchestrationStatus) (time.Duration, bool) { return time.Minute, true }
			arm(env)
			env.sendAll("w", time.Second, 1, 2)
			kept := env.copies("events")
			require.Len(t, kept, 1)
			env.inject(nil)
			require.NoError(t, env.engine().Recover(t.Context(), kept[0]))
			assert.Equal(t, "FAILED", env.status(kept[0], time.Hour))
			assert.Equal(t, []string{"1"}, env.echoed())

			id, err := env.engine().Rerun(t.Context(), &protos.RerunWorkflowFromEventRequest{SourceInstanceID: kept[0]})
			require.NoError(t, err)
			assert.Equal(t, "a", id)
			time.Sleep(time.Hour)
			assert.Equal(t, 1, env.runsByInput()["2"])
			assert.Empty(t, env.copies("events"))
		})
	})
}

func TestAnEventThatAnotherNameHasOvertaken(t *testing.T) {
	w := func(c *task.WorkflowContext) (any, error) {
		_, _ = one(c)
		return nil, c.WaitForSingleEvent("stop", -1).Await(nil)
	}
	for name, kept := range map[string]int{"Go": 0, "JavaScript": 1} {
		withSDK(t, bufferingSDKs[name], map[string]task.Workflow{"w": w}, func(t *testing.T, env *environment) {
			env.sendAll("w", time.Second, 1, 2)
			require.NoError(t, env.raise("a", "stop", 0))
			time.Sleep(time.Hour)
			assert.Len(t, env.copies("events"), kept, name)
			assert.Equal(t, 1-kept, env.runsByInput()["2"], name)
		})
	}
}

func TestContinueAsNewNamesTheEventsThatItDiscards(t *testing.T) {
	w := func(c *task.WorkflowContext) (any, error) {
		_, _ = commands(1)(c)
		c.ContinueAsNew(nil)
		return nil, nil
	}
	withSDK(t, goSDK, map[string]task.Workflow{"w": w}, func(t *testing.T, env *environment) {
		env.sendAll("w", 0, 1)
		assert.NotContains(t, env.log.String(), "event dropped")
		env.sendAll("w", time.Second, 2, 3)
		assert.Contains(t, env.log.String(), "event dropped, because its workflow has continued as new")
	})
}

func TestAnEventThatOnlyWaitsCostsNoReplay(t *testing.T) {
	withSDK(t, goSDK, map[string]task.Workflow{"w": commands(2)}, func(t *testing.T, env *environment) {
		var calls atomic.Int64
		env.respond = func(context.Context, *protos.WorkflowResponse) error {
			calls.Add(1)
			return nil
		}
		for n := range 2 {
			calls.Store(0)
			require.NoError(t, env.raiseOrStart("w", n))
			time.Sleep(time.Second)
		}
		assert.EqualValues(t, 1, calls.Load())
	})
}
