package engine_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sdkError is what the Go SDK says of the first step of following("a …"), if the code has changed.
const sdkError = "a previous execution called CallActivity for 'a' and sequence number 0 at this point in the workflow logic"

// following returns the workflow "w", which takes the steps of a plan and returns their results. A plain word is an
// activity, and "a/x" is a with the input x.
func following(plan string) map[string]task.Workflow {
	return map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		var results []string
		for word := range strings.FieldsSeq(plan) {
			var step task.Task
			switch word {
			case "throw":
				return nil, errors.New(sdkError)
			case "wait":
				step = c.WaitForSingleEvent("go", -1)
			case "sleep":
				step = c.CreateTimer(time.Minute)
			default:
				name, input, _ := strings.Cut(word, "/")
				step = c.CallActivity(name, task.WithActivityInput(cmp.Or(input, name)))
			}
			var result string
			if err := step.Await(&result); err != nil {
				return nil, err
			}
			results = append(results, result)
		}
		return strings.Join(results, ","), nil
	}}
}

func (env *environment) stallOf(id string) string {
	env.t.Helper()
	history := env.history(id)
	why := history[len(history)-1].GetExecutionStalled()
	return why.GetReason().String() + " " + why.GetDescription()
}

// twoRetries is a time in which a stalled instance tries two more turns by itself.
const twoRetries = 22 * time.Minute

const goodPlan = "a b wait sleep wait c"

// deployBadCode leaves the instance "i" of goodPlan stalled, with the event "1" in its inbox.
func deployBadCode(t *testing.T, env *environment, bad map[string]task.Workflow) {
	t.Helper()
	env.stalls.Store(true)
	require.NoError(t, env.create("w", "i"))
	time.Sleep(time.Second)
	before := len(env.history("i"))
	env.deploy(bad)
	require.NoError(t, env.raise("i", "go", `"1"`))
	require.Equal(t, "STALLED", env.status("i", twoRetries))
	require.Len(t, env.history("i"), before+1, "only the stall is recorded, and once")
}

func TestARollbackHealsAMismatch(t *testing.T) {
	for why, bad := range map[string]map[string]task.Workflow{
		"step 1 of w was a, and is now b": following("b a wait sleep wait c"),
		"step 1 of w (a) now has the recorded input of step 2, so the code has changed or is not deterministic": following("a/b b/a wait sleep wait c"),
		"step 2 of w was b, and is now x":                       following("a x wait sleep wait c"),
		"step 2 of w was b, and is now a timer":                 following("a sleep wait"),
		"step 2 of w was b, and is now the end of the workflow": following("a"),
		"w fails on its recorded history: " + sdkError:          following("throw"),
		"the workflow w is not registered":                      nil,
	} {
		withEachSDK(t, following(goodPlan), func(t *testing.T, env *environment) {
			deployBadCode(t, env, bad)
			assert.Equal(t, "PATCH_MISMATCH Code mismatch: "+why, env.stallOf("i"))
			require.NoError(t, env.raise("i", "go", `"2"`))
			env.restart()
			assert.Equal(t, "STALLED", env.status("i", twoRetries))

			env.deploy(following(goodPlan))
			assert.Equal(t, "COMPLETED", env.status("i", 2*time.Minute))
			assert.Equal(t, `"a,b,1,,2,c"`, env.output("i"))
			assert.Equal(t, map[string]int{`"a"`: 1, `"b"`: 1, `"c"`: 1}, env.ran)
			assert.Empty(t, env.reminders())
		})
	}
}

func TestARollbackHealsAfterAFaultAtEveryWrite(t *testing.T) {
	atEveryWrite(t, 8, []fault{refused, responseLost, killedBefore, killedAfter}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, following("a sleep b sleep c"), func(t *testing.T, env *environment) {
			env.stalls.Store(true)
			require.NoError(t, env.create("w", "i"))
			time.Sleep(time.Second)
			arm(env)
			env.deploy(following("b sleep a sleep c"))
			require.Equal(t, "STALLED", env.status("i", 10*time.Minute))
			env.deploy(following("a sleep b sleep c"))
			require.Equal(t, "COMPLETED", env.status("i", 10*time.Minute))
			require.Equal(t, `"a,,b,,c"`, env.output("i"))
		})
	})
}

func TestTheSettingKeepsTheEventsOfAnInstanceThatLacksItsVersion(t *testing.T) {
	good := map[string]task.Workflow{"w@v1": following(goodPlan)["w"]}
	withSDKs(t, versioningSDKs, good, func(t *testing.T, env *environment) {
		deployBadCode(t, env, map[string]task.Workflow{"w@v2": await})
		assert.Equal(t, "VERSION_NOT_AVAILABLE Code mismatch: the version v1 of w is not registered", env.stallOf("i"))
		require.NoError(t, env.raise("i", "go", `"2"`))
		env.deploy(good)
		assert.Equal(t, `"a,b,1,,2,c"`, env.output("i"))
	})
}

