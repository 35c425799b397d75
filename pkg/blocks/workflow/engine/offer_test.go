package engine_test

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// drain gives the workflow "w" the numbers from 1 to size at once, and waits until it has handled them.
func (env *environment) drain(size int) {
	env.pileUp(size)
	insist(env.t, func() error { return env.resume("a") })
	time.Sleep(time.Hour)
}

func (env *environment) pileUp(size int) {
	require.NoError(env.t, env.create("w", "a"))
	require.NoError(env.t, env.suspend("a"))
	for n := range size {
		require.NoError(env.t, env.raiseOrStart("w", n+1))
	}
}

func eachOnce(size int) map[string]int {
	runs := make(map[string]int)
	for n := range size {
		runs[strconv.Itoa(n+1)] = 1
	}
	return runs
}

var oneThenAnew = thenAnew(one)

func thenAnew(w task.Workflow) task.Workflow {
	return func(c *task.WorkflowContext) (any, error) {
		_, _ = w(c)
		c.ContinueAsNew(nil, task.WithKeepUnprocessedEvents())
		return nil, nil
	}
}

func TestABacklogIsHandledInOrderAtLinearCost(t *testing.T) {
	for name, c := range map[string]struct {
		sdk      sdk
		workflow task.Workflow
	}{
		"Go, runs": {goSDK, one}, "Go, anew": {goSDK, oneThenAnew}, "Go, final sleep": {goSDK, commands(1)},
		"Go, batches":      {goSDK, thenAnew(commands(3))},
		"JavaScript, runs": {javaScriptSDK, one}, "JavaScript, anew": {javaScriptSDK, oneThenAnew},
	} {
		cost := func(size int) (sent, written int) {
			withSDK(t, c.sdk, map[string]task.Workflow{"w": c.workflow}, func(t *testing.T, env *environment) {
				var events, last atomic.Int64
				env.asked = func(req *protos.WorkflowRequest) {
					// Unless a turn carries events over, only a replay with the whole backlog shows that it does not poll.
					if isReplay := len(req.GetNewEvents()) == 1; !isReplay || strings.HasSuffix(name, "anew") {
						events.Add(int64(len(req.GetPastEvents()) + len(req.GetNewEvents())))
					}
					for _, e := range slices.Backward(req.GetPastEvents()) {
						if n, err := strconv.ParseInt(e.GetTaskScheduled().GetInput().GetValue(), 10, 64); err == nil {
							assert.LessOrEqual(t, last.Swap(n), n, name)
							break
						}
					}
				}
				env.drain(size)
				time.Sleep(2 * time.Hour)
				assert.Equal(t, eachOnce(size), env.runsByInput(), name)
				sent, written = int(events.Load())/size, int(env.operations.Load())/size
			})
			return sent, written
		}
		fewSent, fewWritten := cost(30)
		sent, written := cost(120)
		assert.Less(t, sent, fewSent*3/2, name)
		assert.Less(t, written, fewWritten*3/2, name)
	}
}

func TestABacklogSurvivesAFaultAtEveryWrite(t *testing.T) {
	tier.Second(t, "drains hundreds of backlogs")
	for _, w := range []task.Workflow{one, oneThenAnew} {
		atEveryWrite(t, 10, []fault{responseLost, killedBefore}, func(t *testing.T, arm func(*environment)) {
			withSDK(t, goSDK, map[string]task.Workflow{"w": w}, func(t *testing.T, env *environment) {
				env.maxOperations.Store(14)
				env.pileUp(15)
				arm(env)
				insist(t, func() error { return env.resume("a") })
				time.Sleep(time.Hour)
				assert.Len(t, env.echoed(), 15)
			})
		})
	}
}

func TestAPollFindsAWholeBacklog(t *testing.T) {
	w := collector(func(sum int) any { return sum })
	withSDKs(t, bufferingSDKs, map[string]task.Workflow{"w": w}, func(t *testing.T, env *environment) {
		env.drain(40)
		assert.Equal(t, []string{"1"}, env.echoed())
		assert.Equal(t, "819", env.output("a"))
	})
}

// auction polls for bids after its first event, unless that is below opensAt. It takes at most limit bids, ignores those
// that are no multiple of 8, and sells to the last other one. With pauses, a step comes between the poll and its effect.
func auction(opensAt, limit int, pauses bool) task.Workflow {
	return func(c *task.WorkflowContext) (any, error) {
		var best int
		_ = c.WaitForSingleEvent("go", -1).Await(&best)
		_ = echo(c, 0).Await(nil)
		for taken, bid := 1, 0; best >= opensAt && taken < limit && c.WaitForSingleEvent("go", 0).Await(&bid) == nil; taken++ {
			if bid%8 == 0 {
				best = bid
			}
		}
		if pauses {
			_ = echo(c, 0).Await(nil)
		}
		return nil, echo(c, best).Await(nil)
	}
}

func TestAPollThatIgnoresEventsFindsAWholeBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		workflow task.Workflow
		sales    []string
	}{
		"at once":                   {auction(1, 99, false), []string{"40"}},
		"with a later effect":       {auction(1, 99, true), []string{"40"}},
		"after runs without a poll": {auction(3, 99, false), []string{"1", "2", "40"}},
		"both":                      {auction(3, 99, true), []string{"1", "2", "40"}},
		"both, anew":                {thenAnew(auction(3, 99, true)), []string{"1", "2", "40"}},
		"both, in batches":          {auction(3, 19, true), []string{"1", "2", "16", "32", "40"}}, // Ignored bids at the end of a batch are passed on.
		"in batches":                {auction(1, 8, true), []string{"8", "16", "24", "32", "40"}},
	} {
		withSDKs(t, bufferingSDKs, map[string]task.Workflow{"w": c.workflow}, func(t *testing.T, env *environment) {
			env.drain(40)
			assert.ElementsMatch(t, append(c.sales, "0"), env.echoed(), name)
		})
	}
}

