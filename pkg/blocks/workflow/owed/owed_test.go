package owed_test

import (
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// The steps of sample. Each ID is also the step's index in the history.
const (
	done = iota
	answered
	paused
	timer
	activity
	child
	event
)

var pauseEnd = time.Unix(100, 0)

func sample() owed.Record {
	task := &protos.HistoryEvent_TaskScheduled{TaskScheduled: &protos.TaskScheduledEvent{}}
	result := func(id int32) *protos.HistoryEvent {
		return &protos.HistoryEvent{EventId: -1, EventType: &protos.HistoryEvent_TaskCompleted{TaskCompleted: &protos.TaskCompletedEvent{TaskScheduledId: id}}}
	}
	r := owed.Record{
		History: []*protos.HistoryEvent{
			{EventId: done, EventType: task}, {EventId: answered, EventType: task}, {EventId: paused, EventType: task},
			{EventId: timer, EventType: &protos.HistoryEvent_TimerCreated{}}, {EventId: activity, EventType: task},
			{EventId: child, EventType: &protos.HistoryEvent_ChildWorkflowInstanceCreated{}}, {EventId: event, EventType: &protos.HistoryEvent_EventSent{}},
			result(done),
		},
		Steps:    new(workflowhistory.Steps),
		Attempts: failures.Attempts{paused: {Failed: 1, Due: pauseEnd}},
		Waiting:  func() []*protos.HistoryEvent { return []*protos.HistoryEvent{result(answered)} },
	}
	for _, e := range r.History {
		r.Steps.Add(e)
	}
	return r
}

func TestToSend(t *testing.T) {
	r := sample()
	all := []int{activity, child, event}
	for name, c := range map[string]struct {
		change           owed.Change
		fresh, recovered []int
	}{
		"an empty commit":             {change: owed.Change{From: owed.Running, To: owed.Running}},
		"a turn":                      {change: owed.Change{From: owed.Running, To: owed.Running, Events: r.History[child:]}, fresh: []int{child, event}},
		"a turn that fails":           {change: owed.Change{From: owed.Running, To: owed.Failed, Events: r.History}, fresh: all},
		"a further attempt":           {change: owed.Change{From: owed.Running, To: owed.Running, Attempts: failures.Attempts{activity: {}}}, fresh: []int{activity}},
		"a resumption":                {change: owed.Change{From: owed.Suspended, To: owed.Running}},
		"a rerun that is queued":      {change: owed.Change{From: owed.Running, To: owed.Queued, Events: r.History}},
		"a rerun that gets its slot":  {change: owed.Change{From: owed.Queued, To: owed.Running}, recovered: all},
		"a rerun that fails in queue": {change: owed.Change{From: owed.Queued, To: owed.Failed}},
		"a retry after the end":       {change: owed.Change{From: owed.Failed, To: owed.Running}, recovered: []int{activity}},
		"recovery while suspended":    {change: owed.Change{To: owed.Suspended}, recovered: all},
		"recovery after a failure":    {change: owed.Change{To: owed.Failed}, recovered: []int{child, event}},
		"recovery after tampering":    {change: owed.Change{To: owed.Tampered}},
		"recovery while draining":     {change: owed.Change{To: owed.Draining}},
	} {
		sent := make(map[bool][]int)
		for _, s := range r.ToSend(c.change) {
			sent[s.Recovered] = append(sent[s.Recovered], s.At)
		}
		assert.Equal(t, c.fresh, sent[false], name)
		assert.Equal(t, c.recovered, sent[true], name)
		assert.Equal(t, len(sent) > 0, c.change.Sends(false, false), name)
	}
}

func TestACommitVisitsNoEarlierStep(t *testing.T) {
	r := sample()
	r.History = r.History[:activity+1] // A visit of the other open steps would panic.
	assert.Equal(t, []owed.Step{{At: activity}}, r.ToSend(owed.Change{From: owed.Running, To: owed.Running, Events: r.History[activity:]}))
}

func TestAlarm(t *testing.T) {
	early, late := pauseEnd.Add(-time.Second), pauseEnd.Add(time.Second)
	for i, c := range []struct {
		phase owed.Phase
		timer *time.Time
		due   time.Time
	}{
		{owed.Running, nil, pauseEnd},
		{owed.Running, &early, early},
		{owed.Suspended, &late, pauseEnd},
		{owed.Stalled, &late, late},
		{owed.Stalled, nil, time.Time{}},
		{owed.Queued, &early, time.Time{}},
		{owed.Draining, &early, time.Time{}},
	} {
		due, _, ok := c.phase.Alarm(c.timer, sample().Attempts)
		assert.Equal(t, c.due, due, "case %d", i)
		assert.Equal(t, !c.due.IsZero(), ok, "case %d", i)
	}
}
