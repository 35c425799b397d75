package engine_test

import (
	"strings"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock"
)

// timers has workflows that wait for timers. Those of "many" are due in another order than that of their creation.
var timers = map[string]task.Workflow{
	"many": func(c *task.WorkflowContext) (any, error) {
		var all []task.Task
		for i := range 150 { // more than fit in a transaction
			all = append(all, c.CreateTimer(time.Duration(1+i*37%50)*time.Minute))
		}
		return sum(all...)
	},
	"sleep": func(c *task.WorkflowContext) (any, error) {
		_, _ = await(c)
		return sum(c.CreateTimer(time.Hour))
	},
}

func (env *environment) requireTimersInOrder(id string, want int) {
	env.t.Helper()
	var due []time.Time
	for _, e := range env.history(id) {
		if fired := e.GetTimerFired(); fired != nil {
			due = append(due, fired.GetFireAt().AsTime())
			require.False(env.t, e.GetTimestamp().AsTime().Before(fired.GetFireAt().AsTime()), "a timer has fired early")
		}
	}
	require.Len(env.t, due, want)
	require.IsNonDecreasing(env.t, due)
}

func TestManyTimersCostOneReminder(t *testing.T) {
	withEachSDK(t, timers, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("many", "a"))
		time.Sleep(30 * time.Second)
		for range 50 {
			assert.Equal(t, []string{"a timer"}, env.reminders())
			time.Sleep(time.Minute)
		}
		assert.Equal(t, "COMPLETED", env.status("a", 0))
		env.requireTimersInOrder("a", 150)
		assert.Empty(t, env.jobNames())
	})
}

func TestOverdueTimersFireInTheOrderOfTheirDueTimes(t *testing.T) {
	withSDK(t, goSDK, timers, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("many", "a"))
		env.noWorker.Store(true)
		time.Sleep(time.Hour)
		turns := env.turns.Load()
		env.noWorker.Store(false)
		assert.Equal(t, "COMPLETED", env.status("a", 2*time.Second))
		assert.Equal(t, turns+1, env.turns.Load())
		env.requireTimersInOrder("a", 150)
	})
}

func TestFailedCommitsLeaveNoReminders(t *testing.T) {
	withSDK(t, goSDK, timers, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("sleep", "a"))
		env.storeFull.Store(true)
		for range 10 {
			require.Error(t, env.raise("a", "go", 1))
			time.Sleep(10 * time.Second)
			assert.Empty(t, env.reminders())
		}
		require.Greater(t, env.count(&env.creation), 10, "the attempts have created alarms")
		env.storeFull.Store(false)
		require.NoError(t, env.raise("a", "go", 1))
		assert.Equal(t, []string{"a timer"}, env.reminders())
		assert.Equal(t, "COMPLETED", env.status("a", time.Hour+time.Second))
	})
}

// An older sidecar has a reminder for each timer, and its write removes the alarm from the record.
func TestTheTimersOfAnOlderSidecarFire(t *testing.T) {
	for _, early := range []time.Duration{0, 10 * time.Second} { // The scheduler's clock may be ahead.
		withSDK(t, goSDK, timers, func(t *testing.T, env *environment) {
			require.NoError(t, env.create("many", "a"))
			env.restart()
			s := env.current.Load()
			records := record.New(s, workflowType, record.Options{})
			rec, err := records.Load(t.Context(), "a")
			require.NoError(t, err)
			due := rec.Summary().Alarm.Due.Add(-early).Format(time.RFC3339Nano)
			require.NoError(t, records.Commit(t.Context(), rec, record.Change{}))
			env.mu.Lock()
			env.dropJobs(func(k schedulerapi.Key) bool { return strings.HasPrefix(k.Name, "timer-") })
			env.mu.Unlock()
			require.NoError(t, scheduler{s}.Schedule(t.Context(), &schedulerv1.ScheduleJobRequest{
				Name: "timer-0-1ybfl2z", Metadata: scheduler{s}.ReminderMetadata(workflowType, "a"), Job: &schedulerv1.Job{DueTime: &due},
			}))
			assert.Equal(t, "COMPLETED", env.status("a", 51*time.Minute))
			env.requireTimersInOrder("a", 150)
		})
	}
}

func TestAnAlarmDoesNotOutliveItsInstanceAfterAFault(t *testing.T) {
	deadline := map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) { return sum(c.WaitForSingleEvent("go", 1000*time.Hour)) }}
	atEveryWrite(t, 2, []fault{refused, responseLost}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, deadline, func(t *testing.T, env *environment) {
			require.NoError(t, env.create("w", "a"))
			arm(env)
			require.NoError(t, env.raise("a", "go", 1))
			assert.Equal(t, "COMPLETED", env.status("a", 5*time.Minute))
			assert.Empty(t, env.jobNames())
		})
	})
}

// twoWaits has a workflow whose older wait gets the only event. The other wait times out after a minute.
var twoWaits = map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
	first := c.WaitForSingleEvent("go", -1)
	_ = c.WaitForSingleEvent("go", time.Minute).Await(nil)
	return sum(first)
}}

