package workers_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
	"github.com/hyperdapr/dapr/pkg/system/semaphores"
)

// limitedApp is two replicas with one worker each, and their scheduler.
type limitedApp struct {
	t        *testing.T
	turns    bool // the kind of its work
	pools    [2]*workers.Pool
	workers  [2]*worker
	settings atomic.Pointer[resource.Workflow]
	permits  semaphores.Set
	calls    atomic.Int64
	lastID   int32
}

func (a *limitedApp) AcquirePermit(ctx context.Context, p schedulerapi.Permit) (func(), error) {
	a.calls.Add(1)
	if !p.Try {
		return a.permits.Acquire(ctx, p.Key, int(p.Limit))
	}
	if release, _ := a.permits.Try(p.Key, int(p.Limit)); release != nil {
		return release, nil
	}
	return nil, schedulerapi.Taken(0)
}

func (a *limitedApp) Hold(ctx context.Context, p schedulerapi.Permit) (func(), error) {
	a.permits.Keep(p.Key, p.Lasts)
	return func() { <-ctx.Done() }, ctx.Err()
}

func withLimits(t *testing.T, name string, turns bool, test func(a *limitedApp)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			a := &limitedApp{t: t, turns: turns}
			a.settings.Store(new(resource.Workflow))
			for i := range a.pools {
				l := limiter.New(a, nil, nil)
				defer l.Close()
				a.pools[i] = workers.New(workers.Options{Limiter: l, Limits: func() resource.Workflow { return *a.settings.Load() }})
				a.workers[i] = connect(t, a.pools[i], "", "")
			}
			time.Sleep(time.Minute)
			test(a)
		})
	})
}

func (a *limitedApp) reload(w resource.Workflow) {
	a.settings.Store(&w)
	for _, p := range a.pools {
		p.LimitsChanged()
	}
	synctest.Wait()
}

func (a *limitedApp) start(replica int, name string, number int) {
	for range number {
		a.lastID++
		if !a.turns {
			activity(a.t.Context(), a.pools[replica], name, a.lastID)
			continue
		}
		past := history("one", 1)
		past[0].GetExecutionStarted().Name = name
		turn(a.t.Context(), a.pools[replica], fmt.Sprint(a.lastID), past)
	}
}

// finish responds to the oldest item of a replica, and returns that.
func (a *limitedApp) finish(replica int) *protos.WorkItem {
	require.NotZero(a.t, a.workers[replica].has())
	item := <-a.workers[replica].items
	if a.turns {
		require.NoError(a.t, a.pools[replica].CompleteWorkflow(respond(item.GetWorkflowRequest().GetInstanceId(), "", "")))
	} else {
		require.NoError(a.t, a.pools[replica].CompleteActivity(result(item.GetActivityRequest().GetTaskId(), "")))
	}
	synctest.Wait()
	return item
}

func (a *limitedApp) running() int { return a.workers[0].has() + a.workers[1].has() }

// limitKinds has each limit for which the work "pay" can wait in a pool. The size 0 removes it.
var limitKinds = map[string]struct {
	turns, shared, rate bool
	of                  func(size int) resource.Workflow
}{
	"activities of a sidecar": {of: func(n int) resource.Workflow { return resource.Workflow{MaxConcurrentActivityInvocations: n} }},
	"turns of a sidecar":      {turns: true, of: func(n int) resource.Workflow { return resource.Workflow{MaxConcurrentWorkflowInvocations: n} }},
	"activities of the app":   {shared: true, of: func(n int) resource.Workflow { return resource.Workflow{GlobalMaxConcurrentActivityInvocations: n} }},
	"turns of the app": {turns: true, shared: true, of: func(n int) resource.Workflow {
		return resource.Workflow{GlobalMaxConcurrentWorkflowInvocations: n}
	}},
	"activities by name": {shared: true, of: func(n int) resource.Workflow {
		return resource.Workflow{ActivityConcurrencyLimits: []resource.ConcurrencyLimit{{Name: "pay", MaxConcurrent: n}}}
	}},
	"turns by name": {turns: true, shared: true, of: func(n int) resource.Workflow {
		return resource.Workflow{WorkflowConcurrencyLimits: []resource.ConcurrencyLimit{{Name: "pay", MaxConcurrent: n}}}
	}},
	"rate": {shared: true, rate: true, of: func(n int) resource.Workflow {
		return resource.Workflow{ActivityConcurrencyLimits: []resource.ConcurrencyLimit{{Name: "pay", Rate: resource.Rate{Count: n, Period: time.Hour}}}}
	}},
}

func withOneSlot(w resource.Workflow) resource.Workflow {
	w.MaxConcurrentActivityInvocations, w.MaxConcurrentWorkflowInvocations = 1, 1
	return w
}

