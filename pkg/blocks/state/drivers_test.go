package state_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	inmemory "github.com/dapr/components-contrib/state/in-memory"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	ours "github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	register := func(typ string, wrap func(*inmemory.InMemoryStore) contrib.Store) {
		state.Drivers.Register(typ, func(l *slog.Logger) contrib.Store {
			return wrap(inmemory.NewInMemoryStateStore(telemetry.ForDriver(l)).(*inmemory.InMemoryStore))
		})
	}
	state.Drivers.Register("state.in-memory", func(l *slog.Logger) contrib.Store { return ours.New(telemetry.ForDriver(l)) })
	state.Drivers.ObeyContext("state.in-memory")
	register("state.plain", func(s *inmemory.InMemoryStore) contrib.Store { return plain{s} })
	register("state.limited", func(s *inmemory.InMemoryStore) contrib.Store { return limited{s} })
	register("state.queried", func(s *inmemory.InMemoryStore) contrib.Store { return queried{s} })
	register("state.partitioned", func(s *inmemory.InMemoryStore) contrib.Store { return partitioned{s} })
	register("state.spied", func(s *inmemory.InMemoryStore) contrib.Store { return &spied{InMemoryStore: s} })
}

// plain is a driver without optional features.
type plain struct{ contrib.Store }

func (plain) Features() []contrib.Feature { return []contrib.Feature{contrib.FeatureETag} }

// limited allows only two operations in a transaction.
type limited struct{ *inmemory.InMemoryStore }

func (limited) MultiMaxSize() int { return 2 }

// queried returns the same values of the app and of others for every query, unless the
// metadata says "fail". The page with the token "empty" has no results, but is not the last.
type queried struct{ *inmemory.InMemoryStore }

func (q queried) Features() []contrib.Feature {
	return append(q.InMemoryStore.Features(), contrib.FeatureQueryAPI)
}

func (queried) Query(_ context.Context, r *contrib.QueryRequest) (*contrib.QueryResponse, error) {
	if r.Metadata["fail"] != "" {
		return nil, errors.New(r.Metadata["fail"])
	}
	etag := "1"
	response := &contrib.QueryResponse{Token: "next", Metadata: r.Metadata}
	if r.Query.Page.Limit > 0 && r.Query.Page.Token != "empty" {
		response.Results = []contrib.QueryItem{{Key: "app||found", Data: []byte(`{"a":1}`), ETag: &etag}}
		for _, key := range []string{"other||found", "app2||found", "found", "app||type||id||found"} {
			response.Results = append(response.Results, contrib.QueryItem{Key: key, Data: []byte(`"secret"`)})
		}
	}
	return response, nil
}

// partitioned keeps each value in a partition, as Cosmos DB does.
type partitioned struct{ *inmemory.InMemoryStore }

func inPartition(metadata map[string]string, key string) string {
	if partition, given := metadata["partitionKey"]; given {
		return partition + "/" + key
	}
	return key + "/" + key
}

func (p partitioned) Get(ctx context.Context, r *contrib.GetRequest) (*contrib.GetResponse, error) {
	return p.InMemoryStore.Get(ctx, &contrib.GetRequest{Key: inPartition(r.Metadata, r.Key)})
}

func (p partitioned) Set(ctx context.Context, r *contrib.SetRequest) error {
	moved := *r
	moved.Key = inPartition(r.Metadata, r.Key)
	return p.InMemoryStore.Set(ctx, &moved)
}

func (p partitioned) Delete(ctx context.Context, r *contrib.DeleteRequest) error {
	return p.InMemoryStore.Delete(ctx, &contrib.DeleteRequest{Key: inPartition(r.Metadata, r.Key)})
}

// Multi saves values.
func (p partitioned) Multi(ctx context.Context, r *contrib.TransactionalStateRequest) error {
	for i, o := range r.Operations {
		set := o.(contrib.SetRequest)
		set.Key = r.Metadata["partitionKey"] + "/" + set.Key
		r.Operations[i] = set
	}
	return p.InMemoryStore.Multi(ctx, r)
}

