package engine_test

import (
	"context"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

func (s *sidecar) ScanActors(_ context.Context, _, _ string, visit func(id string, value []byte)) error {
	if s.env.cannotList.Load() {
		return stateerr.ErrCannotList
	}
	s.env.scans.Add(1)
	s.env.mu.Lock()
	defer s.env.mu.Unlock()
	for key, item := range s.env.rows {
		if id, ok := strings.CutSuffix(key, instanceindex.Suffix); ok {
			visit(id, item.Data)
		}
	}
	return nil
}

// backUp returns a function that puts the store back as it is now.
func (env *environment) backUp() (restore func()) {
	env.mu.Lock()
	defer env.mu.Unlock()
	rows, entries := maps.Clone(env.rows), maps.Clone(env.entries)
	return func() {
		env.mu.Lock()
		defer env.mu.Unlock()
		env.rows, env.entries = rows, entries
	}
}

func withBothStores(t *testing.T, workflows map[string]task.Workflow, test func(t *testing.T, env *environment)) {
	t.Helper()
	for name, noIndex := range map[string]bool{"with an index": false, "without an index": true} {
		t.Run(name, func(t *testing.T) {
			withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
				env.noIndex.Store(noIndex)
				test(t, env)
			})
		})
	}
}

func TestInstancesGoOnAfterARestoreOfTheStore(t *testing.T) {
	workflows := map[string]task.Workflow{
		"chain": chain,
		"sleep": func(c *task.WorkflowContext) (any, error) { return sum(c.CreateTimer(time.Minute)) },
		"deadline": func(c *task.WorkflowContext) (any, error) {
			return c.WaitForSingleEvent("go", 2*time.Hour).Await(nil) != nil, nil
		},
	}
	for name, restarts := range map[string]bool{"at the start": true, "while the sidecar runs": false} {
		t.Run(name, func(t *testing.T) {
			withBothStores(t, workflows, func(t *testing.T, env *environment) {
				env.engine().Recovery().Scan()
				env.retention = keepFor(20 * time.Minute)
				require.NoError(t, env.create("chain", "ended"))
				env.output("ended")
				require.NoError(t, env.create("sleep", "overdue"))
				require.NoError(t, env.create("deadline", "cancelled"))
				require.NoError(t, env.create("chain", "working"))
				restore := env.backUp()
				require.NoError(t, env.raise("cancelled", "go", 1))
				time.Sleep(time.Hour)
				require.Zero(t, env.countRows())
				require.Empty(t, env.jobNames())

				restore()
				bound := 10 * time.Minute
				if restarts {
					env.restart()
					env.engine().Recovery().Scan()
					bound = 2 * time.Second
				}
				assert.Equal(t, "COMPLETED", env.status("working", bound))
				assert.Equal(t, "COMPLETED", env.status("overdue", 0))
				assert.False(t, env.exists("ended"))
				assert.Equal(t, "true", env.output("cancelled"), "its time has run out")
				assert.Contains(t, env.log.String(), "the scheduler lacks the reminders of some workflow instances")
				time.Sleep(time.Hour)
				assert.Zero(t, env.countRows())
				assert.Empty(t, env.jobNames())
			})
		})
	}
}

func TestAScanFindsTheInstancesWhoseStallARestoreHasUndone(t *testing.T) {
	withBothStores(t, following("a charge"), func(t *testing.T, env *environment) {
		env.outage.begin(1, "stall")
		require.NoError(t, env.create("w", "before"))
		require.Equal(t, "STALLED", env.status("before", time.Minute))
		env.noSlot.Store(true)
		require.NoError(t, env.create("w", "after"))
		restore := env.backUp()
		env.noSlot.Store(false)
		require.Equal(t, "STALLED", env.status("after", 5*time.Minute))

		writes, reads := env.count(&env.writes), env.reads.Load()
		env.engine().Recovery().Scan()
		time.Sleep(time.Minute)
		assert.Equal(t, writes, env.count(&env.writes))
		assert.Equal(t, reads+1, env.reads.Load(), "a scan reads the list of queues, and none of the stalled instances")

		restore()
		env.outage.end()
		assert.Equal(t, "COMPLETED", env.status("after", 10*time.Minute))
		assert.Equal(t, "STALLED", env.status("before", 0))
	})
}

func TestAScanOfIntactInstancesWritesNothingAndReadsFew(t *testing.T) {
	withSDK(t, goSDK, timers, func(t *testing.T, env *environment) {
		const n = 300
		for i := range n {
			require.NoError(t, env.create("sleep", strconv.Itoa(i)))
			require.NoError(t, env.raise(strconv.Itoa(i), "go", 1))
		}
		time.Sleep(time.Minute)
		writes, reads := env.count(&env.writes), env.reads.Load()
		env.engine().Recovery().Scan()
		time.Sleep(time.Minute)
		assert.Equal(t, writes, env.count(&env.writes))
		assert.Less(t, env.reads.Load()-reads, int64(n/4))
		assert.Empty(t, env.log.String())
	})
}

