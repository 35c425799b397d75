package engine_test

import (
	"context"
	"maps"
	"slices"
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

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
)

// storeIndex is the index of an environment's store. It has only the lists that the engine reads.
type storeIndex struct {
	instanceindex.Index
	s *sidecar
}

func (s *sidecar) InstanceIndex(context.Context, string) (instanceindex.Index, error) {
	if s.env.noIndex.Load() {
		return nil, nil
	}
	return storeIndex{s: s}, nil
}

// updateIndex takes the operation for the metadata of an instance. The caller holds mu.
func (env *environment) updateIndex(id string, o state.Operation) {
	if o.Type == "delete" {
		delete(env.entries, id)
	} else if u := instanceindex.UpdateOf("shop||"+workflowType+"||"+id+instanceindex.Suffix, o.Metadata); u != nil {
		env.entries[id] = u.Entry
	}
}

func (x storeIndex) Read(_ context.Context, r instanceindex.Range, limit int) (hits []instanceindex.Hit, _ error) {
	x.s.env.mu.Lock()
	defer x.s.env.mu.Unlock()
	if x.s.dead.Load() {
		return nil, errDead
	}
	for id, entry := range x.s.env.entries {
		at, listed := instanceindex.Position{ID: id}, entry.Working
		if r.List == instanceindex.Expiring {
			at.Order, listed = entry.Expires, entry.Expires != 0
		}
		if r.List == instanceindex.ByStatus {
			at.Order, listed = entry.Order, slices.Contains(r.Statuses, entry.Status)
		}
		if listed && at.Compare(r.From) >= 0 && at.Order <= r.To {
			hits = append(hits, instanceindex.Hit{Position: at})
		}
	}
	slices.SortFunc(hits, func(a, b instanceindex.Hit) int { return a.Compare(b.Position) })
	return hits[:min(limit, len(hits))], nil
}

func (storeIndex) Mark(context.Context, []string) error { return errInjected }

// Stale returns one mark at a time, so that a few instances make a long build.
func (x storeIndex) Stale(context.Context) (marks []instanceindex.Mark, more bool, _ error) {
	env := x.s.env
	env.mu.Lock()
	defer env.mu.Unlock()
	if len(env.marked) == 0 {
		return nil, false, nil
	}
	return []instanceindex.Mark{{ID: env.marked[0]}}, len(env.marked) > 1, nil
}

func (x storeIndex) Repair(_ context.Context, repairs []instanceindex.Repair) error {
	env := x.s.env
	env.mu.Lock()
	defer env.mu.Unlock()
	for _, r := range repairs {
		env.marked = slices.DeleteFunc(env.marked, func(id string) bool { return id == r.ID })
		if r.Entry != nil {
			env.entries[r.ID] = *r.Entry
		}
	}
	return nil
}

// dropIndex leaves the index as it is at the start of a build.
func (env *environment) dropIndex() {
	env.mu.Lock()
	defer env.mu.Unlock()
	env.marked = slices.Collect(maps.Keys(env.entries))
	clear(env.entries)
}

// held is a workflow whose activity never ends, after an event.
var held = map[string]task.Workflow{"held": func(c *task.WorkflowContext) (any, error) {
	_, _ = await(c)
	return sum(c.CallActivity("linger", task.WithActivityInput(7)))
}}

// hold starts n instances of held, up to their activities.
func (env *environment) hold(n int) {
	for i := range n {
		require.NoError(env.t, env.create("held", strconv.Itoa(i)))
		require.NoError(env.t, env.raise(strconv.Itoa(i), "go", 1))
	}
	time.Sleep(time.Second)
}

func (env *environment) count(n *int) int {
	env.mu.Lock()
	defer env.mu.Unlock()
	return *n
}

func (env *environment) runs(input string) int {
	env.mu.Lock()
	defer env.mu.Unlock()
	return env.ran[input]
}

func TestShortWorkflowsShareOneReminderThatEndsWithThem(t *testing.T) {
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		for i := range 20 {
			require.NoError(t, env.create("chain", strconv.Itoa(i)))
			assert.Equal(t, "COMPLETED", env.status(strconv.Itoa(i), 2*time.Second))
		}
		assert.Equal(t, 1, env.count(&env.creation))
		assert.Equal(t, 20*11+1, env.count(&env.writes))
		time.Sleep(4 * time.Second)
		assert.Empty(t, env.jobNames(), "an idle app can scale to zero")
	})
}

func TestWaitingForActivitiesCostsNothingAndRecoveryTakesThreeSeconds(t *testing.T) {
	withSDK(t, goSDK, held, func(t *testing.T, env *environment) {
		const n = 150 // more than a page of the index
		env.hold(n)
		writes, reads := env.count(&env.writes), env.reads.Load()
		time.Sleep(10 * time.Minute)
		assert.Equal(t, []string{"recover-sidecar"}, env.jobNames())
		assert.Equal(t, writes, env.count(&env.writes))
		assert.Equal(t, reads, env.reads.Load())

		env.restart()
		time.Sleep(3 * time.Second)
		assert.Equal(t, 2*n, env.runs("7"))
		time.Sleep(10 * time.Minute)
		assert.Equal(t, 2*n, env.runs("7"), "the second scan repeats nothing")
		assert.Equal(t, []string{"recover-sidecar"}, env.jobNames())
	})
}

