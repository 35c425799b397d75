package workflows

import (
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// withMTLS makes a sidecar get its certificate from the machine's authority, as "dapr run" does.
func withMTLS(m *rig.Machine, g rig.Given) rig.Given {
	m.T.Helper()
	service, err := localservice.Read(m.Folder)
	require.NoError(m.T, err)
	var a localservice.Authority
	require.NoError(m.T, service.Call(m.T.Context(), http.MethodPut, "/authority", &a))
	g.Args = append(g.Args, "--enable-mtls", "--sentry-address", a.Address)
	g.Env = append(g.Env, "DAPR_TRUST_ANCHORS="+a.Anchors, "DAPR_SENTRY_TOKEN_FILE="+a.TokenFile)
	return g
}

// replaceFile changes a file in one step, so that a sidecar never reads a part of it.
func replaceFile(t *testing.T, path, content string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path+".new", []byte(content), 0o600))
	require.NoError(t, os.Rename(path+".new", path))
}

// waitMetadata waits until the response of the metadata API has a text, or does not have it.
func (a *app) waitMetadata(text string, present bool) {
	a.T.Helper()
	a.Await(fmt.Sprintf("the metadata has %s: %t", text, present), func() bool {
		return strings.Contains(a.Call(http.MethodGet, "/v1.0/metadata", "").Body, text) == present
	})
}

// trustCode is the code of all apps in these tests. Each input is "APP NAME", and names what to call.
func trustCode() code {
	target := func(ctx *task.WorkflowContext) (appID, name string) {
		var input string
		_ = ctx.GetInput(&input)
		appID, name, _ = strings.Cut(input, " ")
		return appID, name
	}
	lineage := task.WithHistoryPropagation(api.PropagateLineage())
	return code{
		workflows: map[string]task.Workflow{
			"call-activity": func(ctx *task.WorkflowContext) (any, error) {
				var out string
				appID, name := target(ctx)
				err := ctx.CallActivity(name, task.WithActivityAppID(appID)).Await(&out)
				return out, err
			},
			"call-child": func(ctx *task.WorkflowContext) (any, error) {
				var out string
				appID, name := target(ctx)
				err := ctx.CallChildWorkflow(name, task.WithChildWorkflowAppID(appID), task.WithChildWorkflowInstanceID(string(ctx.ID)+"-child"),
					task.WithChildWorkflowInput("first"), lineage).Await(&out)
				return out, err
			},
			"again": func(ctx *task.WorkflowContext) (any, error) {
				if input, _ := target(ctx); input == "first" {
					ctx.ContinueAsNew("second")
					return nil, nil
				}
				var out string
				err := ctx.CallActivity("ancestors", task.WithActivityAppID("shop"), lineage).Await(&out)
				return out, err
			},
			"quick": func(*task.WorkflowContext) (any, error) { return "done", nil },
			"wait": func(ctx *task.WorkflowContext) (any, error) {
				return "done", ctx.WaitForSingleEvent("go", -1).Await(nil)
			},
		},
		activities: map[string]task.Activity{
			"charge": func(task.ActivityContext) (any, error) { return "charged", nil },
			"ancestors": func(ctx task.ActivityContext) (any, error) {
				var all []string
				for _, w := range ctx.GetPropagatedHistory().GetWorkflows() {
					all = append(all, w.AppID+"/"+w.Name)
				}
				return strings.Join(all, " "), nil
			},
		},
	}
}

func (a *app) call(workflow, target string) string {
	a.T.Helper()
	return a.result(a.run(workflow, api.WithInput(target)))
}

