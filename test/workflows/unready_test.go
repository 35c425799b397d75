package workflows

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// countedCode has the workflow "w" with four activities. It counts the turns and the activities.
func countedCode(items *atomic.Int32) code {
	return code{
		workflows: map[string]task.Workflow{"w": func(ctx *task.WorkflowContext) (any, error) {
			items.Add(1)
			return sumOfActivities("one", 4)(ctx)
		}},
		activities: map[string]task.Activity{"one": func(task.ActivityContext) (any, error) {
			items.Add(1)
			return 1, nil
		}},
	}
}

// completeCounted runs instances of countedCode, one after the other.
func (a *app) completeCounted(instances int) {
	a.T.Helper()
	for range instances {
		require.Equal(a.T, "COMPLETED 4", a.result(a.run("w")))
	}
}

func (a *app) waitSymptomText(text string) {
	a.T.Helper()
	a.Await("a symptom says "+text, func() bool { return strings.Contains(a.Call(http.MethodGet, "/v1.0-alpha1/symptoms", "").Body, text) })
}

func TestAWorkerGetsNothingUntilItsAppListens(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	ready := startApp(m, "shop", rig.Given{})
	ready.work(countedCode(new(atomic.Int32)))
	ready.completeCounted(1)
	port := servers.FreePortNumber(t)
	starting := startApp(m, "shop", rig.Given{AppPort: port, Env: []string{"DAPR_APP_RESTART_CHECK=calls"}})
	for _, process := range []string{"the first process", "a process after an unnoticed crash"} {
		var items atomic.Int32
		stopWorker := starting.work(countedCode(&items))
		starting.waitSymptomText("its workflow worker gets no work")
		starting.completeCounted(8)
		require.Zero(t, items.Load(), process)

		closePort := rig.ServeAppOn(t, port, http.NotFoundHandler())
		starting.Await(process+" gets work", func() bool {
			ready.completeCounted(1)
			return items.Load() > 0
		})
		stopWorker()
		closePort()
	}
}

func TestReplicasCanAwaitAWorkflowBeforeTheyListen(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	for range 2 { // The second one must not take the first one for ready.
		a := startApp(m, "shop", rig.Given{AppPort: servers.FreePortNumber(t)})
		a.work(countedCode(new(atomic.Int32)))
		a.waitSymptomText("workflows wait for it for up to 30s")
		a.completeCounted(1)
	}
}

func TestExplainSaysWhyAConnectedWorkerGetsNoWork(t *testing.T) {
	t.Parallel()
	for remedy, env := range map[string][]string{"remove --app-port": nil, "DAPR_APP_PORT_CHECK=false": {"DAPR_APP_PORT_TAKEN_FILE=" + t.TempDir()}} {
		a := startApp(rig.NewMachine(t), "shop", rig.Given{AppPort: servers.FreePortNumber(t), Env: env})
		id := a.run("w")
		a.work(countedCode(new(atomic.Int32)))
		a.waitSymptomText("workflows wait for it")
		explanation := a.Call(http.MethodGet, workflowapi.InstancePath(string(id), workflowapi.ExplainPart), "").Body
		require.Regexp(t, "one is connected, but .*"+remedy, explanation)
		require.NotContains(t, explanation, "start the app")
	}
}

func TestAnErrorSaysWhyAConnectedWorkerGetsNoWork(t *testing.T) {
	t.Parallel()
	port := servers.FreePortNumber(t)
	closePort := rig.ServeAppOn(t, port, http.NotFoundHandler())
	a := startApp(rig.NewMachine(t), "shop", rig.Given{AppPort: port, Config: configuration("{workflow: {onFailure: [{action: stall}]}}")})
	failing := code{workflows: map[string]task.Workflow{"w": func(*task.WorkflowContext) (any, error) { return nil, errors.New("a bug") }}}
	stopWorker := a.work(failing)
	path := workflowapi.InstancePath(string(a.run("w")), "")
	a.Await("the instance stalls", func() bool { return strings.Contains(a.Call(http.MethodGet, path, "").Body, "STALLED") })
	stopWorker()
	closePort()
	a.Await("the worker is gone", func() bool { return a.workers() == 0 })
	a.work(failing)
	a.waitSymptomText("workflows wait for it")
	require.Contains(t, a.Call(http.MethodPost, path+"/"+workflowapi.Retry, "{}").Body, "a worker of the app shop is connected, but the app is not listening")
}

func TestAnUnhealthyReplicaOnlyFinishesItsActivities(t *testing.T) {
	tier.Second(t, "waits for health checks")
	t.Parallel()
	var sick atomic.Bool
	var items, slowRuns atomic.Int32
	release := make(chan struct{})
	withSlow := func(c code) code {
		c.workflows["slow"] = sumOfActivities("slow", 1)
		c.activities["slow"] = func(task.ActivityContext) (any, error) {
			slowRuns.Add(1)
			select {
			case <-release:
			case <-t.Context().Done():
			}
			return 1, nil
		}
		return c
	}
	m := rig.NewMachine(t)
	a := startApp(m, "shop", rig.Given{
		Args: []string{"--enable-app-health-check", "--app-health-probe-interval", "1", "--app-health-probe-timeout", "990"},
		AppPort: rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if sick.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})),
	})
	a.work(withSlow(countedCode(&items)))
	slow := a.run("slow")
	a.Await("the activity runs", func() bool { return slowRuns.Load() == 1 })
	healthy := startApp(m, "shop", rig.Given{})
	healthy.work(withSlow(countedCode(new(atomic.Int32))))

	sick.Store(true)
	a.waitSymptomText("its workflow worker gets no work")
	healthy.completeCounted(8)
	require.Zero(t, items.Load())
	close(release)
	require.Equal(t, "COMPLETED 1", healthy.result(slow))
	require.EqualValues(t, 1, slowRuns.Load())

	sick.Store(false)
	a.Await("the work returns", func() bool {
		healthy.completeCounted(1)
		return items.Load() > 0
	})
}
