package schedulerservice_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/schedulerservice"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/storetest"
)

var errKilled = errors.New("killed")

// mortal fails all writes after a number of them.
type mortal struct {
	schedulerservice.MoveStore
	writes *int
}

func (m mortal) write(do func() error) error {
	if *m.writes == 0 {
		return errKilled
	}
	*m.writes--
	return do()
}

func (m mortal) Apply(ctx context.Context, changes []scheduler.Change) error {
	size := 0
	for _, c := range changes {
		size += len(c.Key) + len(c.Value)
	}
	if len(changes) > scheduler.MaxBatchChanges || size > scheduler.MaxBatchSize {
		return scheduler.ErrTooLarge
	}
	return m.write(func() error { return m.MoveStore.Apply(ctx, changes) })
}

func (m mortal) SetNote(ctx context.Context, key, value string) error {
	return m.write(func() error { return m.MoveStore.SetNote(ctx, key, value) })
}

func (m mortal) DeleteNotes(ctx context.Context, prefix string) error {
	return m.write(func() error { return m.MoveStore.DeleteNotes(ctx, prefix) })
}

func move(ctx context.Context, source, target schedulerservice.MoveStore) error {
	mark, err := schedulerservice.ReadMoveMark(ctx, source)
	if err == nil && mark.InUse() {
		mark, _, err = schedulerservice.SendJobs(ctx, source, target)
	}
	if err != nil {
		return err
	}
	return schedulerservice.AdmitMove(ctx, target, mark)
}

func filled(t *testing.T, jobs, size int) *storetest.Memory {
	t.Helper()
	s := storetest.NewMemory()
	for i := range jobs {
		require.NoError(t, s.Apply(t.Context(), []scheduler.Change{{Key: fmt.Sprint("job", i), Value: []byte(strings.Repeat("x", size+i))}}))
	}
	require.NoError(t, s.SetNote(t.Context(), "note", "text"))
	return s
}

// data returns all jobs and notes but the mark.
func data(t *testing.T, s schedulerservice.MoveStore) map[string]string {
	t.Helper()
	all, err := s.Notes(t.Context(), "")
	require.NoError(t, err)
	delete(all, "move-v1")
	require.NoError(t, s.Load(t.Context(), func(key, value []byte) error {
		all[string(key)] = string(value)
		return nil
	}))
	return all
}

func TestAMoveThatIsKilledAtAnyWriteEndsInEitherDirection(t *testing.T) {
	ctx := t.Context()
	// The target has an outdated copy from an earlier move.
	outdated, current := filled(t, 300, 1), storetest.NewMemoryAfterLoss()
	require.NoError(t, move(ctx, outdated, current))
	require.Equal(t, data(t, outdated), data(t, current))
	require.NoError(t, current.Apply(ctx, []scheduler.Change{{Key: "job7"}, {Key: "new", Value: []byte("y")}}))
	require.NoError(t, current.DeleteNotes(ctx, "note"))
	want := data(t, current)

	for limit := 0; ; limit++ {
		source, target, writes := current.Clone(), outdated.Clone(), limit
		err := move(ctx, mortal{source, &writes}, mortal{target, &writes})
		if err == nil {
			require.Greater(t, limit, 10)
			return
		}
		require.ErrorIs(t, err, errKilled)
		require.ErrorIs(t, schedulerservice.AdmitMove(ctx, target, schedulerservice.MoveMark{}), schedulerservice.ErrElsewhere, limit)
		for _, stores := range [][2]*storetest.Memory{{source, target}, {target, source}} {
			from, to := stores[0].Clone(), stores[1].Clone()
			require.NoError(t, move(ctx, from, to), limit)
			require.Equal(t, want, data(t, to), limit)
			require.NoError(t, schedulerservice.AdmitMove(ctx, to, schedulerservice.MoveMark{}), limit)
			require.ErrorIs(t, schedulerservice.AdmitMove(ctx, from, schedulerservice.MoveMark{}), schedulerservice.ErrElsewhere, limit)
		}
	}
}

func TestLargeJobsStayWithinTheLimitOfABatch(t *testing.T) {
	require.NoError(t, move(t.Context(), filled(t, 3, scheduler.MaxBatchSize/2), mortal{storetest.NewMemory(), new(100)}))
}

func TestAMoveNeverOverwritesJobsInUse(t *testing.T) {
	require.ErrorIs(t, move(t.Context(), mortal{filled(t, 2, 1), new(0)}, mortal{filled(t, 1, 1), new(0)}), schedulerservice.ErrOccupied)
}

func TestJobsLeaveOnlyOnce(t *testing.T) {
	source := filled(t, 2, 1)
	require.NoError(t, move(t.Context(), source, storetest.NewMemory()))
	require.ErrorIs(t, move(t.Context(), source, storetest.NewMemory()), schedulerservice.ErrWrongTarget)
}

// corrupting changes a job of each batch.
type corrupting struct{ schedulerservice.MoveStore }

func (c corrupting) Apply(ctx context.Context, changes []scheduler.Change) error {
	changes[0].Value = []byte("?")
	return c.MoveStore.Apply(ctx, changes)
}

func TestABadCopyLeavesTheSourceInUse(t *testing.T) {
	source := filled(t, 2, 1)
	require.ErrorContains(t, move(t.Context(), source, corrupting{storetest.NewMemory()}), "the copy differs")
	require.NoError(t, schedulerservice.AdmitMove(t.Context(), source, schedulerservice.MoveMark{}))
}
