package fenced_test

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/dapr/components-contrib/state"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	block "github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// test/stores/raced has the tests with several writers, on real databases.

// driver is a store in memory that does not promise unique ETags, and takes three operations in a transaction.
type driver struct {
	state.Store
	last     *state.TransactionalStateRequest
	features []state.Feature
}

func (d *driver) MultiMaxSize() int { return 3 }

func (d *driver) Features() []state.Feature { return d.features }

func (d *driver) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	d.last = r
	return d.Store.(state.TransactionalStore).Multi(ctx, r)
}

func (d *driver) KeysLike(ctx context.Context, r *state.KeysLikeRequest) (*state.KeysLikeResponse, error) {
	return d.Store.(state.KeysLiker).KeysLike(ctx, r)
}

func (d *driver) value(t *testing.T, key string) string {
	t.Helper()
	got, err := d.Get(t.Context(), &state.GetRequest{Key: key})
	require.NoError(t, err)
	return string(got.Data)
}

func open(t *testing.T, metadata map[string]string, features ...state.Feature) (*fenced.Store, *driver) {
	t.Helper()
	d := &driver{Store: inmemory.New(logger.NewLogger("test")), features: features}
	typ := "state.test" + strings.ToLower(rand.Text())
	block.Drivers.Register(typ, func(*slog.Logger) state.Store { return d })
	b := block.New(block.Options{AppID: "shop", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop")})
	require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: "store", Type: typ, Version: "v1", Metadata: metadata}))
	t.Cleanup(func() { require.NoError(t, b.Components().Close(context.WithoutCancel(t.Context()), "store")) })
	return fenced.New(b), d
}

func openForActors(t *testing.T) (*fenced.Store, *driver) {
	t.Helper()
	return open(t, map[string]string{"actorStateStore": "true", "keyPrefix": "other"}, state.FeatureETag, state.FeatureTransactional, state.FeatureTTL)
}

func placed() error { return nil }

func upsert(key, value string) block.Operation {
	return block.Operation{Type: "upsert", SaveRequest: block.SaveRequest{Key: key, Value: []byte(value), JSON: true}}
}

func TestKeysAreThoseOfDapr(t *testing.T) {
	store, d := openForActors(t)
	require.NoError(t, d.Set(t.Context(), &state.SetRequest{Key: "shop||cart||1||a||b", Value: []byte("1")}))
	s := store.Activate("cart", "1", placed)
	item, err := s.Get(t.Context(), "a||b")
	require.NoError(t, err)
	require.Equal(t, "1", string(item.Data))

	expiring := upsert("items", `["tea"]`)
	expiring.Metadata = map[string]string{"ttlInSeconds": "3600", "partitionKey": "another"}
	require.NoError(t, s.Transact(t.Context(), []block.Operation{expiring}))
	require.JSONEq(t, `["tea"]`, d.value(t, "shop||cart||1||items"))
	require.Equal(t, "shop||cart||1", d.last.Metadata["partitionKey"])
	for _, o := range d.last.Operations {
		require.Equal(t, "shop||cart||1", o.GetMetadata()["partitionKey"])
	}
	item, err = store.Get(t.Context(), "cart", "1", "items")
	require.NoError(t, err)
	require.NotEmpty(t, item.Metadata["ttlExpireTime"])

	page, err := store.Keys(t.Context(), "cart", "1", block.KeysRequest{Limit: 10})
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"a||b", "items"}, page.Keys)

	require.NoError(t, s.Release(t.Context()))
	require.Contains(t, d.value(t, "shop||cart||1||__dapr_owner"), `"version":1`, "an ETag of this store could come back")
	require.ErrorIs(t, s.Transact(t.Context(), []block.Operation{expiring}), fenced.ErrLost)
}

func TestInvalidRequests(t *testing.T) {
	store, d := openForActors(t)
	s := store.Activate("cart", "1", placed)
	for want, operations := range map[string][]block.Operation{
		"a key is empty":                {upsert("", "1")},
		`"__dapr_owner" is the sidecar`: {upsert(fenced.OwnerKey, "1")},
		`"|__DAPR_OWNER " is the`:       {upsert("|__DAPR_OWNER ", "1")},
		`"a||__dapr_prefix" is the`:     {upsert("a||__dapr_prefix", "1")},
		`"add" is not one of`:           {{Type: "add"}},
		"store takes 2 of an actor":     {upsert("a", "1"), upsert("b", "1"), upsert("c", "1")},
	} {
		err := s.Transact(t.Context(), operations)
		require.ErrorIs(t, err, fenced.ErrInvalid)
		require.ErrorContains(t, err, want)
	}
	require.NoError(t, s.Transact(t.Context(), nil))
	require.Nil(t, d.last, "nothing was claimed")
}

