package state_test

import (
	"log/slog"
	"net/http"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// versionless has transactions, but no ETags, as a pluggable store may.
type versionless struct {
	contrib.Store
	contrib.TransactionalStore
}

func (versionless) Features() []contrib.Feature {
	return []contrib.Feature{contrib.FeatureTransactional}
}

func init() {
	state.Drivers.Register("state.versionless", func(l *slog.Logger) contrib.Store {
		s := inmemory.New(telemetry.ForDriver(l))
		return versionless{s, s.(contrib.TransactionalStore)}
	})
}

func TestEachWriteWithAnIgnoredConditionIsRefused(t *testing.T) {
	b := newBlock(t, component.Spec{Name: "s", Type: "state.versionless", Version: "v1"})
	lastWrite := `[{"key":"k","value":1,"etag":"7","options":{"concurrency":"last-write"}}]`
	require.Equal(t, http.StatusNoContent, call(t, b, http.MethodPost, "/v1.0/state/s", lastWrite).Code)

	for _, r := range [][2]string{
		{"/v1.0/state/s", `[{"key":"k","value":2,"etag":"7"}]`},
		{"/v1.0/state/s", `[{"key":"k","value":2,"options":{"concurrency":"first-write"}}]`},
		{"/v1.0/state/s/transaction", `{"operations":[{"operation":"upsert","request":{"key":"k","value":2,"etag":"-1"}}]}`},
		{"/v1.0/state/s/transaction", `{"operations":[{"operation":"delete","request":{"key":"k","etag":"7"}}]}`},
	} {
		response := call(t, b, http.MethodPost, r[0], r[1])
		require.Equal(t, http.StatusBadRequest, response.Code, r)
		require.Contains(t, response.Body.String(), "lacks the capability ETAG")
	}
	conditional := state.DeleteRequest{Key: "k", Condition: state.Condition{ETag: "7"}}
	require.ErrorContains(t, b.Delete(t.Context(), "s", conditional), "lacks the capability ETAG")
	require.ErrorContains(t, b.DeleteBulk(t.Context(), "s", []state.DeleteRequest{conditional}), "lacks the capability ETAG")
	require.Equal(t, "1", string(get(t, b, "s", "k").Data))
}
