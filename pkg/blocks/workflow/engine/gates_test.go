package engine_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/runqueue"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

var gated = map[string]task.Workflow{
	"w": await, "other": await,
	"step": func(c *task.WorkflowContext) (any, error) {
		if c.ID == "resident" {
			return sum(c.WaitForSingleEvent("go", -1))
		}
		return sum(c.CallActivity("echo", task.WithActivityInput(1)))
	},
	"deploy": func(c *task.WorkflowContext) (any, error) {
		return nil, c.CallActivity("install", task.WithActivityInput(c.ID)).Await(nil)
	},
	"sleep": func(c *task.WorkflowContext) (any, error) { return sum(c.CreateTimer(5 * time.Minute)) },
	// "nest" continues as new, and then awaits a child of the same workflow.
	"nest": func(c *task.WorkflowContext) (any, error) {
		var depth int
		_ = c.GetInput(&depth)
		switch depth {
		case 0:
			c.ContinueAsNew(1)
			return nil, nil
		case 1:
			return sum(c.CallChildWorkflow("nest", task.WithChildWorkflowInput(2), task.WithChildWorkflowInstanceID(string(c.ID)+"-child")))
		}
		return await(c)
	},
}

var queueOfW = runqueue.Name{Gate: record.LimitGate, Of: "w"}

// withLimits is withSDK with the same limits for each workflow.
func withLimits(t *testing.T, total, perKey int, test func(t *testing.T, env *environment)) {
	t.Helper()
	withSDK(t, goSDK, gated, func(t *testing.T, env *environment) {
		env.limits.Store(lanes.Limits{Total: total, PerKey: perKey})
		test(t, env)
	})
}

func (env *environment) maxRunning(string) lanes.Limits {
	limits, _ := env.limits.Load().(lanes.Limits)
	return limits
}

func (env *environment) reloadLimits(total, perKey int) {
	env.limits.Store(lanes.Limits{Total: total, PerKey: perKey})
	env.engine().Recovery().ReviewOwnQueues()
}

// keyedStart gives the instance the first letter of its ID as its key.
func keyedStart(workflow, id, orderingKey string) *protos.CreateInstanceRequest {
	return &protos.CreateInstanceRequest{Name: workflow, InstanceId: id, Tags: map[string]string{workflowkey.Tag: id[:1], workflowkey.OrderingTag: orderingKey}}
}

func (env *environment) createAll(workflow, orderingKey string, ids ...string) {
	env.t.Helper()
	for _, id := range ids {
		require.NoError(env.t, env.engine().Create(env.t.Context(), keyedStart(workflow, id, orderingKey)))
	}
}

func (env *environment) rowNames() []string {
	env.mu.Lock()
	defer env.mu.Unlock()
	return slices.Sorted(maps.Keys(env.rows))
}

func isQueueRow(name string) bool { return strings.HasPrefix(name, "{") }

func (env *environment) dropQueueRows(containing string) {
	env.mu.Lock()
	defer env.mu.Unlock()
	maps.DeleteFunc(env.rows, func(name string, _ state.Item) bool { return isQueueRow(name) && strings.Contains(name, containing) })
}

func (env *environment) assertNoQueueRows() {
	env.t.Helper()
	assert.Empty(env.t, slices.DeleteFunc(env.rowNames(), func(name string) bool { return !isQueueRow(name) }))
}

// runningAfter ends some instances, and returns the IDs of those that run soon afterwards, before any review is due.
func (env *environment) runningAfter(ending ...string) string {
	env.t.Helper()
	for _, id := range ending {
		require.NoError(env.t, env.raise(id, "go", 1))
	}
	time.Sleep(100 * time.Millisecond)
	var running []string
	for _, name := range env.rowNames() {
		if id, ok := strings.CutSuffix(name, "||metadata"); ok && env.status(id, 0) == "RUNNING" {
			running = append(running, id)
		}
	}
	slices.Sort(running)
	return strings.Join(running, " ")
}

