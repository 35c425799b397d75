package engine_test

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// dropInstance deletes an instance from the store, as a restore of a backup from before its start does.
func (env *environment) dropInstance(id string) {
	env.mu.Lock()
	defer env.mu.Unlock()
	for key := range maps.Keys(env.rows) {
		if strings.HasPrefix(key, id+"||") {
			delete(env.rows, key)
		}
	}
	delete(env.entries, id)
}

func (env *environment) dropAllJobs() {
	env.mu.Lock()
	defer env.mu.Unlock()
	env.dropJobs(func(schedulerapi.Key) bool { return true })
}

// family has a parent whose child waits for an event, and whose activity waits for a slot.
var family = map[string]task.Workflow{
	"await": await,
	"parent": func(c *task.WorkflowContext) (any, error) {
		return sum(c.CallChildWorkflow("await", task.WithChildWorkflowInstanceID("child")), echo(c, 1))
	},
}

func TestADuplicateIsNotAcknowledgedFromAStaleRecord(t *testing.T) {
	withBothStores(t, family, func(t *testing.T, env *environment) {
		env.noSlot.Store(true)
		require.NoError(t, env.create("parent", "a"))
		time.Sleep(time.Second)
		env.dropInstance("child") // It is still in memory.
		require.NoError(t, env.engine().Recover(t.Context(), "a"))
		assert.Equal(t, "RUNNING", env.status("child", time.Second))
	})
}

func TestARestoreThatLosesAChildAlsoRevertsItsParent(t *testing.T) {
	for name, after := range map[string]time.Duration{"in memory": time.Second, "evicted": time.Minute} {
		t.Run(name, func(t *testing.T) {
			withBothStores(t, family, func(t *testing.T, env *environment) {
				env.noSlot.Store(true)
				require.NoError(t, env.create("parent", "a"))
				restore := env.backUp()
				time.Sleep(after)
				restore()
				env.dropInstance("child")
				time.Sleep(3 * time.Second)
				env.noSlot.Store(false)
				assert.Equal(t, "RUNNING", env.status("child", 2*time.Second))
				require.NoError(t, env.raise("child", "go", 10))
				assert.Equal(t, "11", env.output("a"))
			})
		})
	}
}

// The sender then loads the very record that it has last written, although its message has lost its effect.
func TestAFailoverThatLosesTheLastWritesLosesNoMessage(t *testing.T) {
	for lost := 1; lost <= 3; lost++ {
		for first := 1; first <= 10; first++ {
			t.Run(fmt.Sprintf("%d writes from write %d", lost, first), func(t *testing.T) {
				withSDK(t, goSDK, family, func(t *testing.T, env *environment) {
					env.noSlot.Store(true)
					env.engine().Recovery().Scan() // From now on it is periodic, as in a sidecar.
					written := 0
					rows, entries := env.rows, env.entries
					env.inject(func(write int) fault {
						if _, started := env.rows["a||metadata"]; !started || write < 0 {
							return none
						}
						written++
						switch written {
						case first:
							rows, entries = maps.Clone(env.rows), maps.Clone(env.entries)
						case first + lost:
							env.rows, env.entries = rows, entries
							return refused
						}
						return none
					})
					require.NoError(t, env.create("parent", "a"))
					time.Sleep(time.Second)
					env.noSlot.Store(false)
					time.Sleep(20 * time.Minute)
					_ = env.raise("child", "go", 10) // The failover may lose this event, or the child, so the caller repeats it.
					time.Sleep(20 * time.Minute)
					require.NoError(t, env.raise("child", "go", 10))
					assert.Equal(t, "COMPLETED", env.status("a", 20*time.Minute))
				})
			})
		}
	}
}

func TestARestoreOfTheSchedulerRetriesOnlyWhatHasFailed(t *testing.T) {
	withSDK(t, goSDK, timers, func(t *testing.T, env *environment) {
		env.noIndex.Store(true)
		const n = 5
		for i := range n {
			require.NoError(t, env.create("sleep", strconv.Itoa(i)))
			require.NoError(t, env.raise(strconv.Itoa(i), "go", 1))
		}
		time.Sleep(time.Minute)
		env.dropAllJobs()
		controller := env.engine().Recovery()
		query := &record.Query{Limit: 2}

		env.storeFull.Store(true)
		limited, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(t, controller.Restore(limited, query), context.DeadlineExceeded, "it must not report success before the instances are done")
		assert.Len(t, env.engine().Retrying(time.Now()), n, "an instance that fails holds up no other page")
		assert.Contains(t, env.log.String(), "cannot go on")

		env.storeFull.Store(false)
		require.NoError(t, controller.Restore(t.Context(), query))
		assert.Empty(t, env.engine().Retrying(time.Now()))
		for i := range n {
			assert.Contains(t, env.jobNames(), strconv.Itoa(i)+" timer")
		}
	})
}

func TestAStartSucceedsAlthoughItsInstanceIsGoneBeforeTheFirstTurn(t *testing.T) {
	withSDK(t, goSDK, family, func(t *testing.T, env *environment) {
		env.respond = func(context.Context, *protos.WorkflowResponse) error {
			time.Sleep(time.Second)
			env.dropInstance("a")
			return nil
		}
		require.NoError(t, env.create("await", "a"))
		assert.False(t, env.exists("a"))
	})
}

func TestAnUnawaitedChildRunsOnceWhateverItsRetention(t *testing.T) {
	workflows := map[string]task.Workflow{
		"child": func(c *task.WorkflowContext) (any, error) { return sum(echo(c, 5)) },
		"parent": func(c *task.WorkflowContext) (any, error) {
			c.CallChildWorkflow("child", task.WithChildWorkflowInstanceID("child"))
			// This one cannot start, so the parent stays marked as working.
			c.CallChildWorkflow("child", task.WithChildWorkflowAppID("absent"))
			return nil, nil
		},
	}
	withBothStores(t, workflows, func(t *testing.T, env *environment) {
		env.retention = keepFor(time.Second)
		require.NoError(t, env.create("parent", "a"))
		time.Sleep(time.Minute)
		env.restart()
		time.Sleep(time.Minute)
		assert.Equal(t, 1, env.runs("5"))
	})
}

func TestAStaleRecoveryReminderStartsNoPurgedChild(t *testing.T) {
	workflows := map[string]task.Workflow{
		"child": func(c *task.WorkflowContext) (any, error) { return sum(echo(c, 5)) },
		"parent": func(c *task.WorkflowContext) (any, error) {
			c.CallChildWorkflow("child", task.WithChildWorkflowInstanceID("child"))
			return nil, nil
		},
	}
	withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
		env.noIndex.Store(true)
		env.keepsJobs.Store(true)
		require.NoError(t, env.create("parent", "a"))
		time.Sleep(time.Second)
		env.dropInstance("child")
		time.Sleep(time.Minute)
		assert.Equal(t, 1, env.runs("5"))
	})
}
