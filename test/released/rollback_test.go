//go:build linux

package released

import (
	"encoding/json"
	"errors"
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

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// rollbackFixture has two projects with the app id shop and different state stores. Each has a reminder, and
// instances that changed code has stalled. The directory histories has what the first project has saved before that.
const rollbackFixture = "rollback.tar.gz"

// The projects of rollbackFixture, as the directories of their resources.
const (
	// firstProject has run first, so its reminders have no store id in their names. Its store is in SQLite.
	firstProject = ".dapr/components"
	// secondProject has its store in the embedded Redis.
	secondProject = "second"
)

const projectReminder = "/v1.0/actors/shop/1/reminders/project"

// stalledIDs are the instances that changedRefunds stalls, one for each stored reason.
var stalledIDs = []string{"step", "version"}

// refunds returns the code that has written the histories of rollbackFixture, so its steps must stay as they are.
func refunds(t *testing.T, version string) *task.TaskRegistry {
	t.Helper()
	registry := task.NewTaskRegistry()
	require.NoError(t, errors.Join(
		registry.AddWorkflowN("step", refund),
		registry.AddVersionedWorkflowN("version", "v1", true, refund),
		registry.AddWorkflowN("parent", propagate),
		registry.AddWorkflowN("child", needPropagated),
		registry.AddActivityN("fast", func(task.ActivityContext) (any, error) { return version, nil }),
	))
	return registry
}

// changedRefunds returns code in which one workflow has another first step, and one has lost its version.
func changedRefunds(t *testing.T) *task.TaskRegistry {
	t.Helper()
	registry := task.NewTaskRegistry()
	require.NoError(t, errors.Join(
		registry.AddWorkflowN("step", func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CreateTimer(delay()).Await(nil) }),
		registry.AddVersionedWorkflowN("version", "v2", true, refund),
		registry.AddWorkflowN("parent", propagate),
		registry.AddWorkflowN("child", needPropagated),
	))
	return registry
}

// refund calls an activity, and then waits for two events. It returns all three results.
func refund(ctx *task.WorkflowContext) (any, error) {
	results := make([]string, 3)
	if err := ctx.CallActivity("fast").Await(&results[0]); err != nil {
		return nil, err
	}
	ctx.SetCustomStatus("waiting")
	for i := 1; i < len(results); i++ {
		if err := ctx.WaitForSingleEvent("go", -1).Await(&results[i]); err != nil {
			return nil, err
		}
	}
	return strings.Join(results, ","), nil
}

func propagate(ctx *task.WorkflowContext) (any, error) {
	child := ctx.CallChildWorkflow("child", task.WithChildWorkflowInstanceID("child"), task.WithHistoryPropagation(api.PropagateOwnHistory()))
	return nil, child.Await(nil)
}

// needPropagated fits its history only together with that of its parent.
func needPropagated(ctx *task.WorkflowContext) (any, error) {
	if ctx.GetPropagatedHistory() == nil {
		return nil, errors.New("the parent's history is missing")
	}
	return refund(ctx)
}

func (m *machine) runProject(project, version string) *durableApp {
	return m.runWithoutWorker("shop", version, "--resources-path", project, "--config", "stall.yaml")
}

func writeRollback(t *testing.T) {
	t.Helper()
	m := newMachine(t)
	m.initialise()
	m.writeRedisResources(secondProject)
	m.write("stall.yaml", m.read(".dapr/config.yaml")+"  workflow: {onCodeMismatch: stall}\n")
	for _, project := range []string{firstProject, secondProject} {
		a := m.runProject(project, before)
		a.work(refunds(t, before))
		a.call(http.MethodPut, projectReminder, fmt.Sprintf(`{"dueTime":"2100-01-01T00:00:00Z","data":%q}`, project))
		for _, id := range stalledIDs {
			a.call(http.MethodPost, "/v1.0/workflows/dapr/"+id+"/start?instanceID="+id, "")
			a.awaitInstance(id, "RUNNING", "")
		}
		if project == firstProject {
			a.call(http.MethodPost, "/v1.0/workflows/dapr/parent/start?instanceID=parent", "")
			a.awaitInstance("child", "RUNNING", "")
			m.output("dapr", "workflow", "check", "--app-id", "shop", "--save", "histories")
		}
		a.stop()

		a = m.runProject(project, before)
		a.work(changedRefunds(t))
		for _, id := range stalledIDs {
			a.raise(id, "early")
			a.awaitInstance(id, "STALLED", "")
		}
		a.stop()
	}
	m.stopService()
	m.pack(rollbackFixture)
}

