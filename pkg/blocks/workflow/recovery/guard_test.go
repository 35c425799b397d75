package recovery

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

// sidecar is the engine and the scheduler of a controller. Its store has no index, so each protected instance gets a
// reminder of its own.
type sidecar struct {
	Scheduler

	mu         sync.Mutex
	names      []string
	reconciled []string
}

func (*sidecar) Resync() []string            { return nil }
func (*sidecar) Report(_, _ string, _ error) {}
func (*sidecar) Owns(_, _ string) bool       { return true }
func (*sidecar) Stalled() map[string]bool    { return nil }

func (s *sidecar) ReconcileInstance(_ context.Context, id string, full bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if full {
		id += " fully"
	}
	s.reconciled = append(s.reconciled, id)
	return nil
}

func (*sidecar) ReminderMetadata(_, _ string) *schedulerv1.JobMetadata { return nil }

func (s *sidecar) Schedule(_ context.Context, req *schedulerv1.ScheduleJobRequest) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.names = append(s.names, req.GetName())
	return nil
}

func (s *sidecar) Delete(_ context.Context, req *schedulerv1.DeleteJobRequest) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.names = slices.DeleteFunc(s.names, func(name string) bool { return name == req.GetName() })
	return nil
}

// storedReminders waits until the controller is idle, and returns the names of the scheduler's reminders.
func (s *sidecar) storedReminders() []string {
	synctest.Wait()
	return slices.Clone(s.names)
}

// reconciledInstances waits until the controller is idle, and returns the instances that it has reconciled.
func (s *sidecar) reconciledInstances() []string {
	synctest.Wait()
	return slices.Clone(s.reconciled)
}

type plainStore struct{ record.Backend }

func (plainStore) ActorStore() (state.ActorStore, error) { return state.ActorStore{}, nil }

func startController(t *testing.T) (*Controller, *sidecar) {
	t.Helper()
	s := new(sidecar)
	client := ReminderClient{Scheduler: s}
	c := New(t.Context(), Options{Engine: s, Records: record.New(plainStore{}, "", record.Options{}), Instances: client, Shared: client, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(c.Close)
	return c, s
}

func everyInstance(string) bool { return true }

func TestTheGuardOfAMovedInstanceNeitherProtectsNorUnprotects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startController(t)
		old, _ := c.Guard("order")
		require.NoError(t, old.Protect(false))
		c.BeginMove(everyInstance, []*Guard{&old}, true).Finish(func() {})
		require.ErrorIs(t, old.Protect(false), host.ErrMoved)
		require.False(t, c.Protects("order"))

		returned, _ := c.Guard("order")
		require.NoError(t, returned.Protect(false))
		old.Unprotect()
		require.True(t, c.Protects("order"))
	})
}

func TestAMoveHandsOverOnlyAfterTheCommitsHaveEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := startController(t)
		c.protected["order"] = protection{} // The sidecar's reminder protects the instance.
		c.BeginMove(everyInstance, nil, true).Finish(func() { require.Empty(t, s.reconciledInstances()) })
		require.Equal(t, []string{"order"}, s.reconciledInstances())
	})
}

func TestAGuardManagesAnInstancesReminder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := startController(t)
		g, _ := c.Guard("order")
		require.NoError(t, g.Protect(false))
		first := s.storedReminders()
		require.Len(t, first, 1)

		g.Distrust()
		require.NoError(t, g.Protect(false))
		require.Len(t, s.storedReminders(), 1)
		require.NotEqual(t, first, s.storedReminders())

		g.DeleteReminder(s.storedReminders()[0])
		require.Empty(t, s.storedReminders())
		g.Unprotect()
		require.False(t, c.Protects("order"))
	})
}

func TestAGuardAndAMoveQueueTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := startController(t)
		c.protected["order"] = protection{}
		move := c.BeginMove(everyInstance, nil, true)
		g, _ := c.Guard("refund")
		g.ReconcileLater()
		require.Equal(t, []string{"refund fully"}, s.reconciledInstances())
		move.Finish(func() {})
		require.Equal(t, []string{"refund fully", "order"}, s.reconciledInstances())

		g.WriteFailed()
		require.True(t, c.queue.has(func(queued task, _ bool) bool { return queued.kind == scanOwn }))
	})
}