func TestAMismatchedInstanceCanBeSuspendedAndTerminated(t *testing.T) {
	withEachSDK(t, following(goodPlan), func(t *testing.T, env *environment) {
		deployBadCode(t, env, following("b a"))
		require.NoError(t, env.suspend("i"))
		assert.Equal(t, "SUSPENDED", env.status("i", time.Minute))
		require.NoError(t, env.resume("i"))
		assert.Equal(t, "STALLED", env.status("i", time.Minute))
		require.NoError(t, env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: "i"}))
		assert.Equal(t, "TERMINATED", env.status("i", 0))
		assert.Empty(t, env.reminders())
	})
}

func TestAWorkflowsOwnErrorFailsItWhateverItsText(t *testing.T) {
	for _, redeployed := range []bool{false, true} {
		withEachSDK(t, following("a wait throw"), func(t *testing.T, env *environment) {
			env.stalls.Store(true)
			require.NoError(t, env.create("w", "i"))
			time.Sleep(time.Second)
			if redeployed {
				env.deploy(following("a wait throw"))
			}
			require.NoError(t, env.raise("i", "go", `"1"`))
			assert.Equal(t, "FAILED", env.status("i", time.Minute))
			assert.Equal(t, sdkError, env.get("i").GetFailureDetails().GetErrorMessage())
		})
	}
}

func TestCodeThatIsNotDeterministicStalls(t *testing.T) {
	plan := goodPlan
	withSDK(t, goSDK, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) { return following(plan)["w"](c) }}, func(t *testing.T, env *environment) {
		env.stalls.Store(true)
		require.NoError(t, env.create("w", "i"))
		require.Equal(t, "RUNNING", env.status("i", time.Second))
		env.asked = func(*protos.WorkflowRequest) { plan = "sleep" }
		require.NoError(t, env.raise("i", "go", `"1"`))
		assert.Equal(t, "STALLED", env.status("i", time.Minute))
	})
}

func TestAFailureByAMismatchNamesTheSetting(t *testing.T) {
	for _, c := range []struct {
		code  map[string]task.Workflow
		named bool
	}{{following("a sleep"), true}, {nil, true}, {following(goodPlan), false}} {
		withSDK(t, goSDK, following(goodPlan), func(t *testing.T, env *environment) {
			require.NoError(t, env.create("w", "i"))
			time.Sleep(time.Second)
			env.deploy(c.code)
			require.NoError(t, env.raise("i", "go", "no JSON"))
			require.Equal(t, "FAILED", env.status("i", time.Minute))
			message := env.get("i").GetFailureDetails().GetErrorMessage()
			assert.Equal(t, c.named, strings.Contains(message, "spec.workflow.onCodeMismatch"), message)
		})
	}
}

func TestOnlyANewWorkerIsChecked(t *testing.T) {
	plan := strings.Repeat("a ", 300) + "wait b wait b"
	withSDK(t, goSDK, following(plan), func(t *testing.T, env *environment) {
		env.stalls.Store(true)
		calls := func() int64 {
			time.Sleep(time.Minute)
			return env.turns.Swap(0)
		}
		require.NoError(t, env.create("w", "i"))
		assert.EqualValues(t, 301, calls())

		env.deploy(following(plan))
		require.NoError(t, env.raise("i", "go", `"1"`))
		assert.InDelta(t, 20, calls(), 5, "the latest turns of a long history")
		require.NoError(t, env.raise("i", "go", `"2"`))
		assert.EqualValues(t, 2, calls())
		assert.False(t, slices.ContainsFunc(env.history("i"), func(e *protos.HistoryEvent) bool { return e.GetExecutionStalled() != nil }))
	})
}

func TestAChangedInputDoesNotStall(t *testing.T) {
	withEachSDK(t, following("a/1 a/2 wait a/3"), func(t *testing.T, env *environment) {
		env.stalls.Store(true)
		require.NoError(t, env.create("w", "i"))
		time.Sleep(time.Second)
		env.deploy(following("a/4 a/2 wait a/5"))
		require.NoError(t, env.raise("i", "go", `"go"`))
		assert.Equal(t, "COMPLETED", env.status("i", time.Minute))
		assert.Equal(t, `"1,2,go,5"`, env.output("i"))
	})
}

