package engine_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/history/historytest"
)

func echo(c *task.WorkflowContext, n int) task.Task {
	return c.CallActivity("echo", task.WithActivityInput(n))
}

// sum awaits tasks that give numbers.
func sum(tasks ...task.Task) (total int, err error) {
	for _, t := range tasks {
		var n int
		if err := t.Await(&n); err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// everything has a workflow that uses each kind of step, and gives 11111.
var everything = map[string]task.Workflow{
	"all": func(c *task.WorkflowContext) (any, error) {
		var carried int
		if err := c.GetInput(&carried); err != nil {
			return nil, err
		}
		if carried == 0 {
			n, err := sum(echo(c, 1), c.CreateTimer(time.Minute))
			c.ContinueAsNew(n, task.WithKeepUnprocessedEvents())
			return nil, err
		}
		n, err := sum(echo(c, 10), echo(c, 100), c.CallChildWorkflow("child"), c.WaitForSingleEvent("go", time.Hour))
		return carried + n, err
	},
	"child": func(c *task.WorkflowContext) (any, error) { return sum(echo(c, 1000), c.CreateTimer(time.Second)) },
}

// insist repeats a call as a client would whose sidecar fails.
func insist(t *testing.T, call func() error) {
	t.Helper()
	for range 1000 {
		if err := call(); err == nil || status.Code(err) == codes.AlreadyExists {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatal("the call keeps failing")
}

// runEverything runs instances of "all" under the environment's faults, and checks them afterwards.
func runEverything(t *testing.T, env *environment, instances int) {
	t.Helper()
	for i := range instances {
		insist(t, func() error { return env.create("all", strconv.Itoa(i)) })
	}
	for i := range instances {
		insist(t, func() error { return env.raise(strconv.Itoa(i), "GO", 10000) })
	}
	time.Sleep(30 * time.Minute) // no call touches the instances, so only their reminders can move them
	env.mu.Lock()
	env.faults = nil
	env.mu.Unlock()
	time.Sleep(2 * time.Hour)
	for i := range instances {
		id := strconv.Itoa(i)
		require.Equal(t, "11111", env.get(id).GetOutput().GetValue(), id)
		for _, id := range []string{id, id + ":0002"} {
			results := make(map[int32]int)
			for _, e := range env.history(id) {
				if _, step, ok := dedup.Of(e); ok {
					results[step]++
					require.Equal(t, 1, results[step], "the results of step %d of %s", step, id)
				}
			}
		}
	}
	assert.Empty(t, env.reminders())
	assert.Empty(t, env.jobNames())
	assert.Zero(t, env.engine().Count(workflowType))
}

func TestAnInstanceSurvivesAFaultAtEveryWrite(t *testing.T) {
	atEveryWrite(t, 14, []fault{refused, responseLost, killedBefore, killedAfter, pausedBefore}, func(t *testing.T, arm func(*environment)) {
		for _, noIndex := range []bool{false, true} {
			withSDK(t, goSDK, everything, func(t *testing.T, env *environment) {
				env.noIndex.Store(noIndex)
				arm(env)
				runEverything(t, env, 1)
			})
		}
	})
}

// A caller that waits keeps the instance in the memory of the next owner, while the former one goes on writing.
func TestAWaitOutlastsAPausedOwner(t *testing.T) {
	workflows := map[string]task.Workflow{
		"child": func(*task.WorkflowContext) (any, error) { return 1, nil },
		"slow":  everything["child"],
		"parent": func(c *task.WorkflowContext) (any, error) {
			_, _ = await(c)
			_, _ = sum(c.CallChildWorkflow("child"))
			return sum(c.CallChildWorkflow("slow"))
		},
	}
	atEveryWrite(t, 10, []fault{pausedBefore}, func(t *testing.T, arm func(*environment)) {
		withEachSDK(t, workflows, func(t *testing.T, env *environment) {
			require.NoError(t, env.create("parent", "p"))
			arm(env)
			var raising sync.WaitGroup
			defer raising.Wait()
			raising.Go(func() { insist(t, func() error { return env.raise("p", "go", 1) }) })
			time.Sleep(30 * time.Second)
			assert.Equal(t, "1000", env.output("p"))
		})
	})
}

// The next owner deletes the recovery reminder of the former one, which then reads the record again and commits.
func TestAPausedOwnerThatWakesAndDiesLeavesAReminder(t *testing.T) {
	workflows := map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		_, _ = await(c)
		return sum(echo(c, 7))
	}}
	for n := range 8 {
		fatal := n%4 + 1
		withEachSDK(t, workflows, func(t *testing.T, env *environment) {
			env.noIndex.Store(n >= 4)
			require.NoError(t, env.create("w", "a"))
			commit, wakes, awake := env.nextWrite()+1, time.Now().Add(time.Minute), 0
			env.faults = func(write int) fault {
				if write == commit {
					return pausedBefore
				}
				if write > 0 && time.Now().After(wakes) {
					if awake++; awake == fatal {
						return killedAfter
					}
				}
				return none
			}
			insist(t, func() error { return env.raise("a", "go", 1) })
			assert.Equal(t, "COMPLETED", env.status("a", time.Hour), "killed at write %d after the pause", fatal)
			assert.GreaterOrEqual(t, env.count(&awake), fatal, "the writes after the pause")
		})
	}
}

func TestInstancesSurviveRandomFaults(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			withSDK(t, []sdk{goSDK, pythonSDK, javaSDK, dotnetSDK}[seed%4], everything, func(t *testing.T, env *environment) {
				env.noIndex.Store(seed%3 == 0)
				random := rand.New(rand.NewPCG(seed, 0))
				env.faults = func(int) fault {
					if n := random.IntN(25); n <= int(killedAfter) {
						return fault(n)
					}
					return none
				}
				runEverything(t, env, 4)
			})
		})
	}
}