func TestSignedHistory(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	signing := func(on bool) string {
		return configuration(fmt.Sprintf("{features: [{name: WorkflowHistorySigning, enabled: %t}]}", on))
	}
	config := filepath.Join(t.TempDir(), "config.yaml")
	replaceFile(t, config, signing(true))
	start := func(appID string, g rig.Given) *app {
		a := startApp(m, appID, withMTLS(m, g))
		a.work(trustCode())
		return a
	}
	shop, bank := start("shop", rig.Given{Config: signing(true)}), start("bank", rig.Given{Args: []string{"--config", config}})

	require.Equal(t, `COMPLETED "shop/call-child bank/again bank/again"`, shop.call("call-child", "bank again"))
	shop.WaitMetric(`dapr_runtime_workflow_attestation_verified_count{app_id="shop",attestation_kind="child",attestation_result="ok"`)
	bank.WaitMetric(`dapr_runtime_workflow_attestation_verified_count{app_id="bank",attestation_kind="activity",attestation_result="ok"`)

	// The start of a job's instance has a field that the library of the signatures does not know.
	bank.Call(http.MethodPost, "/v1.0/jobs/whole", `{"dueTime": "2020-01-01T00:00:00Z", "data": {"dapr.io/startWorkflow": {"name": "wait"}}}`).Is(t, http.StatusNoContent, "")
	whole, changed, shortened := api.InstanceID("whole-20200101T000000Z"), bank.run("wait"), bank.run("wait")
	finished := bank.run("quick")
	require.Equal(t, `COMPLETED "done"`, bank.result(finished))
	parent := shop.run("call-child", api.WithInput("bank wait"))
	for _, id := range []api.InstanceID{whole, changed, shortened, parent + "-child"} {
		bank.waitStatus(id, "RUNNING")
	}
	bank.Stop()
	db, err := sql.Open("sqlite", filepath.Join(m.Home, "state.db")+"?_pragma=busy_timeout(60000)")
	require.NoError(t, err)
	defer db.Close()
	edit := func(statement string, id api.InstanceID) {
		res, err := db.ExecContext(t.Context(), statement, "bank||dapr.internal.default.bank.workflow||"+string(id)+"||")
		require.NoError(t, err)
		rows, err := res.RowsAffected()
		require.NoError(t, err)
		require.EqualValues(t, 1, rows)
	}
	for _, id := range []api.InstanceID{changed, finished, parent + "-child"} {
		edit(`UPDATE state SET value = (SELECT value FROM state WHERE key = ?1 || 'history-000001') WHERE key = ?1 || 'history-000000'`, id)
	}
	edit(`DELETE FROM state WHERE key = ?1 || 'signature-000000'`, shortened)

	bank = start("bank", rig.Given{Args: []string{"--config", config}}) // with a new certificate
	for _, id := range []api.InstanceID{changed, shortened, parent + "-child"} {
		require.NoError(t, bank.client.RaiseEvent(bank.ctx(), id, "go"))
		require.Contains(t, bank.result(id), "FAILED signature verification failed")
	}
	require.Contains(t, shop.result(parent), "signature verification failed")
	_, err = bank.hub.RerunWorkflowFromEvent(bank.ctx(), &protos.RerunWorkflowFromEventRequest{SourceInstanceID: string(changed)})
	require.ErrorContains(t, err, "signature verification failed", "a rerun would sign the changed events")
	_, err = bank.client.FetchWorkflowMetadata(bank.ctx(), finished)
	require.ErrorContains(t, err, "signature verification failed")
	_, err = bank.hub.GetInstanceHistory(bank.ctx(), &protos.GetInstanceHistoryRequest{InstanceId: string(finished)})
	require.ErrorContains(t, err, "signature verification failed")
	require.NoError(t, bank.client.PurgeWorkflowState(bank.ctx(), finished))

	replaceFile(t, config, signing(false))
	bank.waitMetadata("WorkflowHistorySigning", false)
	require.ErrorContains(t, bank.client.RaiseEvent(bank.ctx(), whole, "go"), "signing cannot be disabled")
	require.Contains(t, bank.Call(http.MethodGet, workflowapi.InstancePath(string(whole), workflowapi.ExplainPart), "").Body, "signing cannot be disabled")
	require.Contains(t, shop.call("call-activity", "bank charge"), "FAILED signature verification failed for the result of the activity 0: it has no attestation")
	require.Contains(t, bank.call("call-child", "shop quick"), "signature verification failed for the propagated history")
	unsigned := bank.run("wait")
	bank.waitStatus(unsigned, "RUNNING")

	replaceFile(t, config, signing(true))
	bank.waitMetadata("WorkflowHistorySigning", true)
	require.ErrorContains(t, bank.client.RaiseEvent(bank.ctx(), unsigned, "go"), "unsigned history events")
	require.NoError(t, bank.client.PurgeWorkflowState(bank.ctx(), unsigned, api.WithForcePurge(true)))
	require.NoError(t, bank.client.RaiseEvent(bank.ctx(), whole, "go"))
	require.Equal(t, `COMPLETED "done"`, bank.result(whole))
}

