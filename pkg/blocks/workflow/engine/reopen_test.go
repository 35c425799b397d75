package engine_test

import (
	"context"
	"errors"
	"strings"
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
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// relatives has workflows whose children have the ID of their parent and one more digit. Activities get their name and that ID.
func relatives() map[string]task.Workflow {
	child := func(c *task.WorkflowContext, name, digit string) task.Task {
		return c.CallChildWorkflow(name, task.WithChildWorkflowInstanceID(string(c.ID)+digit))
	}
	call := func(c *task.WorkflowContext, name string) task.Task {
		return c.CallActivity(name, task.WithActivityInput(name+" "+string(c.ID)))
	}
	// beside fails with a charge while another step is open.
	beside := func(begin func(*task.WorkflowContext) task.Task) task.Workflow {
		return func(c *task.WorkflowContext) (any, error) {
			other := begin(c)
			if err := call(c, "charge").Await(nil); err != nil {
				return nil, err
			}
			return nil, other.Await(nil)
		}
	}
	besideSleep := func(name string) task.Workflow {
		return func(c *task.WorkflowContext) (any, error) {
			first, second := child(c, name, "1"), child(c, "sleeps", "2")
			return nil, errors.Join(first.Await(nil), second.Await(nil))
		}
	}
	return map[string]task.Workflow{
		"sleeps": func(c *task.WorkflowContext) (any, error) { return nil, c.CreateTimer(time.Hour).Await(nil) },
		"refunds": func(c *task.WorkflowContext) (any, error) {
			if call(c, "charge").Await(nil) == nil {
				return nil, nil
			}
			return nil, call(c, "repay").Await(nil)
		},
		"aboveRefunds":       func(c *task.WorkflowContext) (any, error) { return nil, child(c, "refunds", "1").Await(nil) },
		"catchesRefund":      func(c *task.WorkflowContext) (any, error) { return child(c, "refunds", "1").Await(nil) == nil, nil },
		"refundsInFanOut":    besideSleep("refunds"),
		"refundsBelowFanOut": besideSleep("aboveRefunds"),
		"order": func(c *task.WorkflowContext) (any, error) {
			return nil, errors.Join(call(c, "reserve").Await(nil), call(c, "charge").Await(nil))
		},
		"pair": func(c *task.WorkflowContext) (any, error) {
			first, second := child(c, "order", "1"), child(c, "order", "2")
			return nil, errors.Join(first.Await(nil), second.Await(nil))
		},
		"root": func(c *task.WorkflowContext) (any, error) { return nil, child(c, "pair", "1").Await(nil) },
		"saga": func(c *task.WorkflowContext) (any, error) {
			return nil, errors.Join(child(c, "order", "1").Await(nil), call(c, "refund").Await(nil))
		},
		"aboveSaga":   func(c *task.WorkflowContext) (any, error) { return nil, child(c, "saga", "1").Await(nil) },
		"catches":     func(c *task.WorkflowContext) (any, error) { return child(c, "order", "1").Await(nil) == nil, nil },
		"catchesSaga": func(c *task.WorkflowContext) (any, error) { return child(c, "saga", "1").Await(nil) == nil, nil },
		"catchesPair": func(c *task.WorkflowContext) (any, error) { return child(c, "pair", "1").Await(nil) == nil, nil },
		"leavesChild": func(c *task.WorkflowContext) (any, error) {
			child(c, "besideChild", "1")
			return nil, errors.Join(c.CreateTimer(time.Second).Await(nil), call(c, "cancel").Await(nil))
		},
		"inTurn": func(c *task.WorkflowContext) (any, error) {
			first, second := child(c, "order", "1"), child(c, "order", "2")
			if err := first.Await(nil); err != nil {
				return nil, err
			}
			return nil, second.Await(nil)
		},
		"patient": func(c *task.WorkflowContext) (any, error) {
			order := child(c, "order", "1")
			return nil, errors.Join(c.CreateTimer(time.Second).Await(nil), call(c, "remind").Await(nil), order.Await(nil))
		},
		"impatient": func(c *task.WorkflowContext) (any, error) {
			child(c, "order", "1")
			return nil, errors.Join(c.CreateTimer(time.Second).Await(nil), call(c, "cancel").Await(nil))
		},
		"comesBack": func(c *task.WorkflowContext) (any, error) {
			other := call(c, "install")
			if call(c, "charge").Await(nil) != nil {
				if err := call(c, "charge").Await(nil); err != nil {
					return nil, err
				}
			}
			return nil, other.Await(nil)
		},
		"background": func(c *task.WorkflowContext) (any, error) {
			invoice := call(c, "invoice")
			if err := errors.Join(call(c, "reserve").Await(nil), call(c, "charge").Await(nil)); err != nil {
				return nil, err
			}
			return nil, invoice.Await(nil)
		},
		"slow":           following("sleep late")["w"],
		"besideChild":    beside(func(c *task.WorkflowContext) task.Task { return child(c, "slow", "1") }),
		"besideActivity": beside(func(c *task.WorkflowContext) task.Task { return call(c, "install") }),
		"besideTimer":    beside(func(c *task.WorkflowContext) task.Task { return c.CreateTimer(time.Minute) }),
	}
}

// afterOutage starts the instance "i" during an outage of two seconds.
func (env *environment) afterOutage(workflow, onFailure string) {
	env.outage.begin(1, onFailure)
	require.NoError(env.t, env.create(workflow, "i"))
	time.Sleep(2 * time.Second)
	env.outage.end()
}

// retry also checks that a dry run predicts the outcome.
func (env *environment) retry(id string) workflowapi.Retried {
	planned, err := env.engine().Retry(env.t.Context(), id, retry.Request{DryRun: true, Brief: true})
	require.NoError(env.t, err)
	done, err := env.engine().Retry(env.t.Context(), id, retry.Request{})
	require.NoError(env.t, err)
	planned.Status = done.Status
	assert.Equal(env.t, planned, done)
	return done
}

func TestAFailedInstanceContinuesUnderItsIDs(t *testing.T) {
	withEachSDK(t, following("a charge sleep"), func(t *testing.T, env *environment) {
		env.stalls.Store(true)
		env.retention = func(s protos.OrchestrationStatus) (time.Duration, bool) {
			return 30 * time.Second, s == protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED
		}
		env.afterOutage("w", "fail")
		execution := workflowhistory.ExecutionID(env.history("i")[1])
		env.outage.begin(1, "fail")
		env.retry("i")
		require.Equal(t, "FAILED", env.status("i", time.Second))
		env.outage.end()

		turns := env.turns.Load()
		assert.Equal(t, workflowapi.Retried{Status: "RUNNING", Activities: []string{"charge"}}, env.retry("i"))
		assert.Equal(t, turns, env.turns.Load(), "it needs no replay")
		assert.Equal(t, workflowapi.RefusedNothing, env.retry("i").Refused)
		assert.Equal(t, "COMPLETED", env.status("i", time.Hour), "the expiry of the failure is gone")
		assert.Equal(t, []int{1, 3}, []int{env.runsOf("a"), env.runsOf("charge")})
		assert.Equal(t, execution, workflowhistory.ExecutionID(env.history("i")[1]))
		earlier := workflowhistory.Reopenings(env.history("i")...)
		require.Len(t, earlier, 2)
		assert.Equal(t, "the bank is down", earlier[1].Steps[0].Error)
	})
}

func TestFixedCodeContinuesAFailedInstance(t *testing.T) {
	for _, bad := range []string{"throw", "a throw"} {
		withEachSDK(t, following(bad), func(t *testing.T, env *environment) {
			env.afterOutage("w", "fail")
			assert.Equal(t, workflowapi.RefusedStillFails, env.retry("i").Refused)
			env.deploy(following("a b"))
			assert.Empty(t, env.retry("i").Refused)
			env.restart()
			assert.Equal(t, `"a,b"`, env.output("i"))
			assert.Equal(t, 1, env.runsOf("a"))
		})
	}
}

func TestARetryAwaitsTheStepsThatWereOpen(t *testing.T) {
	for _, c := range []struct {
		workflow, activity string
		after              time.Duration
		runs               int
	}{
		{"besideActivity", "install i", 0, 1}, {"besideActivity", "install i", time.Hour, 1},
		{"besideChild", "late", 0, 1}, {"besideChild", "late", time.Hour, 1},
		{"besideTimer", "charge i", 0, 2}, {"besideTimer", "charge i", time.Hour, 2},
	} {
		withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
			env.afterOutage(c.workflow, "fail")
			require.Equal(t, "FAILED", env.status("i", c.after))
			require.Empty(t, env.retry("i").Message, c)
			assert.Equal(t, "COMPLETED", env.status("i", time.Hour), c)
			assert.Equal(t, c.runs, env.runsOf(c.activity), c)
		})
	}
}

