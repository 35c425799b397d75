package engine_test

import (
	"strconv"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
)

func (env *environment) countRows() int {
	env.mu.Lock()
	defer env.mu.Unlock()
	return len(env.rows)
}

func (env *environment) expiryOf(id string) int64 {
	env.mu.Lock()
	defer env.mu.Unlock()
	return env.entries[id].Expires
}

func TestAScanSurvivesAFaultAtEveryWrite(t *testing.T) {
	atEveryWrite(t, 3, []fault{refused, responseLost, killedBefore, killedAfter}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, held, func(t *testing.T, env *environment) {
			env.hold(2)
			arm(env)
			env.restart()
			time.Sleep(15 * time.Second)
			for _, id := range []string{"0", "1"} {
				require.Len(t, env.current.Load().runner.Unfinished(id), 1)
			}
		})
	})
}

func TestAScanFollowsAnInstanceThatMovesOn(t *testing.T) {
	withSDK(t, goSDK, held, func(t *testing.T, env *environment) {
		env.hold(1)
		env.restart()
		second, reminder := env.current.Load(), env.nextWrite()
		env.inject(func(write int) fault {
			if write == reminder {
				env.start()
				second.replaced.Store(true)
				second.Release(t.Context(), workflowType, func(string) bool { return true })
			}
			return none
		})
		time.Sleep(3 * time.Second)
		second.Close() // Its reminder stays, because it still owes a repair.
		time.Sleep(3 * time.Second)
		assert.Equal(t, 2, env.runs("7"))
	})
}

func TestScansFindAllWhileTheIndexIsBuiltAgain(t *testing.T) {
	const n = 8
	t.Run("recovery", func(t *testing.T) {
		withSDK(t, goSDK, held, func(t *testing.T, env *environment) {
			env.hold(n)
			env.dropIndex()
			env.restart()
			time.Sleep(3 * time.Second)
			assert.Equal(t, 2*n, env.runs("7"))
		})
	})
	t.Run("retention", func(t *testing.T) {
		withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
			env.retention = keepFor(time.Minute)
			for i := range n {
				require.NoError(t, env.create("chain", strconv.Itoa(i)))
				time.Sleep(2 * time.Second)
			}
			env.dropIndex()
			time.Sleep(2 * time.Minute)
			assert.Zero(t, env.countRows())
			assert.Empty(t, env.jobNames())
		})
	})
}

func TestRetentionFinishesAnInterruptedPurge(t *testing.T) {
	long := map[string]task.Workflow{"await": await, "long": func(c *task.WorkflowContext) (any, error) {
		var all []task.Task
		for i := range 60 { // more rows than fit in a transaction
			all = append(all, echo(c, i))
		}
		return sum(all...)
	}}
	for _, then := range []string{"nothing", "a new index", "a new instance"} {
		t.Run(then, func(t *testing.T) {
			withSDK(t, goSDK, long, func(t *testing.T, env *environment) {
				env.retention = keepFor(time.Minute)
				require.NoError(t, env.create("long", "a"))
				time.Sleep(time.Minute)
				killed := env.faultAt(1, killedAfter)
				time.Sleep(time.Second)
				require.True(t, killed.Load())
				require.False(t, env.exists("a"))
				require.NotZero(t, env.countRows())
				switch then {
				case "a new index":
					env.dropIndex()
				case "a new instance":
					require.NoError(t, env.create("await", "a"))
					time.Sleep(time.Second)
					assert.Zero(t, env.expiryOf("a"))
					return
				}
				time.Sleep(time.Minute)
				assert.Zero(t, env.countRows())
				assert.Empty(t, env.jobNames())
			})
		})
	}
}

func TestRetentionFindsASlowCommitWhoseAnswerIsLost(t *testing.T) {
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		env.retention = keepFor(time.Second)
		require.NoError(t, env.create("await", "a"))
		time.Sleep(time.Second)
		commit := env.nextWrite() + 1 // after the reminder
		responded := time.Now().Add(5 * time.Second)
		env.inject(func(write int) fault {
			switch {
			case write == commit:
				env.current.Load().pausedUntil = responded
				return responseLost
			case write < 0 && time.Now().Equal(responded): // the read that would tell the outcome
				return refused
			}
			return none
		})
		require.NoError(t, env.raise("a", "go", 1))
		time.Sleep(time.Minute)
		assert.False(t, env.exists("a"))
	})
}

func TestRetentionSurvivesTheReminderOfAnExecutionThatWasNotStored(t *testing.T) {
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		env.noIndex.Store(true)
		env.retention = keepFor(time.Hour)
		require.NoError(t, env.create("chain", "a"))
		time.Sleep(time.Minute + duplicateWindow)
		restore := env.backUp()
		require.NoError(t, env.create("chain", "a"))
		time.Sleep(time.Minute)
		restore()
		time.Sleep(time.Hour)
		assert.False(t, env.exists("a"))
		assert.Empty(t, env.jobNames())
	})
}

func TestRetentionIgnoresAReminderThatIsTooEarly(t *testing.T) {
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		env.noIndex.Store(true)
		env.retention = keepFor(time.Hour)
		require.NoError(t, env.create("chain", "a"))
		time.Sleep(time.Minute)
		// A former owner creates the reminder for a commit that then fails.
		s := scheduler{env.current.Load()}
		require.NoError(t, s.Schedule(t.Context(), &schedulerv1.ScheduleJobRequest{
			Name: "retention", Metadata: s.ReminderMetadata(engine.RetentionType("default", "shop"), "a"), Job: new(schedulerv1.Job),
		}))
		time.Sleep(58 * time.Minute)
		assert.True(t, env.exists("a"))
		time.Sleep(2 * time.Minute)
		assert.False(t, env.exists("a"))
	})
}

// After a restore of the store, the scheduler has the reminder of an end that was lost. A failed commit leaves one too.
func TestRetentionIgnoresAReminderThatFiresDuringTheLastCommit(t *testing.T) {
	for i := range 8 {
		slowWrite, keep := i/2, []time.Duration{time.Hour, 5500 * time.Millisecond}[i%2]
		withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
			env.noIndex.Store(true)
			env.retention = keepFor(keep)
			require.NoError(t, env.create("await", "a"))
			time.Sleep(time.Minute)
			execution, err := anypb.New(env.history("a")[1].GetExecutionStarted().GetWorkflowInstance().GetExecutionId())
			require.NoError(t, err)
			slow := env.nextWrite() + slowWrite
			env.inject(func(write int) fault {
				if write == slow {
					env.current.Load().pausedUntil = time.Now().Add(5 * time.Second)
				}
				return none
			})
			go func() { assert.NoError(t, env.raise("a", "go", 1)) }()
			time.Sleep(time.Second)
			s := scheduler{&sidecar{env: env}}
			require.NoError(t, s.Schedule(t.Context(), &schedulerv1.ScheduleJobRequest{
				Name: "retention", Metadata: s.ReminderMetadata(engine.RetentionType("default", "shop"), "a"), Job: &schedulerv1.Job{Data: execution},
			}))
			time.Sleep(keep - time.Second - 100*time.Millisecond)
			assert.True(t, env.exists("a"), "write %d, retention %s", slowWrite, keep)
			time.Sleep(time.Minute)
			assert.False(t, env.exists("a"), "write %d, retention %s", slowWrite, keep)
		})
	}
}
