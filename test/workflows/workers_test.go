package workflows

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// sumOfActivities returns a workflow that runs an activity n times at once, and adds the results.
func sumOfActivities(name string, n int) task.Workflow {
	return func(ctx *task.WorkflowContext) (any, error) {
		tasks := make([]task.Task, n)
		for i := range tasks {
			tasks[i] = ctx.CallActivity(name)
		}
		sum := 0
		for _, one := range tasks {
			var value int
			if err := one.Await(&value); err != nil {
				return nil, err
			}
			sum += value
		}
		return sum, nil
	}
}

func TestActivitiesOnReplicas(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	given := rig.Given{Config: configuration(`{workflow: {activityConcurrencyLimits: [{name: limited, maxConcurrent: 2}]}}`)}
	var held atomic.Int32
	holders := make(chan int, 1000)
	openHeld, openLimited := make(chan struct{}), make(chan struct{})
	wait := func(open chan struct{}) {
		select {
		case <-open:
		case <-t.Context().Done():
		}
	}
	codeOf := func(replica int) code {
		return code{
			workflows: map[string]task.Workflow{
				"held": sumOfActivities("held", 3), "where": sumOfActivities("where", 30), "limited": sumOfActivities("limited", 20),
			},
			activities: map[string]task.Activity{
				"where": func(task.ActivityContext) (any, error) { return replica, nil },
				"held": func(task.ActivityContext) (any, error) {
					held.Add(1)
					wait(openHeld)
					return replica, nil
				},
				"limited": func(task.ActivityContext) (any, error) {
					holders <- replica
					wait(openLimited)
					return 1, nil
				},
			},
		}
	}
	replicas := []*app{startApp(m, "shop", given), startApp(m, "shop", given)}
	first := replicas[0]
	first.work(codeOf(0))

	// Instances with running activities move when a replica joins, and later activities are spread.
	var ids []api.InstanceID
	for range 8 {
		ids = append(ids, first.run("held"))
	}
	first.Await("all activities run", func() bool { return held.Load() >= 24 })
	replicas[1].work(codeOf(1))
	first.Await("both replicas run activities", func() bool {
		result := first.result(first.run("where"))
		return result != "COMPLETED 0" && result != "COMPLETED 30"
	})
	for _, id := range ids {
		require.NoError(t, first.client.RaiseEvent(first.ctx(), id, "wake the new owner"))
	}
	close(openHeld)
	for _, id := range ids {
		assert.Contains(t, first.result(id), "COMPLETED")
	}

	// The share of a killed sidecar goes to the other one.
	id := first.run("limited")
	victim := rig.Next(t, holders)
	replicas[victim].Kill()
	survivor := replicas[1-victim]
	for running := 0; running < 2; {
		if rig.Next(t, holders) != victim {
			running++
		}
	}
	close(openLimited)
	assert.Equal(t, "COMPLETED 20", survivor.result(id))
}

// A worker with a stream to one replica responds through the other one, without tokens. It keeps histories.
func TestWorkerBehindALoadBalancer(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	given := rig.Given{Config: configuration(`{features: [{name: WorkflowsClusteredDeployment, enabled: true}]}`)}
	near, far := startApp(m, "shop", given), startApp(m, "shop", given)
	registry := task.NewTaskRegistry()
	require.NoError(t, registry.AddWorkflowN("chain", func(ctx *task.WorkflowContext) (any, error) {
		for range 6 {
			if err := ctx.CallActivity("step").Await(nil); err != nil {
				return nil, err
			}
		}
		return "done", nil
	}))
	executor := task.NewTaskExecutor(registry)

	hello := new(protos.GetWorkItemsRequest)
	hello.ProtoReflect().SetUnknown([]byte{0x22, 1, 2}) // capabilities: WORKER_CAPABILITY_STATEFUL_HISTORY
	stream, err := near.hub.GetWorkItems(near.ctx(), hello)
	require.NoError(t, err)
	near.Await("the worker is connected", func() bool { return near.workers() == 1 })
	started := make(chan error, 1)
	go func() {
		_, err := near.hub.StartInstance(t.Context(), &protos.CreateInstanceRequest{InstanceId: "one", Name: "chain"})
		started <- err
	}()

	var kept []*protos.HistoryEvent
	deltas := 0
	for ended := false; !ended; {
		item, err := stream.Recv()
		require.NoError(t, err)
		if a := item.GetActivityRequest(); a != nil {
			far.Await("the result is taken", func() bool {
				_, err := far.hub.CompleteActivityTask(far.ctx(), &protos.ActivityResponse{InstanceId: "one", TaskId: a.GetTaskId(), Result: wrapperspb.String("1")})
				return err == nil
			})
			continue
		}
		req := item.GetWorkflowRequest()
		if cached := req.ProtoReflect().GetUnknown(); len(cached) == 0 {
			kept = nil
		} else {
			deltas++
			assert.Equal(t, protowire.AppendVarint([]byte{0x4a, 2, 8}, uint64(len(kept))), []byte(cached))
		}
		kept = append(kept, req.GetPastEvents()...)
		if len(kept) > 0 {
			assert.Len(t, near.history("one"), len(kept), "what a worker fetches when it has lost its copy")
		}
		res, err := executor.ExecuteWorkflow(t.Context(), "one", kept, req.GetNewEvents(), backend.ExecuteOptions{})
		require.NoError(t, err)
		res.InstanceId = "one"
		far.Await("the response is taken", func() bool {
			_, err := far.hub.CompleteOrchestratorTask(far.ctx(), res) //nolint:staticcheck // four SDKs call it
			return err == nil
		})
		ended = len(res.GetActions()) > 0 && res.GetActions()[0].GetCompleteWorkflow() != nil
	}
	require.NoError(t, rig.Next(t, started))
	assert.Equal(t, `COMPLETED "done"`, far.result("one"))
	assert.Positive(t, deltas)
}

func TestResultOverTheLimitFailsItsActivity(t *testing.T) {
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{Args: []string{"--max-body-size", "64Ki"}})
	a.work(code{
		workflows:  map[string]task.Workflow{"fetch": sumOfActivities("large", 1)},
		activities: map[string]task.Activity{"large": func(task.ActivityContext) (any, error) { return strings.Repeat("x", 100_000), nil }},
	})
	assert.Regexp(t, "^FAILED .*the result of the activity .* increase daprd --max-body-size", a.result(a.run("fetch")))
}

// Dapr drops the results of running activities when the app fails a health check.
func TestAnActivityOutlastsAFailedHealthCheck(t *testing.T) {
	t.Parallel()
	var sick atomic.Bool
	var runs atomic.Int32
	a := startApp(rig.NewMachine(t), "shop", rig.Given{
		Args: []string{"--enable-app-health-check", "--app-health-probe-interval", "1", "--app-health-threshold", "1"},
		AppPort: rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/healthz" {
				w.WriteHeader(http.StatusNotFound)
			} else if sick.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})),
	})
	a.WaitFor("/v1.0/healthz")
	release := make(chan struct{})
	a.work(code{
		workflows: map[string]task.Workflow{"w": sumOfActivities("held", 2)},
		activities: map[string]task.Activity{"held": func(task.ActivityContext) (any, error) {
			runs.Add(1)
			select {
			case <-release:
			case <-t.Context().Done():
			}
			return 1, nil
		}},
	})
	id := a.run("w")
	a.Await("the activities run", func() bool { return runs.Load() == 2 })
	sick.Store(true)
	a.WaitLog("app is not healthy")
	close(release)
	assert.Equal(t, "COMPLETED 2", a.result(id))
	assert.Equal(t, int32(2), runs.Load())
}
