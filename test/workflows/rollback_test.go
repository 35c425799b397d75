package workflows

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// order returns a workflow that runs two activities, takes two events, and runs the activity ship.
func order(first, second string) code {
	c := code{activities: make(map[string]task.Activity)}
	for _, name := range []string{first, second, "ship"} {
		c.activities[name] = func(task.ActivityContext) (any, error) { return name, nil }
	}
	c.workflows = map[string]task.Workflow{"order": func(ctx *task.WorkflowContext) (any, error) {
		var results []string
		for _, name := range []string{first, second, "", "", "ship"} {
			var step task.Task
			if name == "" {
				ctx.SetCustomStatus("waits")
				step = ctx.WaitForSingleEvent("go", -1)
			} else {
				step = ctx.CallActivity(name)
			}
			var result string
			if err := step.Await(&result); err != nil {
				return nil, err
			}
			results = append(results, result)
		}
		return strings.Join(results, " "), nil
	}}
	return c
}

const shipped = `COMPLETED "reserve charge 1 2 ship"`

// startOrders returns instances of the right code that wait for their first event. No worker is connected afterwards.
func startOrders(a *app, n int) (ids []api.InstanceID) {
	a.T.Helper()
	defer a.work(order("reserve", "charge"))()
	for i := range n {
		ids = append(ids, a.run("order", api.WithInstanceID(api.InstanceID(fmt.Sprint("o", i)))))
	}
	for _, id := range ids {
		a.Await("the order waits", func() bool {
			return getJSON[workflowapi.Instance](a, workflowapi.InstancePath(string(id), "")).CustomStatus != ""
		})
	}
	return ids
}

// stallOrders connects code with swapped steps, and raises both events of each instance.
func stallOrders(a *app, ids []api.InstanceID) (stop func()) {
	a.T.Helper()
	stop = a.work(order("charge", "reserve"))
	for _, data := range []string{"1", "2"} {
		for _, id := range ids {
			require.NoError(a.T, a.client.RaiseEvent(a.ctx(), id, "go", api.WithEventPayload(data)))
		}
		for _, id := range ids {
			a.waitStatus(id, "STALLED")
		}
	}
	return stop
}

func TestARollbackHealsEveryInstance(t *testing.T) {
	t.Parallel()
	right := order("reserve", "charge")
	for name, rollBack := range map[string]func(m *rig.Machine, a *app, stopBadCode func()) *app{
		"beside the bad code": func(_ *rig.Machine, a *app, _ func()) *app {
			a.work(right)
			return a
		},
		"on another replica, beside the bad code": func(m *rig.Machine, a *app, _ func()) *app {
			startApp(m, "shop", rig.Given{}).work(right)
			return a
		},
		"after a restart": func(m *rig.Machine, a *app, stopBadCode func()) *app {
			stopBadCode()
			a.Kill()
			a = startApp(m, "shop", rig.Given{})
			a.work(right)
			return a
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := rig.NewMachine(t)
			a := startApp(m, "shop", rig.Given{})
			ids := startOrders(a, 12)
			a = rollBack(m, a, stallOrders(a, ids))
			for _, id := range ids {
				assert.Equal(t, shipped, a.result(id))
			}
		})
	}
}

func TestAnOperatorSeesWhichCodeInstancesWaitFor(t *testing.T) {
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{Config: configuration("{workflow: {onCodeMismatch: fail}}")})
	ids := startOrders(a, 4)
	stop := a.work(code{})
	require.NoError(t, a.client.RaiseEvent(a.ctx(), ids[3], "go"))
	assert.Regexp(t, "^FAILED workflow named 'order' is not registered .*spec.workflow.onCodeMismatch", a.result(ids[3]))
	stop()

	require.NoError(t, os.WriteFile(a.ConfigFile, []byte(configuration("{}")), 0o600))
	a.Signal(syscall.SIGHUP)
	a.WaitLog("Dapr has reloaded")
	stop = stallOrders(a, ids[:3])
	const why, metric = "step 1 of order was reserve, and is now charge", `reason="code_mismatch",version="",workflow_name="order"} `
	wait := getJSON[workflowapi.Explanation](a, workflowapi.InstancePath("o0", workflowapi.ExplainPart)).Waits[0]
	assert.Equal(t, "a worker whose code fits the history: "+why, wait.What)
	page := getJSON[workflowapi.Page](a, workflowapi.Path+"?status=STALLED")
	require.Len(t, page.Instances, 3)
	assert.Equal(t, "Code mismatch: "+why, page.Instances[0].Stall)
	a.WaitMetric(metric + "3")

	a.Call(http.MethodPost, "/v1.0/workflows/dapr/o2/terminate", "").Is(t, http.StatusAccepted, "{}")
	a.WaitMetric(metric + "2")
	stop()
	a.work(order("reserve", "charge"))
	assert.Equal(t, []string{shipped, shipped, "TERMINATED"}, []string{a.result("o0"), a.result("o1"), a.result("o2")})
}

func TestAnOpenActivityWaitsForAWorkerThatHasIt(t *testing.T) {
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{})
	slow := order("reserve", "charge")
	running, begin := context.WithCancel(t.Context())
	slow.activities["charge"] = func(task.ActivityContext) (any, error) {
		begin()
		<-t.Context().Done()
		return nil, t.Context().Err()
	}
	stop := a.work(slow)
	id := a.run("order")
	a.Await("the activity runs", func() bool { return running.Err() != nil })
	stop()

	stop = a.work(order("reserve", "pay"))
	a.Await("the activity is held up", func() bool {
		explained := a.Call(http.MethodGet, workflowapi.InstancePath(string(id), workflowapi.ExplainPart), "")
		return strings.Contains(explained.Body, "the worker has not registered the activity charge")
	})
	stop()
	a.work(order("reserve", "charge"))
	for _, data := range []string{"1", "2"} {
		require.NoError(t, a.client.RaiseEvent(a.ctx(), id, "go", api.WithEventPayload(data)))
	}
	assert.Equal(t, shipped, a.result(id))
}
