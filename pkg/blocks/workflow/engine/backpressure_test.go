package engine_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/history/historytest"
)

// booking returns a workflow that does some work for each of so many events, and continues as new after every five.
func booking(events int, work func(*task.WorkflowContext) task.Task) map[string]task.Workflow {
	return map[string]task.Workflow{"book": func(c *task.WorkflowContext) (any, error) {
		var booked int
		if err := c.GetInput(&booked); err != nil {
			return nil, err
		}
		for range 5 {
			if err := c.WaitForSingleEvent("go", -1).Await(nil); err != nil {
				return nil, err
			}
			if err := work(c).Await(nil); err != nil {
				return nil, err
			}
			booked++
		}
		if booked < events {
			c.ContinueAsNew(booked, task.WithKeepUnprocessedEvents())
		}
		return booked, nil
	}}
}

var largeEvent = strings.Repeat("x", maxPayload/50)

// withoutWaits is a worker that records no waits for events, as that of the JavaScript SDK.
func withoutWaits(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse {
	res := replay(past, news)
	res.Actions = slices.DeleteFunc(res.Actions, func(a *protos.WorkflowAction) bool { return a.GetCreateTimer().GetExternalEvent() != nil })
	return res
}

// raiseWithin repeats an event while the instance refuses it, and returns how often that was.
func (env *environment) raiseWithin(limit time.Duration, name, data string) (refusals int) {
	env.t.Helper()
	for deadline := time.Now().Add(limit); ; refusals++ {
		err := env.raise("a", name, data)
		if err == nil {
			return refusals
		}
		require.Equal(env.t, codes.ResourceExhausted, status.Code(err), err)
		require.True(env.t, time.Now().Before(deadline), "the instance still refuses the event: %v", err)
		time.Sleep(min(time.Second<<min(refusals, 6), limit/20))
	}
}

func TestABacklogWaitsAtItsSender(t *testing.T) {
	const events = 70
	for name, work := range map[string]func(*task.WorkflowContext) task.Task{
		"activities": func(c *task.WorkflowContext) task.Task { return echo(c, 1) },
		"timers":     func(c *task.WorkflowContext) task.Task { return c.CreateTimer(time.Second) },
		// Neither progress nor a short pause shows that events are consumed, and these steps need a third of the history.
		"several large steps": func(c *task.WorkflowContext) task.Task {
			_ = c.CallActivity("fill", task.WithActivityInput(maxPayload/15)).Await(nil)
			_ = echo(c, 1).Await(nil)
			return c.CallChildWorkflow("nap", task.WithChildWorkflowInput(30*time.Second))
		},
		"slow children": func(c *task.WorkflowContext) task.Task {
			return c.CallChildWorkflow("nap", task.WithChildWorkflowInput(10*time.Minute))
		},
	} {
		workflows := booking(events, work)
		workflows["nap"] = nap
		for sdkName, worker := range map[string]sdk{"Go": goSDK, "no waits": withoutWaits} {
			t.Run(name+"/"+sdkName, func(t *testing.T) {
				withSDK(t, worker, workflows, func(t *testing.T, env *environment) {
					require.NoError(t, env.create("book", "a"))
					refusals := 0
					for range events {
						refusals += env.raiseWithin(time.Hour, "go", largeEvent)
					}
					assert.Positive(t, refusals)
					assert.Equal(t, strconv.Itoa(events), env.output("a"))
				})
			})
		}
	}
}

func nap(c *task.WorkflowContext) (any, error) {
	var length time.Duration
	if err := c.GetInput(&length); err != nil {
		return nil, err
	}
	return nil, c.CreateTimer(length).Await(nil)
}

// consume waits for events of one name.
func consume(c *task.WorkflowContext, name string, events int) {
	for range events {
		_ = c.WaitForSingleEvent(name, -1).Await(nil)
	}
}

// withEachOpenStep runs a test with an instance "a" of code, whose function begin opens a step that outlasts the test.
func withEachOpenStep(t *testing.T, worker sdk, code func(c *task.WorkflowContext, begin func()), test func(t *testing.T, env *environment)) {
	for name, step := range map[string]func(*task.WorkflowContext){
		"activity": func(c *task.WorkflowContext) { c.CallActivity("linger") },
		"child":    func(c *task.WorkflowContext) { c.CallChildWorkflow("await") },
		"timer":    func(c *task.WorkflowContext) { c.CreateTimer(1000 * time.Hour) },
	} {
		workflows := map[string]task.Workflow{"await": await, "w": func(c *task.WorkflowContext) (any, error) {
			code(c, func() { step(c) })
			return "done", nil
		}}
		t.Run(name, func(t *testing.T) {
			withSDK(t, worker, workflows, func(t *testing.T, env *environment) {
				require.NoError(t, env.create("w", "a"))
				test(t, env)
				assert.Equal(t, `"done"`, env.output("a"))
			})
		})
	}
}

var document = strings.Repeat("x", maxPayload*3/10)

func TestConsumedEventsAreNoBacklog(t *testing.T) {
	raiseAll := func(t *testing.T, env *environment) {
		for range 3 {
			require.NoError(t, env.raise("a", "document", document))
		}
		env.restart()
		for range 3 {
			require.NoError(t, env.raise("a", "DOCUMENT", largeEvent))
		}
	}
	t.Run("a step follows", func(t *testing.T) {
		withEachOpenStep(t, withoutWaits, func(c *task.WorkflowContext, begin func()) {
			consume(c, "document", 3)
			begin()
			consume(c, "document", 2)
			begin()
			consume(c, "document", 1)
		}, raiseAll)
	})
	t.Run("the waits are recorded", func(t *testing.T) {
		withEachOpenStep(t, goSDK, func(c *task.WorkflowContext, begin func()) {
			begin()
			consume(c, "document", 6)
		}, raiseAll)
	})
}

func TestABacklogHoldsBackNoEventOfAnotherName(t *testing.T) {
	withEachOpenStep(t, withoutWaits, func(c *task.WorkflowContext, begin func()) {
		begin()
		consume(c, "cancel", 1)
	}, func(t *testing.T, env *environment) {
		for range 43 {
			env.raiseWithin(5*time.Minute, "go", largeEvent)
		}
		time.Sleep(time.Hour)
		assert.Equal(t, codes.ResourceExhausted, status.Code(env.raise("a", "go", largeEvent)), "the rest is for the instance's steps")
		assert.Equal(t, codes.ResourceExhausted, status.Code(env.raise("a", "cancel", document)), "it does not fit")
		require.NoError(t, env.raise("a", "cancel", largeEvent))
	})
}

func TestEventsWithManyNamesAreOneBacklog(t *testing.T) {
	withEachOpenStep(t, withoutWaits, func(c *task.WorkflowContext, begin func()) {
		begin()
		consume(c, "cancel", 1)
	}, func(t *testing.T, env *environment) {
		for i := range 43 {
			require.NoError(t, env.raise("a", strconv.Itoa(i), largeEvent))
		}
		assert.Equal(t, codes.ResourceExhausted, status.Code(env.raise("a", "43", largeEvent)))
		require.NoError(t, env.raise("a", "cancel", 1))
	})
}

func TestAnInstanceThatConsumesEventsWithoutAReactionGetsMore(t *testing.T) {
	withEachOpenStep(t, withoutWaits, func(c *task.WorkflowContext, begin func()) {
		begin()
		consume(c, "document", 3)
	}, func(t *testing.T, env *environment) {
		for range 2 {
			env.raiseWithin(30*time.Minute, "document", document)
		}
		env.raiseWithin(20*time.Second, "document", "1")
	})
}

func TestOnlyEventsThatWaitForATurnAreCounted(t *testing.T) {
	const votes = 10_000
	history := historytest.History(t, `workflowStarted{}`, `executionStarted{name:"w"}`, `eventId:0 taskScheduled{name:"linger"}`, `workflowStarted{}`)
	history = append(history, slices.Repeat(historytest.History(t, `eventRaised{name:"go"}`), votes)...)
	withSDK(t, withoutWaits, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		c.CallActivity("linger")
		consume(c, "go", votes+2)
		return "done", nil
	}}, func(t *testing.T, env *environment) {
		env.storeAsDapr("a", history)
		require.NoError(t, env.raise("a", "go", 1))
		require.NoError(t, env.raise("a", "go", 2))
		assert.Equal(t, `"done"`, env.output("a"))
	})
}

