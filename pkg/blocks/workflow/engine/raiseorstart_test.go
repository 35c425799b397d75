package engine_test

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// raiseOrStart raises "go" at the instance "a" with a number, which is also the key and the input of the start.
func (env *environment) raiseOrStart(workflow string, n int) error {
	value := strconv.Itoa(n)
	return env.engine().RaiseOrStart(env.t.Context(), &protos.RaiseEventRequest{InstanceId: "a", Name: "go", Input: text(value)},
		&protos.CreateInstanceRequest{Name: workflow, Input: text(value)}, value)
}

// sendAll sends numbers, each followed by a pause, and waits until all instances have ended.
func (env *environment) sendAll(workflow string, pause time.Duration, numbers ...int) {
	for _, n := range numbers {
		insist(env.t, func() error { return env.raiseOrStart(workflow, n) })
		time.Sleep(pause)
	}
	time.Sleep(time.Hour)
}

// echoed returns the inputs that activities have had.
func (env *environment) echoed() (inputs []string) {
	env.mu.Lock()
	defer env.mu.Unlock()
	for input := range env.ran {
		inputs = append(inputs, input)
	}
	slices.Sort(inputs)
	return inputs
}

// window passes the events of one minute to an activity, and ends a minute later. Only the input of that activity shows
// which events it has consumed.
func window(c *task.WorkflowContext) (any, error) {
	total, _ := await(c)
	batch := []any{total}
	_ = c.CreateTimer(time.Minute).Await(nil)
	for n := 0; c.WaitForSingleEvent("go", 0).Await(&n) == nil; {
		batch = append(batch, n)
	}
	_ = c.CallActivity("echo", task.WithActivityInput(batch)).Await(nil)
	return nil, c.CreateTimer(time.Minute).Await(nil)
}

// one consumes a single event.
func one(c *task.WorkflowContext) (any, error) {
	n, _ := await(c)
	return nil, c.CallActivity("echo", task.WithActivityInput(n)).Await(nil)
}

var starting = map[string]task.Workflow{
	"window": window, "one": one,
	"random": func(c *task.WorkflowContext) (any, error) {
		_, err := window(c)
		return rand.Uint64(), err
	},
	"fail": func(c *task.WorkflowContext) (any, error) {
		_, _ = window(c)
		return nil, errors.New("planned")
	},
	"deaf": func(c *task.WorkflowContext) (any, error) {
		var input int
		_ = c.GetInput(&input)
		_ = c.CreateTimer(time.Minute).Await(nil)
		return nil, c.CallActivity("echo", task.WithActivityInput(input)).Await(nil)
	},
	"continue": func(c *task.WorkflowContext) (any, error) {
		var input int
		if _ = c.GetInput(&input); input < 0 {
			return one(c)
		}
		c.ContinueAsNew(-1, task.WithKeepUnprocessedEvents())
		return nil, c.CreateTimer(time.Minute).Await(nil)
	},
	"parent": func(c *task.WorkflowContext) (any, error) {
		return "done", c.CallChildWorkflow("window", task.WithChildWorkflowInstanceID("a")).Await(nil)
	},
}

func TestEventsThatAnInstanceHasNotConsumedReachItsSuccessor(t *testing.T) {
	for _, workflow := range []string{"window", "random", "fail"} {
		t.Run(workflow, func(t *testing.T) {
			withEachSDK(t, starting, func(t *testing.T, env *environment) {
				env.sendAll(workflow, 25*time.Second, 1, 2, 3, 4, 5, 6)
				env.sendAll(workflow, 0, 1, 4, 7)
				assert.Equal(t, []string{"[1,2,3]", "[4,5,6]", "[7]"}, env.echoed())
			})
		})
	}
}

func TestASuccessorNeedsNoCallerAfterAFaultAtEveryWrite(t *testing.T) {
	atEveryWrite(t, 10, []fault{refused, responseLost, killedBefore, killedAfter}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, starting, func(t *testing.T, env *environment) {
			arm(env)
			env.sendAll("one", 0, 1, 2, 1, 3, 2)
			assert.Equal(t, []string{"1", "2", "3"}, env.echoed())
			assert.Equal(t, "3", env.get("a").GetInput().GetValue(), "the last event has started the last instance")
		})
	})
}

func TestAnEventThatArrivesDuringTheLastTurnReachesTheSuccessor(t *testing.T) {
	for _, turnTime := range []time.Duration{100 * time.Millisecond, time.Second} { // it waits in memory, or in the inbox
		withSDK(t, goSDK, starting, func(t *testing.T, env *environment) {
			var late []int
			env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
				if len(res.GetActions()) == 1 && res.GetActions()[0].GetCompleteWorkflow() != nil && late == nil {
					late = []int{2}
					go func() { assert.NoError(t, env.raiseOrStart("one", 2)) }()
					time.Sleep(turnTime)
				}
				return nil
			}
			env.sendAll("one", 0, 1)
			assert.Equal(t, []string{"1", "2"}, env.echoed())
		})
	}
}

