package workflows

import (
	"encoding/json"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// failingCode is trustCode with the activity "pay", whose first runs fail.
func failingCode(failures int32) code {
	c := trustCode()
	var runs atomic.Int32
	c.activities["pay"] = func(task.ActivityContext) (any, error) {
		if runs.Add(1) <= failures {
			return nil, errors.New("the bank is down")
		}
		return "paid", nil
	}
	return c
}

// awaitPause returns the explanation of an instance once it waits for the next attempt of an activity.
func (a *app) awaitPause(id string) (e workflowapi.Explanation) {
	a.T.Helper()
	a.Await("the attempt", func() bool {
		e = workflowapi.Explanation{}
		err := json.Unmarshal([]byte(a.Call(http.MethodGet, workflowapi.InstancePath(id, workflowapi.ExplainPart), "").Body), &e)
		return err == nil && len(e.Waits) > 0 && !e.Waits[0].Attempt.Next.IsZero()
	})
	return e
}

func TestASignedInstanceOutlastsTheFailuresOfAnotherApp(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	const signed = "features: [{name: WorkflowHistorySigning, enabled: true}]"
	shop := startApp(m, "shop", withMTLS(m, rig.Given{Config: configuration(
		"{" + signed + ", workflow: {activityRetries: [{maxAttempts: 2, interval: 1h}], onFailure: [{action: stall}], onCodeMismatch: fail}}")}))
	bank := startApp(m, "bank", withMTLS(m, rig.Given{Config: configuration("{" + signed + ", api: {denied: [{name: workflows, version: v1, protocol: http}]}}")}))
	shop.work(trustCode())
	bank.work(failingCode(2))
	retry := func(id, body string) rig.Answer {
		return shop.Call(http.MethodPost, workflowapi.InstancePath(id, workflowapi.Retry), body)
	}

	shop.run("call-activity", api.WithInstanceID("i"), api.WithInput("bank pay"))
	paused := shop.awaitPause("i").Waits[0]
	assert.Equal(t, "the activity pay in the app bank, attempt 2 of 2 (the last one has failed with the bank is down)", paused.What)
	assert.WithinDuration(t, paused.Attempt.LastFailed.Add(45*time.Minute), paused.Attempt.Next, 16*time.Minute)
	assert.JSONEq(t, `{"runtimeStatus": "RUNNING", "activities": ["pay"]}`, retry("i", "").Body)

	shop.waitStatus("i", "STALLED")
	var stalled workflowapi.Explanation
	require.NoError(t, json.Unmarshal([]byte(shop.Call(http.MethodGet, workflowapi.InstancePath("i", workflowapi.ExplainPart), "").Body), &stalled))
	assert.Equal(t, workflowapi.StallFailure, stalled.StallReason)
	assert.Contains(t, stalled.StallError, "the bank is down")
	assert.Contains(t, stalled.Waits[0].Remedy, "run the activity pay again: dapr workflow retry i")
	require.Len(t, stalled.FailedSteps, 1)
	assert.Equal(t, []any{"pay", "bank", 2}, []any{stalled.FailedSteps[0].Name, stalled.FailedSteps[0].AppID, stalled.FailedSteps[0].Attempts})
	shop.WaitMetric(`reason="failure",version="",workflow_name="call-activity"} 1`)
	require.Equal(t, http.StatusOK, retry("i", "").Status)
	assert.Contains(t, shop.result("i"), "COMPLETED")
	assert.Regexp(t, `"retries":.*"name":"pay".*the bank is down`, shop.Call(http.MethodGet, workflowapi.InstancePath("i", workflowapi.ExplainPart), "").Body)
	shop.WaitMetric(`dapr_runtime_workflow_activity_retry_count{activity_name="pay",app_id="shop",namespace=""} 2`)

	assert.Contains(t, retry("i", "").Body, workflowapi.CodeConflict)
	assert.Contains(t, retry("missing", "").Body, workflowapi.CodeNotFound)
	assert.NotContains(t, bank.Call(http.MethodPost, workflowapi.InstancePath("missing", workflowapi.Retry), "").Body, workflowapi.CodeNotFound, "the API is denied")

	shop.run("unknown", api.WithInstanceID("u"))
	assert.Contains(t, retry("u", "").Body, workflowapi.CodeStillFails)
	assert.JSONEq(t, `{"runtimeStatus": "FAILED"}`, retry("u", `{"giveUp": true}`).Body)
}

func TestAnImportKeepsPausesAndStalls(t *testing.T) {
	tier.Second(t, "waits for a pause")
	t.Parallel()
	start := func(s *site, c code) *app {
		g := s.given("store")
		g.Config = configuration("{workflow: {activityRetries: [{interval: 6s}], onFailure: [{action: stall}]}}")
		a := appOf(rig.StartSidecar(t, "shop", g))
		a.work(c)
		return a
	}
	source, target := laptop(t), laptop(t)
	a := start(source, failingCode(100))
	a.run("added", api.WithInstanceID("stalled"))
	a.run("call-activity", api.WithInstanceID("paused"), api.WithInput("shop pay"))
	a.awaitPause("paused")
	a.Stop()

	importer := target.transfer("store")
	importer.must("import/begin", "")
	copyRows(t, source.database("store"), target.database("store"), "default")
	importer.must("import/finish", "{}")
	fixed := failingCode(0)
	fixed.workflows["added"] = fixed.workflows["quick"]
	a = start(target, fixed)
	a.waitStatus("stalled", "COMPLETED")
	a.waitStatus("paused", "COMPLETED")
}
