package workflows

import (
	"context"
	"fmt"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestAnActivityThatCrashesItsWorkerIsNamedAndGoesOnAfterAFix(t *testing.T) {
	tier.Second(t, "waits for three recoveries")
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{})
	began := make(chan struct{}, 10)
	deploy := func(merge task.Activity) (stop func()) {
		return a.work(code{
			workflows: map[string]task.Workflow{
				"report": func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CallActivity("merge").Await(nil) },
			},
			activities: map[string]task.Activity{"merge": merge},
		})
	}
	for i := range 3 {
		crash := deploy(func(task.ActivityContext) (any, error) {
			began <- struct{}{}
			<-t.Context().Done()
			return nil, context.Canceled
		})
		if i == 0 {
			a.run("report", api.WithInstanceID("r"))
		}
		a.Await("the activity runs", func() bool { return len(began) > i })
		crash()
	}

	const why = "the activity merge (instance r) was running each of the 3 times that its worker disconnected"
	assert.Contains(t, fmt.Sprint(getJSON[workflowapi.Explanation](a, workflowapi.InstancePath("r", workflowapi.ExplainPart)).Waits), why)
	type symptom struct{ Kind, Name, Reason, Instance string }
	report := getJSON[struct{ Symptoms []symptom }](a, "/v1.0-alpha1/symptoms")
	assert.Equal(t, []symptom{{"crash", "merge", "activity", "r"}}, report.Symptoms)

	deploy(func(task.ActivityContext) (any, error) { return "merged", nil })
	assert.Equal(t, "COMPLETED", a.result("r"))
}
