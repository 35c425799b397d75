package engine_test

import (
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
)

// installTime is how long the activity of "deploy" takes. Its queue is reviewed several times meanwhile.
const installTime = 50 * time.Second

func (env *environment) installs(id string) int {
	env.mu.Lock()
	defer env.mu.Unlock()
	return env.ran[`"`+id+`"`]
}

func (env *environment) terminateHolder(id string) {
	time.Sleep(time.Second)
	insist(env.t, func() error { return env.engine().Terminate(env.t.Context(), &protos.TerminateRequest{InstanceId: id}) })
}

func (env *environment) rerunAs(source, id string) {
	insist(env.t, func() error {
		_, err := env.engine().Rerun(env.t.Context(), &protos.RerunWorkflowFromEventRequest{SourceInstanceID: source, NewInstanceID: &id})
		if status.Code(err) == codes.AlreadyExists { // An attempt that seemed to fail has created it.
			return nil
		}
		return err
	})
}

func TestATerminatedInstanceKeepsItsSlotWhileItsActivityRuns(t *testing.T) {
	for orderingKey, limit := range map[string]int{"": 1, "x": 0} {
		withLimits(t, limit, 0, func(t *testing.T, env *environment) {
			env.createAll("deploy", orderingKey, "a1", "a2", "a3")
			env.terminateHolder("a1")
			_, err := env.engine().Purge(t.Context(), "a1", engine.PurgeOptions{})
			require.ErrorContains(t, err, "keeps its slot")
			require.ErrorContains(t, env.create("deploy", "a1"), "keeps its slot")
			assert.Equal(t, "TERMINATED", env.status("a1", 0))
			assert.Equal(t, "PENDING", env.status("a2", installTime-4*time.Second))
			assert.Equal(t, "RUNNING", env.status("a2", 2*time.Second))

			env.terminateHolder("a2")
			_, err = env.engine().Purge(t.Context(), "a2", engine.PurgeOptions{Force: true})
			require.NoError(t, err)
			assert.Equal(t, "a3", env.runningAfter())
		})
	}
}

func TestAnActivityThatNoWorkerHasKeepsNoSlot(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		env.noSlot.Store(true)
		env.createAll("deploy", "", "a1", "a2")
		env.terminateHolder("a1")
		_, err := env.engine().Purge(t.Context(), "a1", engine.PurgeOptions{})
		require.NoError(t, err)
		assert.Equal(t, "a2", env.runningAfter())
		env.noSlot.Store(false)
		assert.Equal(t, "COMPLETED", env.status("a2", time.Minute))
		assert.Zero(t, env.installs("a1"))
	})
}

func TestADrainAndAQueuedRerunSurviveAFaultAtEveryWrite(t *testing.T) {
	atEveryWrite(t, 10, []fault{refused, responseLost, killedBefore, killedAfter}, func(t *testing.T, arm func(*environment)) {
		withLimits(t, 1, 0, func(t *testing.T, env *environment) {
			env.createAll("deploy", "", "a1")
			first := env.current.Load()
			arm(env)
			env.terminateHolder("a1")
			env.rerunAs("a1", "a2")
			if got := env.status("a2", installTime/2); !first.dead.Load() { // A sidecar's runs are lost with it.
				assert.Equal(t, "PENDING", got)
				assert.Equal(t, 1, env.installs("a1"))
			}
			assert.Equal(t, "COMPLETED", env.status("a2", 10*time.Minute))
			assert.Empty(t, env.reminders())
			assert.Zero(t, env.engine().Count(workflowType))
		})
	})
}

func TestRerunsTakeTurnsUnderMaxRunning(t *testing.T) {
	withLimits(t, 0, 1, func(t *testing.T, env *environment) {
		env.createAll("deploy", "", "a1")
		require.Equal(t, "COMPLETED", env.status("a1", time.Minute))
		for _, id := range []string{"r1", "r2", "r3"} {
			env.rerunAs("a1", id)
		}
		env.createAll("deploy", "", "a2")
		require.NoError(t, env.suspend("r2"))
		require.NoError(t, env.resume("r2"))
		assert.Equal(t, "PENDING", env.status("r2", 0))
		env.terminateHolder("r3")
		for i, want := range []string{"r1", "r2", "a2", ""} {
			assert.Equal(t, want, env.runningAfter())
			assert.Equal(t, min(2+i, 3), env.installs("a1"))
			time.Sleep(installTime)
		}
		env.assertNoQueueRows()
	})
}

func TestTheTimerOfAQueuedRerunWaitsForItsSlot(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		env.createAll("sleep", "", "a1", "a2")
		require.Equal(t, "COMPLETED", env.status("a1", 6*time.Minute))
		env.rerunAs("a1", "r")
		env.restart()
		assert.Equal(t, "PENDING", env.status("r", 3*time.Minute))
		assert.Zero(t, env.engine().Count(workflowType))
		assert.Equal(t, "COMPLETED", env.status("r", time.Minute+time.Second))
	})
}

func TestASidecarWithoutAWorkerRaisesNoLimit(t *testing.T) {
	for _, ownLimit := range []int{0, 5} {
		withLimits(t, 0, 1, func(t *testing.T, env *environment) {
			env.createAll("w", "", "a1", "a2", "a3", "b1")
			env.lacksWorker.Store(true)
			env.reloadLimits(0, ownLimit)
			assert.Equal(t, "a1 b1", env.runningAfter())
			assert.Equal(t, "a2 b1", env.runningAfter("a1"))
			env.lacksWorker.Store(false)
			env.reloadLimits(0, ownLimit)
			assert.Equal(t, "a2 a3 b1", env.runningAfter())
		})
	}
}

func TestASidecarWithoutAWorkerLetsNoInstanceSkipTheLimit(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		env.createAll("other", "x", "first")
		env.createAll("w", "", "holder")
		env.createAll("w", "x", "ordered")
		scheduled := keyedStart("w", "scheduled", "")
		scheduled.ScheduledStartTimestamp = timestamppb.New(time.Now().Add(time.Minute))
		require.NoError(t, env.engine().Create(t.Context(), scheduled))
		env.lacksWorker.Store(true)
		env.reloadLimits(0, 0)
		env.terminateHolder("first")
		time.Sleep(2 * time.Minute)

		env.reloadLimits(1, 0)
		env.lacksWorker.Store(false)
		env.deploy(gated)
		time.Sleep(time.Minute)
		require.Equal(t, "holder", env.runningAfter())
		next := env.runningAfter("holder")
		assert.ElementsMatch(t, []string{"ordered", "scheduled"}, []string{next, env.runningAfter(next)})
	})
}