func TestQueuedInstancesCostNothingAndKeysTakeTurns(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		order := []string{"a1", "a2", "b1", "a3", "b2", ""}
		env.createAll("w", "", "a1", "a2", "a3", "b1", "b2")
		assert.Equal(t, "PENDING", env.status("b2", time.Hour))
		assert.Empty(t, env.reminders())
		assert.Empty(t, env.jobNames())
		assert.Zero(t, env.engine().Count(workflowType))
		reads := env.reads.Load()
		time.Sleep(time.Hour)
		assert.Equal(t, reads, env.reads.Load())
		contended, err := env.engine().Queues().Contended(t.Context(), 10)
		require.NoError(t, err)
		assert.Equal(t, []runqueue.Name{queueOfW}, contended)
		for i, next := range order[1:] {
			require.Equal(t, next, env.runningAfter(order[i]))
		}
		env.assertNoQueueRows()
	})
}

func TestAQueueSurvivesAFaultAtEveryWrite(t *testing.T) {
	atEveryWrite(t, 30, []fault{refused, responseLost, killedBefore, killedAfter, pausedBefore}, func(t *testing.T, arm func(*environment)) {
		for _, noIndex := range []bool{false, true} {
			withLimits(t, 1, 0, func(t *testing.T, env *environment) {
				env.noIndex.Store(noIndex)
				env.reportsETags.Store(!noIndex)
				arm(env)
				// a3 waits for the ordering key of a1, and then for the slot of a2.
				starts := []*protos.CreateInstanceRequest{keyedStart("sleep", "a1", "k"), keyedStart("sleep", "a2", ""), keyedStart("sleep", "a3", "k")}
				for _, start := range starts {
					insist(t, func() error {
						// A call of a killed sidecar would wait for ever.
						ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
						defer cancel()
						return env.engine().Create(ctx, start)
					})
					time.Sleep(10 * time.Second) // A start that has failed joins only when it is recovered.
				}
				time.Sleep(time.Hour)
				var ended time.Time
				for _, start := range starts {
					require.Equal(t, "COMPLETED", env.status(start.GetInstanceId(), 0), start.GetInstanceId())
					s := env.get(start.GetInstanceId())
					require.False(t, s.GetStartedAt().AsTime().Before(ended), "%s has begun too early", s.GetInstanceId())
					ended = s.GetCompletedTimestamp().AsTime()
				}
				assert.Empty(t, env.jobNames())
				env.inject(nil)
				env.reloadLimits(1, 0) // Each scan tidies up the directory like this.
				time.Sleep(time.Minute)
				env.assertNoQueueRows()
			})
		}
	})
}

func TestLimitsChangeWhileInstancesWait(t *testing.T) {
	withLimits(t, 0, 1, func(t *testing.T, env *environment) {
		env.createAll("w", "", "a1", "a2", "a3", "a4", "b1", "b2", "b3")
		time.Sleep(time.Hour)
		assert.Equal(t, "a1 b1", env.runningAfter())
		env.reloadLimits(0, 2)
		assert.Equal(t, "a1 a2 b1 b2", env.runningAfter())
		env.reloadLimits(3, 2)
		assert.Equal(t, "a2 b1 b2", env.runningAfter("a1"))
		assert.Equal(t, "a3 b1 b2", env.runningAfter("a2"))
		time.Sleep(time.Hour)
		env.limits.Store(lanes.Limits{})
		env.restart()
		env.engine().Recovery().Scan()
		assert.Equal(t, "a3 a4 b1 b2 b3", env.runningAfter())
	})
}

