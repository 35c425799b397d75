package activity_test

import (
	"context"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// change alters the cluster while its runners work.
func (c *cluster) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// limitTo leaves some replicas in the cluster, with one slot for each name. Placement gives all activities to the first.
func (c *cluster) limitTo(names ...string) {
	c.change(func() { c.limit, c.hosts, c.placed = 1, names, names[0] })
}

// running takes the attempts that have begun after a few seconds, by their replica. No replica may have two.
func (c *cluster) running(t *testing.T) map[string]attempt {
	time.Sleep(time.Second)
	synctest.Wait()
	all := make(map[string]attempt)
	for len(c.started) > 0 {
		a := <-c.started
		require.NotContains(t, all, a.replica)
		all[a.replica] = a
	}
	return all
}

// finish ends all attempts as they begin, and returns how many each replica has had.
func (c *cluster) finish(t *testing.T, begun map[string]attempt) map[string]int {
	counts := make(map[string]int)
	for ; len(begun) > 0; begun = c.running(t) {
		for replica, a := range begun {
			counts[replica]++
			a.end <- nil
		}
	}
	return counts
}

func startInstances(r *activity.Runner, from, to int, change func(*activity.Task)) {
	for i := from; i < to; i++ {
		next := task("e", 0, false)
		next.InstanceID = strconv.Itoa(i)
		if change != nil {
			change(&next)
		}
		r.Start(next)
	}
}

func TestNewReplicasTakeQueuedActivities(t *testing.T) {
	for _, target := range []string{"shop", "other"} {
		t.Run(target, func(t *testing.T) {
			withCluster(t, func(t *testing.T, c *cluster) {
				owner := c.runners["a"]
				c.limitTo("b")
				startInstances(owner, 0, 30, func(t *activity.Task) { t.Event.Router = &protos.TaskRouter{TargetAppID: &target} })
				first := c.running(t)
				require.Len(t, first, 1)
				queued, running := owner.Load()
				if target == "shop" {
					assert.Equal(t, []int{29, 0}, []int{queued, running})
					assert.Empty(t, owner.Backlog())
				} else {
					assert.Equal(t, []int{0, 1}, []int{queued, running})
					assert.Equal(t, map[string]int{"other": 29}, owner.Backlog())
				}
				queued, running = c.runners["b"].Load()
				assert.Equal(t, []int{0, 1}, []int{queued, running})

				c.limitTo("b", "a", "c")
				all := c.running(t)
				all["b"] = first["b"]
				assert.Equal(t, map[string]int{"a": 10, "b": 10, "c": 10}, c.finish(t, all))
				assert.Len(t, c.results, 30)

				// Nothing is left: no reserved slot, no work, and no call.
				calls := c.calls.Load()
				for name, r := range c.runners {
					queued, running = r.Load()
					assert.Zero(t, queued+running)
					ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
					_, err := replica{c, name}.reserve(ctx, "pay")
					cancel()
					require.NoError(t, err)
				}
				assert.Zero(t, c.waiting())
				assert.Equal(t, calls, c.calls.Load())
			})
		})
	}
}

func TestQueuedActivitiesFailIfTheAppThatWakesDeniesThem(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		owner := c.runners["a"]
		startInstances(owner, 0, 3, nil)
		require.Zero(t, c.waiting())
		require.True(t, owner.OnlyQueued("0"))

		c.change(func() { c.denying = "b" })
		c.limitTo("b")
		require.Zero(t, c.waiting())
		require.Len(t, c.results, 3)
		assert.Contains(t, <-c.results, host.ErrDenied.Error())
	})
}

func TestQueuedActivitiesCostNoGoroutineAndNoCall(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		owner := c.runners["a"]
		before := runtime.NumGoroutine()
		startInstances(owner, 0, 500, nil)
		assert.Zero(t, c.waiting())
		assert.Less(t, runtime.NumGoroutine()-before, 50, "without a replica")

		c.limitTo("b", "c")
		startInstances(owner, 500, 1000, nil)
		require.Len(t, c.running(t), 2)
		calls := c.calls.Load()
		assert.Zero(t, c.waiting())
		assert.Equal(t, calls, c.calls.Load())
		assert.Less(t, runtime.NumGoroutine()-before, 50)
		assert.True(t, owner.OnlyQueued("999"))
		assert.Equal(t, []activity.Status{{AppID: "shop", Queued: true, Since: owner.Unfinished("999")[0].Since}}, owner.Unfinished("999"))
	})
}

func TestQueueKeepsItsOrderAndDropsWhatIsNotWanted(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		owner := c.runners["a"]
		c.limitTo("b")
		startInstances(owner, 0, 1, nil)
		first := c.running(t)
		assert.False(t, owner.OnlyQueued("0"))
		startInstances(owner, 1, 2, nil)
		require.Empty(t, c.running(t))
		startInstances(owner, 2, 8, nil)

		startInstances(owner, 8, 9, func(t *activity.Task) { t.Event.GetTaskScheduled().Name = "ship" })
		c.finish(t, c.running(t)) // a name at its limit holds up no other

		owner.Cancel("2")
		owner.Moved(func(id string) bool { return id == "4" })
		owner.Settled("6", "e", 1, 0)
		c.finish(t, first)
		require.Len(t, c.results, 6)
		for _, id := range []string{"8", "0", "1", "3", "5", "7"} {
			assert.Equal(t, "shop "+id+" e: from b", <-c.results)
		}
	})
}

