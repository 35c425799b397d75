package state_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	state.Drivers.Register("state.quoting", func(l *slog.Logger) contrib.Store { return quoting{inmemory.New(telemetry.ForDriver(l)), l} })
}

// quoting is a driver that quotes its password.
type quoting struct {
	contrib.Store
	log *slog.Logger
}

func (q quoting) Set(context.Context, *contrib.SetRequest) error {
	q.log.Warn("sent hunter2")
	return contrib.NewETagError(contrib.ETagMismatch, errors.New("sent hunter2"))
}

func (quoting) BulkGet(_ context.Context, r []contrib.GetRequest, _ contrib.BulkGetOpts) ([]contrib.BulkGetResponse, error) {
	return []contrib.BulkGetResponse{{Key: r[0].Key, Error: "sent hunter2"}}, nil
}

func TestErrorsAndTheLogHaveNoPassword(t *testing.T) {
	var log strings.Builder
	b := state.New(state.Options{AppID: "app", Log: telemetry.NewLogger(&log, telemetry.LogOptions{}), Metrics: telemetry.NewMetrics("app")})
	open(t, b, component.Spec{Name: "s", Type: "state.quoting", Version: "v1", Metadata: map[string]string{"url": "db://shop:hunter2@db", "timeout": "1m"}})

	err := b.Save(t.Context(), "s", save("k", "1"))
	require.ErrorContains(t, err, "sent ***")
	require.Equal(t, http.StatusConflict, apierror.From(err).HTTP)
	require.Contains(t, log.String(), `msg="sent ***"`)

	items, err := b.BulkGet(t.Context(), "s", []string{"k"}, 0, nil)
	require.NoError(t, err)
	require.Equal(t, "sent ***", items[0].Err)
}
