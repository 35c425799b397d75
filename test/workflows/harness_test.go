// Package workflows tests workflows with real processes, and with workers of the library that the Go SDK uses.
package workflows

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/client"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// patience limits each wait for a workflow.
const patience = time.Minute

// sqliteStore returns a store for workflows in the machine's home directory. All sidecars of the machine share it.
func sqliteStore(m *rig.Machine) string {
	return fmt.Sprintf(`apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
spec:
  type: state.sqlite
  version: v1
  metadata:
    - {name: connectionString, value: %q}
    - {name: actorStateStore, value: "true"}
`, filepath.Join(m.Home, "state.db"))
}

// configuration returns a Configuration whose spec is a YAML map on one line.
func configuration(spec string) string {
	return "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: config}\nspec: " + spec + "\n"
}

// app is a sidecar with the clients of an SDK.
type app struct {
	*rig.Sidecar
	// hub is the gRPC service itself, and client the library's wrapper of it.
	hub    protos.TaskHubSidecarServiceClient
	client *client.TaskHubGrpcClient
}

// startApp starts a sidecar without a worker. Unless resources are given, it has sqliteStore.
func startApp(m *rig.Machine, appID string, g rig.Given) *app {
	m.T.Helper()
	if g.Resources == "" {
		g.Resources = sqliteStore(m)
	}
	return appOf(m.Start(appID, g))
}

func appOf(s *rig.Sidecar) *app {
	return &app{Sidecar: s, hub: protos.NewTaskHubSidecarServiceClient(s.Conn), client: client.NewTaskHubGrpcClient(s.Conn, telemetry.ForDriver(telemetry.Discard()))}
}

// code has the workflows and the activities of a worker, by name.
type code struct {
	workflows  map[string]task.Workflow
	activities map[string]task.Activity
}

// work connects a worker, and waits until the sidecar has it. stop disconnects it, and waits likewise.
func (a *app) work(c code) (stop func()) {
	a.T.Helper()
	registry := task.NewTaskRegistry()
	for name, f := range c.workflows {
		require.NoError(a.T, registry.AddWorkflowN(name, f))
	}
	for name, f := range c.activities {
		require.NoError(a.T, registry.AddActivityN(name, f))
	}
	return a.workWith(registry)
}

// workWith is work for a registry of the library.
func (a *app) workWith(registry *task.TaskRegistry) (stop func()) {
	a.T.Helper()
	ctx, cancel := context.WithCancel(a.T.Context())
	before := a.workers()
	require.NoError(a.T, a.client.StartWorkItemListener(ctx, registry))
	a.Await("the worker is connected", func() bool { return a.workers() > before })
	return func() {
		a.T.Helper()
		before := a.workers()
		cancel()
		a.Await("the worker is gone", func() bool { return a.workers() < before })
	}
}

// workers returns the number of connected workers.
func (a *app) workers() int32 {
	a.T.Helper()
	about, err := a.GetMetadata(a.ctx(), new(runtimev1.GetMetadataRequest))
	require.NoError(a.T, err)
	return about.GetWorkflows().GetConnectedWorkers()
}

// ctx returns a context for one call.
func (a *app) ctx() context.Context {
	ctx, cancel := context.WithTimeout(a.T.Context(), patience)
	a.T.Cleanup(cancel)
	return ctx
}

// run starts a workflow and returns its id.
func (a *app) run(name string, options ...api.NewWorkflowOptions) api.InstanceID {
	a.T.Helper()
	id, err := a.client.ScheduleNewWorkflow(a.ctx(), name, options...)
	require.NoError(a.T, err)
	return id
}

// result waits for the end of an instance. It returns the status, and the output or the failure, such as
// `COMPLETED "done"`.
func (a *app) result(id api.InstanceID) string {
	a.T.Helper()
	res, err := a.hub.WaitForInstanceCompletion(a.ctx(), &protos.GetInstanceRequest{InstanceId: string(id), GetInputsAndOutputs: true})
	require.NoError(a.T, err)
	s := res.GetWorkflowState()
	return strings.TrimSpace(statusOf(s) + " " + s.GetOutput().GetValue() + s.GetFailureDetails().GetErrorMessage())
}

// waitStatus waits until an instance has a status, such as "STALLED".
func (a *app) waitStatus(id api.InstanceID, status string) {
	a.T.Helper()
	a.Await(fmt.Sprintf("%s is %s", id, status), func() bool {
		res, err := a.hub.GetInstance(a.ctx(), &protos.GetInstanceRequest{InstanceId: string(id)})
		return err == nil && res.GetExists() && statusOf(res.GetWorkflowState()) == status
	})
}

// history returns the events of an instance.
func (a *app) history(id api.InstanceID) []*protos.HistoryEvent {
	a.T.Helper()
	res, err := a.hub.GetInstanceHistory(a.ctx(), &protos.GetInstanceHistoryRequest{InstanceId: string(id)})
	require.NoError(a.T, err)
	return res.GetEvents()
}

func statusOf(s *protos.WorkflowState) string {
	return strings.TrimPrefix(s.GetWorkflowStatus().String(), "ORCHESTRATION_STATUS_")
}