func TestAnInputThatHasMovedToALaterTurnStalls(t *testing.T) {
	good := following("q/EUR wait a sleep q/USD")
	withEachSDK(t, good, func(t *testing.T, env *environment) {
		env.stalls.Store(true)
		require.NoError(t, env.create("w", "i"))
		time.Sleep(time.Second)
		env.deploy(following("q/USD wait a sleep q/EUR"))
		require.NoError(t, env.raise("i", "go", `"1"`))
		require.Equal(t, "STALLED", env.status("i", twoRetries))
		assert.Equal(t, "PATCH_MISMATCH Code mismatch: step 1 of w (q) has another input, and a later step now has the recorded one, so the code has changed or is not deterministic", env.stallOf("i"))
		env.deploy(good)
		assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
		assert.Equal(t, `"EUR,1,a,,USD"`, env.output("i"))
	})
}

func TestARandomBranchNeverFails(t *testing.T) {
	for _, other := range []string{"sleep a b", "a throw", "wait a b", ""} {
		for _, odds := range []int{2, 10} {
			coin := rand.New(rand.NewPCG(1, 2))
			var recorded bool
			withSDK(t, goSDK, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
				if recorded && coin.IntN(odds) == 0 {
					return following(other)["w"](c)
				}
				return following("a b wait c d")["w"](c)
			}}, func(t *testing.T, env *environment) {
				env.stalls.Store(true)
				stalled := 0
				for n := range 15 {
					id := fmt.Sprint(n)
					recorded = false
					require.NoError(t, env.create("w", id))
					require.Equal(t, "RUNNING", env.status(id, time.Second))
					recorded = true
					require.NoError(t, env.raise(id, "go", `"1"`))
					if status := env.status(id, time.Second); status == "STALLED" {
						stalled++
						require.NoError(t, env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: id}))
					} else {
						require.Equal(t, `COMPLETED "a,b,1,c,d"`, status+" "+env.output(id), other)
					}
				}
				assert.Positive(t, stalled)
			})
		}
	}
}

// The Python SDK responds with no action if the code returns before a recorded step.
func TestARandomReturnStalls(t *testing.T) {
	withSDK(t, goSDK, following("wait a"), func(t *testing.T, env *environment) {
		env.stalls.Store(true)
		require.NoError(t, env.create("w", "i"))
		require.Equal(t, "RUNNING", env.status("i", time.Second))
		var once sync.Once
		env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
			once.Do(func() { res.Actions = nil })
			return nil
		}
		require.NoError(t, env.raise("i", "go", `"1"`))
		require.Equal(t, "STALLED", env.status("i", time.Minute))
		assert.Equal(t, "PATCH_MISMATCH Code mismatch: w is not deterministic: replays of one history differ", env.stallOf("i"))
	})
}

func TestAnErrorBehindANewPatchFails(t *testing.T) {
	withEachSDK(t, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		if err := c.WaitForSingleEvent("go", -1).Await(nil); err != nil || !c.IsPatched("p") {
			return nil, err
		}
		return nil, errors.New("no stock")
	}}, func(t *testing.T, env *environment) {
		env.stalls.Store(true)
		require.NoError(t, env.create("w", "i"))
		require.Equal(t, "RUNNING", env.status("i", time.Second))
		require.NoError(t, env.raise("i", "go", `"1"`))
		assert.Equal(t, "FAILED", env.status("i", time.Minute))
	})
}

func TestAFailureThatIsPassedOnIsConfirmedOnce(t *testing.T) {
	withSDK(t, goSDK, map[string]task.Workflow{
		"w":     func(c *task.WorkflowContext) (any, error) { return nil, c.CallChildWorkflow("child").Await(nil) },
		"child": func(*task.WorkflowContext) (any, error) { return nil, errors.New("no stock") },
	}, func(t *testing.T, env *environment) {
		env.stalls.Store(true)
		require.NoError(t, env.create("w", "i"))
		require.Equal(t, "FAILED", env.status("i", time.Minute))
		assert.EqualValues(t, 3+2, env.turns.Load(), "three turns and two replays")
	})
}

func TestAnErrorOutsideAReplayFails(t *testing.T) {
	withSDK(t, goSDK, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		if err := c.WaitForSingleEvent("go", -1).Await(nil); err != nil || c.IsReplaying {
			return nil, err
		}
		return nil, errors.New("the log line is wrong")
	}}, func(t *testing.T, env *environment) {
		env.stalls.Store(true)
		require.NoError(t, env.create("w", "i"))
		require.Equal(t, "RUNNING", env.status("i", time.Second))
		require.NoError(t, env.raise("i", "go", `"1"`))
		assert.Equal(t, "FAILED", env.status("i", time.Minute))
	})
}