func TestAWrongETagOfTheAppDoesNotLoseTheActor(t *testing.T) {
	store, _ := openForActors(t)
	s := store.Activate("cart", "1", placed)
	conditional := upsert("a", "1")
	conditional.ETag = "wrong"
	err := s.Transact(t.Context(), []block.Operation{conditional})
	require.ErrorAs(t, err, new(*state.ETagError))
	require.NoError(t, s.Transact(t.Context(), []block.Operation{upsert("a", "2")}))
}

func TestOwnerKeysOfOthers(t *testing.T) {
	store, d := openForActors(t)
	claim := func(value string, mayClaim func() error) error {
		require.NoError(t, d.Set(t.Context(), &state.SetRequest{Key: "shop||cart||1||__dapr_owner", Value: []byte(value)}))
		_, err := store.Activate("cart", "1", mayClaim).Get(t.Context(), "a")
		return err
	}
	require.NoError(t, claim("damaged", placed))
	require.ErrorContains(t, claim(`{"version":3}`, placed), "a newer sidecar")
	moved := errors.New("moved")
	require.ErrorIs(t, claim(`{"version":1,"token":"next"}`, func() error { return moved }), moved)
	require.Contains(t, d.value(t, "shop||cart||1||__dapr_owner"), "next")
}

func TestWithoutAStore(t *testing.T) {
	store, _ := open(t, nil, state.FeatureETag, state.FeatureTransactional)
	_, err := store.Get(t.Context(), "cart", "1", "a")
	require.ErrorIs(t, err, block.ErrNoActorStore)
	require.ErrorContains(t, err, "add the metadata actorStateStore")

	store, _ = open(t, map[string]string{"actorStateStore": "true"}, state.FeatureETag)
	err = store.Activate("cart", "1", placed).Transact(t.Context(), []block.Operation{upsert("a", "1")})
	require.ErrorIs(t, err, block.ErrNoActorStore)
	require.ErrorContains(t, err, "store has no transactions")
}

func TestActorsWhoseKeysWouldOverlap(t *testing.T) {
	type user struct{ id, key string }
	for _, pair := range [][2]user{
		{{"a", "b||c"}, {"a||b", "c"}},
		{{"a", "b||c||d"}, {"a||b||c", "d"}},
		{{"a||b", "c||d"}, {"a||b||c", "d"}},
		{{"a", "|b"}, {"a|", "b"}},
		{{"a", "b||" + fenced.OwnerKey}, {"a||b", "c"}},
	} {
		for _, order := range [][2]user{pair, {pair[1], pair[0]}} {
			first, second := order[0], order[1]
			store, _ := openForActors(t)
			s := store.Activate("cart", first.id, placed)
			require.NoError(t, s.Transact(t.Context(), []block.Operation{upsert(first.key, "1")}), order)
			require.NoError(t, s.Release(t.Context()))

			s = store.Activate("cart", second.id, placed)
			_, readErr := s.Get(t.Context(), second.key)
			_, inactiveErr := store.Get(t.Context(), "cart", second.id, second.key)
			for _, err := range []error{readErr, inactiveErr, s.Transact(t.Context(), []block.Operation{upsert(second.key, "2")})} {
				require.ErrorIs(t, err, fenced.ErrInvalid, order)
				require.ErrorContains(t, err, "two actors would share keys")
			}
			page, err := store.Keys(t.Context(), "cart", second.id, block.KeysRequest{Limit: 10})
			require.NoError(t, err)
			require.Empty(t, page.Keys, order)

			item, err := store.Activate("cart", first.id, placed).Get(t.Context(), first.key)
			require.NoError(t, err)
			require.Equal(t, "1", string(item.Data))
		}
	}
}

func TestIDsWithTheSeparatorHaveTheKeysOfDapr(t *testing.T) {
	store, d := openForActors(t)
	require.NoError(t, d.Set(t.Context(), &state.SetRequest{Key: "shop||cart||acme||7||items", Value: []byte("7")}))
	item, err := store.Activate("cart", "acme||7", placed).Get(t.Context(), "items")
	require.NoError(t, err)
	require.Equal(t, "7", string(item.Data))
	for _, id := range []string{"acme", "acme||8", "acme||7||x"} {
		require.NoError(t, store.Activate("cart", id, placed).Transact(t.Context(), []block.Operation{upsert("items", "0"), upsert("old||items", "0")}))
		page, err := store.Keys(t.Context(), "cart", id, block.KeysRequest{Limit: 100})
		require.NoError(t, err)
		require.ElementsMatch(t, []string{"items", "old||items"}, page.Keys, id)
	}
	require.JSONEq(t, `{"version":1,"use":"id"}`, d.value(t, "shop||cart||acme||7||__dapr_prefix"))
}