func TestAPolicyRequiresSignedEvents(t *testing.T) {
	t.Parallel()
	m, config := rig.NewMachine(t), filepath.Join(t.TempDir(), "config.yaml")
	signing := configuration("{features: [{name: WorkflowHistorySigning, enabled: true}]}")
	replaceFile(t, config, signing)
	const requires = "requires: [{appID: shop, eventType: activity.completed, name: charge}]"
	policy := accessPolicy("bank", "{callers: [{appID: shop}], activities: [{name: charge, "+requires+"}], workflows: [{name: quick, operations: [schedule], "+requires+"}]}")
	shop := startApp(m, "shop", withMTLS(m, rig.Given{Config: signing}))
	bank := startApp(m, "bank", withMTLS(m, rig.Given{Resources: sqliteStore(m) + "---\n" + policy, Args: []string{"--config", config}}))
	c, own := trustCode(), task.WithHistoryPropagation(api.PropagateOwnHistory())
	c.workflows["try"] = func(ctx *task.WorkflowContext) (any, error) {
		var allowed []bool
		for range 2 {
			allowed = append(allowed, ctx.CallActivity("charge", task.WithActivityAppID("bank"), own).Await(nil) == nil,
				ctx.CallChildWorkflow("quick", task.WithChildWorkflowAppID("bank"), own).Await(nil) == nil)
			if err := ctx.CallActivity("charge").Await(nil); err != nil {
				return nil, err
			}
		}
		return allowed, nil
	}
	shop.work(c)
	bank.work(c)
	require.Equal(t, "COMPLETED [false,false,true,true]", shop.call("try", ""))

	replaceFile(t, config, configuration("{}"))
	bank.WaitLog("which only a signed history meets")
	bank.waitMetadata("WorkflowHistorySigning", false)
	shop.Stop()
	shop = startApp(m, "shop", withMTLS(m, rig.Given{}))
	shop.work(c)
	require.Equal(t, "COMPLETED [false,false,false,false]", shop.call("try", ""))
}

