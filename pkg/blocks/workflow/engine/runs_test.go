package engine_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
)

// copies returns the IDs of the records of a kind that the instance "a" has left.
func (env *environment) copies(kind string) (ids []string) {
	env.mu.Lock()
	defer env.mu.Unlock()
	for key := range env.rows {
		if id, ok := strings.CutSuffix(key, "||metadata"); ok && strings.HasPrefix(id, "a-"+kind+"-") {
			ids = append(ids, id)
		}
	}
	return ids
}

// ticket fails if the event 1 has started it.
func ticket(c *task.WorkflowContext) (any, error) {
	var input int
	_ = c.GetInput(&input)
	_, _ = commands(1)(c)
	if input == 1 {
		return nil, errors.New("planned")
	}
	return nil, nil
}

func TestAFailedRunIsKeptUntilItExpiresAfterAFaultAtEveryWrite(t *testing.T) {
	for _, plainStore := range []bool{false, true} {
		atEveryWrite(t, 10, []fault{responseLost, killedBefore}, func(t *testing.T, arm func(*environment)) {
			withSDK(t, goSDK, map[string]task.Workflow{"w": ticket}, func(t *testing.T, env *environment) {
				if plainStore {
					env.noIndex.Store(true)
					env.maxOperations.Store(8)
				}
				env.retention = func(protos.OrchestrationStatus) (time.Duration, bool) { return 90 * time.Minute, true }
				arm(env)
				env.sendAll("w", time.Second, 1, 2)
				assert.Equal(t, "COMPLETED", env.status("a", 0))
				runs := env.copies("failed")
				require.Len(t, runs, 1)
				assert.Equal(t, runs[0], env.get(runs[0]).GetInstanceId())
				assert.Equal(t, "planned", env.get(runs[0]).GetFailureDetails().GetErrorMessage())
				time.Sleep(time.Hour)
				assert.Empty(t, env.copies("failed"))
			})
		})
	}
}

func TestARerunOfAFailedRunLacksTheEventsOfItsSuccessor(t *testing.T) {
	withSDK(t, goSDK, map[string]task.Workflow{"w": ticket}, func(t *testing.T, env *environment) {
		env.noSlot.Store(true)
		require.NoError(t, env.raiseOrStart("w", 1))
		require.NoError(t, env.raiseOrStart("w", 2))
		env.noSlot.Store(false)
		time.Sleep(time.Hour)
		runs := env.copies("failed")
		require.Len(t, runs, 1)
		env.deploy(map[string]task.Workflow{"w": commands(2)})
		id, err := env.engine().Rerun(t.Context(), &protos.RerunWorkflowFromEventRequest{SourceInstanceID: runs[0], EventID: 2})
		require.NoError(t, err)
		assert.Equal(t, "RUNNING", env.status(id, time.Hour))
		assert.Equal(t, map[string]int{"1": 1, "2": 1}, env.runsByInput())
	})
}

func TestAPurgeOfAFailedRunReachesOnlyItsOwnChildren(t *testing.T) {
	workflows := map[string]task.Workflow{
		"child": func(*task.WorkflowContext) (any, error) { return nil, nil },
		"w": func(c *task.WorkflowContext) (any, error) {
			var input int
			_ = c.GetInput(&input)
			for _, id := range []string{"shared", strings.Repeat("own", input)} {
				_ = c.CallChildWorkflow("child", task.WithChildWorkflowInstanceID(id)).Await(nil)
			}
			return ticket(c)
		},
	}
	withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
		env.sendAll("w", time.Hour, 1, 2)
		runs := env.copies("failed")
		require.Len(t, runs, 1)
		purged, err := env.engine().Purge(t.Context(), runs[0], engine.PurgeOptions{Recursive: true})
		require.NoError(t, err)
		assert.Equal(t, 2, purged)
		assert.Equal(t, "COMPLETED", env.status("shared", 0))
	})
}

func TestAFailedRunSurvivesAnEventAndRerunsWithItsFirstOne(t *testing.T) {
	withSDK(t, goSDK, map[string]task.Workflow{"w": ticket}, func(t *testing.T, env *environment) {
		env.sendAll("w", time.Hour, 1, 2)
		run := env.copies("failed")[0]
		err := env.engine().RaiseOrStart(t.Context(), &protos.RaiseEventRequest{InstanceId: run, Name: "go"}, &protos.CreateInstanceRequest{Name: "w"}, "3")
		require.ErrorContains(t, err, `send the event to "a"`)

		env.deploy(map[string]task.Workflow{"w": commands(1)})
		id, err := env.engine().Rerun(t.Context(), &protos.RerunWorkflowFromEventRequest{SourceInstanceID: run}) // from the wait
		require.NoError(t, err)
		assert.Equal(t, "COMPLETED", env.status(id, time.Hour))
		assert.Equal(t, map[string]int{"1": 2, "2": 1}, env.runsByInput())
	})
}

func (env *environment) rerunFromStart(source string) string {
	id, err := env.engine().Rerun(env.t.Context(), &protos.RerunWorkflowFromEventRequest{SourceInstanceID: source})
	require.NoError(env.t, err)
	time.Sleep(time.Hour)
	return id
}

func TestARunThatFailsInItsFirstTurnKeepsItsEvent(t *testing.T) {
	withSDKs(t, bufferingSDKs, map[string]task.Workflow{"other": one}, func(t *testing.T, env *environment) {
		env.sendAll("w", 0, 1, 2, 3)
		tooEarly := env.rerunFromStart("a")
		env.deploy(map[string]task.Workflow{"w": one})
		for _, run := range append(env.copies("failed"), tooEarly) {
			env.rerunFromStart(run)
		}
		assert.Equal(t, eachOnce(3), env.runsByInput())
		assert.Empty(t, env.copies("events"))
		assert.NotContains(t, env.log.String(), "event dropped")
	})
}

func TestARerunGetsTheEventsThatFollowItsStep(t *testing.T) {
	withSDKs(t, bufferingSDKs, starting, func(t *testing.T, env *environment) {
		env.sendAll("fail", time.Second, 1, 2, 3)
		env.rerunFromStart("a")
		assert.Equal(t, map[string]int{"[1,2,3]": 2}, env.runsByInput())
	})
}