func TestAnInterruptedBackgroundActivityGoesOnBesideARepetition(t *testing.T) {
	withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
		env.afterOutage("comesBack", "fail")
		env.restart()
		require.Equal(t, "FAILED", env.status("i", time.Second))
		assert.Equal(t, workflowapi.Retried{Status: "RUNNING", Activities: []string{"install", "charge"}}, env.retry("i"))
		assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
		assert.Equal(t, 2, env.runsOf("install i"))
	})
}

func TestAChildContinuesIfItsParentWaitsForItAfterATimer(t *testing.T) {
	for _, onFailure := range []string{"fail", "stall"} {
		withEachSDK(t, relatives(), func(t *testing.T, env *environment) {
			env.afterOutage("patient", onFailure)
			require.Empty(t, env.retry("i1").Message)
			assert.Equal(t, "COMPLETED", env.status("i", time.Minute))
		})
	}
}

func TestARetryEndsThePauseOfAChildThatItsParentHasLeft(t *testing.T) {
	withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
		env.outage.begin(3, "fail")
		require.NoError(t, env.create("leavesChild", "i"))
		require.Equal(t, "COMPLETED", env.status("i", 2*time.Second))
		env.outage.end()
		assert.Equal(t, workflowapi.Retried{Status: "RUNNING", Activities: []string{"charge"}}, env.retry("i1"))
		assert.Equal(t, workflowapi.RefusedParent, env.retry("i1").Refused)
		assert.Equal(t, "COMPLETED", env.status("i1", 10*time.Minute))
	})
}

