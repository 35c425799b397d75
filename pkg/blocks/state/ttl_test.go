package state_test

import (
	"log/slog"
	"net/http"
	"slices"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// timeless has transactions, but no expiry, like DynamoDB without ttlAttributeName.
type timeless struct {
	contrib.Store
	contrib.TransactionalStore
}

func (d timeless) Features() []contrib.Feature {
	return slices.DeleteFunc(slices.Clone(d.Store.Features()), func(f contrib.Feature) bool { return f == contrib.FeatureTTL })
}

func init() {
	state.Drivers.Register("state.timeless", func(l *slog.Logger) contrib.Store {
		s := inmemory.New(telemetry.ForDriver(l))
		return timeless{s, s.(contrib.TransactionalStore)}
	})
}

func timelessStore() component.Spec {
	return component.Spec{Name: "s", Type: "state.timeless", Version: "v1", Metadata: map[string]string{"actorStateStore": "true"}}
}

// An app that sets no time to live, as in the quickstarts, can use all that such a store has.
func TestAStoreWithoutExpiry(t *testing.T) {
	statetest.Run(t, component.Spec{Name: "s", Type: "state.timeless", Version: "v1"}, statetest.TTL, statetest.KeyLists)
}

func TestEachWriteWithAnIgnoredTTLIsRefused(t *testing.T) {
	const cause = "state store s lacks the capability TTL"
	b := newBlock(t, timelessStore())
	for _, r := range [][3]string{
		{http.MethodPost, "/v1.0/state/s", `[{"key":"k","value":1,"metadata":{"ttlInSeconds":"60"}}]`},
		{http.MethodPost, "/v1.0/state/s?metadata.ttlInSeconds=60", `[{"key":"k","value":1}]`},
		{http.MethodPut, "/v1.0-alpha1/state/s/bytes?key=k&metadata.ttlInSeconds=60", "1"},
		{http.MethodPost, "/v1.0/state/s/transaction", `{"operations":[{"operation":"upsert","request":{"key":"k","value":1,"metadata":{"ttlInSeconds":"60"}}}]}`},
		{http.MethodPost, "/v1.0/state/s/transaction", `{"operations":[{"operation":"upsert","request":{"key":"k","value":1}}],"metadata":{"ttlInSeconds":"60"}}`},
	} {
		response := call(t, b, r[0], r[1], r[2])
		require.Equal(t, http.StatusBadRequest, response.Code, r)
		require.Contains(t, response.Body.String(), cause)
	}

	refused := func(_ any, err error) {
		t.Helper()
		requireError(t, err, "ERR_STATE_STORE_NOT_SUPPORTED", http.StatusBadRequest, codes.InvalidArgument, cause)
	}
	item := &commonv1.StateItem{Key: "k", Value: []byte("1"), Metadata: map[string]string{"ttlInSeconds": "60"}}
	rpc := b.Methods().Server
	refused(rpc.SaveState(t.Context(), &runtimev1.SaveStateRequest{StoreName: "s", States: []*commonv1.StateItem{item}}))
	refused(rpc.ExecuteStateTransaction(t.Context(), &runtimev1.ExecuteStateTransactionRequest{
		StoreName: "s", Operations: []*runtimev1.TransactionalStateOperation{{OperationType: "upsert", Request: item}},
	}))
	require.Empty(t, get(t, b, "s", "k").Data)

	ofActor := state.Operation{Type: "upsert", SaveRequest: save("k", `1`)[0]}
	ofActor.Metadata = item.GetMetadata()
	refused(nil, b.TransactActorKeys(t.Context(), "cart", "1", []state.Operation{ofActor}))
}

// The marker of a failed transaction has a time to live where the store supports that. Without the marker, its events
// would wait for ever.
func TestOutboxWithoutExpiryDropsTheEventsOfAFailedTransaction(t *testing.T) {
	b, l := withOutbox(t, "state.timeless")
	outdated := state.Operation{Type: "upsert", SaveRequest: save("k", `1`)[0]}
	outdated.ETag = "outdated"
	require.Error(t, b.Transact(t.Context(), "s", []state.Operation{outdated}, nil))
	require.NoError(t, <-l.handled)
	require.Empty(t, l.published)
}