func TestEveryLimitCanChangeWhileWorkWaitsAndRuns(t *testing.T) {
	for name, kind := range limitKinds {
		withLimits(t, name, kind.turns, func(a *limitedApp) {
			other := 0
			if kind.shared {
				other = 1
			}
			if kind.rate { // A rate knows only the starts since it was added.
				a.reload(kind.of(3))
			}
			a.start(0, "pay", 2)
			a.reload(kind.of(3))
			a.start(other, "pay", 10)
			require.Equal(a.t, 3, a.running(), "added")
			a.reload(kind.of(5))
			require.Equal(a.t, 5, a.running(), "raised")

			a.reload(kind.of(2))
			for range 3 {
				a.finish(other)
			}
			require.Equal(a.t, 2, a.running(), "lowered")
			a.finish(0)
			a.finish(0)
			time.Sleep(61 * time.Minute)
			require.Equal(a.t, 2, a.running(), "the work from before the limit frees its slots")
			a.reload(kind.of(0))
			require.Equal(a.t, 7, a.running(), "removed")
		})
	}
}

func TestANewLimitForEachKeyCountsWhatRuns(t *testing.T) {
	withLimits(t, "activities", false, func(a *limitedApp) {
		claim := &slots.Claim{Share: new(slots.Share)}
		release, err := a.pools[0].Reserve(slots.WithClaim(a.t.Context(), claim), "pay")
		require.NoError(a.t, err)
		claim.Share.AddKey("acme", nil)
		a.reload(resource.Workflow{ActivityConcurrencyLimits: []resource.ConcurrencyLimit{{Name: "pay", PerKey: resource.KeyLimit{MaxConcurrent: 1}}}})
		isFree := func(key string) bool {
			synctest.Wait()
			taken, _ := a.permits.Try(slots.Shared(a.settings.Load())[0].Semaphore(key).Key, 1)
			return taken != nil
		}
		assert.False(a.t, isFree("acme"))
		assert.True(a.t, isFree("other"))
		release()
		assert.True(a.t, isFree("acme"))
	})
}

func TestABusyReplicaHoldsNoSharedPermit(t *testing.T) {
	for name, kind := range limitKinds {
		if !kind.shared {
			continue
		}
		withLimits(t, name, kind.turns, func(a *limitedApp) {
			a.reload(withOneSlot(kind.of(2)))
			a.start(0, "render", 1)
			a.start(0, "pay", 50)
			a.start(1, "pay", 1)
			require.Equal(a.t, 2, a.running())
			waiting := a.pools[0].Slots("", "").Waiting
			require.Len(a.t, waiting, 1)
			assert.False(a.t, waiting[0].Limit.Shared, "all wait for the sidecar's slot")
			a.finish(0)
			assert.Equal(a.t, 2, a.running())
			assert.Less(a.t, a.calls.Load(), int64(10), "only the oldest asks the scheduler")
		})
	}
}

func TestAFullWorkerHoldsNoSharedPermit(t *testing.T) {
	withLimits(t, "turns", true, func(a *limitedApp) {
		a.workers[0].disconnect()
		a.workers[0] = connect(a.t, a.pools[0], "grpc-node", "")
		time.Sleep(time.Minute)
		a.reload(limitKinds["turns by name"].of(1))
		a.start(0, "render", 100)
		a.start(0, "pay", 1)
		a.start(1, "pay", 1)
		a.finish(1)
		a.finish(0)
		assert.Equal(a.t, 100, a.running())
	})
}

func TestWorkAtASharedLimitHoldsNoSlotOfItsSidecar(t *testing.T) {
	withLimits(t, "rate", false, func(a *limitedApp) {
		a.reload(withOneSlot(limitKinds["rate"].of(1)))
		a.start(0, "render", 1)
		a.start(0, "pay", 1)
		a.start(0, "render", 1)
		a.start(1, "pay", 1)
		a.finish(0)
		assert.Equal(a.t, "render", a.finish(0).GetActivityRequest().GetName())
	})
}

func TestTwoFullLimitsStarveNoWork(t *testing.T) {
	withLimits(t, "activities", false, func(a *limitedApp) {
		a.reload(withOneSlot(limitKinds["activities by name"].of(1)))
		a.start(0, "render", 1)
		a.start(1, "pay", 50)
		a.start(0, "pay", 1)
		for range 10 {
			a.start(0, "render", 1)
			for replica, w := range a.workers {
				time.Sleep(time.Second)
				if w.has() > 0 && a.finish(replica).GetActivityRequest().GetName() == "pay" && replica == 0 {
					return
				}
				a.start(0, "render", replica)
			}
		}
		a.t.Error("the activity has not run")
	})
}

func TestAnActivityThatReachesNoWorkerUsesNoRate(t *testing.T) {
	withLimits(t, "activities", false, func(a *limitedApp) {
		a.reload(limitKinds["rate"].of(1))
		for replica, p := range a.pools {
			ctx, cancel := context.WithTimeout(a.t.Context(), time.Second)
			defer cancel()
			claimed := slots.WithClaim(ctx, &slots.Claim{Wait: ctx, Share: new(slots.Share)})
			release, err := p.Reserve(claimed, "pay")
			require.NoError(a.t, err)
			a.workers[0].disconnect()
			activity(workers.Admitted(claimed), p, "pay", 0)
			release()
			require.Equal(a.t, replica, a.running())
		}
		a.start(1, "pay", 1)
		assert.Equal(a.t, 1, a.running(), "the second one has used it")
	})
}