func TestAnInstanceThatWaitsOnlyForEventsTakesThem(t *testing.T) {
	const events = 45
	collect := func(c *task.WorkflowContext) (any, error) {
		for range events {
			if err := c.WaitForSingleEvent("go", time.Hour).Await(nil); err != nil {
				return nil, err
			}
		}
		return events, nil
	}
	withEachSDK(t, map[string]task.Workflow{"collect": collect}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("collect", "a"))
		for range events {
			require.NoError(t, env.raise("a", "go", largeEvent))
		}
		assert.Equal(t, strconv.Itoa(events), env.output("a"))
	})
}

func TestASuspendedInstanceTakesNoMoreThanItCanResumeWith(t *testing.T) {
	withSDK(t, goSDK, adding, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("await", "a"))
		require.NoError(t, env.engine().Suspend(t.Context(), &protos.SuspendRequest{InstanceId: "a"}))
		require.NoError(t, env.raiseOnce("a", 5))
		for range 24 {
			require.NoError(t, env.raise("a", "other", largeEvent))
		}
		assert.Equal(t, codes.ResourceExhausted, status.Code(env.raise("a", "other", largeEvent)))
		require.NoError(t, env.raiseOnce("a", 5), "a repetition needs no room")
		require.NoError(t, env.engine().Resume(t.Context(), &protos.ResumeRequest{InstanceId: "a"}))
		assert.Equal(t, "5", env.output("a"))
	})
}

