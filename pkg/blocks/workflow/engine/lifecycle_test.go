package engine_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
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
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lifecycle"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// broker takes the lifecycle events. A publish counts as a write, so it has the environment's faults.
type broker struct {
	settings atomic.Pointer[resource.LifecycleEvents]
	// down refuses each call, silent responds to none, and full refuses to store events for later.
	down, silent, full atomic.Bool
	calls              atomic.Int64
	// events and delayed need environment.mu.
	events, delayed []cloudEvent
}

type cloudEvent struct {
	ID, Type, Subject, TraceParent string
	Time                           time.Time
	Data                           map[string]any
	topic                          string
}

func (e cloudEvent) String() string {
	return e.Subject + " " + strings.TrimPrefix(e.Type, "com.dapr.workflow.")
}

func (s *sidecar) publisher() *lifecycle.Publisher {
	return lifecycle.New(lifecycle.Options{Broker: s, Settings: func() resource.LifecycleEvents {
		if set := s.env.broker.settings.Load(); set != nil {
			return *set
		}
		return resource.LifecycleEvents{}
	}})
}

func (s *sidecar) Publish(ctx context.Context, _, topic, key string, body []byte) error {
	b := &s.env.broker
	b.calls.Add(1)
	switch {
	case b.silent.Load():
		<-ctx.Done()
		return ctx.Err()
	case b.down.Load():
		return errors.New("connection refused")
	}
	return s.addEvent(&b.events, topic, key, body)
}

func (s *sidecar) PublishEventually(_ context.Context, _, topic, _, key string, body []byte) error {
	if s.env.broker.full.Load() {
		return status.Error(codes.InvalidArgument, "the scheduler refuses it")
	}
	return s.addEvent(&s.env.broker.delayed, topic, key, body)
}

func (s *sidecar) addEvent(to *[]cloudEvent, topic, key string, body []byte) error {
	e := cloudEvent{topic: topic}
	assert.NoError(s.env.t, json.Unmarshal(body, &e))
	assert.Equal(s.env.t, e.Subject, key)
	return s.write(func() error {
		*to = append(*to, e)
		return nil
	})
}

// withEvents is withSDK with lifecycle events.
func withEvents(t *testing.T, settings resource.LifecycleEvents, test func(t *testing.T, env *environment)) {
	t.Helper()
	withSDK(t, goSDK, lives, func(t *testing.T, env *environment) {
		settings.Topic = "workflows"
		env.broker.settings.Store(&settings)
		test(t, env)
	})
}

// events returns all that the broker has got after some time, and then the delayed ones.
func (env *environment) events(after time.Duration) []cloudEvent {
	time.Sleep(after)
	env.mu.Lock()
	defer env.mu.Unlock()
	return slices.Concat(env.broker.events, env.broker.delayed)
}

func namesOf(events []cloudEvent) (names []string) {
	for _, e := range events {
		names = append(names, e.String())
	}
	return names
}

// distinct drops the repetitions, which must not differ from their originals.
func distinct(t *testing.T, events []cloudEvent) []cloudEvent {
	t.Helper()
	seen := make(map[string]cloudEvent)
	return slices.DeleteFunc(events, func(e cloudEvent) bool {
		first, repeated := seen[e.ID]
		if repeated {
			assert.Equal(t, first, e)
		}
		seen[e.ID] = e
		return repeated
	})
}

// assertAtRest checks that the events have left nothing behind.
func (env *environment) assertAtRest(ids ...string) {
	env.t.Helper()
	assert.Empty(env.t, env.reminders())
	assert.Zero(env.t, env.engine().Count(workflowType))
	for _, id := range ids {
		rec, err := env.engine().Load(env.t.Context(), id)
		require.NoError(env.t, err)
		assert.Equal(env.t, record.Unpublished{}, rec.Unpublished())
	}
}

var lives = map[string]task.Workflow{
	"quick": func(c *task.WorkflowContext) (any, error) {
		var input any
		err := c.GetInput(&input)
		c.SetCustomStatus("secret status")
		return input, err
	},
	"dapr.internal.mcp.a.ListTools": func(*task.WorkflowContext) (any, error) { return 1, nil },
	"failing":                       func(*task.WorkflowContext) (any, error) { return nil, errors.New("secret message") },
	"waiting":                       await,
	"versioned@1": func(c *task.WorkflowContext) (any, error) {
		_, _ = await(c)
		return sum(echo(c, 1), c.CreateTimer(time.Hour))
	},
	"parent": func(c *task.WorkflowContext) (any, error) { return nil, c.CallChildWorkflow("quick").Await(nil) },
	// It continues as new after an activity, and then often enough for a commit between two generations.
	"continuing": func(c *task.WorkflowContext) (any, error) {
		var n int
		err := c.GetInput(&n)
		if n == 0 {
			_, err = sum(echo(c, 1))
		}
		if n < 21 {
			c.ContinueAsNew(n + 1)
		}
		return nil, err
	},
}

