package engine_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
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

// failOnce returns when the instance "i" has failed in "charge", and the outage is over.
func (env *environment) failOnce(t *testing.T) {
	env.outage.begin(1, "fail")
	require.NoError(t, env.create("w", "i"))
	require.Equal(t, "FAILED", env.status("i", time.Minute))
	env.outage.end()
}

// checkRerunIsRemembered purges the rerun of "i", and expects that nothing continues "i" again.
func (env *environment) checkRerunIsRemembered(t *testing.T, id string) {
	require.Equal(t, "COMPLETED", env.status(id, 5*time.Minute))
	env.inject(nil)
	_, err := env.engine().Purge(t.Context(), id, engine.PurgeOptions{})
	require.NoError(t, err)
	env.restart()
	charges := env.runsOf("charge")
	again, existed, err := env.engine().RerunFromFailure(t.Context(), "i", "", true)
	require.NoError(t, err)
	assert.Equal(t, []any{id, true}, []any{again, existed})
	_, _, err = env.engine().RerunFromFailure(t.Context(), "i", "another", false)
	assert.ErrorContains(t, err, "already rerun as "+id)
	_, err = env.tryRetry("i")
	assert.ErrorContains(t, err, id)
	assert.Equal(t, "FAILED", env.status("i", time.Minute))
	assert.Equal(t, charges, env.runsOf("charge"))
}

func TestAnOriginalRemembersItsRerunAfterEveryFault(t *testing.T) {
	atEveryWrite(t, 4, []fault{refused, responseLost, killedBefore, killedAfter}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, sdks["Go"], following("a charge"), func(t *testing.T, env *environment) {
			env.failOnce(t)
			arm(env)
			var id string
			insist(t, func() (err error) {
				id, _, err = env.engine().RerunFromFailure(t.Context(), "i", "", false)
				return err
			})
			env.checkRerunIsRemembered(t, id)
		})
	})
}

func TestARetryAndARerunAtOnceChargeOnce(t *testing.T) {
	for range 20 {
		withSDK(t, sdks["Go"], following("a charge"), func(t *testing.T, env *environment) {
			env.failOnce(t)
			var both sync.WaitGroup
			both.Go(func() { env.tryRetry("i") })
			both.Go(func() { env.engine().RerunFromFailure(t.Context(), "i", "", false) })
			both.Wait()
			time.Sleep(time.Minute)
			assert.Equal(t, 2, env.runsOf("charge"), "one failure and one success")
		})
	}
}

func TestAnOriginalRemembersEachKindOfRerun(t *testing.T) {
	for name, rerun := range map[string]func(*testing.T, *environment) (string, error){
		"from an event": func(t *testing.T, env *environment) (string, error) {
			return env.engine().Rerun(t.Context(), &protos.RerunWorkflowFromEventRequest{SourceInstanceID: "i", EventID: 1})
		},
		"with a chosen ID": func(t *testing.T, env *environment) (string, error) {
			require.NoError(t, env.create("w", "unrelated"))
			_, _, err := env.engine().RerunFromFailure(t.Context(), "i", "unrelated", false)
			require.Equal(t, codes.AlreadyExists, status.Code(err))
			_, _, err = env.engine().RerunFromFailure(t.Context(), "i", "mine", false)
			return "mine", err
		},
		"of an older sidecar": func(t *testing.T, env *environment) (string, error) {
			id, _, err := env.engine().RerunFromFailure(t.Context(), "i", "", false)
			require.NoError(t, err)
			time.Sleep(time.Minute)
			older := record.New(env.current.Load(), workflowType, record.Options{})
			rec, err := older.Load(t.Context(), "i")
			require.NoError(t, err)
			require.NoError(t, older.Commit(t.Context(), rec, record.Change{Rerun: new(record.Rerun)}))
			_, existed, err := env.engine().RerunFromFailure(t.Context(), "i", "", false)
			assert.True(t, existed)
			return id, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSDK(t, sdks["Go"], following("a charge"), func(t *testing.T, env *environment) {
				env.failOnce(t)
				id, err := rerun(t, env)
				require.NoError(t, err)
				env.checkRerunIsRemembered(t, id)

				env.failOnce(t)
				_, existed, err := env.engine().RerunFromFailure(t.Context(), "i", "", false)
				require.NoError(t, err)
				assert.False(t, existed, "a new instance with the ID has no rerun")
			})
		})
	}
}
