package workflows

import (
	"context"
	"fmt"
	"strings"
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

func (a *app) explain(id api.InstanceID) string {
	return fmt.Sprint(getJSON[workflowapi.Explanation](a, workflowapi.InstancePath(string(id), workflowapi.ExplainPart)).Waits)
}

func TestANewReplicaTakesTheBacklogOfAnotherApp(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	given := rig.Given{Config: configuration(`{workflow: {maxConcurrentActivityInvocations: 1}}`)}
	caller := startApp(m, "shop", rig.Given{})
	caller.work(code{workflows: map[string]task.Workflow{"video": func(ctx *task.WorkflowContext) (any, error) {
		return nil, ctx.CallActivity("render", task.WithActivityAppID("studio")).Await(nil)
	}}})
	var first, second atomic.Int32
	open := make(chan struct{})
	startApp(m, "studio", given).work(code{activities: map[string]task.Activity{"render": func(task.ActivityContext) (any, error) {
		first.Add(1)
		select {
		case <-open:
		case <-t.Context().Done():
		}
		return nil, nil
	}}})
	ids := make([]api.InstanceID, 10)
	for i := range ids {
		ids[i] = caller.run("video")
	}
	caller.Await("the first replica is full", func() bool { return first.Load() == 1 })
	caller.Await("the caller learns the limit, but no instance", func() bool {
		return strings.Contains(caller.explain(ids[8])+caller.explain(ids[9]), "maxConcurrentActivityInvocations (1 per sidecar), held by the activity render (since")
	})

	startApp(m, "studio", given).work(code{activities: map[string]task.Activity{"render": func(task.ActivityContext) (any, error) {
		second.Add(1)
		return nil, nil
	}}})
	caller.Await("the second replica has run all others", func() bool { return second.Load() >= 9 })
	close(open)
	for _, id := range ids {
		assert.Equal(t, "COMPLETED", caller.result(id))
	}
	assert.EqualValues(t, 10, first.Load()+second.Load())
}

func TestEachReplicaExplainsAQueuedActivityAndASuspensionHoldsIt(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"pull", "hashed"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			m := rig.NewMachine(t)
			given := rig.Given{Config: configuration(`{workflow: {activityConcurrencyLimits: [{name: embed, maxConcurrent: 1, dispatchMode: ` + mode + `}]}}`)}
			var began atomic.Int32
			open := make(chan struct{})
			c := code{
				workflows: map[string]task.Workflow{"ingest": func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CallActivity("embed").Await(nil) }},
				activities: map[string]task.Activity{"embed": func(task.ActivityContext) (any, error) {
					began.Add(1)
					select {
					case <-open:
					case <-t.Context().Done():
					}
					return nil, nil
				}},
			}
			a, b := startApp(m, "shop", given), startApp(m, "shop", given)
			a.work(c)
			b.work(c)
			explains := func(text string) {
				for _, at := range []*app{a, b} {
					at.Await("the explanation has "+text, func() bool { return strings.Contains(at.explain("two"), text) })
				}
			}
			a.run("ingest", api.WithInstanceID("one"))
			a.Await("the slot is taken", func() bool { return began.Load() == 1 })
			a.run("ingest", api.WithInstanceID("two"))
			explains("activityConcurrencyLimits (1 for embed across all replicas), held by the activity embed (in the instance one since")

			require.NoError(t, a.client.SuspendWorkflow(a.ctx(), "two", ""))
			explains("held back by the suspension")
			a.run("ingest", api.WithInstanceID("three"))
			close(open)
			assert.Equal(t, "COMPLETED", a.result("three"))
			assert.EqualValues(t, 2, began.Load())
			require.NoError(t, a.client.ResumeWorkflow(a.ctx(), "two", ""))
			assert.Equal(t, "COMPLETED", a.result("two"))
			assert.EqualValues(t, 3, began.Load())
		})
	}
}

func TestAQueueBehindAHangingActivityIsASymptom(t *testing.T) {
	tier.Second(t, "waits for a minute")
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{Config: configuration(`{workflow: {maxConcurrentActivityInvocations: 1}}`)})
	hanging, release := context.WithCancel(t.Context())
	defer release()
	a.work(code{
		workflows: map[string]task.Workflow{"ingest": func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CallActivity("embed").Await(nil) }},
		activities: map[string]task.Activity{"embed": func(task.ActivityContext) (any, error) {
			<-hanging.Done()
			return nil, nil
		}},
	})
	ids := []api.InstanceID{a.run("ingest"), a.run("ingest"), a.run("ingest")}
	type symptom struct {
		Kind, Name, Error string
		Count             int
	}
	symptoms := func() []symptom { return getJSON[struct{ Symptoms []symptom }](a, "/v1.0-alpha1/symptoms").Symptoms }
	require.Eventually(t, func() bool { return len(symptoms()) > 0 }, 2*patience, time.Second)
	s := symptoms()[0]
	assert.Equal(t, symptom{"queue", "embed", s.Error, 2}, s)
	assert.Contains(t, s.Error, "maxConcurrentActivityInvocations (1 per sidecar), held by the activity embed")

	release()
	for _, id := range ids {
		assert.Equal(t, "COMPLETED", a.result(id))
	}
	a.Await("the symptom ends", func() bool { return len(symptoms()) == 0 })
}
