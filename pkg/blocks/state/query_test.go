package state_test

import (
	"bytes"
	"log/slog"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestAQueryIgnoresNoCondition(t *testing.T) {
	var log bytes.Buffer
	b := state.New(state.Options{AppID: "app", Log: slog.New(slog.NewTextHandler(&log, nil)), Metrics: telemetry.NewMetrics("app")})
	open(t, b, component.Spec{Name: "q", Type: "state.queried", Version: "v1"})
	for _, tt := range [][2]string{
		{`{"filters": {"EQ": {"tenant": "red"}}}`, "did you mean filter?"},
		{`{"query": {"filter": {"EQ": {"tenant": "red"}}}}`, "and filter is missing"},
		{`{"filter": {"EQ": {"tenant": "red"}, "EQ": {"paid": true}}}`, "appears twice"},
		{`{"filter": {}, "limit": 1}`, "it belongs in page"},
	} {
		_, err := b.Query(t.Context(), "q", []byte(tt[0]), nil)
		requireError(t, err, "ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, tt[1])
	}

	const known = `"filter": {"EQ": {"a": 1}}, "sort": [{"key": "a", "order": "ASC"}], "page": {"limit": 1, "token": null}`
	_, err := b.Query(t.Context(), "q", []byte(`{`+known+`}`), nil)
	require.NoError(t, err)
	require.NotContains(t, log.String(), "WARN")
	_, err = b.Query(t.Context(), "q", []byte(`{`+known+`, "comment": "for the report"}`), nil)
	require.NoError(t, err)
	require.Contains(t, log.String(), `In a request to QueryState, the field \"comment\" is unknown`)
}
