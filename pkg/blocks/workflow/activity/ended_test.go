package activity_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// endExecution ends the execution "e", and returns the count of its dropped activities.
func endExecution(r *activity.Runner, failed bool) *atomic.Int64 {
	dropped := new(atomic.Int64)
	r.End("x::1", activity.Ending{
		Includes: func(execution string) bool { return execution == "e" }, Failed: failed,
		Dropped: func(ids []int32) { dropped.Add(int64(len(ids))) },
	})
	return dropped
}

func TestOnlyAFailureDropsQueuedActivities(t *testing.T) {
	for name, tc := range map[string]struct {
		replica, app   string
		hashed, perKey bool
		tasks          int32
	}{
		"in the queue":              {replica: "b", tasks: 5},
		"of another app":            {replica: "b", app: "other", tasks: 5},
		"hashed to the owner":       {replica: "a", hashed: true, tasks: 5},
		"hashed to another replica": {replica: "b", hashed: true, tasks: 5},
		"at the limit of their key": {replica: "b", perKey: true, tasks: 5},
		"beyond the window":         {replica: "a", tasks: 1010},
	} {
		for _, failed := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", failed: ", failed), func(t *testing.T) {
				withCluster(t, func(t *testing.T, c *cluster) {
					owner := c.runners["a"]
					c.limitTo(tc.replica)
					c.change(func() { c.hashed = tc.hashed })
					if tc.perKey {
						c.change(func() { c.limit, c.perKey = 0, resource.KeyLimit{MaxConcurrent: 1} })
					}
					for id := range tc.tasks {
						next := task("e", id, false)
						next.Event.Router = &protos.TaskRouter{TargetAppID: &tc.app}
						owner.Start(next)
					}
					first := c.running(t)
					owner.Start(task("next", 0, false))
					dropped := endExecution(owner, failed)
					time.Sleep(time.Second)
					wantDropped := 0
					if failed {
						wantDropped = int(tc.tasks) - 1
					}
					assert.EqualValues(t, wantDropped, dropped.Load())
					assert.Equal(t, int(tc.tasks)-wantDropped+1, c.finish(t, first)[tc.replica], "with that of the next execution")
					assert.Zero(t, c.waiting())
					c.assertIdle(t)
				})
			})
		}
	}
}

func TestOnlyAFailureDropsActivitiesThatNoLimitHoldsBack(t *testing.T) {
	for failed, attempts := range map[bool]int{false: 2, true: 0} {
		withCluster(t, func(t *testing.T, c *cluster) {
			owner := c.runners["a"]
			c.set("b", nil)
			owner.Start(task("e", 0, false))
			first := c.running(t)
			c.change(func() { c.placed, c.hosts = "", nil })
			owner.Start(task("e", 1, false))
			dropped := endExecution(owner, failed)
			first["b"].end <- workers.ErrWorkerGone
			require.Zero(t, c.waiting())
			c.set("b", nil)
			assert.Equal(t, attempts, c.waiting())
			assert.EqualValues(t, 2-attempts, dropped.Load())
		})
	}
}

func TestOnlyContinueAsNewLimitsTheBacklogThatIsLeft(t *testing.T) {
	for _, continued := range []bool{false, true} {
		withCluster(t, func(t *testing.T, c *cluster) {
			const tasks = 10_001
			owner := c.runners["a"]
			c.limitTo("a")
			for id := range int32(tasks) {
				owner.Start(task("e", id, false))
			}
			require.Len(t, c.running(t), 1)
			var dropped atomic.Int64
			owner.End("x::1", activity.Ending{
				Includes: func(string) bool { return true }, Continued: continued,
				Dropped: func(ids []int32) { dropped.Add(int64(len(ids))) },
			})
			time.Sleep(time.Millisecond)
			assert.Equal(t, continued, dropped.Load() > 0)
		})
	}
}

func TestASettledActivityDoesNotBegin(t *testing.T) {
	for _, hashed := range []bool{false, true} {
		withCluster(t, func(t *testing.T, c *cluster) {
			owner := c.runners["a"]
			c.limitTo("b")
			c.change(func() { c.hashed = hashed })
			owner.Start(task("e", 0, false))
			first := c.running(t)
			waiting := task("e", 1, false)
			owner.Start(waiting)
			require.Empty(t, c.running(t))
			owner.Settled("x::1", "e", waiting.Generation, 1)
			require.Empty(t, c.running(t))
			assert.Equal(t, 1, c.finish(t, first)["b"], "hashed: %t", hashed)
		})
	}
}

func TestTheNextOwnerCancelsWhatWaitedAtAReplica(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.limitTo("b")
		c.change(func() { c.hashed = true })
		c.runners["a"].Start(task("e", 0, false))
		first := c.running(t)
		c.runners["a"].Start(task("e", 1, false))
		require.Empty(t, c.running(t))
		c.runners["a"].Moved(func(string) bool { return true })
		c.runners["c"].Start(task("e", 1, true))
		require.Empty(t, c.running(t))
		c.runners["c"].Cancel("x::1")
		require.Empty(t, c.running(t))
		assert.Equal(t, 1, c.finish(t, first)["b"])
	})
}
