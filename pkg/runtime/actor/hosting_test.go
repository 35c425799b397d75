package actor

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestASuspensionThatRunsOutOfTimeStillGivesUpTheTypes(t *testing.T) {
	b := New(Options{
		AppID: "shop", SetReady: func(string) {}, Log: slog.New(slog.DiscardHandler), Metrics: telemetry.NewMetrics("shop"),
		DialPlacement: func(context.Context) (*grpc.ClientConn, error) { return nil, errors.New("no placement") },
	})
	d := &declaration{types: map[string]settings{"Cart": {}}}
	b.alive, b.declarations, b.hosted = true, []*declaration{d}, map[string]*declaration{"Cart": d}
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	b.updating <- struct{}{} // another change has found nothing more to do, and is about to return
	b.Suspend(ended)
	<-b.updating

	b.background.Wait()
	require.False(t, b.Hosts())
	require.NoError(t, b.host.Close(t.Context()))
}
