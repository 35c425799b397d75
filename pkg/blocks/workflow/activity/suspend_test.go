package activity_test

import (
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// assertIdle checks that no replica reports demand, delays a drain, or keeps "dapr test" waiting.
func (c *cluster) assertIdle(t *testing.T) {
	for name, r := range c.runners {
		queued, running := r.Load()
		assert.Zero(t, queued+running, name)
		assert.Empty(t, r.Backlog(), name)
		assert.False(t, r.Busy(), name)
		var status testapi.Status
		r.Probe(t.Context(), testapi.Probe{}, &status)
		assert.Zero(t, status, name)
	}
}

func TestSuspensionHoldsBackWaitingActivities(t *testing.T) {
	for name, tc := range map[string]struct {
		replica, app string
		hashed       bool
		tasks        int32
	}{
		"in the queue":              {replica: "b", tasks: 5},
		"of another app":            {replica: "b", app: "other", tasks: 5},
		"hashed to the owner":       {replica: "a", hashed: true, tasks: 5},
		"hashed to another replica": {replica: "b", hashed: true, tasks: 5},
		"beyond the window":         {replica: "a", tasks: 1010},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, c *cluster) {
				owner := c.runners["a"]
				c.limitTo(tc.replica)
				c.change(func() { c.hashed = tc.hashed })
				for id := range tc.tasks {
					next := task("e", id, false)
					next.Event.Router = &protos.TaskRouter{TargetAppID: &tc.app}
					owner.Start(next)
				}
				first := c.running(t)
				owner.SetSuspended("x::1", true)
				require.Empty(t, c.running(t))
				assert.False(t, owner.OnlyQueued("x::1"))
				first[tc.replica].end <- nil
				require.Zero(t, c.waiting())
				assert.Len(t, c.results, 1, "the running one goes on")
				assert.True(t, owner.OnlyQueued("x::1"))
				c.assertIdle(t)

				startInstances(owner, 0, 1, nil)
				assert.Equal(t, 1, c.finish(t, c.running(t))[tc.replica], "the slot is free for others")

				owner.SetSuspended("x::1", false)
				assert.EqualValues(t, tc.tasks-1, c.finish(t, c.running(t))[tc.replica])
				assert.Empty(t, owner.Unfinished("x::1"))
				assert.Zero(t, c.waiting())
				c.assertIdle(t)
			})
		})
	}
}

func TestSuspensionHoldsBackARetry(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		owner := c.runners["a"]
		c.limitTo("b")
		owner.Start(task("e", 0, false))
		first := c.running(t)
		owner.SetSuspended("x::1", true)
		first["b"].end <- workers.ErrWorkerGone
		require.Zero(t, c.waiting())
		require.NoError(t, owner.Unfinished("x::1")[0].Err, "it does not count as stuck")
		c.assertIdle(t)
		owner.SetSuspended("x::1", false)
		assert.Equal(t, 1, c.waiting())
	})
}

func TestNewOwnerOfASuspendedInstanceOnlyJoinsRunningActivities(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.limitTo("b")
		c.change(func() { c.hashed = true })
		c.runners["a"].Start(task("e", 0, false))
		first := c.running(t)
		c.runners["a"].Start(task("e", 1, false))
		require.Empty(t, c.running(t))
		c.runners["a"].Moved(func(string) bool { return true })

		owner := c.runners["c"]
		for id := range int32(4) {
			next := task("e", id, true)
			next.Suspended = true
			owner.Start(next)
		}
		require.Empty(t, c.running(t))
		assert.Equal(t, "b", owner.Unfinished("x::1")[0].Replica)
		first["b"].end <- nil
		require.Zero(t, c.waiting())

		owner.Settled("x::1", "e", 1, 3)
		owner.SetSuspended("x::1", false)
		assert.Equal(t, 2, c.finish(t, c.running(t))["b"])
	})
}

func TestSuspensionLeavesNothingBehind(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		owner := c.runners["a"]
		c.limitTo("b")
		owner.SetSuspended("0", true)
		assert.False(t, owner.OnlyQueued("0"))

		startInstances(owner, 0, 2, func(t *activity.Task) { t.Suspended = true })
		require.Zero(t, c.waiting())
		owner.Cancel("0")
		owner.Moved(func(string) bool { return true })
		owner.SetSuspended("0", false)
		owner.SetSuspended("1", false)
		assert.Zero(t, c.waiting())
		c.assertIdle(t)
	})
}

func TestOlderReplicaStartsWhatWaitsThere(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.limitTo("b")
		c.change(func() { c.hashed, c.older = true, "b" })
		c.runners["a"].Start(task("e", 0, false))
		c.runners["a"].Start(task("e", 1, false))
		first := c.running(t)
		c.runners["a"].SetSuspended("x::1", true)
		calls := c.calls.Load()
		require.Zero(t, c.waiting())
		assert.Equal(t, calls+2, c.calls.Load())
		c.finish(t, first)
		assert.Len(t, c.results, 2)
	})
}
