package state_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	contrib "github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/in-memory"
	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// short allows keys of 10 bytes.
type short struct {
	*library.InMemoryStore
	driver.KeyRule
}

func init() {
	state.Drivers.Register("state.short", func(l *slog.Logger) contrib.Store {
		return short{library.NewInMemoryStateStore(telemetry.ForDriver(l)).(*library.InMemoryStore), driver.KeyRule{MaxBytes: 10}}
	})
}

func TestEveryOperationStatesTheRuleForKeys(t *testing.T) {
	b := newBlock(t, component.Spec{Name: "s", Type: "state.short", Version: "v1"})
	const rule = "a key must have at most 10 bytes with its prefix, and this one has 11"
	for _, r := range [][3]string{
		{http.MethodGet, "/v1.0/state/s/123456"},
		{http.MethodDelete, "/v1.0/state/s/123456"},
		{http.MethodPost, "/v1.0/state/s", `[{"key":"12345","value":1},{"key":"123456","value":1}]`},
		{http.MethodPost, "/v1.0/state/s/bulk", `{"keys":["12345","123456"]}`},
		{http.MethodPost, "/v1.0/state/s/transaction", `{"operations":[{"operation":"upsert","request":{"key":"12345"}},{"operation":"delete","request":{"key":"123456"}}]}`},
		{http.MethodGet, "/v1.0-alpha1/state/s/keys?prefix=123456"},
	} {
		response := call(t, b, r[0], r[1], r[2])
		require.Equal(t, http.StatusBadRequest, response.Code, r)
		require.Contains(t, response.Body.String(), rule)
	}

	ctx, server := t.Context(), b.Methods().Server
	items := []*commonv1.StateItem{{Key: "12345", Value: []byte("1")}, {Key: "123456"}}
	refused := func(_ any, err error) {
		t.Helper()
		requireError(t, err, "ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, rule)
	}
	refused(server.GetState(ctx, &runtimev1.GetStateRequest{StoreName: "s", Key: "123456"}))
	refused(server.GetBulkState(ctx, &runtimev1.GetBulkStateRequest{StoreName: "s", Keys: []string{"123456"}}))
	refused(server.SaveState(ctx, &runtimev1.SaveStateRequest{StoreName: "s", States: items}))
	refused(server.DeleteState(ctx, &runtimev1.DeleteStateRequest{StoreName: "s", Key: "123456"}))
	refused(server.DeleteBulkState(ctx, &runtimev1.DeleteBulkStateRequest{StoreName: "s", States: items}))
	refused(server.ExecuteStateTransaction(ctx, &runtimev1.ExecuteStateTransactionRequest{
		StoreName: "s", Operations: []*runtimev1.TransactionalStateOperation{{OperationType: "upsert", Request: items[1]}},
	}))
	require.Empty(t, get(t, b, "s", "12345").Data, "no part of a refused request is executed")
}

func TestKeysInJSON(t *testing.T) {
	b := newBlock(t, inMemory("s"))
	for _, key := range []string{"a\xff", `a\ud800`, "\\n\xff\uFFFD"} {
		response := call(t, b, http.MethodPost, "/v1.0/state/s", `[{"key":"`+key+`","value":1}]`)
		require.Equal(t, http.StatusBadRequest, response.Code, key)
		require.Contains(t, response.Body.String(), "a key must be valid UTF-8")
		require.Equal(t, http.StatusBadRequest, call(t, b, http.MethodPost, "/v1.0/state/s/bulk", `{"keys":["`+key+`"]}`).Code, key)
	}
	for written, key := range map[string]string{`a\uFFFD`: "a\uFFFD", "\\n\uFFFD": "\n\uFFFD", `\ud83d\ude80`: "🚀", `a\u0000 \/?#%+`: "a\x00 /?#%+"} {
		require.Equal(t, http.StatusNoContent, call(t, b, http.MethodPost, "/v1.0/state/s", `[{"key":"`+written+`","value":1}]`).Code, written)
		require.Equal(t, "1", call(t, b, http.MethodGet, "/v1.0/state/s/"+url.PathEscape(key), "").Body.String(), written)
	}
}

// Each valid key in JSON is saved as that key.
func FuzzKeysInJSON(f *testing.F) {
	for _, key := range []string{"a", `\ufffd`, "\uFFFD\n", `"`, "🚀"} {
		f.Add(key)
	}
	b := newBlock(f, inMemory("s"))
	f.Fuzz(func(t *testing.T, key string) {
		if key == "" || strings.Contains(key, "||") || !utf8.ValidString(key) {
			return
		}
		quoted, err := json.Marshal(key)
		require.NoError(t, err)
		require.Equal(t, http.StatusNoContent, call(t, b, http.MethodPost, "/v1.0/state/s", `[{"key":`+string(quoted)+`,"value":1}]`).Code)
		require.Equal(t, "1", string(get(t, b, "s", key).Data))
	})
}
