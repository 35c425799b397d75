package clock

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// addWorkflows adds the workflows of shop that this file runs.
func (a *apps) addWorkflows(t *testing.T, r *task.TaskRegistry) {
	t.Helper()
	require.NoError(t, r.AddWorkflowN("parent", func(c *task.WorkflowContext) (any, error) {
		if err := c.CallActivity("send", task.WithActivityAppID("mail")).Await(nil); err != nil {
			return nil, err
		}
		if err := c.CallChildWorkflow("child", task.WithChildWorkflowAppID("mail")).Await(nil); err != nil {
			return nil, err
		}
		return nil, c.CallActivity("note").Await(nil)
	}))
	require.NoError(t, r.AddWorkflowN("impatient", func(c *task.WorkflowContext) (any, error) {
		c.CallActivity("charge", task.WithActivityAppID("mail"))
		if err := c.CreateTimer(day).Await(nil); err != nil {
			return nil, err
		}
		return nil, c.CallActivity("note").Await(nil)
	}))
	require.NoError(t, r.AddWorkflowN("hanging", func(c *task.WorkflowContext) (any, error) {
		var hangs bool
		if err := c.GetInput(&hangs); err != nil {
			return nil, err
		}
		return nil, c.CallActivity("hang", task.WithActivityAppID("mail"), task.WithActivityInput(hangs)).Await(nil)
	}))
	require.NoError(t, r.AddWorkflowN("expecting", func(c *task.WorkflowContext) (any, error) {
		return nil, c.WaitForSingleEvent("go", -1).Await(nil)
	}))
	require.NoError(t, r.AddWorkflowN("metered", func(c *task.WorkflowContext) (any, error) {
		var in tenant
		if err := c.GetInput(&in); err != nil {
			return nil, err
		}
		var tasks []task.Task
		for range 3 {
			tasks = append(tasks, c.CallActivity("meter", task.WithActivityAppID("mail"), task.WithActivityInput(in)))
		}
		return nil, errors.Join(tasks[0].Await(nil), tasks[1].Await(nil), tasks[2].Await(nil))
	}))
	require.NoError(t, r.AddWorkflowN("careless", func(c *task.WorkflowContext) (any, error) {
		c.CallActivity("once", task.WithActivityInput("notify"))
		if err := errors.Join(c.CreateTimer(time.Minute).Await(nil), c.CallActivity("once", task.WithActivityInput("charge")).Await(nil)); err != nil {
			return nil, err
		}
		return nil, c.WaitForSingleEvent("go", day).Await(nil)
	}))
	var hasFailed sync.Map
	require.NoError(t, r.AddActivityN("once", func(c task.ActivityContext) (any, error) {
		var name string
		if err := c.GetInput(&name); err != nil {
			return nil, err
		}
		if _, isRepeated := hasFailed.LoadOrStore(name, true); !isRepeated {
			return nil, errors.New("the first run fails")
		}
		a.note(name)
		return true, nil
	}))
	require.NoError(t, r.AddWorkflowN("fragile", func(c *task.WorkflowContext) (any, error) {
		return nil, c.CallActivity("flaky").Await(nil)
	}))
	require.NoError(t, r.AddActivityN("flaky", func(task.ActivityContext) (any, error) {
		a.note("flaky")
		return nil, errors.New("the bank is down")
	}))
	var replayed atomic.Bool
	require.NoError(t, r.AddWorkflowN("stalling", func(c *task.WorkflowContext) (any, error) {
		if !replayed.Swap(true) {
			c.IsPatched("removed")
		}
		return nil, c.CreateTimer(time.Hour).Await(nil)
	}))
}

// workTogether starts the worker of mail.
func (a *apps) workTogether(t *testing.T) {
	t.Helper()
	a.charged = make(chan struct{})
	r := task.NewTaskRegistry()
	require.NoError(t, r.AddWorkflowN("child", func(c *task.WorkflowContext) (any, error) {
		if err := c.CreateTimer(day).Await(nil); err != nil {
			return nil, err
		}
		return nil, c.CallActivity("send").Await(nil)
	}))
	require.NoError(t, r.AddActivityN("send", func(task.ActivityContext) (any, error) {
		a.note("sent")
		return true, nil
	}))
	require.NoError(t, r.AddActivityN("charge", func(task.ActivityContext) (any, error) {
		select {
		case <-a.charged:
		case <-t.Context().Done():
		}
		return true, nil
	}))
	require.NoError(t, r.AddActivityN("hang", func(c task.ActivityContext) (any, error) {
		var hangs bool
		err := c.GetInput(&hangs)
		if a.note("began"); hangs {
			<-t.Context().Done()
		}
		return nil, err
	}))
	require.NoError(t, r.AddActivityN("meter", func(c task.ActivityContext) (any, error) {
		var in tenant
		err := c.GetInput(&in)
		a.note(in.Tenant)
		return nil, err
	}))
	startWorker(t, a.mail, r)
}

func (a *apps) startIn(t *testing.T, wait time.Duration, name string) api.InstanceID {
	t.Helper()
	id, err := a.workflows.ScheduleNewWorkflow(t.Context(), name, api.WithStartTime(a.Now().Add(wait)))
	require.NoError(t, err)
	return id
}

