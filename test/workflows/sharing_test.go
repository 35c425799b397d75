package workflows

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/keda"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// upload is the input of the workflow "ingest".
type upload struct {
	Tenant    string `json:"tenant"`
	Documents int    `json:"documents"`
	// App runs the activities, unless it is empty.
	App string `json:"app,omitempty"`
}

// ingestion runs the activity "embed" for each document.
func ingestion(embed task.Activity) code {
	return code{activities: map[string]task.Activity{"embed": embed}, workflows: map[string]task.Workflow{"ingest": func(ctx *task.WorkflowContext) (any, error) {
		var in upload
		err := ctx.GetInput(&in)
		var options []task.CallActivityOption
		if in.App != "" {
			options = append(options, task.WithActivityAppID(in.App))
		}
		var tasks []task.Task
		for range in.Documents {
			tasks = append(tasks, ctx.CallActivity("embed", options...))
		}
		for _, t := range tasks {
			err = errors.Join(err, t.Await(nil))
		}
		return nil, err
	}}}
}

func counting(began *atomic.Int32) task.Activity {
	return func(task.ActivityContext) (any, error) { return began.Add(1), nil }
}

func limitedTo(limit string) string {
	return configuration(`{nameResolution: {component: local, configuration: {multicast: false}},
  workflow: {keys: [{name: ingest, key: input.tenant}], activityConcurrencyLimits: [{name: embed, ` + limit + `}]}}`)
}

// awaitLimit waits until exactly some activities of an instance are unfinished, and all of them wait for a limit.
func (a *app) awaitLimit(id api.InstanceID, activities int, limit string) {
	a.T.Helper()
	a.Await(fmt.Sprintf("%d activities wait for %s", activities, limit), func() bool {
		waits := getJSON[workflowapi.Explanation](a, workflowapi.InstancePath(string(id), workflowapi.ExplainPart)).Waits
		return len(waits) == activities && !slices.ContainsFunc(waits, func(w workflowapi.Wait) bool {
			return !strings.Contains(w.Limit, limit) || w.Queued.IsZero()
		})
	})
}

func TestARateHoldsAcrossReplicasAndKillsUntilItIsRaised(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	var began atomic.Int32
	start := func() *app {
		a := startApp(m, "shop", rig.Given{Config: limitedTo(`rate: 5/1h, perKey: {rate: 3/1h}`)})
		a.work(ingestion(counting(&began)))
		return a
	}
	a, b := start(), start()
	big := a.run("ingest", api.WithInput(upload{Tenant: "big", Documents: 10}))
	b.awaitLimit(big, 7, "a rate of 3/1h for embed and each key")
	assert.Equal(t, "COMPLETED", b.result(b.run("ingest", api.WithInput(upload{Tenant: "small", Documents: 1}))))

	a.Kill()
	b.Kill()
	c := start()
	third := c.run("ingest", api.WithInput(upload{Tenant: "third", Documents: 3}))
	c.awaitLimit(third, 2, "a rate of 5/1h for embed across all replicas")
	assert.EqualValues(t, 5, began.Load())

	require.NoError(t, os.WriteFile(c.ConfigFile, []byte(limitedTo(`rate: 100/1s`)), 0o600))
	assert.Equal(t, []string{"COMPLETED", "COMPLETED"}, []string{c.result(big), c.result(third)})
	assert.EqualValues(t, 14, began.Load())
}

func TestARateOutlastsTheScheduler(t *testing.T) {
	t.Parallel()
	s := newScaled(t, "0")
	var began atomic.Int32
	start := func() *app {
		a := startApp(s.machine, "shop", rig.Given{Config: limitedTo(`rate: 2/1h`), Args: []string{"--scheduler-host-address", s.scheduler}})
		a.work(ingestion(counting(&began)))
		return a
	}
	a := start()
	assert.Equal(t, "COMPLETED", a.result(a.run("ingest", api.WithInput(upload{Tenant: "x", Documents: 2}))))
	s.restart()
	s.restart()
	b := start() // it has no starts of its own
	id := b.run("ingest", api.WithInput(upload{Tenant: "x", Documents: 1}))
	// A new leader grants no permit for two seconds, and calls no app idle for longer than that.
	s.await(t, "unknown", false)
	b.awaitLimit(id, 1, "a rate of 2/1h")
	assert.EqualValues(t, 2, began.Load())
}

func TestWorkBehindALimitForAllReplicasIsNoDemand(t *testing.T) {
	t.Parallel()
	s := newScaled(t, "0")
	start := func(appID, config string) *app {
		a := startApp(s.machine, appID, rig.Given{Config: config, Args: []string{"--scheduler-host-address", s.scheduler}})
		a.work(ingestion(func(task.ActivityContext) (any, error) {
			<-t.Context().Done()
			return nil, nil
		}))
		return a
	}
	caller := start("caller", limitedTo(`maxConcurrent: 1000`))
	// The demand is what runs, and one more for a caller that waits.
	for appID, c := range map[string]struct {
		config string
		demand int
	}{
		"named":   {limitedTo(`maxConcurrent: 2`), 2},
		"rate":    {limitedTo(`rate: 3/1h`), 3},
		"key":     {limitedTo(`perKey: {maxConcurrent: 4}`), 4},
		"sidecar": {configuration(`{workflow: {maxConcurrentActivityInvocations: 1}}`), 50},
	} {
		a := start(appID, c.config)
		awaitDemand := func(want int) {
			a.Await(fmt.Sprintf("%s has the demand %d", appID, want), func() bool {
				demand, err := keda.NewTrigger(s.scaler, appID, map[string]string{"targetWork": "1"}).Replicas(t.Context())
				return err == nil && demand == want
			})
		}
		a.run("ingest", api.WithInput(upload{Tenant: "x", Documents: 50}))
		awaitDemand(c.demand)
		caller.run("ingest", api.WithInput(upload{Tenant: "x", Documents: 50, App: appID}))
		if appID == "sidecar" {
			awaitDemand(100)
		} else {
			awaitDemand(c.demand + 1)
		}
	}
}