func TestLifecycleEventsSurviveAFaultAtEveryWrite(t *testing.T) {
	for _, c := range []struct{ noIndex, down bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			atEveryWrite(t, 6, []fault{refused, responseLost, killedBefore, killedAfter, pausedBefore}, func(t *testing.T, arm func(*environment)) {
				withEvents(t, resource.LifecycleEvents{IncludePayloads: true}, func(t *testing.T, env *environment) {
					env.noIndex.Store(c.noIndex)
					env.broker.down.Store(c.down)
					arm(env)
					insist(t, func() error { return env.create("continuing", "a") })
					time.Sleep(20 * time.Second)
					env.broker.down.Store(false)
					got := distinct(t, env.events(5*time.Minute))
					env.inject(nil)
					assert.ElementsMatch(t, []string{"a started", "a completed"}, namesOf(got))
					env.assertAtRest("a")
				})
			})
		})
	}
}

func TestNoEventWithoutItsCommit(t *testing.T) {
	withEvents(t, resource.LifecycleEvents{}, func(t *testing.T, env *environment) {
		env.maxRow.Store(1)
		require.ErrorContains(t, env.create("quick", "a"), "a value must have at most 1 bytes")
		assert.Empty(t, env.events(time.Minute))
	})
}

func TestWhatPublishesLifecycleEvents(t *testing.T) {
	withEvents(t, resource.LifecycleEvents{}, func(t *testing.T, env *environment) {
		seen := 0
		expect := func(want ...string) []cloudEvent {
			t.Helper()
			got := env.events(time.Minute)[seen:]
			seen += len(got)
			// The events of each instance are in their order.
			slices.SortStableFunc(got, func(a, b cloudEvent) int { return strings.Compare(a.Subject, b.Subject) })
			require.Equal(t, want, namesOf(got))
			return got
		}
		const trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
		for range 2 {
			require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{
				Name: "quick", InstanceId: "reused", ExecutionId: text("same"), Input: text(`"secret"`), ParentTraceContext: &protos.TraceContext{TraceParent: trace},
			}))
			got := expect("reused started", "reused completed")
			assert.Equal(t, trace, got[1].TraceParent)
			_, err := env.engine().Purge(t.Context(), "reused", engine.PurgeOptions{})
			require.NoError(t, err)
		}

		require.NoError(t, env.create("failing", "f"))
		assert.NotEmpty(t, expect("f started", "f failed")[1].Data["errorType"])
		require.NoError(t, env.create("continuing", "c"))
		expect("c started", "c completed")
		require.NoError(t, env.create("parent", "p"))
		assert.Equal(t, "p", expect("p started", "p completed", "p:0000 started", "p:0000 completed")[3].Data["parentInstanceId"])
		require.NoError(t, env.create("dapr.internal.mcp.a.ListTools", "m"))
		expect()

		due := time.Now().Add(90 * time.Second)
		require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "waiting", InstanceId: "s", ScheduledStartTimestamp: timestamppb.New(due)}))
		expect()
		assert.True(t, due.Equal(expect("s started")[0].Time))
		require.NoError(t, env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: "s", Output: text(`"secret"`)}))
		expect("s terminated")

		require.NoError(t, env.create("versioned", "v"))
		expect("v started")
		env.deploy(map[string]task.Workflow{"versioned@2": await})
		require.NoError(t, env.raise("v", "go", 1))
		assert.Equal(t, "version_not_available", expect("v stalled")[0].Data["reason"])
		env.restart()
		expect() // The new owner does not repeat the event.
		env.deploy(lives)
		expect()
		env.deploy(map[string]task.Workflow{"versioned@2": await})
		time.Sleep(time.Hour)
		expect("v stalled")
		env.deploy(lives)
		expect("v completed")
		_, err := env.engine().Rerun(t.Context(), &protos.RerunWorkflowFromEventRequest{SourceInstanceID: "v", EventID: 2, NewInstanceID: new("r")})
		require.NoError(t, err)
		expect("r started", "r completed")

		assert.Len(t, distinct(t, env.events(0)), seen)
		for _, e := range env.events(0) {
			assert.NotContains(t, fmt.Sprint(e.Data), "secret")
		}
	})
}

