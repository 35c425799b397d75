package engine_test

import (
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock/dotnet"
)

func TestCodeThatReadsARemovedFailureGetsItBack(t *testing.T) {
	workflows := dotnet.Workflows{"w": func(c *dotnet.Context, _ string) (string, error) {
		isRejected := false
		check := c.CallActivity("charge", `"check"`)
		c.CallActivity("charge", `"unread"`)
		c.Async(func() (string, error) {
			isRejected = c.WhenAll(check) != nil
			return "", nil
		})
		c.WhenAny(c.CreateTimer(time.Second))
		if err := c.WhenAll(c.CallActivity("charge", `"mail"`)); err != nil {
			return "", err
		}
		if isRejected {
			return `"rejected"`, c.WhenAll(c.CallActivity("reserve", `"reject"`))
		}
		return `"paid"`, c.WhenAll(c.CallActivity("reserve", `"pay"`))
	}}
	worker := func(past, news []*protos.HistoryEvent, _ replay) *protos.WorkflowResponse {
		return workflows.Turn(&protos.WorkflowRequest{InstanceId: "i", PastEvents: past, NewEvents: news})
	}
	for _, onFailure := range []string{"stall", "fail"} {
		withSDK(t, worker, nil, func(t *testing.T, env *environment) {
			env.afterOutage("w", onFailure)
			require.Equal(t, []string{"charge"}, env.retry("i").Held)
			assert.Equal(t, `"rejected"`, env.output("i"))
			assert.Equal(t, []int{1, 2, 1, 0}, []int{env.runsOf("check"), env.runsOf("mail"), env.runsOf("reject"), env.runsOf("pay")})
			var failed []int32
			for _, e := range env.history("i") {
				if e.GetTaskFailed() != nil {
					failed = append(failed, e.GetTaskFailed().GetTaskScheduledId())
				}
			}
			assert.Equal(t, []int32{0}, failed, "only the failure that was read returns")
			assert.Empty(t, env.listed(record.ListHeld))
		})
	}
}
