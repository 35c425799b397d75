package engine_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
)

func (env *environment) startOnce(name, id string) error {
	_, err := env.engine().DeliverStart(env.t.Context(), &protos.CreateInstanceRequest{Name: name, InstanceId: id}, "")
	return err
}

// raiseOnce raises "go" with a number, which is also the key.
func (env *environment) raiseOnce(id string, n int) error {
	_, err := env.engine().DeliverEvent(env.t.Context(), &protos.RaiseEventRequest{InstanceId: id, Name: "go", Input: text(strconv.Itoa(n))}, strconv.Itoa(n))
	return err
}

// adding adds up its events until it gets a 0, and continues as new after each.
var adding = map[string]task.Workflow{"await": await, "add": func(c *task.WorkflowContext) (any, error) {
	var total, n int
	if err := c.GetInput(&total); err != nil {
		return nil, err
	}
	if err := c.WaitForSingleEvent("go", -1).Await(&n); err != nil || n == 0 {
		return total, err
	}
	c.ContinueAsNew(total+n, task.WithKeepUnprocessedEvents())
	return total, nil
}}

func TestRepeatedDeliveriesSurviveAFaultAtEveryWrite(t *testing.T) {
	atEveryWrite(t, 3, []fault{refused, responseLost, killedBefore, killedAfter}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, adding, func(t *testing.T, env *environment) {
			arm(env)
			for _, n := range []int{1, 1, 10, 1, 100, 10, 0, 100} {
				insist(t, func() error { return env.startOnce("add", "a") })
				insist(t, func() error { return env.raiseOnce("a", n) })
			}
			assert.Equal(t, "111", env.output("a"))
		})
	})
}

func TestARepetitionWaitsForTheCommitOfItsOriginal(t *testing.T) {
	withEachSDK(t, adding, func(t *testing.T, env *environment) {
		env.respond = func(context.Context, *protos.WorkflowResponse) error {
			time.Sleep(time.Second)
			return nil
		}
		together := func(deliver func() error, stored func()) {
			var all sync.WaitGroup
			for range 3 {
				all.Go(func() {
					assert.NoError(t, deliver())
					stored()
				})
			}
			all.Wait()
		}
		inbox := func(want int) func() {
			return func() {
				if rec, err := env.engine().Load(t.Context(), "a"); assert.NoError(t, err) {
					assert.Len(t, rec.Inbox, want)
				}
			}
		}
		together(func() error { return env.startOnce("add", "a") }, inbox(1))
		together(func() error { return env.raiseOnce("a", 7) }, inbox(2))
		env.restart()
		require.NoError(t, env.raiseOnce("a", 7))
		require.NoError(t, env.raiseOnce("a", 0))
		assert.Equal(t, "7", env.output("a"))
	})
}

func TestContinueAsNewKeepsTheLastThousandKeys(t *testing.T) {
	withSDK(t, goSDK, adding, func(t *testing.T, env *environment) {
		require.NoError(t, env.startOnce("add", "a"))
		for n := 1; n <= 1001; n++ {
			require.NoError(t, env.raiseOnce("a", n))
		}
		env.restart()
		for _, n := range []int{1001, 2, 1, 0} {
			require.NoError(t, env.raiseOnce("a", n))
		}
		assert.Equal(t, fmt.Sprint(1001*1002/2+1), env.output("a"), "only the oldest is taken again")
	})
}

func TestADeliveryTellsInstancesWithTheSameIDApart(t *testing.T) {
	withSDK(t, goSDK, adding, func(t *testing.T, env *environment) {
		assert.Equal(t, codes.NotFound, status.Code(env.raiseOnce("a", 5)))
		require.NoError(t, env.create("await", "a"))
		require.NoError(t, env.startOnce("await", "a"))
		assert.Equal(t, codes.AlreadyExists, status.Code(env.startOnce("add", "a")))
		require.NoError(t, env.raiseOnce("a", 5))
		assert.Equal(t, "5", env.output("a"))

		time.Sleep(duplicateWindow)
		require.NoError(t, env.create("await", "a"))
		require.NoError(t, env.raiseOnce("a", 5))
		require.NoError(t, env.raiseOnce("a", 6))
		assert.Equal(t, "6", env.output("a"))
	})
}

func TestAShortRetentionKeepsWhatADeliveryHasReached(t *testing.T) {
	withEachSDK(t, adding, func(t *testing.T, env *environment) {
		env.retention = func(protos.OrchestrationStatus) (time.Duration, bool) { return 0, true }
		require.NoError(t, env.startOnce("await", "started"))
		require.NoError(t, env.raise("started", "go", 1))
		require.NoError(t, env.create("await", "raised"))
		require.NoError(t, env.raiseOnce("raised", 1))
		time.Sleep(9 * time.Minute)
		require.NoError(t, env.startOnce("await", "started"))
		assert.Equal(t, "COMPLETED", env.status("started", 0))
		require.NoError(t, env.raiseOnce("raised", 1))
		time.Sleep(2 * time.Minute)
		for _, id := range []string{"started", "raised"} {
			assert.Equal(t, codes.NotFound, status.Code(env.raiseOnce(id, 1)))
		}
	})
}

func (env *environment) awaitRedeliveries() time.Duration {
	return max(time.Until(time.Unix(0, env.redeliveries.Load())), 0)
}

func TestRetentionWaitsForTheDeliveriesThatAnOutageHasHeldUp(t *testing.T) {
	withEachSDK(t, adding, func(t *testing.T, env *environment) {
		env.retention = func(protos.OrchestrationStatus) (time.Duration, bool) { return time.Minute, true }
		env.redeliveries.Store(time.Now().Add(time.Hour).UnixNano())
		require.NoError(t, env.create("await", "plain"))
		for _, id := range []string{"started", "purged"} {
			require.NoError(t, env.startOnce("await", id))
		}
		for _, id := range []string{"plain", "started", "purged"} {
			require.NoError(t, env.raise(id, "go", 1))
		}
		time.Sleep(30 * time.Minute)
		env.restart()
		assert.Equal(t, codes.NotFound, status.Code(env.raise("plain", "go", 1)), "no delivery has reached it")
		_, err := env.engine().Purge(t.Context(), "purged", engine.PurgeOptions{})
		require.NoError(t, err, "an operator need not wait")

		time.Sleep(29 * time.Minute)
		require.NoError(t, env.startOnce("await", "started"))
		assert.Equal(t, "COMPLETED", env.status("started", 0))
		time.Sleep(2 * time.Minute)
		assert.Equal(t, codes.NotFound, status.Code(env.raise("started", "go", 1)))
		assert.Empty(t, env.reminders())
	})
}

func TestAStartIsRecognizedAfterContinueAsNew(t *testing.T) {
	for name, tt := range map[string]struct{ before, after time.Duration }{
		"in the first turn, and ended": {0, 0},
		"later, and ended":             {time.Second, 0},
		"still running":                {0, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			workflows := map[string]task.Workflow{"twice": func(c *task.WorkflowContext) (any, error) {
				var continued bool
				err := c.GetInput(&continued)
				pause := tt.after
				if !continued {
					pause = tt.before
				}
				if pause > 0 {
					err = c.CreateTimer(pause).Await(nil)
				}
				if !continued {
					c.ContinueAsNew(true)
				}
				return nil, err
			}}
			withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
				began := time.Now()
				env.losesNextResponse.Store(true)
				require.NoError(t, env.create("twice", "a"))
				env.output("a")
				assert.Less(t, env.get("a").GetCreatedTimestamp().AsTime().Sub(began), time.Minute, "the repetition has started it again")
			})
		})
	}
}