func TestAnEventIsRecordedOnceIfTheAnswerOfTheStoreIsLost(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		start := timestamppb.New(time.Now().Add(time.Hour))
		require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "await", InstanceId: "a", ScheduledStartTimestamp: start}))
		at, reached := env.nextWrite(), false
		env.faults = func(write int) fault {
			if write == at || write < 0 && env.writes == at && !reached { // so is that of the read which checks the write
				reached = write < 0
				return responseLost
			}
			return none
		}
		require.NoError(t, env.raise("a", "go", 1))
		require.True(t, reached)
		rec, err := env.engine().Load(t.Context(), "a")
		require.NoError(t, err)
		assert.Len(t, rec.Inbox, 2, "the start and the event")
	})
}

// A sidecar repeats a call whose connection has broken, while the owner may still work on the first.
func TestAnEventThatIsRepeatedBeforeItsCommitArrivesOnce(t *testing.T) {
	workflows := map[string]task.Workflow{
		"twice": func(c *task.WorkflowContext) (any, error) {
			return sum(c.WaitForSingleEvent("go", -1), c.WaitForSingleEvent("go", -1))
		},
		"loop": func(c *task.WorkflowContext) (any, error) {
			var first int
			if err := c.GetInput(&first); err != nil {
				return nil, err
			}
			n, err := sum(c.WaitForSingleEvent("go", -1))
			if first == 0 {
				c.ContinueAsNew(n, task.WithKeepUnprocessedEvents())
			}
			return first + n, err
		},
	}
	for name := range workflows {
		withEachSDK(t, workflows, func(t *testing.T, env *environment) {
			require.NoError(t, env.create(name, "a"))
			raised := &protos.HistoryEvent{EventId: -1, Timestamp: timestamppb.Now(), EventType: &protos.HistoryEvent_EventRaised{
				EventRaised: &protos.EventRaisedEvent{Name: "go", Input: text("1")},
			}}
			var calls sync.WaitGroup
			for range 2 {
				calls.Go(func() { assert.NoError(t, env.engine().Deliver(t.Context(), "", "a", "", raised)) })
			}
			calls.Wait()
			require.NoError(t, env.raise("a", "go", 10))
			assert.Equal(t, "11", env.output("a"), name)
		})
	}
}

func TestAParentHearsThatItsChildWasPurgedByForce(t *testing.T) {
	for _, noWorker := range []bool{false, true} {
		t.Run(fmt.Sprint("noWorker=", noWorker), func(t *testing.T) {
			atEveryWrite(t, 3, []fault{killedAfter}, func(t *testing.T, arm func(*environment)) {
				withEachSDK(t, simple, func(t *testing.T, env *environment) {
					require.NoError(t, env.create("parent", "p"))
					time.Sleep(time.Minute)
					env.noWorker.Store(noWorker)
					arm(env)
					_, _ = env.engine().Purge(t.Context(), "kid", engine.PurgeOptions{Force: true}) // its sidecar may be killed
					time.Sleep(time.Minute)
					env.noWorker.Store(false)
					time.Sleep(time.Minute)
					assert.Contains(t, env.get("p").GetOutput().GetValue(), "the child workflow kid was purged by force")
					_, err := env.engine().Get(t.Context(), "kid")
					assert.Equal(t, codes.NotFound, status.Code(err))
					assert.Empty(t, env.reminders())
				})
			})
		})
	}
}

