package actor

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestOnlyAHostThatWasNeverReadyWaitsForPlacement(t *testing.T) {
	for wasReady, reason := range map[bool]string{true: "", false: "this sidecar has no actor tables from placement: refused"} {
		synctest.Test(t, func(t *testing.T) {
			b := New(Options{
				AppID: "shop", SetReady: func(string) {}, Log: slog.New(slog.DiscardHandler), Metrics: telemetry.NewMetrics("shop"),
				DialPlacement: func(context.Context) (*grpc.ClientConn, error) { return nil, errors.New("refused") },
			})
			defer b.host.Close(t.Context())
			b.wasReady = wasReady
			b.hosted = map[string]*declaration{"Cart": {}}
			ctx := t.Context()
			go b.placement.Run(ctx)
			time.Sleep(time.Minute)
			require.Empty(t, b.placementOutage(ctx), "nothing has needed placement")

			b.placement.SetTypes([]string{"Cart"})
			time.Sleep(outagePatience - time.Second)
			require.Empty(t, b.placementOutage(ctx))
			time.Sleep(time.Second)
			require.Len(t, b.placementOutage(ctx), 1)
			b.mu.Lock()
			defer b.mu.Unlock()
			require.Equal(t, reason, b.reason)
		})
	}
}