func TestAScanThatFailsIsRepeatedAndLogged(t *testing.T) {
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("chain", "a"))
		restore := env.backUp()
		time.Sleep(time.Minute)
		restore()
		env.inject(func(int) fault { return refused })
		env.engine().Recovery().Scan()
		time.Sleep(time.Minute)
		assert.Equal(t, 1, strings.Count(env.log.String(), "scan the state store"))
		env.inject(nil)
		assert.Equal(t, "COMPLETED", env.status("a", time.Minute))
	})
}

func TestAFailingScanForADeadSidecarIsLogged(t *testing.T) {
	withSDK(t, goSDK, held, func(t *testing.T, env *environment) {
		env.hold(1)
		env.inject(func(write int) fault {
			if isRead := write < 0; isRead {
				return refused
			}
			return none
		})
		env.restart()
		time.Sleep(time.Minute)
		assert.Equal(t, 1, strings.Count(env.log.String(), "scan the state store"))
		env.inject(nil)
		time.Sleep(time.Minute)
		assert.Equal(t, 2, env.runs("7"))
	})
}

func TestFailingDeletionsOfRemindersAreLoggedOnceForEachInstance(t *testing.T) {
	withSDK(t, goSDK, timers, func(t *testing.T, env *environment) {
		env.keepsJobs.Store(true)
		for _, id := range []string{"a", "b"} {
			require.NoError(t, env.create("sleep", id))
			require.NoError(t, env.raise(id, "go", 1))
			require.NoError(t, env.terminateAll(id))
		}
		time.Sleep(time.Minute)
		assert.Equal(t, 2, strings.Count(env.log.String(), "delete the reminder"))
		env.keepsJobs.Store(false)
		time.Sleep(time.Minute)
		assert.Empty(t, env.jobNames())
	})
}

func TestAWriteThatLandsAfterItHasFailedIsFound(t *testing.T) {
	withBothStores(t, timers, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("sleep", "a"))
		before := env.backUp()
		require.NoError(t, env.raise("a", "go", 1))
		landed := env.backUp()
		env.restart()
		before()
		env.dropAllJobs()

		env.storeFull.Store(true)
		require.Error(t, env.raise("a", "go", 1))
		env.storeFull.Store(false)
		time.Sleep(30 * time.Second)
		assert.Equal(t, []string{"recover-sidecar"}, env.jobNames(), "the app must not scale to zero yet")
		landed()
		time.Sleep(3 * time.Minute)
		assert.Equal(t, []string{"a timer"}, env.jobNames())
		assert.Equal(t, "COMPLETED", env.status("a", time.Hour))
	})
}

// After a failed write, a sidecar has a reminder of its own on any store. The next sidecar gets that.
func TestAScanEndsOnAStoreThatCannotList(t *testing.T) {
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		env.noIndex.Store(true)
		env.cannotList.Store(true)
		env.storeFull.Store(true)
		require.Error(t, env.create("await", "a"))
		env.storeFull.Store(false)
		time.Sleep(10 * time.Second)
		require.Equal(t, []string{"recover-sidecar"}, env.jobNames())
		env.restart()
		time.Sleep(10 * time.Minute)
		assert.Empty(t, env.jobNames(), "the app can scale to zero")
	})
}

func TestWithoutAnIndexOnlyTheLastReplicaOfARolloutScans(t *testing.T) {
	for name, c := range map[string]struct {
		changes []placementclient.HostChange
		scans   int64
	}{
		"the only replica": {[]placementclient.HostChange{{Joined: true, Hosts: 1}}, 1},
		"the last one":     {[]placementclient.HostChange{{Joined: true, Hosts: 4}, {OthersLeft: true, Hosts: 3}}, 1},
		"an earlier one":   {[]placementclient.HostChange{{Joined: true, Hosts: 4}, {OthersLeft: true, Hosts: 3}, {OthersJoined: true, Hosts: 4}}, 0},
		"an old one":       {[]placementclient.HostChange{{OthersJoined: true, Hosts: 4}, {OthersLeft: true, Hosts: 3}}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
				env.noIndex.Store(true)
				for _, change := range c.changes {
					env.engine().Recovery().HostsChanged(change)
					time.Sleep(10 * time.Second)
				}
				time.Sleep(time.Minute)
				assert.Equal(t, c.scans, env.scans.Load())
				assert.Empty(t, env.jobNames())
			})
		})
	}
}

func TestWithoutAnIndexInstancesShareRemindersWhenTheSchedulerIsShortOfRoom(t *testing.T) {
	withSDK(t, goSDK, held, func(t *testing.T, env *environment) {
		env.noIndex.Store(true)
		env.shortOfRoom.Store(true)
		env.retention = keepFor(time.Hour)
		const n = 20
		env.hold(n)
		assert.Equal(t, []string{"recover-sidecar"}, env.jobNames())
		env.restart()
		time.Sleep(3 * time.Second)
		assert.Equal(t, 2*n, env.runs("7"))

		for i := range n {
			require.NoError(t, env.terminateAll(strconv.Itoa(i)))
			time.Sleep(time.Second)
		}
		env.engine().Recovery().Scan()
		time.Sleep(59 * time.Minute)
		assert.Equal(t, []string{"expire"}, env.jobNames())
		assert.NotContains(t, env.log.String(), "lacks the reminders")
		assert.True(t, env.exists("0"))
		time.Sleep(time.Minute + time.Hour/16)
		assert.Zero(t, env.countRows())
		assert.Empty(t, env.jobNames())
	})
}
