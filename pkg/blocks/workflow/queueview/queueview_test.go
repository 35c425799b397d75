package queueview_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/queueview"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/runqueue"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

// queue is a mock in which 3 instances with the key "a" wait. An ID has the form KEY-STATUS.
type queue struct {
	limits  lanes.Limits
	holders []string
	err     error
	// age is the time since each holder has changed.
	age   time.Duration
	reads atomic.Int32
}

func (q *queue) Place(_ context.Context, _ runqueue.Name, id string, _ uint64) (lanes.Place, error) {
	q.reads.Add(1)
	if id[0] != 'a' || q.err != nil {
		return lanes.Place{}, q.err
	}
	return lanes.Place{Position: 2, Waiting: 3, Running: 1}, nil
}

func (q *queue) Places(ctx context.Context, name runqueue.Name, members []lanes.Member) (places []lanes.Place, _ error) {
	for _, m := range members {
		place, _ := q.Place(ctx, name, m.ID, m.Ticket)
		places = append(places, place)
	}
	return places, q.err
}

func (q *queue) Describe(context.Context, runqueue.Name, int) (runqueue.Status, error) {
	s := runqueue.Status{Waiting: 3, Running: len(q.holders)}
	for _, id := range q.holders {
		s.Holders = append(s.Holders, lanes.Member{ID: id, Key: id[:1]})
	}
	return s, q.err
}

func (*queue) Contended(context.Context, int) ([]runqueue.Name, error) {
	return []runqueue.Name{{Gate: record.LimitGate, Of: "deploy"}, {Gate: record.LimitGate, Of: "elsewhere"}}, nil
}

func (*queue) Owns(name runqueue.Name) bool { return name.Of == "deploy" }

func (q *queue) Limits(runqueue.Name) lanes.Limits { return q.limits }

func (q *queue) view() queueview.View {
	now := func() time.Time { return time.Time{}.Add(q.age) }
	return queueview.View{AppID: "shop", Now: now, Queues: q, Get: func(_ context.Context, id string) (record.Summary, error) {
		return record.Summary{Status: protos.OrchestrationStatus(protos.OrchestrationStatus_value["ORCHESTRATION_STATUS_"+id[2:]])}, nil
	}}
}

func queuedAt(gate record.Gate) record.Summary {
	started := &protos.ExecutionStartedEvent{Name: "deploy", Tags: map[string]string{workflowkey.OrderingTag: "live"}}
	return record.Summary{
		ID: "a-PENDING", Key: "a", Ticket: record.Ticket{Awaits: gate},
		Start: &protos.HistoryEvent{EventType: &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: started}},
	}
}

func TestOnlyAHolderThatStandsInTheWayIsASymptom(t *testing.T) {
	for _, c := range []struct {
		limits           lanes.Limits
		holders, command string
	}{
		{lanes.Limits{Total: 2}, "a-RUNNING b-PENDING", ""},
		{lanes.Limits{Total: 2}, "a-RUNNING b-STALLED", "terminate b-STALLED"},
		{lanes.Limits{PerKey: 1}, "a-RUNNING b-STALLED", ""},
		{lanes.Limits{PerKey: 1}, "b-STALLED a-SUSPENDED", "resume a-SUSPENDED"},
	} {
		found := (&queue{limits: c.limits, holders: strings.Fields(c.holders)}).view().Symptoms(t.Context())
		if c.command == "" {
			assert.Empty(t, found, c)
			continue
		}
		require.Len(t, found, 1, c)
		assert.Contains(t, found[0].Error, "dapr workflow "+c.command+" --app-id shop")
		assert.Equal(t, strings.Fields(c.command)[1], found[0].Instance)
		assert.Equal(t, 3, found[0].Count)
	}
}

func TestATerminatedHolderBecomesASymptom(t *testing.T) {
	q := &queue{limits: lanes.Limits{Total: 2}, holders: []string{"a-RUNNING", "b-TERMINATED"}, age: 29 * time.Second}
	assert.Empty(t, q.view().Symptoms(t.Context()))
	q.age = 30 * time.Second
	found := q.view().Symptoms(t.Context())
	require.Len(t, found, 1)
	assert.Contains(t, found[0].Error, "dapr workflow purge b-TERMINATED --force --app-id shop")
}

func TestExplain(t *testing.T) {
	explain := func(q *queue, gate record.Gate) *workflowapi.Wait {
		return q.view().Explain(t.Context(), queuedAt(gate), new(workflowapi.Explanation))
	}
	assert.Nil(t, explain(new(queue), record.StartTimeGate))
	assert.Equal(t, "the ordering key live: at most place 2 of 3; held by b-RUNNING", explain(&queue{holders: []string{"b-RUNNING"}}, record.OrderingGate).What)
	assert.Contains(t, explain(&queue{err: errors.New("down")}, record.LimitGate).What, "cannot be read: down")

	many := &queue{limits: lanes.Limits{Total: 8}, holders: append(slices.Repeat([]string{"b-RUNNING"}, 7), "c-STALLED")}
	assert.Regexp(t, `held by c-STALLED \(stalled\)(, b-RUNNING){4} and 3 more$`, explain(many, record.LimitGate).What)
	many.limits.PerKey = 1
	w := explain(many, record.LimitGate)
	assert.NotContains(t, w.What, "held by", "the holders of other keys are not in the way")
	assert.Contains(t, w.Remedy, "--filter-key a")
}

func TestAPageReadsALimitedNumberOfPlaces(t *testing.T) {
	q := new(queue)
	places := q.view().Places(t.Context(), slices.Repeat([]record.Summary{{}, queuedAt(record.LimitGate)}, 1500))
	assert.EqualValues(t, 1000, q.reads.Load())
	assert.Nil(t, places[0])
	assert.Equal(t, &workflowapi.QueuePlace{Kind: "maxRunning", Position: 2, Waiting: 3, AtMost: true}, places[1])
	assert.Equal(t, &workflowapi.QueuePlace{Kind: "maxRunning"}, places[2999])
}