func TestOneRetryContinuesTheChildrenThatAParentAwaitsInTurn(t *testing.T) {
	for _, onFailure := range []string{"fail", "stall"} {
		withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
			env.afterOutage("inTurn", onFailure)
			assert.Equal(t, []string{"i1", "i2"}, env.retry("i").Children)
			assert.Equal(t, "COMPLETED", env.status("i", time.Minute))
		})
	}
}

func (env *environment) assertFamilyCompletes() {
	assert.Equal(env.t, "COMPLETED", env.status("i", 5*time.Minute))
	assert.Equal(env.t, []int{1, 1}, []int{env.runsOf("reserve i11"), env.runsOf("reserve i12")})
}

func TestARetryOfAnyMemberContinuesTheFamily(t *testing.T) {
	for _, c := range []struct{ id, onFailure, parent, children string }{
		{"i", "fail", "", "i1 i11 i12"}, {"i1", "fail", "i", "i1 i11 i12"}, {"i12", "fail", "i", "i1 i11 i12"},
		{"i", "stall", "", "i1 i11 i12"}, {"i1", "stall", "", "i11 i12"},
	} {
		withEachSDK(t, relatives(), func(t *testing.T, env *environment) {
			env.afterOutage("root", c.onFailure)
			want := workflowapi.Retried{Status: "RUNNING", Activities: []string{"charge"}, Parent: c.parent, Children: strings.Fields(c.children)}
			assert.Equal(t, want, env.retry(c.id))
			assert.Equal(t, "RUNNING", env.status(c.id, 0))
			env.assertFamilyCompletes()
		})
	}
}

