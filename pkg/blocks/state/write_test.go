package state_test

import (
	"context"
	"errors"
	"io"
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

func init() {
	state.Drivers.Register("state.mute", func(l *slog.Logger) contrib.Store { return mute{inmemory.New(telemetry.ForDriver(l))} })
}

// mute saves values, but loses the connection before the response.
type mute struct{ contrib.Store }

func (m mute) Set(ctx context.Context, r *contrib.SetRequest) error {
	return errors.Join(m.Store.Set(ctx, r), io.ErrUnexpectedEOF)
}

func TestFirstWriteWithoutAnAnswerIsNoConflict(t *testing.T) {
	b := newBlock(t, component.Spec{Name: "s", Type: "state.mute", Version: "v1"})
	response := call(t, b, http.MethodPost, "/v1.0/state/s", `[{"key":"k","value":1,"options":{"concurrency":"first-write"}}]`)
	require.Equal(t, http.StatusInternalServerError, response.Code)
	require.Equal(t, "1", string(get(t, b, "s", "k").Data))
}
