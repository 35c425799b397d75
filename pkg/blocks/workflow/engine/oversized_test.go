package engine_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
)

func TestAnOversizedInstanceStartsNoFurtherActivities(t *testing.T) {
	const count = 20
	withSDK(t, goSDK, map[string]task.Workflow{"fan": func(c *task.WorkflowContext) (any, error) {
		var all []task.Task
		for range count {
			all = append(all, c.CallActivity("echo", task.WithActivityInput(1)))
		}
		for _, one := range all {
			_ = one.Await(nil)
		}
		return len(all), nil
	}}, func(t *testing.T, env *environment) {
		env.noSlot.Store(true)
		var limitRaised atomic.Bool
		env.respond = func(context.Context, *protos.WorkflowResponse) error {
			if env.turns.Load() > 1 && !limitRaised.Load() {
				return &workers.TooLargeError{What: "the history", Size: 2 * maxPayload, Limit: maxPayload}
			}
			return nil
		}
		runs := func() int {
			env.mu.Lock()
			defer env.mu.Unlock()
			return env.ran["1"]
		}
		require.NoError(t, env.create("fan", "a"))
		require.Equal(t, "RUNNING", env.status("a", time.Minute))
		require.NoError(t, env.raise("a", "go", 2))
		require.Equal(t, "STALLED", env.status("a", time.Minute))
		env.noSlot.Store(false)
		require.Equal(t, "STALLED", env.status("a", time.Hour))
		require.Zero(t, runs())
		env.restart()
		require.Equal(t, "STALLED", env.status("a", time.Hour))
		require.Zero(t, runs())

		limitRaised.Store(true)
		require.Equal(t, "COMPLETED", env.status("a", time.Hour))
		require.Equal(t, count, runs())
	})
}