func TestConcurrentRetriesRunEachStepOnce(t *testing.T) {
	withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
		env.afterOutage("root", "fail")
		var all sync.WaitGroup
		for id := range strings.FieldsSeq("i i i1 i11 i12 i12") {
			all.Go(func() {
				done, err := env.engine().Retry(t.Context(), id, retry.Request{})
				assert.NoError(t, err)
				assert.Contains(t, []string{"", workflowapi.RefusedNothing}, done.Refused, done.Message)
			})
		}
		all.Wait()
		env.assertFamilyCompletes()
		assert.Equal(t, []int{2, 2}, []int{env.runsOf("charge i11"), env.runsOf("charge i12")})
	})
}

func TestTheRetryOfAFamilySurvivesEveryFault(t *testing.T) {
	atEveryWrite(t, 8, []fault{refused, responseLost, killedBefore, killedAfter, pausedBefore}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
			env.afterOutage("root", "fail")
			arm(env)
			_, _ = env.tryRetry("i")
			time.Sleep(time.Second)                                        // The fault must not meet the read.
			if len(workflowhistory.Reopenings(env.history("i")...)) == 0 { // The root's commit alone must be enough.
				_, _ = env.tryRetry("i")
			}
			env.assertFamilyCompletes()
		})
	})
}

func TestARetryIgnoresRepeatedFailures(t *testing.T) {
	withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
		env.afterOutage("root", "fail")
		var results [][]*protos.HistoryEvent
		ids := []string{"i", "i11"}
		for _, id := range ids {
			results = append(results, env.history(id))
		}
		env.retry("i")
		for i, history := range results {
			require.NoError(t, env.engine().Deliver(t.Context(), "", ids[i], "", history[len(history)-2]))
		}
		env.assertFamilyCompletes()
	})
}

func TestRelativesRefuseARetry(t *testing.T) {
	for _, c := range []struct {
		workflow, onFailure, purged, id, want string
		// goesAlone says that Alone continues the instance, and needsForce that the refusal recommends that.
		goesAlone, needsForce bool
	}{
		{"saga", "fail", "", "i1", `its parent i cannot continue with it, because it has begun the activity "refund"`, true, false},
		{"aboveSaga", "fail", "", "i", `its child i1 cannot continue, because it has begun the activity "refund"`, false, false},
		{"catches", "fail", "", "i1", "it has received the child's error, and has not failed with it", true, false},
		{"catchesRefund", "fail", "", "i1", "and has not failed with it; --force", true, true},
		{"refundsInFanOut", "fail", "", "i1", "other steps still run", true, false},
		{"refundsBelowFanOut", "fail", "", "i11", "other steps still run", true, false},
		{"catchesSaga", "fail", "", "i1", `it has begun the activity "refund"`, false, false},
		{"catchesPair", "fail", "i12", "i1", "it has received the child's error", false, false},
		{"impatient", "stall", "", "i1", "it may no longer wait for the child; --force", true, true},
		{"root", "fail", "i12", "i", "its child i12 cannot continue, because it has been purged", false, false},
		{"root", "fail", "i", "i11", "its parent i cannot continue with it, because it has been purged", true, false},
	} {
		withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
			env.afterOutage(c.workflow, c.onFailure)
			if c.purged != "" {
				_, err := env.engine().Purge(t.Context(), c.purged, engine.PurgeOptions{})
				require.NoError(t, err)
			}
			operations := env.operations.Load()
			refusal := env.retry(c.id)
			assert.Contains(t, refusal.Message, c.want)
			assert.Equal(t, c.needsForce, refusal.NeedsForce, c)
			assert.Equal(t, c.needsForce, strings.Contains(refusal.Message, "--force"), c)
			assert.Equal(t, operations, env.operations.Load())
			inBulk, err := env.engine().Retry(t.Context(), c.id, retry.Request{Force: true, DryRun: true})
			require.NoError(t, err)
			assert.Equal(t, c.onFailure == "stall", inBulk.Refused == "", "Force continues no failed child: %v", c)
			forced, err := env.engine().Retry(t.Context(), c.id, retry.Request{Force: true, Alone: true})
			require.NoError(t, err)
			require.Equal(t, c.goesAlone, forced.Refused == "", c)
			if c.goesAlone {
				assert.Equal(t, "COMPLETED", env.status(c.id, time.Minute), c)
				assert.Empty(t, forced.Parent)
			}
		})
	}
}

