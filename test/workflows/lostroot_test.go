package workflows

import (
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestInstancesUnderALostRootAreASymptomAndGoOnWhenItReturns(t *testing.T) {
	tier.Second(t, "waits for timers")
	t.Parallel()
	lost, fresh := rig.NewMachine(t), rig.NewMachine(t)
	c := trustCode()
	c.workflows["nap"] = func(ctx *task.WorkflowContext) (any, error) { return "rested", ctx.CreateTimer(napTime).Await(nil) }
	start := func(scheduler, authority *rig.Machine) *app {
		g := withMTLS(authority, rig.Given{Resources: sqliteStore(lost), Config: configuration("{features: [{name: WorkflowHistorySigning, enabled: true}]}")})
		a := startApp(scheduler, "shop", g)
		a.work(c)
		return a
	}
	a := start(lost, lost)
	waiting, unwanted := a.run("wait"), a.run("wait")
	a.waitStatus(waiting, "RUNNING")
	a.waitStatus(unwanted, "RUNNING")
	napping := a.run("nap")
	_, err := a.client.WaitForWorkflowStart(a.ctx(), napping)
	require.NoError(t, err)
	a.Stop()

	a = start(fresh, fresh)
	a.waitSymptom("unverified")
	require.Contains(t, a.symptoms(), "signed under a root certificate")
	require.NoError(t, a.client.PurgeWorkflowState(a.ctx(), unwanted, api.WithForcePurge(true)))
	a.Stop()
	a = start(fresh, fresh)
	a.WaitMetric(`dapr_runtime_symptoms{app_id="shop",kind="unverified",namespace="default"} 1`)
	a.Stop()

	a = start(fresh, lost)
	require.Equal(t, `COMPLETED "rested"`, a.result(napping))
	require.NoError(t, a.client.RaiseEvent(a.ctx(), waiting, "go"))
	require.Equal(t, `COMPLETED "done"`, a.result(waiting))
	require.NotContains(t, a.symptoms(), "unverified")
}
