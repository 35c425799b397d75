package engine_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestARerunFromFailureRepeatsOnlyWhatHasFailed(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		// Each place fails until its number of fixes is reached: the first turn, a child, and the last turn.
		var fixes atomic.Int32
		env.deploy(map[string]task.Workflow{
			"slow": func(c *task.WorkflowContext) (any, error) { return sum(c.CreateTimer(time.Minute), echo(c, 10)) },
			"pay": func(*task.WorkflowContext) (any, error) {
				if fixes.Load() < 2 {
					return nil, errors.New("the bank is down")
				}
				return 100, nil
			},
			"w": func(c *task.WorkflowContext) (any, error) {
				if fixes.Load() < 1 {
					return nil, errors.New("an early bug")
				}
				n, err := sum(c.CallChildWorkflow("slow"), c.CallChildWorkflow("pay"), c.WaitForSingleEvent("go", -1))
				if err != nil {
					return nil, err
				}
				if n, err = sum(echo(c, n)); fixes.Load() < 3 {
					return nil, errors.New("a late bug")
				}
				return n, err
			},
		})
		id := "a"
		require.NoError(t, env.create("w", id))
		for fix := range 3 {
			require.Equal(t, "FAILED", env.status(id, time.Hour))
			fixes.Add(1)
			next, existed, err := env.engine().RerunFromFailure(t.Context(), id, "", false)
			require.NoError(t, err)
			assert.False(t, existed)
			again, existed, err := env.engine().RerunFromFailure(t.Context(), id, "", false)
			require.NoError(t, err)
			assert.Equal(t, []any{next, true}, []any{again, existed})
			_, _, err = env.engine().RerunFromFailure(t.Context(), id, next, false)
			assert.Equal(t, codes.AlreadyExists, status.Code(err))
			id = next
			if fix == 0 {
				time.Sleep(time.Second)
				require.NoError(t, env.raise(id, "go", 1))
			}
		}
		assert.Equal(t, "111", env.output(id))
		assert.Equal(t, "COMPLETED", env.status(id, time.Hour))
		assert.Equal(t, []int{1, 1}, []int{env.ran["10"], env.ran["111"]})
		_, _, err := env.engine().RerunFromFailure(t.Context(), id, "", false)
		assert.Equal(t, codes.FailedPrecondition, status.Code(err))
		_, _, err = env.engine().RerunFromFailure(t.Context(), "nobody", "", false)
		assert.Equal(t, codes.NotFound, status.Code(err))
	})
}
