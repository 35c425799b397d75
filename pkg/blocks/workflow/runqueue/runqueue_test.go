package runqueue_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/runqueue"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// The protocol with instances is tested in package engine.

var name = runqueue.Name{Gate: record.LimitGate, Of: "w"}

// sidecar owns one queue without limits, for one caller at a time.
type sidecar struct {
	record.Backend
	runqueue.Recovery
	queues *runqueue.Queues
	rows   map[string]string
	// beforeRead runs once, before the row of the member "c" is read.
	beforeRead func()
}

func withHolders(t *testing.T, ids ...string) *sidecar {
	t.Helper()
	s := &sidecar{rows: make(map[string]string)}
	s.queues = runqueue.New(runqueue.Options{
		LacksWorker: func(string) bool { return false },
		Records:     record.New(s, "workflow", record.Options{}), Actors: s, Recovery: s, Limits: func(string) lanes.Limits { return lanes.Limits{} },
	})
	t.Cleanup(s.queues.Close)
	for _, id := range ids {
		require.NoError(t, s.queues.Hold(t.Context(), name, lanes.Member{ID: id, Ticket: 1}))
	}
	return s
}

func (*sidecar) Owns(host.Actor) bool { return true }

func (*sidecar) ReviewQueue(string, time.Duration) {}

func (s *sidecar) Call(ctx context.Context, c host.Call) (*app.Response, error) {
	return s.queues.Serve(ctx, &c)
}

func (*sidecar) ActorStore() (state.ActorStore, error) { return state.ActorStore{}, nil }

func (s *sidecar) GetActorKey(_ context.Context, _, _, key string) (state.Item, error) {
	if interfere := s.beforeRead; interfere != nil && strings.Contains(s.rows[key], `"id":"c"`) {
		s.beforeRead = nil
		interfere()
	}
	return state.Item{Data: []byte(s.rows[key]), ETag: s.rows[key]}, nil
}

func (s *sidecar) TransactActorKeys(_ context.Context, _, _ string, operations []state.Operation) error {
	for _, o := range operations {
		s.rows[o.Key] = string(o.Value)
	}
	return nil
}

func TestAReaderMissesNoHolderWhileOthersLeave(t *testing.T) {
	for leaving, want := range map[string]string{"c": "abd", "bc": "ad", "abc": "d", "abcd": ""} {
		s := withHolders(t, "a", "b", "c", "d")
		s.beforeRead = func() {
			for _, id := range leaving {
				require.NoError(t, s.queues.Leave(t.Context(), name, lanes.Member{ID: string(id), Ticket: 1}))
			}
		}
		status, err := s.queues.Describe(t.Context(), name, 10)
		require.NoError(t, err)
		var got string
		for _, m := range status.Holders {
			got += m.ID
		}
		assert.Equal(t, want, got)
	}
}

func TestANewerFormatIsLeftAlone(t *testing.T) {
	s := withHolders(t, "a")
	s.rows["head"] = strings.Replace(s.rows["head"], `"version":1`, `"version":2`, 1)
	assert.ErrorContains(t, s.queues.Leave(t.Context(), name, lanes.Member{ID: "a", Ticket: 1}), "upgrade this one")
}

func FuzzReadersEndOnDamagedRows(f *testing.F) {
	f.Add(`{"holds":true,"next":"SELF"}`, "member-")
	f.Add(`{"waiting":9,"members":{"first":"SELF"},"next":"SELF"}`, "-")
	f.Add(`{"version":1,"gate":3,"of":"w","running":9,"holders":{"first":"SELF"}}`, "head")
	f.Fuzz(func(t *testing.T, row, inKeys string) {
		s := withHolders(t, "a", "b")
		for key := range s.rows {
			if strings.Contains(key, inKeys) {
				s.rows[key] = strings.ReplaceAll(row, "SELF", key)
			}
		}
		status, _ := s.queues.Describe(t.Context(), name, 10)
		assert.LessOrEqual(t, len(status.Holders), 10)
		_, _ = s.queues.Place(t.Context(), name, "a", 1)
	})
}
