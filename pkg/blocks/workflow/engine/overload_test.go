package engine_test

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
)

// slowStore gives the store 4 connections, on which each call takes 50 ms: 80 calls per second.
type slowStore struct {
	connections chan struct{}

	mu          sync.Mutex
	calls, peak int
}

func (env *environment) slowDown() *slowStore {
	s := &slowStore{connections: make(chan struct{}, 4)}
	env.slow.Store(s)
	return s
}

func (s *slowStore) call() {
	if s == nil {
		return
	}
	s.count(1)
	s.connections <- struct{}{}
	time.Sleep(50 * time.Millisecond)
	<-s.connections
	s.count(-1)
}

// count returns the most calls that have been waiting or running at once.
func (s *slowStore) count(change int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls += change
	s.peak = max(s.peak, s.calls)
	return s.peak
}

// limitMemory replaces the sidecar with one that has a memory limit.
func (env *environment) limitMemory(bytes int64) {
	env.load = admission.NewLoad(bytes, slog.New(slog.DiscardHandler))
	env.restart()
}

func (env *environment) createWithInput(name, id string, bytes int) {
	env.t.Helper()
	input := text(strconv.Quote(strings.Repeat("x", bytes)))
	require.NoError(env.t, env.engine().Create(env.t.Context(), &protos.CreateInstanceRequest{Name: name, InstanceId: id, Input: input}))
}

// heap returns the live bytes of the process, without the rows of the store.
func (env *environment) heap() int {
	synctest.Wait()
	runtime.GC()
	runtime.GC() // The second one empties the pools.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	env.mu.Lock()
	defer env.mu.Unlock()
	bytes := int(stats.HeapAlloc)
	for _, row := range env.rows {
		bytes -= cap(row.Data)
	}
	return bytes
}

