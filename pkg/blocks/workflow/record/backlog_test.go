package record_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/history/historytest"
)

func eventIDs(list events) (ids []int32) {
	for _, e := range list {
		ids = append(ids, e.GetEventId())
	}
	return ids
}

func TestABacklogChangesAtBothEndsWithoutBeingRewritten(t *testing.T) {
	s, d := open(t)
	var last int32
	fresh := func(n int) (list events) {
		for range n {
			last++
			list = append(list, &protos.HistoryEvent{EventId: last})
		}
		return list
	}
	in := record.Blank("a")
	require.NoError(t, s.Commit(t.Context(), in, record.Change{Inbox: fresh(150)}))
	random := rand.New(rand.NewPCG(1, 2))
	const commits = 100
	for range commits {
		n := len(in.Inbox)
		want := slices.Concat(fresh(random.IntN(3)), in.Inbox[random.IntN(4):n-random.IntN(2)], fresh(random.IntN(3)))
		require.NoError(t, s.Commit(t.Context(), in, record.Change{Backlog: true, DropInbox: n, Inbox: want}))
		footprint := in.Footprint()
		var err error
		in, err = s.Load(t.Context(), "a")
		require.NoError(t, err)
		require.Equal(t, eventIDs(want), eventIDs(in.Inbox))
		require.Equal(t, footprint, in.Footprint())
		require.Len(t, d.keys(t), len(want)+1)
	}
	assert.Less(t, d.operations, 10*commits)

	require.NoError(t, s.Commit(t.Context(), in, record.Change{DropInbox: len(in.Inbox) - 1}))
	assert.ElementsMatch(t, []string{prefix + "metadata", prefix + "inbox-000000"}, d.keys(t))

	require.NoError(t, s.Commit(t.Context(), in, record.Change{Inbox: fresh(50)}))
	d.beforeBulkGet = func(keys int) {
		if keys > 30 {
			assert.NoError(t, s.Commit(t.Context(), in, record.Change{Backlog: true, DropInbox: 1, Inbox: fresh(1)}))
		}
	}
	read, err := s.Load(t.Context(), "a")
	require.NoError(t, err, "each long read meets a commit")
	assert.Equal(t, eventIDs(in.Inbox[:16]), eventIDs(read.Inbox))
	assert.Equal(t, len(in.Inbox)-16, read.Unread())
	assert.Equal(t, in.Summary(), read.Summary())
	d.beforeBulkGet = nil
	require.ErrorIs(t, s.Commit(t.Context(), read, record.Change{}), record.ErrConflict)
	require.NoError(t, s.Purge(t.Context(), read))
	assert.Empty(t, d.keys(t))
}

func TestAnOldEventDoesNotMoveTheLastChangeBack(t *testing.T) {
	s, _ := open(t)
	byAge := historytest.History(t, `eventRaised{}`, `executionStarted{}`, `workflowStarted{}`)
	in := record.Blank("a")
	require.NoError(t, s.Commit(t.Context(), in, record.Change{History: events{byAge[1], byAge[2], byAge[0]}}))
	assert.WithinDuration(t, historytest.Minute(2), in.Summary().Updated, 0)
}
