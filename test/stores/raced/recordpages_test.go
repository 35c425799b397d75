package raced

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

// testChangesBetweenPages lets each instance continue as new, and change its status, after each page of a list.
func testChangesBetweenPages(t *testing.T, b *state.Block) { //nolint:thelper // it is the body of a test
	const actorType, n = "dapr.internal.default.monitors.workflow", 7
	ctx, records, now := t.Context(), record.New(b, actorType, record.Options{}), 0
	start := func() []*protos.HistoryEvent {
		now++
		return []*protos.HistoryEvent{started("monitor", now)}
	}
	commit := func(id string, c record.Change) {
		in, err := records.Load(ctx, id)
		require.NoError(t, err)
		require.NoError(t, records.Commit(ctx, in, c))
	}
	var all []string
	for i := range n {
		all = slices.Insert(all, 0, fmt.Sprint("monitor-", i))
		require.NoError(t, records.Commit(ctx, record.Blank(all[0]), record.Change{History: start()}))
	}
	changeAll := func() {
		for _, id := range all {
			c := record.Change{Reset: true, History: start()}
			if now%3 == 0 {
				c.History = append(c.History, &protos.HistoryEvent{EventType: &protos.HistoryEvent_ExecutionSuspended{ExecutionSuspended: new(protos.ExecutionSuspendedEvent)}})
			}
			commit(id, c)
		}
	}
	list := func(lister *record.Store, q record.Query, betweenPages func()) (ids []string) {
		for q.Limit = 2; ; betweenPages() {
			page, err := lister.List(ctx, q)
			require.NoError(t, err)
			for _, s := range page.Instances {
				ids = append(ids, s.ID)
			}
			if q.Token = page.Token; q.Token == "" {
				return ids
			}
		}
	}
	listers := map[string]*record.Store{"own way": records, "scan": withoutIndex(b, actorType)}
	unfinished := []protos.OrchestrationStatus{statusRunning, protos.OrchestrationStatus_ORCHESTRATION_STATUS_SUSPENDED}
	for name, lister := range listers {
		require.Equal(t, all, list(lister, record.Query{Statuses: unfinished, Details: true}, changeAll), name)
	}

	ids, token, err := records.IDs(ctx, 2, "")
	require.NoError(t, err)
	changeAll()
	for token != "" {
		var more []string
		more, token, err = records.IDs(ctx, 2, token)
		require.NoError(t, err)
		ids = append(ids, more...)
	}
	require.Subset(t, ids, all)

	oldest := all[n-1]
	commit(oldest, record.Change{Reset: true, History: start()})
	summary, err := records.Get(ctx, oldest)
	require.NoError(t, err)
	require.Equal(t, second(1), summary.FirstCreated)
	require.Equal(t, second(now), summary.Created)
	for name, lister := range listers {
		require.Equal(t, all[:n-1], list(lister, record.Query{CreatedBefore: second(now)}, func() {}), "%s: it is not old while it continues", name)
	}

	commit(oldest, record.Change{History: []*protos.HistoryEvent{failed()}})
	commit(oldest, record.Change{Reset: true, Inbox: start()})
	for name, lister := range listers {
		require.Equal(t, []string{oldest}, list(lister, record.Query{CreatedAfter: second(now - 1)}, func() {}), "%s: a reused ID is a new instance", name)
	}
}