// holdTurns makes the worker keep its responses for the instances with a prefix, until release is called.
func (env *environment) holdTurns(prefix string) (release func()) {
	synctest.Wait()
	released := make(chan struct{})
	env.respond = func(ctx context.Context, res *protos.WorkflowResponse) error {
		if strings.HasPrefix(res.GetInstanceId(), prefix) {
			select {
			case <-released:
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	}
	return func() { close(released) }
}

func TestTimersThatAreDueTogetherWaitOutsideTheStore(t *testing.T) {
	var woken atomic.Int64
	withSDK(t, goSDK, map[string]task.Workflow{"await": await, "sleep": func(c *task.WorkflowContext) (any, error) {
		err := c.CreateTimer(time.Minute).Await(nil)
		woken.Add(1)
		return nil, err
	}}, func(t *testing.T, env *environment) {
		const count = 600
		for i := range count {
			require.NoError(t, env.create("sleep", fmt.Sprint(i)))
		}
		store := env.slowDown()
		time.Sleep(time.Minute + time.Second)
		troubles, err := env.engine().Troubles(t.Context(), fmt.Sprint(count-1))
		require.NoError(t, err)
		assert.Contains(t, fmt.Sprint(troubles), "the state store is busy")
		require.NoError(t, env.create("await", "other"), "clients keep their share")
		time.Sleep(30 * time.Second) // Each instance makes 4 calls.
		assert.EqualValues(t, count, woken.Load())
		assert.Less(t, store.count(0), count/2)
	})
}

func TestExcessStartsAreRefusedAndTheOthersFinish(t *testing.T) {
	const capacity, seconds = 13, 30 // An instance makes 6 calls.
	for _, factor := range []int{2, 10} {
		var finished atomic.Int64
		withSDK(t, goSDK, map[string]task.Workflow{"two": func(c *task.WorkflowContext) (any, error) {
			_, _ = sum(echo(c, 1))
			_, _ = sum(echo(c, 2))
			finished.Add(1)
			return nil, nil
		}}, func(t *testing.T, env *environment) {
			env.slowDown()
			var clients sync.WaitGroup
			errs := make([]error, factor*capacity*seconds)
			var refusals atomic.Int64
			for i := range errs {
				if i == len(errs)/3 {
					finished.Store(0)
				}
				clients.Go(func() {
					began, req := time.Now(), &protos.CreateInstanceRequest{Name: "two", InstanceId: fmt.Sprint(i)}
					if i%2 == 0 {
						errs[i] = env.engine().Create(t.Context(), req)
					} else {
						_, errs[i] = env.engine().DeliverStart(t.Context(), req, "")
					}
					if errs[i] != nil {
						assert.GreaterOrEqual(t, time.Since(began), admission.MaxWait)
						refusals.Add(1)
					}
				})
				time.Sleep(time.Second / time.Duration(factor*capacity))
			}
			assert.GreaterOrEqual(t, finished.Load(), int64(0.9*capacity*seconds*2/3))
			clients.Wait()
			assert.Equal(t, factor > 2, refusals.Load() > 0, "only starts that the store cannot reach in a minute are refused")
			require.NoError(t, env.create("two", "afterwards"))
			env.slow.Store(nil)
			time.Sleep(time.Minute)
			for i, err := range errs {
				if err == nil {
					require.Equal(t, "COMPLETED", env.status(fmt.Sprint(i), 0))
					continue
				}
				require.ErrorIs(t, err, admission.ErrBusy)
				_, err = env.engine().Get(t.Context(), fmt.Sprint(i))
				require.Equal(t, codes.NotFound, status.Code(err))
			}
		})
	}
}

func TestWaitingTurnsLeaveTheirHistoriesInTheStore(t *testing.T) {
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		const count, size = 60, 200_000
		env.limitMemory(16 << 20)
		before := env.heap()
		for i := range count {
			env.createWithInput("await", fmt.Sprint("held", i), size)
		}
		release := env.holdTurns("held")
		for i := range count {
			require.NoError(t, env.raise(fmt.Sprint("held", i), "go", i))
		}
		assert.Less(t, env.heap()-before, count*size/2)
		troubles, err := env.engine().Troubles(t.Context(), "held50")
		require.NoError(t, err)
		assert.Contains(t, fmt.Sprint(troubles), "memory budget")
		assert.Empty(t, env.engine().StuckTurns())

		env.restart()
		time.Sleep(2 * time.Minute)
		assert.Less(t, env.heap()-before, count*size/2)
		stuck := env.engine().StuckTurns()
		require.Len(t, stuck, 1)
		assert.Equal(t, count, stuck[0].Count+env.engine().Count(workflowType))
		require.NoError(t, env.create("chain", "other"))
		assert.Equal(t, "COMPLETED", env.status("other", time.Second), "another workflow has its own share")

		release()
		time.Sleep(time.Second)
		for i := range count {
			assert.Equal(t, fmt.Sprint(i), env.get(fmt.Sprint("held", i)).GetOutput().GetValue())
		}
	})
}

func TestADeferredTurnGivesUpItsPlace(t *testing.T) {
	for name, end := range map[string]func(*environment) error{
		"terminated": func(env *environment) error {
			return env.engine().Terminate(env.t.Context(), &protos.TerminateRequest{InstanceId: "second"})
		},
		"suspended": func(env *environment) error {
			return env.engine().Suspend(env.t.Context(), &protos.SuspendRequest{InstanceId: "second"})
		},
		"moved": func(env *environment) error {
			env.engine().Release(env.t.Context(), workflowType, func(id string) bool { return id == "second" })
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
				env.limitMemory(1 << 10)
				release := env.holdTurns("first")
				_, err := env.engine().DeliverStart(t.Context(), &protos.CreateInstanceRequest{Name: "chain", InstanceId: "first"}, "")
				require.NoError(t, err)
				require.NoError(t, env.create("chain", "second"))
				require.NoError(t, env.create("chain", "third"))
				assert.Equal(t, "PENDING", env.status("third", time.Minute))
				require.NoError(t, end(env))
				release()
				assert.Equal(t, "COMPLETED", env.status("third", time.Second))
			})
		})
	}
}