// spied is a driver that records its calls and can fail. Get it with spy.
type spied struct {
	*inmemory.InMemoryStore

	mu      sync.Mutex
	keys    []string
	fail    error
	busy    string        // the next call for this key fails
	entered chan struct{} // if not nil, Get sends to entered and then waits for leave
	leave   chan struct{}
	closed  bool
}

// spies has the newest driver of each component by its name.
var spies sync.Map

func spy(t *testing.T, name string) *spied {
	t.Helper()
	s, ok := spies.Load(name)
	require.True(t, ok, "no open component %s", name)
	return s.(*spied)
}

func (s *spied) Init(ctx context.Context, md contrib.Metadata) error {
	spies.Store(md.Name, s)
	if md.Properties["slow"] != "" {
		time.Sleep(100 * time.Millisecond)
	}
	if reason := md.Properties["fail"]; reason != "" {
		return errors.New(reason)
	}
	return s.InMemoryStore.Init(ctx, md)
}

func (s *spied) see(key string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys = append(s.keys, key)
	if key == s.busy {
		s.busy = ""
		return errors.New("the server is busy")
	}
	return s.fail
}

func (s *spied) Get(ctx context.Context, r *contrib.GetRequest) (*contrib.GetResponse, error) {
	if s.entered != nil {
		s.entered <- struct{}{}
		<-s.leave
	}
	if err := s.see(r.Key); err != nil {
		return nil, err
	}
	return s.InMemoryStore.Get(ctx, r)
}

func (s *spied) Set(ctx context.Context, r *contrib.SetRequest) error {
	if err := s.see(r.Key); err != nil {
		return err
	}
	return s.InMemoryStore.Set(ctx, r)
}

func (s *spied) Delete(ctx context.Context, r *contrib.DeleteRequest) error {
	if err := s.see(r.Key); err != nil {
		return err
	}
	return s.InMemoryStore.Delete(ctx, r)
}

func (s *spied) BulkSet(ctx context.Context, r []contrib.SetRequest, o contrib.BulkStoreOpts) error {
	return contrib.DoBulkSetDelete(ctx, r, s.Set, o)
}

func (s *spied) BulkDelete(ctx context.Context, r []contrib.DeleteRequest, o contrib.BulkStoreOpts) error {
	return contrib.DoBulkSetDelete(ctx, r, s.Delete, o)
}

func (s *spied) Close() error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	return s.InMemoryStore.Close()
}

func (s *spied) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// raw returns the value in the database.
func (s *spied) raw(t *testing.T, key string) string {
	t.Helper()
	got, err := s.InMemoryStore.Get(t.Context(), &contrib.GetRequest{Key: key})
	require.NoError(t, err)
	return string(got.Data)
}

// put writes the value to the database.
func (s *spied) put(t *testing.T, key, value string) {
	t.Helper()
	require.NoError(t, s.InMemoryStore.Set(t.Context(), &contrib.SetRequest{Key: key, Value: []byte(value)}))
}

func newBlock(tb testing.TB, specs ...component.Spec) *state.Block {
	tb.Helper()
	b := state.New(state.Options{AppID: "app", Namespace: "ns", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	for _, s := range specs {
		open(tb, b, s)
	}
	return b
}

func open(tb testing.TB, b *state.Block, s component.Spec) {
	tb.Helper()
	require.NoError(tb, b.Components().Open(tb.Context(), s))
	tb.Cleanup(func() { require.NoError(tb, b.Components().Close(context.WithoutCancel(tb.Context()), s.Name)) })
}

func inMemory(name string) component.Spec {
	return component.Spec{Name: name, Type: "state.in-memory", Version: "v1"}
}

func spiedOn(name string, metadata map[string]string, secrets ...string) component.Spec {
	s := component.Spec{Name: name, Type: "state.spied", Version: "v1", Metadata: metadata, SecretKeys: map[string]string{}}
	for _, k := range secrets {
		s.SecretKeys[k] = "secret-of-" + k
	}
	return s
}

func save(key, value string) []state.SaveRequest {
	return []state.SaveRequest{{Key: key, Value: json.RawMessage(value), JSON: true}}
}

func get(t *testing.T, b *state.Block, store, key string) state.Item {
	t.Helper()
	item, err := b.Get(t.Context(), store, state.GetRequest{Key: key})
	require.NoError(t, err)
	return item
}