func TestAStalledInstanceNeedsNothingOfItsOpenChild(t *testing.T) {
	withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
		env.intercept = func(ctx context.Context, c host.Call, deliver func(context.Context) (*app.Response, error)) (*app.Response, error) {
			if c.ID == "i1" && strings.Contains(string(c.Request.Data), `"caller"`) {
				return nil, status.Error(codes.Unimplemented, "an older sidecar")
			}
			return deliver(ctx)
		}
		env.afterOutage("besideChild", "stall")
		require.Empty(t, env.retry("i").Message)
		time.Sleep(time.Second)
		assert.Equal(t, workflowapi.RefusedNothing, env.retry("i").Refused)
		assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
	})
}

func TestAStalledInstanceKeepsTheFailureOfAChildThatItAwaitsLater(t *testing.T) {
	for workflow, want := range map[string]string{"besideChild": "", "pair": workflowapi.RefusedChild} {
		withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
			env.afterOutage(workflow, "stall")
			for _, id := range []string{"i1", "i2"} {
				_ = env.engine().TerminateByForce(t.Context(), &protos.TerminateRequest{InstanceId: id})
			}
			require.Equal(t, "STALLED", env.status("i", time.Minute))
			assert.Equal(t, want, env.retry("i").Refused)
		})
	}
}

func TestAChildThatIsPurgedDuringARetryDoesNotStartAgain(t *testing.T) {
	withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
		env.intercept = func(ctx context.Context, c host.Call, deliver func(context.Context) (*app.Response, error)) (*app.Response, error) {
			if c.ID == "i1" && strings.Contains(string(c.Request.Data), "dryRun") {
				defer func() { _, _ = env.engine().Purge(ctx, "i1", engine.PurgeOptions{}) }()
			}
			return deliver(ctx)
		}
		env.afterOutage("pair", "fail")
		_, err := env.tryRetry("i")
		require.NoError(t, err)
		assert.Equal(t, "FAILED", env.status("i", time.Minute))
		assert.Contains(t, env.get("i").GetFailureDetails().GetErrorMessage(), "i1 cannot be retried, because it has been purged")
		assert.Equal(t, 1, env.runsOf("reserve i1"))
	})
}

func TestATerminationReachesAChildThatIsBeingContinued(t *testing.T) {
	withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
		env.intercept = func(ctx context.Context, c host.Call, deliver func(context.Context) (*app.Response, error)) (*app.Response, error) {
			if c.ID == "i1" && strings.Contains(string(c.Request.Data), "outbox") {
				assert.NoError(t, env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: "i", Recursive: true}))
				time.Sleep(time.Second)
			}
			return deliver(context.WithoutCancel(ctx))
		}
		env.afterOutage("pair", "fail")
		env.retry("i")
		assert.Equal(t, "TERMINATED", env.status("i1", time.Minute))
	})
}

func TestARetryRenewsTheAttemptsOfOpenActivities(t *testing.T) {
	workflow := func(bug error) map[string]task.Workflow {
		return map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
			charge := c.CallActivity("charge", task.WithActivityInput("charge"))
			if err := errors.Join(c.CallActivity("install").Await(nil), bug); err != nil {
				return nil, err
			}
			return nil, charge.Await(nil)
		}}
	}
	withSDK(t, goSDK, workflow(assert.AnError), func(t *testing.T, env *environment) {
		env.outage.begin(2, "fail")
		require.NoError(t, env.create("w", "i"))
		require.Equal(t, "FAILED", env.status("i", 2*time.Hour))
		env.deploy(workflow(nil))
		assert.Equal(t, []string{"charge"}, env.retry("i").Activities)
		require.Equal(t, "FAILED", env.status("i", 2*time.Hour))
		assert.Equal(t, 3, env.runsOf("charge"))
	})
}

