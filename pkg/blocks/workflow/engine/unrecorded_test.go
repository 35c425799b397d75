package engine_test

import (
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/sdkmock/dotnet"
)

// withJavaScript runs a test with the workflow "w" in a worker that, like the JavaScript SDK, records no wait for an event
// and gives its activities no execution IDs.
func withJavaScript(t *testing.T, code func(c *dotnet.Context), test func(*testing.T, *environment)) {
	t.Helper()
	workflows := dotnet.Workflows{"w": func(c *dotnet.Context, _ string) (string, error) {
		code(c)
		return "", nil
	}}
	withSDK(t, func(past, news []*protos.HistoryEvent, _ replay) *protos.WorkflowResponse {
		res := workflows.Turn(&protos.WorkflowRequest{InstanceId: "i", PastEvents: past, NewEvents: news})
		for _, a := range res.GetActions() {
			if call := a.GetScheduleTask(); call != nil {
				call.TaskExecutionId = ""
			}
		}
		return res
	}, nil, test)
}

// chargesAfterDelay starts "w", keeps its charge paused or queued for two minutes, and counts the later runs of that charge.
func (env *environment) chargesAfterDelay(state string) int {
	env.t.Helper()
	env.outage.begin(3, "fail")
	env.noSlot.Store(state == "queued")
	require.NoError(env.t, env.create("w", "i"))
	time.Sleep(2 * time.Minute)
	before := env.runsOf("charge")
	env.outage.end()
	env.noSlot.Store(false)
	time.Sleep(3 * time.Hour)
	return env.runsOf("charge") - before
}

func TestARaceThatLeadsToAnUnrecordedWait(t *testing.T) {
	const day = 24 * time.Hour
	// Each order waits for its shipment once the charge has won a race.
	for name, c := range map[string]struct {
		paidAtOnceEnds bool
		afterDeadline  func(c *dotnet.Context, charge *dotnet.Task) (isPaid bool)
		charges        int
	}{
		"it cancels and ends": {afterDeadline: func(*dotnet.Context, *dotnet.Task) bool { return false }},
		"it cancels and sleeps": {afterDeadline: func(c *dotnet.Context, _ *dotnet.Task) bool {
			c.WhenAny(c.CreateTimer(day))
			return false
		}},
		"it races an event": {charges: 1, afterDeadline: func(c *dotnet.Context, charge *dotnet.Task) bool {
			return c.WhenAny(charge, c.Wait("cancel")) == charge
		}},
		"only the late payment races an event": {paidAtOnceEnds: true, charges: 1, afterDeadline: func(c *dotnet.Context, charge *dotnet.Task) bool {
			return c.WhenAny(charge, c.Wait("cancel")) == charge
		}},
		"only the late payment races a timer": {paidAtOnceEnds: true, charges: 1, afterDeadline: func(c *dotnet.Context, charge *dotnet.Task) bool {
			return c.WhenAny(charge, c.CreateTimer(day)) == charge
		}},
	} {
		order := func(ctx *dotnet.Context) {
			charge := ctx.CallActivity("charge", `"charge"`)
			isPaid := ctx.WhenAny(charge, ctx.CreateTimer(time.Minute)) == charge
			if isPaid && c.paidAtOnceEnds {
				return
			}
			if !isPaid {
				if ctx.WhenAll(ctx.CallActivity("notify", "")) != nil {
					return
				}
				isPaid = c.afterDeadline(ctx, charge)
			}
			if isPaid {
				ctx.WhenAny(ctx.Wait("shipped"))
			}
		}
		for _, state := range []string{"paused", "queued"} {
			t.Run(name+", "+state, func(t *testing.T) {
				withJavaScript(t, order, func(t *testing.T, env *environment) {
					assert.Equal(t, c.charges, env.chargesAfterDelay(state))
				})
			})
		}
	}
}