func (env *environment) effectOfStart(key string) engine.Effect {
	effect, err := env.engine().DeliverStart(env.t.Context(), &protos.CreateInstanceRequest{Name: "add", InstanceId: "a"}, key)
	assert.NoError(env.t, err)
	return effect
}

func (env *environment) effectOfEvent(n int) engine.Effect {
	req := &protos.RaiseEventRequest{InstanceId: "a", Name: "go", Input: text(strconv.Itoa(n))}
	effect, err := env.engine().DeliverEvent(env.t.Context(), req, strconv.Itoa(n))
	assert.NoError(env.t, err)
	return effect
}

func TestANewDeliveryIsNoRepetition(t *testing.T) {
	withEachSDK(t, adding, func(t *testing.T, env *environment) {
		assert.Equal(t, engine.Stored, env.effectOfStart("first"))
		assert.Equal(t, engine.Stored, env.effectOfEvent(7))
		assert.Equal(t, engine.Stored, env.effectOfStart("first"))
		assert.Equal(t, engine.AlreadyRunning, env.effectOfStart("second"))
		assert.Equal(t, engine.Stored, env.effectOfEvent(0))
		assert.Equal(t, "7", env.output("a"))
		env.restart()
		assert.Equal(t, engine.Stored, env.effectOfStart("first"))
		assert.Equal(t, engine.Stored, env.effectOfEvent(7))
		assert.Equal(t, engine.Stored, env.effectOfEvent(0))
		assert.Equal(t, engine.AfterEnd, env.effectOfStart("second"))
		assert.Equal(t, engine.AfterEnd, env.effectOfEvent(8))
		assert.NotContains(t, env.log.String(), "event dropped", "the subscription reports these")
		require.NoError(t, env.raise("a", "paid", 1))
		assert.Regexp(t, "WARN.*event dropped.*instance=a event=paid", env.log.String())
	})
}

func TestAnEventThatArrivesDuringTheLastTurnIsReported(t *testing.T) {
	// After the longer turn, the event is in the inbox, and its sender has a response.
	for turn, want := range map[time.Duration]engine.Effect{100 * time.Millisecond: engine.AfterEnd, time.Second: engine.Stored} {
		withSDK(t, goSDK, adding, func(t *testing.T, env *environment) {
			env.respond = func(context.Context, *protos.WorkflowResponse) error {
				time.Sleep(turn)
				return nil
			}
			require.NoError(t, env.create("await", "a"))
			go env.effectOfEvent(1)
			time.Sleep(time.Millisecond)
			assert.Equal(t, want, env.effectOfEvent(2))
			assert.Equal(t, "1", env.output("a"))
			assert.Equal(t, want == engine.Stored, strings.Contains(env.log.String(), "event dropped"))
		})
	}
}