func TestARetryWaitsForASlotAndPublishesOnlyTheNextEnd(t *testing.T) {
	withEvents(t, resource.LifecycleEvents{}, func(t *testing.T, env *environment) {
		env.deploy(following("charge sleep"))
		env.limits.Store(lanes.Limits{Total: 1})
		env.afterOutage("w", "fail")
		require.NoError(t, env.create("w", "next"))
		assert.Equal(t, "PENDING", env.retry("i").Status)
		assert.Equal(t, "PENDING", env.status("i", 30*time.Second))
		assert.Equal(t, 2, env.runsOf("charge"))
		assert.Equal(t, []string{"i started", "i failed", "next started", "next completed", "i completed"}, namesOf(env.events(time.Hour)))
		env.assertNoQueueRows()
	})
}

func TestWhatHasDependedOnTheEndRefusesARetry(t *testing.T) {
	withSDK(t, goSDK, following("wait charge"), func(t *testing.T, env *environment) {
		env.outage.begin(1, "fail")
		env.createAll("w", "account", "ordered")
		require.NoError(t, env.create("w", "original"))
		require.NoError(t, errors.Join(env.raise("ordered", "go", `"1"`), env.raise("original", "go", `"1"`)))
		for _, key := range []string{"first", "second"} {
			event := &protos.RaiseEventRequest{InstanceId: "entity", Name: "go", Input: text(`"1"`)}
			require.NoError(t, env.engine().RaiseOrStart(t.Context(), event, &protos.CreateInstanceRequest{Name: "w"}, key))
			time.Sleep(time.Minute)
		}
		env.outage.end()
		_, _, err := env.engine().RerunFromFailure(t.Context(), "original", "", false)
		require.NoError(t, err)

		assert.Equal(t, workflowapi.RefusedOrdered, env.retry("ordered").Refused)
		assert.Equal(t, workflowapi.RefusedRerun, env.retry("original").Refused)
		assert.Equal(t, workflowapi.RefusedReplaced, env.retry(workflowhistory.LastFailedRun(env.history("entity")[1])).Refused)
		assert.Empty(t, env.retry("entity").Refused)
		assert.Equal(t, `"1,charge"`, env.output("entity"))
	})
}

func TestOnlyTheCheckOfARetryHasABudgetOfReplays(t *testing.T) {
	w := func(c *task.WorkflowContext) (any, error) {
		charge := c.CallActivity("charge", task.WithActivityInput("charge"))
		for range 70 {
			_ = c.CreateTimer(time.Second).Await(nil)
		}
		return nil, charge.Await(nil)
	}
	withSDK(t, goSDK, map[string]task.Workflow{"w": w}, func(t *testing.T, env *environment) {
		env.afterOutage("w", "fail")
		require.Equal(t, "FAILED", env.status("i", time.Hour))
		_, err := env.engine().Retry(t.Context(), "i", retry.Request{DryRun: true, Brief: true})
		require.ErrorContains(t, err, "more than 50 replays")
		assert.Equal(t, codes.FailedPrecondition, status.Code(err))
		_, err = env.tryRetry("i")
		require.NoError(t, err)
	})
}

// tryRetry retries an instance, and returns a refusal as an error with its code.
func (env *environment) tryRetry(id string) (workflowapi.Retried, error) {
	done, err := env.engine().Retry(env.t.Context(), id, retry.Request{})
	if done.Refused != "" {
		err = status.Error(failures.RefusalCode(done.Refused), done.Message)
	}
	return done, err
}