func TestChosenLifecycleEvents(t *testing.T) {
	settings := resource.LifecycleEvents{Types: []string{"Failed", "completed"}, Workflows: []string{"quick", "failing"}, IncludePayloads: true}
	withEvents(t, settings, func(t *testing.T, env *environment) {
		create := func(name, id, input string) {
			require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: name, InstanceId: id, Input: text(input)}))
			time.Sleep(time.Second)
		}
		create("quick", "a", `{"n":1}`)
		create("failing", "b", "not JSON")
		create("continuing", "c", "0")
		create("quick", "d", strconv.Quote(strings.Repeat("x", 128<<10)))
		// An outage of the broker does not cost an event its payloads.
		env.broker.down.Store(true)
		moderate := strings.Repeat("x", 100<<10)
		create("quick", "e", strconv.Quote(moderate))

		got := env.events(time.Minute)
		require.Equal(t, []string{"a completed", "b failed", "d completed", "e completed"}, namesOf(got))
		n := map[string]any{"n": 1.0}
		assert.Subset(t, got[0].Data, map[string]any{"status": "completed", "appId": "shop", "workflowName": "quick", "input": n, "output": n, "customStatus": "secret status"})
		assert.Subset(t, got[1].Data, map[string]any{"status": "failed", "input": "not JSON", "message": "secret message"})
		assert.Subset(t, got[2].Data, map[string]any{"payloadsOmitted": true})
		assert.NotContains(t, got[2].Data, "output")
		assert.Equal(t, moderate, got[3].Data["output"])
		env.assertAtRest("d", "e")
	})
}

func TestASilentBrokerStopsNoWorkflow(t *testing.T) {
	withEvents(t, resource.LifecycleEvents{}, func(t *testing.T, env *environment) {
		env.broker.silent.Store(true)
		env.retention = func(protos.OrchestrationStatus) (time.Duration, bool) { return 0, true }
		began := time.Now()
		var clients sync.WaitGroup
		for id, next := range map[string]func(id string) error{
			"reused": func(id string) error { return env.create("failing", id) },
			"purged": func(id string) error {
				_, err := env.engine().Purge(t.Context(), id, engine.PurgeOptions{})
				return err
			},
		} {
			clients.Go(func() { assert.NoError(t, errors.Join(env.create("quick", id), next(id))) })
		}
		clients.Go(func() {
			assert.NoError(t, env.create("waiting", "forced"))
			_, err := env.engine().Purge(t.Context(), "forced", engine.PurgeOptions{Force: true})
			assert.NoError(t, err)
		})
		require.NoError(t, env.create("continuing", "continued"))
		env.output("continued")
		clients.Wait()
		assert.Less(t, time.Since(began), 5*time.Second)

		const many = 100
		goroutines := runtime.NumGoroutine()
		for i := range many {
			require.NoError(t, env.create("quick", strconv.Itoa(i)))
		}
		time.Sleep(time.Minute)
		assert.Zero(t, env.engine().Count(workflowType))
		assert.Less(t, runtime.NumGoroutine(), goroutines+many/2)
		assert.Less(t, env.broker.calls.Load(), int64(70), "the broker gets one call in a second")

		env.broker.silent.Store(false)
		got := namesOf(env.events(time.Minute))
		assert.Len(t, got, 2*many+9)
		assert.Subset(t, got, []string{"reused completed", "reused failed", "purged completed", "forced started", "continued started"})
		env.assertAtRest()
	})
}

func TestASilentBrokerHoldsFewInstances(t *testing.T) {
	withEvents(t, resource.LifecycleEvents{Types: []string{"completed"}}, func(t *testing.T, env *environment) {
		env.broker.silent.Store(true)
		for i := range 550 {
			require.NoError(t, env.create("quick", strconv.Itoa(i)))
		}
		synctest.Wait()
		assert.EqualValues(t, 500, env.broker.calls.Load())
		env.broker.silent.Store(false)
		assert.Len(t, env.events(time.Minute), 550)
	})
}