func (env *environment) runsByInput() map[string]int {
	env.mu.Lock()
	defer env.mu.Unlock()
	return maps.Clone(env.ran)
}

func TestAnEventStartsOnlyOneInstance(t *testing.T) {
	withSDK(t, goSDK, starting, func(t *testing.T, env *environment) {
		env.sendAll("deaf", time.Second, 1, 2, 3)
		assert.Equal(t, map[string]int{"1": 1, "2": 1, "3": 1}, env.runsByInput())
		assert.Equal(t, "COMPLETED", env.status("a", 0))
	})
}

func TestAStartingEventOutlastsContinueAsNew(t *testing.T) {
	bare := func(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse { // as Python and JavaScript
		res := replay(past, news)
		for _, a := range res.GetActions() {
			carried := a.GetCompleteWorkflow().GetCarryoverEvents()
			for i, e := range carried {
				carried[i] = &protos.HistoryEvent{EventId: -1, EventType: e.GetEventType()}
			}
		}
		return res
	}
	withSDK(t, bare, starting, func(t *testing.T, env *environment) {
		env.sendAll("continue", time.Second, 1, 2, 3)
		assert.Equal(t, map[string]int{"1": 1, "2": 1, "3": 1}, env.runsByInput())
	})
}

func TestATerminationDiscardsTheEventsBeforeIt(t *testing.T) {
	withSDK(t, goSDK, starting, func(t *testing.T, env *environment) {
		require.NoError(t, env.raiseOrStart("window", 1))
		require.NoError(t, env.suspend("a"))
		require.NoError(t, env.raiseOrStart("window", 2))
		require.NoError(t, env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: "a"}))
		assert.Equal(t, "TERMINATED", env.status("a", time.Hour))
		env.sendAll("window", 0, 2, 3)
		assert.Equal(t, []string{"[3]"}, env.echoed())
	})
}

func TestChangedCodeDoesNotGetConsumedEventsAgain(t *testing.T) {
	withSDK(t, goSDK, starting, func(t *testing.T, env *environment) {
		for n := range 3 {
			require.NoError(t, env.raiseOrStart("window", n))
		}
		time.Sleep(90 * time.Second)
		env.deploy(map[string]task.Workflow{"window": func(c *task.WorkflowContext) (any, error) {
			_ = c.CallActivity("echo", task.WithActivityInput("new")).Await(nil)
			return one(c)
		}})
		env.sendAll("window", 0, 7)
		assert.Equal(t, []string{`"new"`, "7", "[0,1,2]"}, env.echoed())
	})
}

func TestAParentGetsTheResultOfAChildThatHasASuccessor(t *testing.T) {
	withSDK(t, goSDK, starting, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("parent", "p"))
		time.Sleep(time.Second)
		env.sendAll("window", 90*time.Second, 1, 2)
		assert.Equal(t, `"done"`, env.output("p"))
		assert.Equal(t, []string{"[1]", "[2]"}, env.echoed())
		assert.Nil(t, env.get("a").GetParentInstanceId())
	})
}

func TestAnEventDoesNotReplaceAnotherWorkflow(t *testing.T) {
	withSDK(t, goSDK, starting, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("deaf", "a"))
		assert.Equal(t, codes.AlreadyExists, status.Code(env.raiseOrStart("one", 1)))
		assert.Equal(t, "COMPLETED", env.status("a", time.Hour))
		assert.Equal(t, codes.AlreadyExists, status.Code(env.raiseOrStart("one", 1)))
	})
}

func TestAnotherAppNeedsBothOperationsToRaiseOrStart(t *testing.T) {
	start, err := proto.Marshal(&protos.CreateInstanceRequest{Name: "await"})
	require.NoError(t, err)
	// The fields are described in docs/contributing/storage-formats.md.
	fields := protowire.AppendBytes(protowire.AppendTag(nil, 10003, protowire.BytesType), []byte("\x01twelve bytes"))
	fields = protowire.AppendBytes(protowire.AppendTag(fields, 10005, protowire.BytesType), append([]byte{1}, start...))
	raised := &protos.HistoryEvent{EventType: &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: "go", Input: text("1")}}}
	raised.ProtoReflect().SetUnknown(fields)
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		for _, operation := range []string{"schedule", "raise"} {
			env.allowBank(operation)
			assert.Equal(t, codes.PermissionDenied, env.fromBank("a", "RaiseOrStart", raised), operation)
		}
		env.allowBank("schedule, raise")
		assert.Equal(t, codes.OK, env.fromBank("a", "RaiseOrStart", raised))
		assert.Equal(t, "1", env.output("a"))
		assert.Equal(t, codes.InvalidArgument, env.fromBank("a", "AddWorkflowEvent", raised), "that method checks only raise")
	})
}