func TestAMoveRepairsOnlyWhatHasMoved(t *testing.T) {
	withSDK(t, goSDK, held, func(t *testing.T, env *environment) {
		env.hold(3)
		before := env.count(&env.transactions)
		env.engine().Release(t.Context(), workflowType, func(id string) bool { return id == "1" })
		time.Sleep(3 * time.Second)
		assert.Equal(t, before+1, env.count(&env.transactions), "the fence of the next owner")
		assert.Equal(t, []string{"recover-sidecar"}, env.jobNames(), "a move causes no scan")
		env.restart()
		time.Sleep(3 * time.Second)
		assert.Equal(t, 6, env.runs("7"))
	})
}

func TestALostRecoveryReminderComesBack(t *testing.T) {
	withSDK(t, goSDK, held, func(t *testing.T, env *environment) {
		env.hold(1)
		env.dropAllJobs()
		time.Sleep(20 * time.Second)
		assert.Equal(t, []string{"recover-sidecar"}, env.jobNames())
	})
}

// Nothing shows the instance to the scan for the paused sidecar, and its caller does not try again.
func TestACommitAfterTheScanIsFoundByTheSecond(t *testing.T) {
	withSDK(t, goSDK, held, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("held", "a"))
		paused, commit := env.current.Load(), env.nextWrite()+1
		env.inject(func(write int) fault {
			if write != commit {
				return none
			}
			paused.pause()
			paused.dead.Store(true) // this is its last write
			return killedAfter
		})
		require.ErrorIs(t, env.raise("a", "go", 1), host.ErrMoved)
		assert.Zero(t, env.runs("7"))
		time.Sleep(2 * time.Minute)
		assert.Equal(t, 1, env.runs("7"))
	})
}

func keepFor(d time.Duration) func(protos.OrchestrationStatus) (time.Duration, bool) {
	return func(protos.OrchestrationStatus) (time.Duration, bool) { return d, true }
}

// exists ends the test on any error other than "not found", which would say nothing about the instance.
func (env *environment) exists(id string) bool {
	env.t.Helper()
	_, err := env.engine().Get(env.t.Context(), id)
	if status.Code(err) == codes.NotFound {
		return false
	}
	require.NoError(env.t, err)
	return true
}

func TestRetentionNeedsOneReminder(t *testing.T) {
	withSDK(t, goSDK, map[string]task.Workflow{"w": func(*task.WorkflowContext) (any, error) { return 1, nil }}, func(t *testing.T, env *environment) {
		env.retention = keepFor(time.Hour)
		const n = 30
		for i := range n {
			require.NoError(t, env.create("w", strconv.Itoa(i)))
			time.Sleep(time.Minute)
			env.restart()
		}
		assert.Equal(t, []string{"expire"}, env.jobNames())
		assert.Equal(t, 1, env.count(&env.creation))

		env.retention = nil // it applies to later ones
		require.NoError(t, env.create("w", "kept"))
		time.Sleep(time.Hour - n*time.Minute - time.Second)
		for i := range n {
			assert.True(t, env.exists(strconv.Itoa(i)), i)
			time.Sleep(3 * time.Second)
			assert.False(t, env.exists(strconv.Itoa(i)), i)
			time.Sleep(57 * time.Second)
		}
		assert.True(t, env.exists("kept"))
		assert.Empty(t, env.jobNames())
	})
}

func TestRetentionSurvivesAFaultAtEveryWrite(t *testing.T) {
	atEveryWrite(t, 7, []fault{refused, responseLost, killedBefore, killedAfter, pausedBefore}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, map[string]task.Workflow{"w": func(*task.WorkflowContext) (any, error) { return 1, nil }}, func(t *testing.T, env *environment) {
			env.retention = keepFor(10 * time.Second)
			arm(env)
			for _, id := range []string{"a", "b"} {
				insist(t, func() error { return env.create("w", id) })
				time.Sleep(time.Second)
			}
			time.Sleep(10 * time.Minute)
			require.False(t, env.exists("a") || env.exists("b"))
			require.Empty(t, env.jobNames())
		})
	})
}

func TestRecoverReplacesTheRetentionReminderOfAnEarlierRelease(t *testing.T) {
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		env.noIndex.Store(true)
		env.retention = keepFor(time.Hour)
		require.NoError(t, env.create("chain", "a"))
		require.NoError(t, env.create("chain", "b"))
		time.Sleep(time.Minute)
		require.Equal(t, []string{"a retention", "b retention"}, env.jobNames())

		env.noIndex.Store(false)
		env.retention = keepFor(2 * time.Hour)
		require.NoError(t, env.engine().Recover(t.Context(), "b"))
		time.Sleep(time.Hour)
		assert.Equal(t, []bool{false, true}, []bool{env.exists("a"), env.exists("b")})
		time.Sleep(time.Hour)
		assert.False(t, env.exists("b"))
		assert.Empty(t, env.jobNames())
	})
}

func TestAStartRightAfterAPurgeGetsItsOwnReminder(t *testing.T) {
	lingering := map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) { return sum(c.CallActivity("linger")) }}
	withSDK(t, goSDK, lingering, func(t *testing.T, env *environment) {
		env.noIndex.Store(true)
		require.NoError(t, env.create("w", "a"))
		// Both requests arrive during a slow commit, and so run together.
		env.nextWrite()
		env.mu.Lock()
		env.current.Load().pausedUntil = time.Now().Add(time.Second)
		env.mu.Unlock()
		var clients sync.WaitGroup
		clients.Go(func() { assert.NoError(t, env.raise("a", "go", 1)) })
		time.Sleep(100 * time.Millisecond)
		clients.Go(func() {
			_, err := env.engine().Purge(t.Context(), "a", engine.PurgeOptions{Force: true})
			assert.NoError(t, err)
		})
		time.Sleep(100 * time.Millisecond)
		require.NoError(t, env.create("w", "a"))
		clients.Wait()
		assert.Equal(t, []string{"a recover"}, env.jobNames())
	})
}
