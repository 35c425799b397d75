package workflows

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// napper has the workflow "nap", which sleeps for as long as its input says.
func napper() code {
	return code{workflows: map[string]task.Workflow{"nap": func(ctx *task.WorkflowContext) (any, error) {
		var d time.Duration
		if err := ctx.GetInput(&d); err != nil {
			return nil, err
		}
		return "rested", ctx.CreateTimer(d).Await(nil)
	}}}
}

// napTime is long enough to stop the sidecar first. If it is not, the test proves less, but passes.
const napTime = 4 * time.Second

func TestSidecarsRestoreTimersThatTheSchedulerHasLost(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	start := func(appID string) *app {
		a := startApp(m, appID, rig.Given{})
		a.work(napper())
		return a
	}
	staying, restarted := start("staying"), start("restarted")
	for _, a := range []*app{staying, restarted} {
		a.waitStatus(a.run("nap", api.WithInstanceID("nap"), api.WithInput(napTime)), "RUNNING")
	}
	m.Service.Kill()
	require.NoError(t, os.Remove(localservice.JobsData(m.Folder)))
	restarted.Kill()
	m.StartService()
	require.Equal(t, `COMPLETED "rested"`, start("restarted").result("nap"))
	require.Equal(t, `COMPLETED "rested"`, staying.result("nap"))
}

func TestProjectsWithOneAppIDKeepTheirTimers(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	project := func(name string) *app {
		a := startApp(m, "shop", rig.Given{Resources: strings.Replace(sqliteStore(m), "state.db", name+".db", 1)})
		a.work(napper())
		return a
	}
	a := project("a")
	waiting := a.run("nap", api.WithInput(napTime))
	a.waitStatus(waiting, "RUNNING")
	a.Stop()

	// The timer of this instance is due after that of the other project.
	b := project("b")
	require.Equal(t, `COMPLETED "rested"`, b.result(b.run("nap", api.WithInput(napTime))))
	require.NotContains(t, b.Log(), string(waiting))
	b.Stop()

	require.Equal(t, `COMPLETED "rested"`, project("a").result(waiting))
	project("b").WaitLog("also runs the app id shop, but with another state store for actors")
}