func TestAParentGetsItsResultBeforeRetentionPurgesTheChild(t *testing.T) {
	workflows := map[string]task.Workflow{
		"parent": func(c *task.WorkflowContext) (any, error) {
			if err := c.CallChildWorkflow("child").Await(nil); err != nil {
				return nil, err
			}
			return nil, errInjected // which has no retention
		},
		"child": everything["child"],
	}
	atEveryWrite(t, 10, []fault{killedAfter}, func(t *testing.T, arm func(*environment)) {
		withEachSDK(t, workflows, func(t *testing.T, env *environment) {
			env.retention = func(s protos.OrchestrationStatus) (time.Duration, bool) {
				return 0, s == protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED
			}
			arm(env)
			insist(t, func() error { return env.create("parent", "p") })
			require.Equal(t, "FAILED", env.status("p", time.Hour))
			_, err := env.engine().Get(t.Context(), "p:0000")
			require.Equal(t, codes.NotFound, status.Code(err))
			require.Empty(t, env.reminders())
		})
	})
}

func TestAFailedWriteRepeatsNoWorkOfAnInstanceThatHasEnded(t *testing.T) {
	workflows := map[string]task.Workflow{"await": await, "hasty": func(c *task.WorkflowContext) (any, error) {
		echo(c, 7) // the history never gets its result
		return "done", nil
	}}
	for name, replace := range map[string]func(*environment) error{
		"reuse": func(env *environment) error { return env.create("await", "a") },
		"purge": func(env *environment) error {
			_, err := env.engine().Purge(env.t.Context(), "a", engine.PurgeOptions{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			atEveryWrite(t, 2, []fault{refused}, func(t *testing.T, arm func(*environment)) {
				withEachSDK(t, workflows, func(t *testing.T, env *environment) {
					require.NoError(t, env.create("hasty", "a"))
					time.Sleep(time.Hour)
					arm(env)
					require.NoError(t, replace(env))
					time.Sleep(time.Hour)
					env.mu.Lock()
					defer env.mu.Unlock()
					assert.Equal(t, map[string]int{"7": 1}, env.ran)
				})
			})
		})
	}
}

// storeAsDapr stores an instance as Dapr does. Its events get the current time.
func (env *environment) storeAsDapr(id string, history []*protos.HistoryEvent) {
	env.t.Helper()
	rows := map[string]proto.Message{"metadata": &protos.BackendWorkflowStateMetadata{HistoryLength: uint64(len(history)), Generation: 1}}
	for i, e := range history {
		e.Timestamp, rows[fmt.Sprintf("history-%06d", i)] = timestamppb.Now(), e
	}
	for key, m := range rows {
		data, err := proto.Marshal(m)
		require.NoError(env.t, err)
		env.rows[id+"||"+key] = state.Item{Data: data, ETag: "dapr"}
	}
}

// A child of an older Dapr does not say which execution of its parent has created it.
func TestAChildMigratedFromDaprAnswersOnlyItsOwnCall(t *testing.T) {
	workflows := map[string]task.Workflow{
		"parent": func(c *task.WorkflowContext) (any, error) { return sum(c.CallChildWorkflow("child")) },
		"child":  func(*task.WorkflowContext) (any, error) { return 2, nil },
	}
	for calledAfter, want := range map[time.Duration]string{0: "1", time.Minute: "2"} {
		withEachSDK(t, workflows, func(t *testing.T, env *environment) {
			env.storeAsDapr("kid", historytest.History(t, `workflowStarted{}`,
				`executionStarted{name:"child" parentInstance{workflowInstance{instanceId:"p"}}}`,
				`executionCompleted{workflowStatus:ORCHESTRATION_STATUS_COMPLETED result{value:"1"}}`))
			time.Sleep(calledAfter)
			env.storeAsDapr("p", historytest.History(t, `workflowStarted{}`,
				`executionStarted{name:"parent" workflowInstance{instanceId:"p" executionId{value:"e"}}}`,
				`eventId:0 childWorkflowInstanceCreated{name:"child" instanceId:"kid"}`))
			time.Sleep(time.Hour)
			require.NoError(t, env.engine().Recover(t.Context(), "p"))
			assert.Equal(t, want, env.output("p"))
		})
	}
}

// The parent is never recovered, so only the child's marker can make it go on.
func TestAChildOfDapr119TellsItsParentBeforeItIsPurged(t *testing.T) {
	workflows := map[string]task.Workflow{"parent": func(c *task.WorkflowContext) (any, error) { return sum(c.CallChildWorkflow("child")) }}
	withEachSDK(t, workflows, func(t *testing.T, env *environment) {
		env.storeAsDapr("p", historytest.History(t, `workflowStarted{}`,
			`executionStarted{name:"parent" workflowInstance{instanceId:"p" executionId{value:"e"}}}`,
			`eventId:0 childWorkflowInstanceCreated{name:"child" instanceId:"kid"}`))
		env.storeAsDapr("kid", historytest.History(t, `workflowStarted{}`,
			`executionStarted{name:"child" parentInstance{workflowInstance{instanceId:"p" executionId{value:"e"}}}}`,
			`executionCompleted{workflowStatus:ORCHESTRATION_STATUS_COMPLETED result{value:"1"}}`))
		env.rows["kid||parent-notify"] = state.Item{Data: []byte{1}, ETag: "dapr"}
		env.rows["kid||creation-input"] = state.Item{Data: []byte("7"), ETag: "dapr"}
		_, err := env.engine().Purge(t.Context(), "kid", engine.PurgeOptions{})
		require.NoError(t, err)
		assert.Equal(t, "1", env.output("p"))
		env.mu.Lock()
		defer env.mu.Unlock()
		for key := range env.rows {
			assert.NotContains(t, key, "kid||")
		}
	})
}

func TestRecoverMovesOnAnInstanceMigratedFromDapr(t *testing.T) {
	withEachSDK(t, everything, func(t *testing.T, env *environment) {
		env.storeAsDapr("old", []*protos.HistoryEvent{
			{EventId: -1, EventType: &protos.HistoryEvent_WorkflowStarted{WorkflowStarted: &protos.WorkflowStartedEvent{}}},
			{EventId: -1, EventType: &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{Name: "child"}}},
			{EventId: 0, EventType: &protos.HistoryEvent_TaskScheduled{TaskScheduled: &protos.TaskScheduledEvent{Name: "echo", Input: text("7")}}},
			{EventId: 1, EventType: &protos.HistoryEvent_TimerCreated{TimerCreated: &protos.TimerCreatedEvent{FireAt: timestamppb.New(time.Now().Add(time.Hour))}}},
		})
		require.NoError(t, env.engine().Recover(t.Context(), "old"))
		require.NoError(t, env.engine().Recover(t.Context(), "old"))
		assert.Equal(t, "RUNNING", env.status("old", 59*time.Minute))
		assert.Equal(t, "COMPLETED", env.status("old", 2*time.Minute))
		assert.Equal(t, map[string]int{"7": 1}, env.ran)
		assert.Equal(t, codes.NotFound, status.Code(env.engine().Recover(t.Context(), "unknown")))
	})
}

