package clock

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// lifecycleEvents runs "announced", the only workflow for which the Configuration asks for events.
func (a tested) lifecycleEvents(t *testing.T) {
	a.begin(t)
	r := task.NewTaskRegistry()
	require.NoError(t, r.AddWorkflowN("announced", func(c *task.WorkflowContext) (any, error) { return nil, c.CreateTimer(day).Await(nil) }))
	workflows := startWorker(t, a.mail, r)
	run := func() {
		_, err := workflows.ScheduleNewWorkflow(t.Context(), "announced")
		require.NoError(t, err)
		a.quiet(t)
	}
	type published struct {
		Type string
		Time time.Time
	}
	recorded := func() (all []published) {
		record, err := a.Events(t.Context(), testops.EventFilter{Topic: "lives"})
		require.NoError(t, err)
		all = make([]published, len(record.Items))
		for i, e := range record.Items {
			require.NoError(t, json.Unmarshal(e.CloudEvent, &all[i]))
		}
		return all
	}

	run()
	require.Len(t, recorded(), 1)
	a.inject(t, testapi.Fault{Component: "events", Name: "lives", Kind: testapi.Error, Count: 20})
	a.advance(t, 2*day)
	got := recorded()
	require.Len(t, got, 2)
	assert.Equal(t, "com.dapr.workflow.completed", got[1].Type)
	assert.WithinDuration(t, got[0].Time.Add(day), got[1].Time, time.Hour)

	// A reset forgets a delayed event.
	a.inject(t, testapi.Fault{Component: "events", Name: "lives", Kind: testapi.Error, Count: 1000})
	run()
	a.reset(t)
	a.advance(t, time.Hour)
	assert.Empty(t, recorded())
}
