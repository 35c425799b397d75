package engine_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAnInstanceWithQueuedActivitiesLeavesTheMemory(t *testing.T) {
	workflows := map[string]task.Workflow{"pair": func(c *task.WorkflowContext) (any, error) { return sum(echo(c, 1), echo(c, 2)) }}
	for name, meanwhile := range map[string]func(env *environment){
		"nothing happens":   func(*environment) {},
		"an event loads it": func(env *environment) { require.NoError(env.t, env.raise("a", "other", nil)) },
		"the sidecar dies":  func(env *environment) { env.restart() },
		"the sidecar dies after an event": func(env *environment) {
			require.NoError(env.t, env.raise("a", "other", nil))
			env.restart()
		},
		"the activities are lost": func(env *environment) { env.current.Load().runner.CancelAll() },
	} {
		t.Run(name, func(t *testing.T) {
			withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
				env.noSlot.Store(true)
				require.NoError(t, env.create("pair", "a"))
				time.Sleep(5 * time.Second)
				assert.Zero(t, env.engine().Count(workflowType))

				meanwhile(env)
				time.Sleep(3 * time.Minute) // A takeover has two passes.
				reads := env.reads.Load()
				time.Sleep(5 * time.Minute)
				assert.Zero(t, env.engine().Count(workflowType))
				assert.Equal(t, reads, env.reads.Load(), "waiting reads nothing")

				env.noSlot.Store(false)
				assert.Equal(t, "3", env.output("a"))
				assert.Equal(t, map[string]int{"1": 1, "2": 1}, env.ran)
				time.Sleep(time.Minute)
				assert.Empty(t, env.reminders())
			})
		})
	}
}

func TestQueuedActivitiesOutlastACompletionButNoFailure(t *testing.T) {
	for _, end := range []string{"completes", "fails", "continues"} {
		workflows := map[string]task.Workflow{"leave": func(c *task.WorkflowContext) (any, error) {
			var input any
			if err := c.GetInput(&input); err != nil || input == "again" {
				return nil, err
			}
			echo(c, 1)
			err := c.CreateTimer(time.Minute).Await(nil)
			echo(c, 2)
			switch end {
			case "fails":
				err = errors.New("as planned")
			case "continues":
				c.ContinueAsNew("again")
			}
			return nil, err
		}}
		for _, moves := range []bool{false, true} {
			t.Run(fmt.Sprint(end, ", moves: ", moves), func(t *testing.T) {
				withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
					env.noSlot.Store(true)
					require.NoError(t, env.create("leave", "a"))
					require.NotContains(t, env.status("a", time.Minute+50*time.Millisecond), "RUNNING")
					if moves {
						env.restart()
					}
					time.Sleep(3 * time.Minute)
					assert.Zero(t, env.engine().Count(workflowType))
					env.noSlot.Store(false)
					time.Sleep(20 * time.Minute)
					switch {
					case end == "completes":
						assert.Equal(t, map[string]int{"1": 1, "2": 1}, env.runsByInput())
					case end == "continues" && !moves: // No history has them, so only their sidecar knows them.
						assert.Equal(t, map[string]int{"1": 1}, env.runsByInput())
					default:
						assert.Empty(t, env.runsByInput())
					}
					assert.Empty(t, env.reminders())
				})
			})
		}
	}
}
