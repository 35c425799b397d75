package engine_test

import (
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// overSet returns the workflow "w", which twice fans out in some order and waits for an event. It returns the results by input.
func overSet(order ...string) map[string]task.Workflow {
	return map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		var results []string
		for range 2 {
			calls := make(map[string]task.Task)
			for _, item := range order {
				calls[item] = c.CallActivity("quote", task.WithActivityInput(item))
			}
			if err := c.WaitForSingleEvent("go", -1).Await(nil); err != nil {
				return nil, err
			}
			for _, item := range []string{"a", "b", "c"} {
				var result string
				if err := calls[item].Await(&result); err != nil {
					return nil, err
				}
				results = append(results, result)
			}
		}
		return strings.Join(results, ""), nil
	}}
}

func TestAReorderedFanOutGetsItsOwnResults(t *testing.T) {
	for name, isQueued := range map[string]bool{"finished": false, "queued": true} {
		t.Run(name, func(t *testing.T) {
			withEachSDK(t, overSet("a", "b", "c"), func(t *testing.T, env *environment) {
				env.stalls.Store(true)
				env.noSlot.Store(isQueued)
				require.NoError(t, env.create("w", "i"))
				for _, order := range [][]string{{"b", "c", "a"}, {"c", "b", "a"}} {
					require.Equal(t, "RUNNING", env.status("i", time.Minute))
					env.deploy(overSet(order...))
					require.NoError(t, env.raise("i", "go", `"1"`))
					env.noSlot.Store(false)
				}
				require.Equal(t, "COMPLETED", env.status("i", time.Minute))
				assert.Equal(t, `"abcabc"`, env.output("i"))
				assert.Equal(t, map[string]int{`"a"`: 2, `"b"`: 2, `"c"`: 2}, env.runsByInput())
			})
		})
	}
}

func TestAFanOutWithOtherItemsStalls(t *testing.T) {
	withSDK(t, goSDK, overSet("a", "b", "c", "d"), func(t *testing.T, env *environment) {
		env.stalls.Store(true)
		require.NoError(t, env.create("w", "i"))
		time.Sleep(time.Minute)
		env.deploy(overSet("b", "c", "a", "e"))
		require.NoError(t, env.raise("i", "go", `"1"`))
		assert.Equal(t, "STALLED", env.status("i", time.Minute))
	})
}