func TestAccessPolicyAndActorsWithMTLS(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	policy := func(name, spec string) string {
		return "apiVersion: dapr.io/v1alpha1\nkind: WorkflowAccessPolicy\nmetadata: {name: " + name + "}\n" + spec + "\n"
	}
	allow := func(name, operations string) string {
		return policy(name, `scopes: [bank]
spec: {rules: [{callers: [{appID: shop}], activities: [{name: "ch*"}], workflows: [{name: wait, operations: [`+operations+`]}]}]}`)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "bank.yaml")
	replaceFile(t, file, allow("first", "schedule"))
	replaceFile(t, filepath.Join(dir, "shop.yaml"), policy("nobody", "scopes: [shop]\nspec: {}"))
	accounts := rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/dapr/config" {
			fmt.Fprint(w, `{"entities":["Account"]}`)
		} else if strings.HasSuffix(r.URL.Path, "/method/caller") {
			fmt.Fprint(w, r.Header.Get("Dapr-Caller-App-Id"))
		}
	}))
	shop := startApp(m, "shop", withMTLS(m, rig.Given{Args: []string{"--resources-path", dir}}))
	bank := startApp(m, "bank", withMTLS(m, rig.Given{Args: []string{"--resources-path", dir}, AppPort: accounts}))
	shop.work(trustCode())
	bank.work(trustCode())

	shop.Await("the actor has a host", func() bool {
		return shop.Call(http.MethodPost, "/v1.0/actors/Account/1/method/caller", "").Status == http.StatusOK
	})
	shop.Call(http.MethodPost, "/v1.0/actors/Account/1/method/caller", "", "Dapr-Caller-App-Id: other").Is(t, http.StatusOK, "shop")

	const denied = "access denied by workflow access policy"
	require.Equal(t, `COMPLETED "charged"`, shop.call("call-activity", "bank charge"))
	require.Equal(t, `COMPLETED "done"`, bank.call("call-child", "bank quick"), "an app may call itself")
	require.Contains(t, shop.call("call-activity", "bank ancestors"), denied)
	require.Contains(t, shop.call("call-child", "bank quick"), denied)
	require.Contains(t, bank.call("call-activity", "shop charge"), denied)
	bank.WaitMetric(`dapr_runtime_workflow_acl_action_allowed_total{app_id="bank",operation="schedule",src_app_id="shop",type="activity"}`)
	bank.WaitMetric(`dapr_runtime_workflow_acl_action_denied_total{app_id="bank",operation="schedule",src_app_id="shop",type="workflow"}`)

	waiting := func() (parent, child api.InstanceID) {
		parent = shop.run("call-child", api.WithInput("bank wait"))
		bank.waitStatus(parent+"-child", "RUNNING")
		return parent, parent + "-child"
	}
	parent, child := waiting()
	require.NoError(t, bank.client.RaiseEvent(bank.ctx(), child, "go"))
	require.Equal(t, `COMPLETED "done"`, shop.result(parent), "a result needs no rule")
	require.ErrorContains(t, shop.client.PurgeWorkflowState(shop.ctx(), parent, api.WithRecursivePurge(true)), denied)

	parent, child = waiting()
	require.NoError(t, shop.client.TerminateWorkflow(shop.ctx(), parent, api.WithRecursiveTerminate(true)))
	bank.WaitMetric(`dapr_runtime_workflow_acl_action_denied_total{app_id="bank",operation="terminate"`)
	bank.waitStatus(child, "RUNNING")

	replaceFile(t, file, allow("second", "schedule, terminate, purge"))
	bank.waitMetadata(`"workflowAccessPolicies":[{"name":"second"}]`, true)
	parent, child = waiting()
	require.NoError(t, shop.client.TerminateWorkflow(shop.ctx(), parent, api.WithRecursiveTerminate(true)))
	bank.waitStatus(child, "TERMINATED")
	shop.waitStatus(parent, "TERMINATED")
	require.NoError(t, shop.client.PurgeWorkflowState(shop.ctx(), parent, api.WithRecursivePurge(true)))

	replaceFile(t, file, allow("third", "shedule"))
	bank.WaitLog("failed validation")
	require.Contains(t, shop.call("call-activity", "bank charge"), denied, "a mistake must not open the app")

	require.NoError(t, os.Remove(file))
	bank.Await("the policy is gone", func() bool { return shop.call("call-child", "bank quick") == `COMPLETED "done"` })
}

func TestDoubtfulSettingsRefuseWorkflowsAndNothingElse(t *testing.T) {
	t.Parallel()
	m, config := rig.NewMachine(t), filepath.Join(t.TempDir(), "config.yaml")
	const signing, reason = "{features: [{name: WorkflowHistorySigning, enabled: true}]}", "mTLS is not configured"
	replaceFile(t, config, configuration(signing))
	shop := startApp(m, "shop", rig.Given{Args: []string{"--config", config}})
	shop.WaitLog(reason)
	shop.work(trustCode())
	_, err := shop.client.ScheduleNewWorkflow(shop.ctx(), "quick")
	require.ErrorContains(t, err, reason)
	require.Contains(t, shop.Call(http.MethodGet, workflowapi.Path, "").Body, reason)
	require.NotContains(t, shop.Call(http.MethodGet, "/v1.0/metadata", "").Body, "dapr.internal")
	shop.Call(http.MethodGet, "/v1.0/state/statestore/cart", "").Is(t, http.StatusNoContent, "")

	replaceFile(t, config, configuration("{api: {denied: [{name: workflows, version: v1alpha2, protocol: http}]}}"))
	shop.WaitLog("matches no operation")
	shop.Await("the worker runs workflows", func() bool {
		_, err := shop.client.ScheduleNewWorkflow(shop.ctx(), "quick", api.WithInstanceID("1"))
		return err == nil
	})
	require.Equal(t, `COMPLETED "done"`, shop.result("1"))
	require.NotEqual(t, http.StatusOK, shop.Call(http.MethodGet, "/v1.0/workflows/dapr/1", "").Status)
}