func TestEventsThatALaterExecutionIgnoresAreConsumed(t *testing.T) {
	for _, timeout := range []time.Duration{0, time.Minute} {
		w := thenAnew(func(c *task.WorkflowContext) (any, error) {
			var n int
			_ = c.WaitForSingleEvent("go", -1).Await(&n)
			_ = echo(c, n).Await(nil)
			for n > 1 && c.WaitForSingleEvent("go", timeout).Await(nil) == nil {
				continue
			}
			return nil, c.CreateTimer(time.Second).Await(nil)
		})
		withSDK(t, goSDK, map[string]task.Workflow{"w": w}, func(t *testing.T, env *environment) {
			env.drain(40)
			assert.Equal(t, eachOnce(2), env.runsByInput())
		})
	}
}

func TestALatePollSurvivesAFaultAtEveryWrite(t *testing.T) {
	tier.Second(t, "drains dozens of backlogs")
	atEveryWrite(t, 10, []fault{responseLost, killedBefore}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, map[string]task.Workflow{"w": auction(2, 99, true)}, func(t *testing.T, env *environment) {
			env.maxOperations.Store(14)
			env.pileUp(16)
			arm(env)
			insist(t, func() error { return env.resume("a") })
			time.Sleep(time.Hour)
			assert.ElementsMatch(t, []string{"0", "1", "16"}, env.echoed())
		})
	})
}

func TestABacklogDoesNotKeepAnotherEventFromItsWait(t *testing.T) {
	w := func(c *task.WorkflowContext) (any, error) {
		_ = c.WaitForSingleEvent("open", -1).Await(nil)
		return commands(30)(c)
	}
	withSDK(t, goSDK, map[string]task.Workflow{"w": w}, func(t *testing.T, env *environment) {
		env.drain(30)
		rec, err := env.engine().Load(t.Context(), "a")
		require.NoError(t, err)
		assert.NotEmpty(t, rec.Inbox)
		assert.Len(t, rec.Inbox, engine.HeldBack(rec.History, rec.Inbox))
		assert.False(t, rec.Summary().Working)
		assert.Empty(t, env.reminders())

		env.restart()
		large := &protos.RaiseEventRequest{InstanceId: "a", Name: "open", Input: text(strconv.Quote(strings.Repeat("x", maxPayload/2)))}
		require.NoError(t, env.engine().RaiseOrStart(t.Context(), large, &protos.CreateInstanceRequest{Name: "w"}, "open"))
		assert.Equal(t, "COMPLETED", env.status("a", time.Hour))
		assert.Equal(t, eachOnce(30), env.runsByInput())
	})
}

func TestUnrecordedWaitsThatIgnoreEventsGetAWholeBacklog(t *testing.T) {
	// The Go SDK cannot replay several unrecorded waits in a row.
	awaits40 := func(past, news []*protos.HistoryEvent, _ replay) *protos.WorkflowResponse {
		if slices.ContainsFunc(slices.Concat(past, news), func(e *protos.HistoryEvent) bool { return e.GetEventRaised().GetInput().GetValue() == "40" }) {
			return &protos.WorkflowResponse{Actions: completion(protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED)}
		}
		return new(protos.WorkflowResponse)
	}
	withSDK(t, awaits40, nil, func(t *testing.T, env *environment) {
		env.drain(40)
		assert.Equal(t, "COMPLETED", env.status("a", 0))
	})
}

// incident handles its first event, and ignores the others until there is a quiet period.
func incident(c *task.WorkflowContext) (any, error) {
	_, _ = commands(1)(c)
	for c.WaitForSingleEvent("go", time.Minute).Await(nil) == nil {
		continue
	}
	return nil, nil
}

func TestEventsThatAWorkflowReadsAndIgnores(t *testing.T) {
	for name, c := range map[string]struct {
		sdk                    sdk
		recordsWaits, readsAll bool
		runs                   int
	}{
		"recorded waits": {pythonSDK, true, false, 1}, "readsAllEvents": {javaScriptSDK, false, true, 1}, "neither": {javaScriptSDK, false, false, 3},
	} {
		withSDK(t, c.sdk, map[string]task.Workflow{"w": incident}, func(t *testing.T, env *environment) {
			env.recordsWaits.Store(c.recordsWaits)
			env.readsAllEvents.Store(c.readsAll)
			var replays atomic.Int64
			env.asked = func(req *protos.WorkflowRequest) {
				if len(req.GetNewEvents()) == 1 {
					replays.Add(1)
				}
			}
			env.sendAll("w", time.Second, 1, 2, 3)
			assert.Equal(t, eachOnce(c.runs), env.runsByInput(), name)
			assert.Equal(t, c.runs-1, strings.Count(env.log.String(), "spec.workflow.readsAllEvents"), name)
			assert.Equal(t, c.runs > 1, replays.Load() > 0, name)
		})
	}
}

func TestIgnoredEventsThatShareATurnWithAResultAreConsumed(t *testing.T) {
	for _, size := range []int{3, 30} {
		withSDK(t, goSDK, map[string]task.Workflow{"w": incident}, func(t *testing.T, env *environment) {
			env.recordsWaits.Store(true)
			require.NoError(t, env.raiseOrStart("w", 0))
			time.Sleep(time.Second)
			require.NoError(t, env.suspend("a"))
			for n := range size {
				require.NoError(t, env.raiseOrStart("w", n+1))
			}
			time.Sleep(time.Hour)
			require.NoError(t, env.resume("a"))
			assert.Equal(t, "COMPLETED", env.status("a", time.Hour))
			assert.Equal(t, []string{"0"}, env.echoed())
		})
	}
}