func TestStalledInstancesGoOnAfterARollback(t *testing.T) {
	t.Parallel()
	if *record != "" {
		writeRollback(t)
	}
	eachFixture(t, rollbackFixture, func(m *machine) {
		for _, check := range []func(*durableApp){checkStalled, checkRolledBack} {
			// In this order, programs that do not know which store was first give each project the wrong reminders.
			for _, project := range []string{secondProject, firstProject} {
				a := m.runProject(project, after)
				var reminder struct{ Data string }
				a.get(projectReminder, &reminder)
				assert.Equal(m.t, project, reminder.Data, "the reminder belongs to the project's store")
				check(a)
				a.stop()
			}
			m.stopService()
		}
		m.checkSavedHistories()
	})
}

// checkStalled checks that the stalls count as those of onCodeMismatch. Dapr's own have the same reasons, but refuse events.
func checkStalled(a *durableApp) {
	// A worker would stall the instances anew, so read what is stored before one connects.
	assert.Contains(a.t, a.waitsOf("step"), "stalled: a worker whose code fits the history")
	assert.Contains(a.t, a.waitsOf("version"), "stalled: a worker with the version v1 of the workflow: the version v1")
	a.work(changedRefunds(a.t))
	for _, id := range stalledIDs {
		a.raise(id, "late")
		a.awaitInstance(id, "STALLED", "")
	}
}

// checkRolledBack checks that the instances go on without a request, and have kept the events of both starts.
func checkRolledBack(a *durableApp) {
	a.work(refunds(a.t, after))
	for _, id := range stalledIDs {
		a.awaitInstance(id, "COMPLETED", `"before,early,late"`)
	}
}

// waitsOf returns what an instance waits for, each on a line after its kind.
func (a *durableApp) waitsOf(id string) string {
	var explanation struct{ Waits []struct{ Kind, What string } }
	a.get(instances+"/"+id+"/explain", &explanation)
	var lines []string
	for _, wait := range explanation.Waits {
		lines = append(lines, wait.Kind+": "+wait.What)
	}
	return strings.Join(lines, "\n")
}

// checkSavedHistories checks that the saved histories fit the code that has written them, and no other.
func (m *machine) checkSavedHistories() {
	report, err := m.replayHistories(refunds(m.t, after))
	require.NoError(m.t, err)
	assert.Empty(m.t, m.brokenInstances(report))

	report, err = m.replayHistories(changedRefunds(m.t))
	require.ErrorContains(m.t, err, "exit status 1")
	assert.ElementsMatch(m.t, stalledIDs, m.brokenInstances(report))
	checkList(m.t, "check-output", m.fieldsOf("dapr workflow check", report))
}

// brokenInstances returns the instances with a finding in a report, which must cover all saved histories.
func (m *machine) brokenInstances(text string) (ids []string) {
	var report struct {
		Checked  int
		Findings []struct{ InstanceIDs []string }
	}
	require.NoError(m.t, json.Unmarshal([]byte(text), &report))
	assert.Equal(m.t, 4, report.Checked, "step, version, parent and child")
	for _, finding := range report.Findings {
		ids = append(ids, finding.InstanceIDs...)
	}
	return ids
}

// replayHistories runs "dapr workflow check" on the saved histories. Its command only tells the port, and the
// worker runs in this process.
func (m *machine) replayHistories(code *task.TaskRegistry) (report string, err error) {
	portFile := m.t.TempDir() + "/port"
	var stdout, stderr strings.Builder
	cmd := m.command("dapr", "workflow", "check", "--from", "histories", "--output", "json", "--",
		"sh", "-c", `echo "$DAPR_GRPC_PORT" >"$0" && exec sleep 600`, portFile)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	require.NoError(m.t, cmd.Start())
	var exit error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		exit = cmd.Wait()
	}()
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it still runs only if the test has failed
		<-ended
	}()

	var port []byte
	eventually.True(m.t, func() bool {
		select {
		case <-ended:
			m.t.Fatalf("the check has ended without a worker: %v\n%s", exit, &stderr)
		default:
		}
		port, _ = os.ReadFile(portFile)
		return len(port) > 0
	}, "the check starts its command")
	disconnect := connectWorker(m.t, strings.TrimSpace(string(port)), code)
	defer disconnect()
	<-ended
	if exit != nil {
		return stdout.String(), fmt.Errorf("%w\n%s%s", exit, &stdout, &stderr)
	}
	return stdout.String(), nil
}