func TestTheTimeoutOfASecondWaitFires(t *testing.T) {
	withEachSDK(t, twoWaits, func(t *testing.T, env *environment) {
		ids := []string{"running", "suspended"}
		for _, id := range ids {
			require.NoError(t, env.create("w", id))
		}
		require.NoError(t, env.suspend("suspended")) // Its event and its timeout reach the worker in one turn.
		for _, id := range ids {
			require.NoError(t, env.raise(id, "go", 5))
		}
		env.restart()
		time.Sleep(2 * time.Minute)
		require.NoError(t, env.resume("suspended"))
		for _, id := range ids {
			assert.Equal(t, "COMPLETED", env.status(id, time.Second), id)
			env.requireTimersInOrder(id, 1)
		}
	})
}

func TestATimeoutThatAnOlderSidecarHasCanceledIsReportedAndRecovered(t *testing.T) {
	withSDK(t, dotnetSDK, twoWaits, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("w", "a"))
		require.NoError(t, env.raise("a", "go", 5))
		env.restart()
		records := record.New(env.current.Load(), workflowType, record.Options{})
		rec, err := records.Load(t.Context(), "a")
		require.NoError(t, err)
		require.NoError(t, records.Commit(t.Context(), rec, record.Change{}))
		env.mu.Lock()
		env.dropJobs(func(k schedulerapi.Key) bool { return strings.HasPrefix(k.Name, "timer-") })
		env.mu.Unlock()
		time.Sleep(time.Hour)

		lost, err := env.engine().Unscheduled(t.Context(), "a", rec.History, nil)
		require.NoError(t, err)
		assert.Equal(t, []int32{0}, lost)
		require.NoError(t, env.engine().Recover(t.Context(), "a"))
		assert.Equal(t, "COMPLETED", env.status("a", time.Second))
	})
}

// If the first timeout fired, the Go SDK would forget the second wait.
func TestAnEventCancelsATimeoutOfTheGoSDK(t *testing.T) {
	withSDK(t, goSDK, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		_, _ = sum(c.WaitForSingleEvent("go", time.Minute))
		return await(c)
	}}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("w", "a"))
		require.NoError(t, env.raise("a", "go", 1))
		time.Sleep(time.Hour)
		require.NoError(t, env.raise("a", "go", 2))
		assert.Equal(t, "COMPLETED", env.status("a", time.Second))
	})
}

func TestTheTimeoutsOfALoopShareOneReminderAndEndWithTheInstance(t *testing.T) {
	const rounds = 5
	withSDK(t, dotnetSDK, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		for range rounds {
			_, _ = sum(sdkmock.DotNetWait(c, "go", time.Hour))
			_, _ = sum(echo(c, 1))
		}
		return sum(c.CreateTimer(time.Minute))
	}}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("w", "a"))
		for i := range rounds { // All but the first arrive during an activity.
			require.NoError(t, env.raise("a", "go", i))
		}
		time.Sleep(30 * time.Second)
		assert.Equal(t, []string{"a timer"}, env.reminders())
		assert.Equal(t, "COMPLETED", env.status("a", time.Minute))
		assert.Empty(t, env.jobNames())
	})
}

func TestAnEventInAnotherCaseLeavesTheTimeoutOfAJavaWait(t *testing.T) {
	// The wait has the number 0, and its timer the number 1.
	java := func(past, news []*protos.HistoryEvent, _ replay) *protos.WorkflowResponse {
		res := new(protos.WorkflowResponse)
		if len(past) == 0 {
			res.Actions = []*protos.WorkflowAction{{Id: 1, WorkflowActionType: &protos.WorkflowAction_CreateTimer{CreateTimer: &protos.CreateTimerAction{
				FireAt: timestamppb.New(time.Now().Add(time.Hour)), Name: new("Go"),
				Origin: &protos.CreateTimerAction_ExternalEvent{ExternalEvent: &protos.TimerOriginExternalEvent{Name: "Go"}},
			}}}}
		} else if news[len(news)-1].GetTimerFired() != nil {
			res.Actions = completion(protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED)
		}
		return res
	}
	withSDK(t, java, simple, func(t *testing.T, env *environment) {
		for event, want := range map[string]string{"go": "FAILED", "Go": "RUNNING"} {
			require.NoError(t, env.create("await", event))
			require.NoError(t, env.raise(event, event, 1))
			assert.Equal(t, want, env.status(event, 2*time.Hour), event)
		}
	})
}

func TestAnEventInAnotherCaseCancelsTheTimeoutOfAGoWait(t *testing.T) {
	withSDK(t, goSDK, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		_, _ = sum(echo(c, 1), c.WaitForSingleEvent("Go", time.Hour))
		return await(c)
	}}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("w", "a"))
		time.Sleep(time.Minute)
		require.NoError(t, env.raise("a", "go", 1))
		time.Sleep(time.Minute)
		assert.Empty(t, env.reminders())
		time.Sleep(time.Hour)
		require.NoError(t, env.raise("a", "go", 2))
		assert.Equal(t, "2", env.output("a"))
	})
}