func TestQueuedActivitiesLeaveTheirInputsInTheStore(t *testing.T) {
	const count, size = 60, 200_000
	withSDK(t, goSDK, map[string]task.Workflow{"large": func(c *task.WorkflowContext) (any, error) {
		var result string
		err := c.CallActivity("echo", task.WithActivityInput(strings.Repeat("x", size))).Await(&result)
		return len(result), err
	}}, func(t *testing.T, env *environment) {
		env.limitMemory(16 << 20)
		env.noSlot.Store(true)
		before := env.heap()
		for i := range count {
			require.NoError(t, env.create("large", fmt.Sprint(i)))
		}
		time.Sleep(time.Minute)
		assert.Less(t, env.heap()-before, count*size/2)
		env.restart()
		time.Sleep(time.Minute)
		assert.Less(t, env.heap()-before, count*size/2)
		env.noSlot.Store(false)
		for i := range count {
			assert.Equal(t, strconv.Itoa(size), env.output(fmt.Sprint(i)))
		}
	})
}

func TestAnUnawaitedActivityKeepsItsInputWhenItsHistoryIsDeleted(t *testing.T) {
	input := strings.Repeat("x", 1000)
	withSDK(t, goSDK, map[string]task.Workflow{"leave": func(c *task.WorkflowContext) (any, error) {
		c.CallActivity("echo", task.WithActivityInput(input))
		return nil, nil
	}}, func(t *testing.T, env *environment) {
		env.limitMemory(1 << 10)
		env.noSlot.Store(true)
		require.NoError(t, env.create("leave", "a"))
		time.Sleep(200 * time.Millisecond)
		_, err := env.engine().Purge(t.Context(), "a", engine.PurgeOptions{})
		require.NoError(t, err)
		env.noSlot.Store(false)
		time.Sleep(time.Minute)
		assert.Equal(t, map[string]int{strconv.Quote(input): 1}, env.runsByInput())
	})
}

func TestFewLargeHistoriesAreReadAtOnce(t *testing.T) {
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		env.limitMemory(32 << 20) // 1 MiB for loads
		ids := strings.Fields("a b c d e f g h")
		for _, id := range ids {
			env.createWithInput("await", id, 300_000)
		}
		time.Sleep(time.Minute)
		env.slowDown()
		var clients sync.WaitGroup
		for _, id := range ids {
			clients.Go(func() { assert.NoError(t, env.raise(id, "go", 1)) })
		}
		time.Sleep(125 * time.Millisecond) // All have read their metadata.
		waiting := 0
		for _, id := range ids {
			troubles, err := env.engine().Troubles(t.Context(), id)
			require.NoError(t, err)
			waiting += len(troubles)
		}
		assert.Equal(t, len(ids)-3, waiting)
		clients.Wait()
	})
}

func TestFamiliesFinishAlthoughNoInstanceFitsIntoABudget(t *testing.T) {
	tree := map[string]task.Workflow{"tree": func(c *task.WorkflowContext) (any, error) {
		var depth int
		if err := c.GetInput(&depth); err != nil || depth == 2 {
			return sum(echo(c, 1))
		}
		child := func() task.Task { return c.CallChildWorkflow("tree", task.WithChildWorkflowInput(depth+1)) }
		return sum(child(), child())
	}}
	atEveryWrite(t, 15, []fault{killedAfter}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, tree, func(t *testing.T, env *environment) {
			env.limitMemory(1 << 10)
			require.NoError(t, env.create("tree", "root"))
			arm(env)
			assert.Equal(t, "COMPLETED", env.status("root", 20*time.Second))
			assert.Equal(t, "4", env.output("root"))
			time.Sleep(3 * time.Minute)
			assert.Empty(t, env.reminders())
		})
	})
}

func TestWaitingClientsKeepNoHistoriesInMemory(t *testing.T) {
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		const count, size = 60, 200_000
		env.limitMemory(16 << 20)
		before := env.heap()
		var ended atomic.Int64
		for i := range count {
			env.createWithInput("await", fmt.Sprint(i), size)
			go func() {
				if _, err := env.engine().Describe(t.Context(), &protos.GetInstanceRequest{InstanceId: fmt.Sprint(i)}, engine.OnceEnded); err == nil {
					ended.Add(1)
				}
			}()
		}
		assert.Less(t, env.heap()-before, count*size/2)
		for i := range count {
			require.NoError(t, env.raise(fmt.Sprint(i), "go", 1))
		}
		synctest.Wait()
		assert.EqualValues(t, count, ended.Load())
	})
}
