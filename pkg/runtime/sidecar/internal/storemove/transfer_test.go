package storemove_test

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
	"github.com/hyperdapr/dapr/pkg/runtime/sidecar/internal/storemove"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
)

func TestATransferEndsWhenItsCLIIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transfer := storemove.NewTransfer(storemove.App{States: new(state.Block)}, nil)
		require.ErrorContains(t, transfer.AwaitCLI(t.Context()), "silent for 5m")

		for _, route := range transfer.Routes() {
			if route.Path == statetransfer.AlivePath {
				for i := range 21 {
					time.AfterFunc(time.Duration(i)*30*time.Second, func() { route.Handler(httptest.NewRecorder(), nil) })
				}
			}
		}
		began := time.Now()
		require.Error(t, transfer.AwaitCLI(t.Context()))
		require.Equal(t, 11*time.Minute, time.Since(began))
	})
}