func TestManyInstancesJoinAndStartInSmallTransactions(t *testing.T) {
	withLimits(t, 3, 0, func(t *testing.T, env *environment) {
		env.maxOperations.Store(25)
		var starting sync.WaitGroup
		for n := range 150 {
			starting.Go(func() { assert.NoError(t, env.engine().Create(t.Context(), keyedStart("w", fmt.Sprint(n), ""))) })
		}
		starting.Wait()
		assert.Len(t, strings.Fields(env.runningAfter()), 3)
		env.reloadLimits(0, 0)
		all := strings.Fields(env.runningAfter())
		assert.Len(t, all, 150)
		assert.Empty(t, env.runningAfter(all...))
		env.assertNoQueueRows()
	})
}

// roundTrip is so long that the time of the worker hardly counts.
const roundTrip = 200 * time.Millisecond

// roundTripsOf runs work for each of many tenants at once, and returns how many round trips to the store that takes.
func (env *environment) roundTripsOf(tenants int, work func(tenant string)) float64 {
	env.reportsETags.Store(true)
	env.roundTrip.Store(int64(roundTrip))
	defer env.roundTrip.Store(0)
	began := time.Now()
	var working sync.WaitGroup
	for n := range tenants {
		working.Go(func() { work(fmt.Sprint("t", n)) })
	}
	working.Wait()
	return float64(time.Since(began)) / float64(roundTrip)
}

func (env *environment) createFor(tenant, workflow, id string) {
	start := &protos.CreateInstanceRequest{Name: workflow, InstanceId: id, Tags: map[string]string{workflowkey.Tag: tenant}}
	assert.NoError(env.t, env.engine().Create(env.t.Context(), start))
}

// A limit adds the commit of the start, the wait for the queue's current transaction, and the next one.
func TestALimitThatIsNotReachedAddsThreeRoundTrips(t *testing.T) {
	for limit, most := range map[int]int{0: 3, 1000: 6} {
		withLimits(t, limit, limit, func(t *testing.T, env *environment) {
			// One instance keeps running, because an empty queue is deleted, and creating it takes one more round trip. A join
			// and a leave of each tenant fit into one transaction.
			env.createAll("step", "", "resident")
			env.roundTripsOf(16, func(tenant string) {
				for n := range 3 {
					id, began := fmt.Sprint(tenant, "-", n), time.Now()
					env.createFor(tenant, "step", id)
					_, err := env.engine().Describe(t.Context(), &protos.GetInstanceRequest{InstanceId: id}, engine.OnceEnded)
					assert.NoError(t, err)
					if n > 0 { // The first instances also read the head of the queue.
						assert.LessOrEqual(t, int(time.Since(began).Round(roundTrip)/roundTrip), most, id)
					}
				}
			})
			assert.Empty(t, env.runningAfter("resident"))
			time.Sleep(time.Second)
			env.assertNoQueueRows()
		})
	}
}

func TestTenantsShareTheReadsOfAQueueThatIsNotInMemory(t *testing.T) {
	withLimits(t, 0, 1, func(t *testing.T, env *environment) {
		const tenants = 100
		for _, suffix := range []string{"-runs", "-waits"} {
			env.createAll("w", "", "a"+suffix, "b"+suffix, "c"+suffix)
			time.Sleep(time.Minute)
			count := env.roundTripsOf(tenants, func(tenant string) { env.createFor(tenant, "w", tenant+suffix) })
			assert.Less(t, count, tenants/4.0)
		}
		assert.Len(t, strings.Fields(env.runningAfter()), tenants+3)
	})
}

func TestAQueueInMemoryFollowsARestore(t *testing.T) {
	for _, reportsETags := range []bool{false, true} {
		withLimits(t, 2, 0, func(t *testing.T, env *environment) {
			env.reportsETags.Store(reportsETags)
			env.createAll("w", "", "a1", "a2")
			require.Equal(t, "a1 a2", env.runningAfter())
			env.mu.Lock()
			backup := maps.Clone(env.rows)
			env.mu.Unlock()
			require.Equal(t, "a1", env.runningAfter("a2"))
			env.mu.Lock()
			env.rows = backup
			env.mu.Unlock()
			env.createAll("w", "", "a3")
			assert.Equal(t, "a1 a2", env.runningAfter())
			assert.Equal(t, "a2 a3", env.runningAfter("a1"))
		})
	}
}

