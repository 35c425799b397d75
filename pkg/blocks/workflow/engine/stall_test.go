package engine_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
)

// withOpenSteps calls "charge", and a minute later "ship". After another minute it throws bug, unless that is nil.
func withOpenSteps(bug error) map[string]task.Workflow {
	return map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		charge := c.CallActivity("charge", task.WithActivityInput("charge"))
		c.CreateTimer(90 * time.Minute) // Its alarm comes after the end of the pause.
		_ = c.CreateTimer(time.Minute).Await(nil)
		ship := c.CallActivity("ship", task.WithActivityInput("ship"))
		_ = c.CreateTimer(time.Minute).Await(nil)
		if bug != nil {
			return nil, bug
		}
		return nil, errors.Join(charge.Await(nil), ship.Await(nil))
	}}
}

func TestAStalledInstanceStartsNoActivity(t *testing.T) {
	for _, c := range []struct{ moves, givesUp bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			withSDK(t, goSDK, withOpenSteps(errors.New("a bug")), func(t *testing.T, env *environment) {
				runs := func() []int { return []int{env.runsOf("charge"), env.runsOf("ship")} }
				env.outage.begin(3, "stall")
				require.NoError(t, env.create("w", "i"))
				time.Sleep(time.Second)
				env.noSlot.Store(true)
				require.Equal(t, "STALLED", env.status("i", 3*time.Minute))
				env.outage.end()
				env.noSlot.Store(false)
				if c.moves {
					env.restart()
				}
				require.Equal(t, "STALLED", env.status("i", 2*time.Hour))
				require.Equal(t, []int{1, 0}, runs())
				assert.Zero(t, env.engine().Count(workflowType))
				rec, err := env.engine().Load(t.Context(), "i")
				require.NoError(t, err)
				attempts, err := failures.Decode(rec.Attempts)
				require.NoError(t, err)
				assert.True(t, attempts[0].Paused())

				if c.givesUp {
					_, err := env.engine().GiveUp(t.Context(), "i")
					require.NoError(t, err)
					assert.Equal(t, "FAILED", env.status("i", time.Minute))
					assert.Equal(t, []int{1, 0}, runs())
				} else {
					env.deploy(withOpenSteps(nil))
					assert.Equal(t, "COMPLETED", env.status("i", time.Minute))
					assert.Equal(t, []int{2, 1}, runs())
				}
				assert.Empty(t, env.reminders())
			})
		})
	}
}