func TestAnEventThatNobodyTakesStaysWithItsInstance(t *testing.T) {
	withEvents(t, resource.LifecycleEvents{}, func(t *testing.T, env *environment) {
		env.broker.down.Store(true)
		env.broker.full.Store(true)
		require.NoError(t, env.create("quick", "a"))
		assert.Empty(t, env.events(time.Minute))
		_, err := env.engine().Purge(t.Context(), "a", engine.PurgeOptions{})
		require.ErrorContains(t, err, "neither the broker nor the scheduler takes the lifecycle event started")
		env.broker.down.Store(false)
		assert.Equal(t, []string{"a started", "a completed"}, namesOf(env.events(time.Minute)))
		env.assertAtRest("a")
	})
}

func TestAPurgeWithoutAnOwnerPublishesWhatIsLeft(t *testing.T) {
	withEvents(t, resource.LifecycleEvents{}, func(t *testing.T, env *environment) {
		env.broker.silent.Store(true)
		require.NoError(t, env.create("quick", "a"))
		env.noWorker.Store(true)
		env.restart()
		time.Sleep(time.Second)
		env.broker.silent.Store(false)
		_, err := env.engine().Purge(t.Context(), "a", engine.PurgeOptions{Force: true})
		require.NoError(t, err)
		assert.Equal(t, []string{"a started", "a completed"}, namesOf(env.events(0)))
	})
}

func TestAReloadOfTheLifecycleEvents(t *testing.T) {
	withSDK(t, goSDK, lives, func(t *testing.T, env *environment) {
		before := env.nextWrite()
		require.NoError(t, env.create("quick", "old"))
		assert.Equal(t, before+1, env.nextWrite(), "without the setting, the instance has one write")
		require.NoError(t, env.create("waiting", "running"))

		env.broker.settings.Store(&resource.LifecycleEvents{Topic: "wrong", IncludePayloads: true})
		env.broker.down.Store(true)
		env.broker.full.Store(true)
		env.restart()
		require.NoError(t, env.engine().Recover(t.Context(), "old"))
		require.NoError(t, env.raise("running", "go", 1))
		time.Sleep(time.Minute)
		env.broker.settings.Store(&resource.LifecycleEvents{Topic: "right"})
		env.broker.down.Store(false)
		got := env.events(time.Minute)
		require.Equal(t, []string{"running completed"}, namesOf(got))
		assert.Equal(t, "right", got[0].topic)
		assert.NotContains(t, got[0].Data, "output")

		// The setting is removed while the record notes the events.
		env.broker.silent.Store(true)
		require.NoError(t, env.create("quick", "last"))
		time.Sleep(1500 * time.Millisecond)
		env.broker.settings.Store(nil)
		env.restart()
		assert.Len(t, env.events(5*time.Minute), 1)
		env.assertAtRest("last")
	})
}

// Such an instance leaves the memory while its record still notes the event.
func TestAnInstanceWithQueuedActivitiesPublishesItsStartOnce(t *testing.T) {
	withEvents(t, resource.LifecycleEvents{}, func(t *testing.T, env *environment) {
		env.noSlot.Store(true)
		require.NoError(t, env.create("continuing", "a"))
		time.Sleep(time.Minute)
		require.Zero(t, env.engine().Count(workflowType))
		env.noSlot.Store(false)
		assert.Equal(t, []string{"a started", "a completed"}, namesOf(env.events(time.Minute)))
	})
}

func TestRefusedEventsWaitInTheStoreAndCostNoMemory(t *testing.T) {
	withEvents(t, resource.LifecycleEvents{}, func(t *testing.T, env *environment) {
		env.broker.down.Store(true)
		env.broker.full.Store(true)
		const n = 1200 // more than one resync sends
		for i := range n {
			require.NoError(t, env.create("quick", strconv.Itoa(i)))
		}
		time.Sleep(time.Minute)
		calls, reads := env.broker.calls.Load(), env.reads.Load()
		time.Sleep(time.Minute)
		assert.LessOrEqual(t, env.engine().Count(workflowType), 1)
		assert.LessOrEqual(t, env.broker.calls.Load()-calls, int64(20))
		assert.Less(t, env.reads.Load()-reads, int64(100))
		assert.Len(t, env.engine().Retrying(time.Now()), n)
		assert.Contains(t, env.log.String(), "neither the broker nor the scheduler takes")

		env.restart()
		time.Sleep(time.Minute)
		env.broker.down.Store(false)
		got := namesOf(env.events(15 * time.Second))
		require.Len(t, got, 2*n)
		assert.Less(t, slices.Index(got, "7 started"), slices.Index(got, "7 completed"))
		assert.Empty(t, env.engine().Retrying(time.Now()))
		time.Sleep(time.Minute)
		env.assertAtRest("0")
	})
}
