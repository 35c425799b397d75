package activity_test

import (
	"context"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

func (c *cluster) settings() *resource.Workflow {
	c.mu.Lock()
	defer c.mu.Unlock()
	return &resource.Workflow{ActivityConcurrencyLimits: []resource.ConcurrencyLimit{{Name: "pay", PerKey: c.perKey}}}
}

func (c *cluster) limits(name string) []slots.Limit {
	return slots.Limits(c.settings(), slots.Work{Name: name})
}

func (c *cluster) reports(context.Context, string) []slots.Report {
	return []slots.Report{{Shared: slots.Shared(c.settings())}}
}

// startTenant starts instances whose IDs begin with their key.
func startTenant(r *activity.Runner, key string, instances int) {
	startInstances(r, 0, instances, func(t *activity.Task) { t.InstanceID, t.Key = key+"-"+t.InstanceID, key+"\n" }) // no header can hold that
}

// begun takes the attempts that have begun after a second, by their key.
func (c *cluster) begun() map[string][]attempt {
	time.Sleep(time.Second)
	synctest.Wait()
	all := make(map[string][]attempt)
	for len(c.started) > 0 {
		a := <-c.started
		key, _, _ := strings.Cut(a.instance, "-")
		all[key] = append(all[key], a)
	}
	return all
}

func counts(attempts map[string][]attempt) map[string]int {
	all := make(map[string]int)
	for key, of := range attempts {
		all[key] = len(of)
	}
	return all
}

func TestKeysTakeTurns(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		owner := c.runners["a"]
		c.limitTo("b")
		startTenant(owner, "big", 100)
		current := c.running(t)["b"]
		startTenant(owner, "small", 1)
		startTenant(owner, "", 2)
		var order []string
		for range 7 {
			current.end <- nil
			current = c.running(t)["b"]
			key, _, _ := strings.Cut(current.instance, "-")
			order = append(order, key)
		}
		assert.Equal(t, []string{"big", "small", "", "big", "", "big", "big"}, order)
	})
}

func TestAKeyAtItsLimitHoldsNoSlot(t *testing.T) {
	for _, owner := range []string{"a", "b"} { // b has the slots
		withCluster(t, func(t *testing.T, c *cluster) {
			c.limitTo("b")
			c.change(func() { c.limit, c.perKey = 3, resource.KeyLimit{MaxConcurrent: 2} })
			r := c.runners[owner]
			startTenant(r, "größer", 50)
			first := c.begun()
			require.Equal(t, map[string]int{"größer": 2}, counts(first))
			queued, _ := r.Load()
			assert.Zero(t, queued, "more replicas would not help")
			require.Len(t, r.Queues(), 1)
			assert.True(t, r.Queues()[0].Limit.PerKey)
			assert.True(t, r.Unfinished(r.Queues()[0].Instance)[0].KeyLimit.PerKey)

			startTenant(r, "small", 1)
			assert.Equal(t, map[string]int{"small": 1}, counts(c.begun()))

			time.Sleep(time.Minute)
			ended := time.Now()
			first["größer"][0].end <- nil
			<-c.started
			assert.Zero(t, time.Since(ended), "the end of an own task wakes the key")
			assert.Empty(t, c.begun())
		})
	}
}

func TestOwnersShareTheLimitOfAKey(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.change(func() { c.placed, c.perKey = "c", resource.KeyLimit{MaxConcurrent: 1} })
		startTenant(c.runners["a"], "x", 1)
		first := c.begun()["x"]
		startInstances(c.runners["b"], 1, 3, func(t *activity.Task) { t.InstanceID, t.Key = "x-"+t.InstanceID, "x\n" })
		assert.Zero(t, c.waiting())
		first[0].end <- nil
		assert.Equal(t, 1, c.waiting(), "b finds the free slot, although none of its tasks has ended")

		c.change(func() { c.perKey = resource.KeyLimit{} })
		c.runners["b"].LimitsChanged()
		synctest.Wait()
		assert.Len(t, c.started, 2)
	})
}

func TestKeysAtTheirRateCostNoGoroutinesAndNoCalls(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		const keys = 500
		c.change(func() { c.placed, c.perKey = "b", resource.KeyLimit{Rate: resource.Rate{Count: 1, Period: time.Hour}} })
		owner, before, due := c.runners["a"], runtime.NumGoroutine(), time.Now().Add(time.Hour+100*time.Millisecond) // with the margin of real time
		for key := range keys {
			startTenant(owner, strconv.Itoa(key), 2)
		}
		finishOneEach := func() {
			begun := c.begun()
			require.Len(t, begun, keys)
			for _, of := range begun {
				require.Len(t, of, 1)
				of[0].end <- nil
			}
		}
		finishOneEach()
		time.Sleep(time.Minute)
		calls := c.calls.Load()
		assert.Less(t, runtime.NumGoroutine()-before, keys/10)
		var status testapi.Status
		owner.Probe(t.Context(), testapi.Probe{}, &status)
		assert.Empty(t, status.Work)
		assert.WithinDuration(t, due, status.Next, 0)

		time.Sleep(time.Until(due) - time.Millisecond)
		assert.Equal(t, calls, c.calls.Load())
		assert.Empty(t, c.started)
		finishOneEach()
	})
}

func TestAnOlderOwnerHasNoLimitsForEachKey(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.change(func() { c.placed, c.older, c.perKey = "b", "a", resource.KeyLimit{MaxConcurrent: 1} })
		startTenant(c.runners["a"], "x", 3)
		assert.Equal(t, map[string]int{"x": 3}, counts(c.begun()))
	})
}

func TestAKeyFollowsTheReloadOfAnotherSidecar(t *testing.T) {
	for _, limitOf := range []func(size int) resource.KeyLimit{
		func(size int) resource.KeyLimit { return resource.KeyLimit{MaxConcurrent: size} },
		func(size int) resource.KeyLimit {
			return resource.KeyLimit{Rate: resource.Rate{Count: size, Period: time.Hour}}
		},
	} {
		withCluster(t, func(t *testing.T, c *cluster) {
			c.change(func() { c.placed, c.perKey = "b", limitOf(1) })
			startTenant(c.runners["a"], "acme", 10)
			for _, step := range []struct{ size, started int }{{1, 1}, {3, 3}, {2, 3}, {0, 10}} {
				c.change(func() { c.perKey = limitOf(step.size) })
				time.Sleep(3 * time.Second)
				assert.Len(t, c.started, step.started, "%+v", limitOf(step.size))
			}
		})
	}
}
