package record_test

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// blindStore has an index that misses the writes of other programs, as that of Redis does. It lists one actor per page.
type blindStore struct {
	*state.Block
	metrics *telemetry.Metrics
	down    atomic.Bool
	lists   atomic.Int32
}

func openBlind(t *testing.T) *blindStore {
	t.Helper()
	s := &blindStore{metrics: telemetry.NewMetrics("shop")}
	s.Block = state.New(state.Options{AppID: "shop", Log: telemetry.Discard(), Metrics: s.metrics})
	spec := component.Spec{Name: "store", Type: "state.test" + strings.ToLower(rand.Text()), Version: "v1", Metadata: map[string]string{"actorStateStore": "true"}}
	state.Drivers.Register(spec.Type, func(*slog.Logger) contrib.Store {
		return statetest.NewDriver(true, func(map[string]string) (*statetest.Model, statetest.Link) {
			return new(statetest.Model), func(_ context.Context, _ bool, operation func() error) error { return operation() }
		})
	})
	require.NoError(t, s.Components().Open(t.Context(), spec))
	t.Cleanup(func() { require.NoError(t, s.Components().Close(context.WithoutCancel(t.Context()), "store")) })
	return s
}

func (*blindStore) Indexed() map[string]string { return nil }

func (*blindStore) Outdate(context.Context, string, string) error { return nil }

func (s *blindStore) ActorStore() (state.ActorStore, error) {
	store, err := s.Block.ActorStore()
	store.Index = s
	return store, err
}

// InstanceIndex hides the verification, whose samples would cover all instances of a test.
func (s *blindStore) InstanceIndex(ctx context.Context, actorType string) (instanceindex.Index, error) {
	index, err := s.Block.InstanceIndex(ctx, actorType)
	return struct{ instanceindex.Index }{index}, err
}

func (s *blindStore) ListActors(ctx context.Context, actorType, key string, _ int, token string) (state.ActorsPage, error) {
	s.lists.Add(1)
	if s.down.Load() {
		return state.ActorsPage{}, errors.New("the store is down")
	}
	return s.Block.ListActors(ctx, actorType, key, 1, token)
}

func TestTheIndexGetsTheLastWritesOfAnOlderSidecar(t *testing.T) {
	for name, outage := range map[string]time.Duration{"without an outage": 0, "after an outage": 6 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				store := openBlind(t)
				older := record.New(struct{ record.Backend }{store}, "flow", record.Options{}) // The wrapper hides the index.
				all := []*record.Instance{record.Blank("a"), record.Blank("b")}
				for _, in := range all {
					require.NoError(t, older.Commit(ctx, in, record.Change{History: events{started()}}))
				}
				records := record.New(store, "flow", record.Options{})
				go records.KeepIndex(ctx, telemetry.Discard())
				failed := func() int {
					page, err := records.List(ctx, record.Query{Statuses: []protos.OrchestrationStatus{protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED}})
					require.NoError(t, err)
					return len(page.Instances)
				}
				require.Zero(t, failed())

				time.Sleep(time.Minute)
				for _, in := range all {
					require.NoError(t, older.Commit(ctx, in, record.Change{History: events{ended()}}))
				}
				store.down.Store(true)
				time.Sleep(outage)
				store.down.Store(false)
				time.Sleep(5 * time.Minute)
				store.lists.Store(0)
				time.Sleep(time.Hour)
				assert.Zero(t, store.lists.Load(), "one complete round is enough")
				assert.Equal(t, 2, failed())
			})
		})
	}
}

func TestTheUpkeepAfterAListOfAToolIsNoTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := openBlind(t)
		metrics := func() string {
			response := httptest.NewRecorder()
			store.metrics.Handler().ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/", nil))
			return response.Body.String()
		}
		older := record.New(struct{ record.Backend }{store}, "flow", record.Options{})
		require.NoError(t, older.Commit(t.Context(), record.Blank("a"), record.Change{History: events{started()}}))
		records := record.New(store, "flow", record.Options{})
		go records.KeepIndex(t.Context(), telemetry.Discard())

		_, err := records.List(symptom.MarkIntrospection(t.Context()), record.Query{})
		require.NoError(t, err)
		store.lists.Store(0)
		time.Sleep(time.Hour)
		require.NotZero(t, store.lists.Load(), "the list has caused an upkeep")
		assert.NotContains(t, metrics(), `operation="keys"`)

		_, err = records.List(t.Context(), record.Query{})
		require.NoError(t, err)
		assert.Contains(t, metrics(), `operation="keys"`, "a list of the app counts")
	})
}