func (a *apps) twoApps(t *testing.T) {
	id := a.startIn(t, 2*time.Hour, "parent")
	a.advance(t, time.Hour)
	a.quiet(t)
	assert.Equal(t, "PENDING", a.status(t, id))
	assert.Empty(t, a.take())
	a.advance(t, time.Hour)
	assert.Equal(t, []string{"sent"}, a.take())
	a.advance(t, day)
	assert.Equal(t, []string{"sent", "activity"}, a.take())
	assert.Equal(t, "COMPLETED", a.status(t, id))
}

func (a *apps) slowActivity(t *testing.T) {
	defer close(a.charged)
	id := a.run(t, "impatient", nil)
	a.notQuiet(t, "app mail: the activity charge of the workflow instance "+string(id)+" runs")
	_, err := a.Jump(t.Context(), 5*day, patience, "activity charge")
	require.NoError(t, err)
	assert.Equal(t, []string{"activity"}, a.take())
	assert.Equal(t, "COMPLETED", a.status(t, id))
}

// The second activity waits for the slot of the first one for most of its own limit.
func (a *apps) hungActivity(t *testing.T) {
	hung := a.run(t, "hanging", true)
	eventually.True(t, func() bool { return len(a.take()) > 0 }, "the first activity runs")
	quick := a.run(t, "hanging", false)
	_, err := a.Jump(t.Context(), 50*time.Minute, patience, "activity hang")
	require.NoError(t, err)
	assert.Equal(t, []string{"RUNNING", "RUNNING"}, []string{a.status(t, hung), a.status(t, quick)})
	a.notQuiet(t, "app mail: the activity hang of the workflow instance "+string(hung)+" runs")
	_, err = a.Jump(t.Context(), 20*time.Minute, patience, "activity hang")
	require.NoError(t, err)
	a.quiet(t)
	assert.Equal(t, []string{"FAILED", "COMPLETED"}, []string{a.status(t, hung), a.status(t, quick)})
}

// The pauses last 1, 2 and 4 hours, without jitter.
func (a *apps) attempts(t *testing.T) {
	id := a.run(t, "fragile", nil)
	a.quiet(t)
	a.advance(t, 55*time.Minute)
	assert.Len(t, a.take(), 1)
	a.advance(t, 7*time.Hour)
	assert.Len(t, a.take(), 3)
	assert.Equal(t, "FAILED", a.status(t, id))
}

func (a *apps) heldActivity(t *testing.T) {
	id := string(a.run(t, "careless", nil))
	retry := workflowapi.InstancePath(id, workflowapi.Retry)
	symptoms := func() string { return do(t, a.shop, "GET", "/v1.0-alpha1/symptoms", "") }
	a.quiet(t)
	a.advance(t, time.Hour)
	do(t, a.shop, "POST", retry, "{}")
	a.quiet(t)
	assert.Equal(t, []string{"charge"}, a.take())
	assert.Contains(t, do(t, a.shop, "GET", workflowapi.InstancePath(id, workflowapi.ExplainPart), ""), "dapr workflow retry "+id+" --start once")
	a.advance(t, 9*time.Minute)
	assert.NotContains(t, symptoms(), `"held"`)
	a.advance(t, 2*time.Minute)
	// A sidecar reuses its last report for a moment.
	eventually.True(t, func() bool { return strings.Contains(symptoms(), `"held"`) }, "the hold needs attention")
	assert.Regexp(t, `"kind":"held","name":"careless"[^}]*"count":1[^}]*"instance":"`+id, symptoms())
	assert.Empty(t, a.take())

	do(t, a.shop, "POST", retry, `{"start": "once"}`)
	a.quiet(t)
	assert.Equal(t, []string{"notify"}, a.take())
	eventually.True(t, func() bool { return !strings.Contains(symptoms(), `"held"`) }, "the entry ends")
	a.advance(t, day)
}

type tenant struct {
	Tenant string `json:"tenant"`
}

// The activity has the rates 3/1h, and 2/3h for each key.
func (a *apps) rates(t *testing.T) {
	first := a.run(t, "metered", tenant{"a"})
	a.quiet(t)
	assert.Equal(t, []string{"a", "a"}, a.take())
	second := a.run(t, "metered", tenant{"b"})
	a.quiet(t)
	assert.Equal(t, []string{"b"}, a.take())
	a.advance(t, 50*time.Minute)
	assert.Empty(t, a.take())
	a.advance(t, time.Hour)
	assert.Equal(t, []string{"b"}, a.take())
	a.advance(t, 2*time.Hour)
	assert.ElementsMatch(t, []string{"a", "b"}, a.take())
	assert.Equal(t, []string{"COMPLETED", "COMPLETED"}, []string{a.status(t, first), a.status(t, second)})
}

func (a *apps) stalled(t *testing.T) {
	id := a.run(t, "stalling", nil)
	a.advance(t, testapi.MaxFirings*time.Hour)
	assert.Equal(t, "STALLED", a.status(t, id))
	a.notQuiet(t, "app shop: the workflow instance "+string(id)+" is stalled")
	require.NoError(t, a.workflows.PurgeWorkflowState(t.Context(), id, api.WithForcePurge(true)))
}
