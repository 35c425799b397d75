package stores

import (
	"bytes"
	"context"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// checkedStore is a driver that tells an import which rows it cannot hold.
type checkedStore interface {
	contrib.Store
	CheckWrite(context.Context, *contrib.SetRequest) error
}

func openChecked(t *testing.T, s component.Spec) checkedStore {
	t.Helper()
	driver, err := state.Drivers.New(s, telemetry.Discard())
	require.NoError(t, err)
	return openLibrary(t, func(logger.Logger) contrib.Store { return driver }, s).(checkedStore)
}

func sized(size int) *contrib.SetRequest {
	return &contrib.SetRequest{Key: "app||sized", Value: bytes.Repeat([]byte("x"), size)}
}

func lasting(seconds string) *contrib.SetRequest {
	return &contrib.SetRequest{Key: "app||lasting", Value: []byte("x"), Metadata: map[string]string{"ttlInSeconds": seconds}}
}

// wantCapacity checks that a driver tells a row that its server takes from one that is too much, without writing either.
func wantCapacity(t *testing.T, s component.Spec, fits, tooMuch *contrib.SetRequest) {
	t.Helper()
	t.Run("capacity", func(t *testing.T) {
		opened := openChecked(t, s)
		require.NoError(t, opened.CheckWrite(t.Context(), fits))
		require.ErrorAs(t, opened.CheckWrite(t.Context(), tooMuch), new(*driver.KeyError))
		got, err := opened.Get(t.Context(), &contrib.GetRequest{Key: fits.Key})
		require.NoError(t, err)
		require.Empty(t, got.Data)
		require.NoError(t, opened.Set(t.Context(), fits))
		require.NoError(t, opened.Delete(t.Context(), &contrib.DeleteRequest{Key: fits.Key}))
	})
}