func TestAQueuedInstanceTakesRequests(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		env.broker.settings.Store(&resource.LifecycleEvents{Topic: "workflows", Types: []string{"started"}})
		purge := func(id string) {
			_, err := env.engine().Purge(t.Context(), id, engine.PurgeOptions{Force: true})
			require.NoError(t, err)
		}
		env.createAll("w", "", "a1", "a2", "a3", "a4", "a5", "a6")
		require.NoError(t, env.raise("a2", "go", 7))
		require.NoError(t, env.terminateAll("a3"))
		purge("a4")
		require.NoError(t, env.suspend("a5"))
		env.createAll("w", "", "a3")
		assert.Equal(t, []string{"a1 started"}, namesOf(env.events(time.Hour)))
		status, err := env.engine().Queues().Describe(t.Context(), queueOfW, 1)
		require.NoError(t, err)
		assert.Equal(t, 4, status.Waiting)

		purge("a1")
		assert.Empty(t, env.runningAfter(), "the suspended instance holds the slot")
		assert.Equal(t, "7", env.get("a2").GetOutput().GetValue())
		require.NoError(t, env.resume("a5"))
		assert.Equal(t, "a6", env.runningAfter("a5"))
		events := env.events(time.Hour)
		assert.Equal(t, []string{"a1 started", "a2 started", "a5 started", "a6 started"}, namesOf(events))
		assert.WithinDuration(t, env.get("a2").GetStartedAt().AsTime(), events[1].Time, time.Second)

		env.noWorker.Store(true)
		purge("a6")
		time.Sleep(time.Second)
		env.noWorker.Store(false)
		assert.Equal(t, "RUNNING", env.status("a3", 10*time.Second))
	})
}

func TestContinueAsNewKeepsItsSlotAndAChildNeedsNone(t *testing.T) {
	withLimits(t, 1, 1, func(t *testing.T, env *environment) {
		env.createAll("nest", "k", "a1", "a2")
		time.Sleep(time.Hour)
		assert.Equal(t, "a1 a1-child", env.runningAfter())
		assert.Equal(t, "a2 a2-child", env.runningAfter("a1-child"))
	})
}

func TestADetachedWorkflowNeedsNoSlot(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
			if res.GetInstanceId() == "a1" {
				res.Actions = append(res.Actions, &protos.WorkflowAction{Id: 1, WorkflowActionType: &protos.WorkflowAction_CreateDetachedWorkflow{
					CreateDetachedWorkflow: &protos.CreateDetachedWorkflowAction{Name: "w", InstanceId: "detached"},
				}})
			}
			return nil
		}
		env.createAll("w", "", "a1")
		assert.Equal(t, "a1 detached", env.runningAfter())
	})
}

func TestAStartTimeComesBetweenTheOrderingKeyAndTheLimit(t *testing.T) {
	withLimits(t, 0, 0, func(t *testing.T, env *environment) {
		for id, orderingKey := range map[string]string{"a1": "k", "a2": ""} {
			start := keyedStart("w", id, orderingKey)
			start.ScheduledStartTimestamp = timestamppb.New(time.Now().Add(time.Hour - time.Duration(len(orderingKey))*time.Minute))
			require.NoError(t, env.engine().Create(t.Context(), start))
		}
		env.reloadLimits(1, 0)
		env.createAll("other", "k", "b1")
		env.createAll("w", "", "a3", "a4")
		time.Sleep(2 * time.Hour)
		assert.Equal(t, "a3", env.runningAfter())
		assert.Empty(t, env.reminders())
		assert.Equal(t, "a4", env.runningAfter("a3"))
		assert.Equal(t, "a1", env.runningAfter("a4"))
		assert.Equal(t, "a2 b1", env.runningAfter("a1"))
	})
}

