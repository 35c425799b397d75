package clock

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func (a tested) recordedBodies(t *testing.T) {
	a.begin(t)
	chunks := func(from *rig.Sidecar, to, body string) {
		t.Helper()
		// The client does not know the length of a MultiReader.
		res, err := from.Client.Post(fmt.Sprintf("http://127.0.0.1:%d/v1.0/invoke/%s/method/m", from.HTTPPort, to), "text/plain", io.MultiReader(strings.NewReader(body)))
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
	}
	a.inject(t, testapi.Fault{App: "shop", Kind: testapi.Error, Count: 1})
	a.inject(t, testapi.Fault{App: "mail", Kind: testapi.Error, Count: 1})
	chunks(a.mail, "shop", "again")
	chunks(a.shop, "mail", "once")
	chunks(a.shop, "shop", "own")
	chunks(a.shop, "pay", "grpc")
	assert.Equal(t, []string{
		"mail>shop POST m(again) 500 true", "mail>shop POST m(again) 200 false", "shop>mail POST m(once) 500 true",
		"shop>shop POST m(own) 200 false", "shop>pay POST m(grpc) 0 false",
	}, a.calls(t, testops.CallFilter{}))

	a.reset(t)
	large := strings.Repeat("x", testapi.MaxContent)
	do(t, a.shop, "POST", "/v1.0/invoke/mail/method/m", large)
	chunks(a.shop, "mail", large+"x")
	chunks(a.shop, "mail", "\xff")
	record, err := a.Calls(t.Context(), testops.CallFilter{})
	require.NoError(t, err)
	var got []string
	for _, c := range record.Items {
		got = append(got, fmt.Sprintf("%d %d %t", len(c.Body), c.BodyBase64, c.Truncated))
	}
	assert.Equal(t, []string{"262144 [] false", "262144 [] true", "0 [255] false"}, got)
}

func (a tested) recordedActors(t *testing.T) {
	a.begin(t)
	a.inject(t, testapi.Fault{App: "shop", Name: "greet", Kind: testapi.Error, Status: 503, Count: 1})
	do(t, a.pay, "POST", "/v1.0/actors/shop/7/method/greet", "1")
	do(t, a.shop, "POST", "/v1.0/actors/shop/7/method/greet", "2")
	assert.Equal(t, []string{"pay>shop shop7 greet(1) 503 true", "pay>shop shop7 greet(1) 200 false"}, a.calls(t, testops.CallFilter{To: "shop"}))
	assert.Len(t, a.calls(t, testops.CallFilter{From: "pay"}), 2)
	assert.Empty(t, a.calls(t, testops.CallFilter{From: "shop"}))
}

func (a tested) recordedActivities(t *testing.T) {
	a.begin(t)
	r := task.NewTaskRegistry()
	require.NoError(t, r.AddWorkflowN("abroad", func(c *task.WorkflowContext) (any, error) {
		return nil, c.CallActivity("note", task.WithActivityAppID("shop"), task.WithActivityInput(1),
			task.WithActivityRetryPolicy(&task.RetryPolicy{MaxAttempts: 2, InitialRetryInterval: time.Hour})).Await(nil)
	}))
	workflows := startWorker(t, a.mail, r)
	for range 2 {
		a.inject(t, testapi.Fault{App: "shop", Name: "note", Kind: testapi.Error, Count: 1})
		_, err := workflows.ScheduleNewWorkflow(t.Context(), "abroad", api.WithInstanceID("same"))
		require.NoError(t, err)
		a.advance(t, 2*time.Hour)
		assert.Equal(t, []string{"activity"}, a.take())
		assert.Equal(t, []string{
			"mail>shop same note(1) InjectedFault: the test has injected this error true", "mail>shop same note(1)  false",
		}, a.calls(t, testops.CallFilter{}))
		a.reset(t)
	}
}