func TestALostHistoryFailsTheInstanceAndTellsItsParent(t *testing.T) {
	withEachSDK(t, map[string]task.Workflow{
		"parent": func(c *task.WorkflowContext) (any, error) {
			return fmt.Sprint(c.CallChildWorkflow("sleep").Await(nil)), nil
		},
		"sleep": func(c *task.WorkflowContext) (any, error) { return sum(c.CreateTimer(time.Hour)) },
	}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("parent", "p"))
		time.Sleep(time.Minute)
		env.mu.Lock()
		delete(env.rows, "p:0000||history-000002")
		env.mu.Unlock()
		assert.Contains(t, env.output("p"), "its row history-000002 in the state store is missing")
		assert.Equal(t, raised.FailureHistoryLost, env.get("p:0000").GetFailureDetails().GetErrorType())
		n, err := env.engine().Purge(t.Context(), "p", engine.PurgeOptions{Recursive: true})
		require.NoError(t, err)
		assert.Equal(t, 2, n)
		assert.Empty(t, env.rows)
	})
}

func TestWhatKeepsFailingIsNamed(t *testing.T) {
	withEachSDK(t, map[string]task.Workflow{"far": func(c *task.WorkflowContext) (any, error) {
		return sum(c.CallChildWorkflow("child", task.WithChildWorkflowAppID("absent")))
	}}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("far", "a"))
		time.Sleep(time.Hour)
		troubles, err := env.engine().Troubles(t.Context(), "a")
		require.NoError(t, err)
		require.Len(t, troubles, 1)
		assert.Equal(t, int32(0), *troubles[0].EventID)
		assert.WithinDuration(t, time.Now().Add(-time.Hour), troubles[0].Since, time.Second)
		assert.True(t, strings.HasPrefix(troubles[0].Error, "no workflow worker is connected to a sidecar of the app absent"), troubles[0].Error)

		troubles, err = env.engine().Troubles(t.Context(), "hung")
		require.NoError(t, err)
		assert.Equal(t, []engine.Trouble{{Error: "no response", Remedy: "restart"}}, troubles)
	})
}