func TestDeliveriesAndSuccessorsQueue(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		raiseOrStart := func(key string) {
			raised := &protos.RaiseEventRequest{InstanceId: "b", Name: "go", Input: text(key)}
			require.NoError(t, env.engine().RaiseOrStart(t.Context(), raised, &protos.CreateInstanceRequest{Name: "w"}, key))
		}
		require.NoError(t, env.startOnce("w", "a"))
		raiseOrStart("1")
		require.NoError(t, env.startOnce("w", "c"))
		assert.Equal(t, "PENDING", env.status("b", time.Second))
		assert.Equal(t, "c", env.runningAfter("a"))
		raiseOrStart("2")
		require.NoError(t, env.startOnce("w", "d"))
		assert.Equal(t, "PENDING", env.status("b", time.Second))
		assert.Equal(t, "d", env.runningAfter("c"))
		assert.Equal(t, "2", env.get("b").GetOutput().GetValue())
	})
}

func TestAQueueDropsInstancesThatTheStoreHasLost(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		env.createAll("w", "", "a1", "a2", "a3")
		time.Sleep(3 * time.Second)
		env.dropInstance("a1")
		env.dropInstance("a2")
		env.createAll("w", "", "a1")
		time.Sleep(10 * time.Second)
		assert.Equal(t, "a3", env.runningAfter())
	})
}

func TestALeaveThatARestoreHasOutdatedFreesNoSlot(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		env.createAll("w", "", "a1", "a2")
		status, err := env.engine().Queues().Describe(t.Context(), queueOfW, 1)
		require.NoError(t, err)
		require.NoError(t, env.engine().Queues().Leave(t.Context(), queueOfW, status.Holders[0]))
		assert.Equal(t, "a1", env.runningAfter())
	})
}

func TestARestoreDuringALeaveKeepsTheInstanceInItsQueue(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		env.createAll("w", "", "a1")
		time.Sleep(time.Hour)
		status, err := env.engine().Queues().Describe(t.Context(), queueOfW, 1)
		require.NoError(t, err)
		env.mu.Lock()
		backup := maps.Clone(env.rows)
		env.mu.Unlock()
		env.dropInstance("a1")
		// The instance returns after the queue has found it missing, and just before the queue's write.
		commit := env.nextWrite()
		env.inject(func(write int) fault {
			if write == commit {
				env.rows = backup
			}
			return none
		})
		require.NoError(t, env.engine().Queues().Leave(t.Context(), queueOfW, status.Holders[0]))
		env.createAll("w", "", "a2")
		assert.Equal(t, "a1", env.runningAfter())
	})
}

func TestADamagedQueueSaysHowToRebuildIt(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		env.createAll("w", "", "a1", "a2", "a3")
		env.dropQueueRows("member-")
		time.Sleep(time.Minute)
		assert.Contains(t, env.engine().Retrying(time.Now())[""].Error, "||head from the state store, and run `dapr workflow recover --all`")
		env.dropQueueRows("head")
		for _, id := range []string{"a1", "a2", "a3"} {
			require.NoError(t, env.engine().Recover(t.Context(), id))
			assert.Equal(t, "a1", env.runningAfter())
		}
		assert.Equal(t, "a2", env.runningAfter("a1"))
	})
}

func TestOnlyTheAppMayCallItsQueues(t *testing.T) {
	withLimits(t, 1, 0, func(t *testing.T, env *environment) {
		call := &host.Call{Actor: host.Actor{Type: engine.QueueType("default", "shop"), ID: "q"}, Request: &app.Request{Path: "Leave"}}
		for caller, want := range map[string]error{"bank": host.ErrDenied, "shop": host.ErrInvalid} {
			call.Caller.AppID = caller
			_, err := env.engine().Turn(t.Context(), call)
			require.ErrorIs(t, err, want)
		}
	})
}