func TestQueueKnowsWhenItLastMoved(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		owner := c.runners["a"]
		c.limitTo("b")
		startInstances(owner, 0, 4, nil)
		first := c.running(t)
		require.Zero(t, c.waiting())
		assert.Equal(t, 3, owner.Queues()[0].Count)
		assert.Greater(t, time.Since(owner.Queues()[0].Since), time.Minute)
		first["b"].end <- nil
		c.running(t)
		assert.Equal(t, time.Second, time.Since(owner.Queues()[0].Since))
	})
}

func TestOwnerWithoutItsLeaseSendsNothing(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.limitTo("b")
		startInstances(c.runners["a"], 0, 3, nil)
		first := c.running(t)
		c.disowned.Store(true)
		first["b"].end <- nil
		assert.Zero(t, c.waiting())
		c.disowned.Store(false)
		assert.Equal(t, 1, c.waiting())
	})
}

func TestActivityOnASilentReplicaDoesNotRunTwice(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.limitTo("b")
		startInstances(c.runners["a"], 0, 1, nil)
		require.Len(t, c.running(t), 1)
		c.runners["a"].Close()

		c.limitTo("c", "b")
		c.change(func() { c.silent = "b" })
		startInstances(c.runners["c"], 0, 1, func(t *activity.Task) { t.Recovered = true })
		time.Sleep(20 * time.Second)
		assert.Empty(t, c.running(t))
		require.ErrorContains(t, c.runners["c"].Unfinished("0")[0].Err, "does not respond")
		assert.Equal(t, 1, c.waiting(), "but it does not wait for ever")
	})
}

func TestFailedActivityGoesToAnotherReplica(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.limitTo("b", "c")
		startInstances(c.runners["a"], 0, 5, nil)
		first := c.running(t)
		c.limitTo("c")
		time.Sleep(time.Second)
		first["b"].end <- workers.ErrWorkerGone
		delete(first, "b")
		assert.Equal(t, map[string]int{"c": 5}, c.finish(t, first))
	})
}

func TestHashedActivitiesWaitForTheirReplica(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.change(func() { c.hashed = true })
		startInstances(c.runners["a"], 0, 3, nil)
		assert.Zero(t, c.waiting())
		require.ErrorIs(t, c.runners["a"].Unfinished("0")[0].Err, placementclient.ErrNoHost)
		c.limitTo("b", "c")
		first := c.running(t)
		startInstances(c.runners["a"], 3, 6, nil)
		assert.Empty(t, c.running(t))
		counts := c.finish(t, first)
		assert.Equal(t, 6, counts["b"]+counts["c"])
		assert.LessOrEqual(t, counts["c"], 1, "until all replicas have responded")
	})
}

func TestHashedActivityPausesWhileItsReplicaStops(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.limitTo("b")
		c.change(func() { c.hashed, c.stopping = true, "b" })
		startInstances(c.runners["a"], 0, 1, nil)
		assert.Empty(t, c.running(t)) // without a pause, virtual time would not advance
		assert.Less(t, c.calls.Load(), int64(100))
		c.limitTo("c")
		assert.Equal(t, map[string]int{"c": 1}, c.finish(t, c.running(t)))
	})
}

func TestOlderSidecarsShareTheWork(t *testing.T) {
	t.Run("replica", func(t *testing.T) {
		withCluster(t, func(t *testing.T, c *cluster) {
			c.limitTo("b", "c")
			c.change(func() { c.older = "c" })
			startInstances(c.runners["a"], 0, 20, nil)
			assert.Equal(t, map[string]int{"b": 10, "c": 10}, c.finish(t, c.running(t)))
		})
	})
	t.Run("owner", func(t *testing.T) {
		withCluster(t, func(t *testing.T, c *cluster) {
			c.limitTo("b", "c")
			c.change(func() { c.older = "a" })
			startInstances(c.runners["a"], 0, 5, nil)
			assert.Equal(t, map[string]int{"b": 5}, c.finish(t, c.running(t)))
		})
	})
}

func TestSlotOfADeadOwnerBecomesFree(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.limitTo("b")
		response, err := c.runners["b"].Turn(t.Context(), &host.Call{
			Actor: host.Actor{ID: "slot::0::0"}, Caller: host.Caller{AppID: "other"},
			Request: &app.Request{Path: "Find", Data: []byte("pay"), Header: map[string][]string{"Dapr-Workflow-Execution": {`""`}, "Dapr-Workflow-Slot": {"1"}}},
		})
		require.NoError(t, err)
		require.Equal(t, "yes", string(response.Data))
		startInstances(c.runners["a"], 0, 1, nil)
		assert.Empty(t, c.running(t))
		assert.Equal(t, 1, c.waiting())
	})
}
