package placementclient

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient/selfcheck"
)

func TestAnOutageCutsOffOnlyAReplicaThatHasLostMore(t *testing.T) {
	const step = 2*storeProbePause + time.Second
	header := metadata.Join(placementapi.Metadata(placementapi.Terms{Lease: time.Hour}), placementapi.OfferReachability(0))
	for name, c := range map[string]struct {
		hosts                   []string
		aside                   placementapi.Parts
		withStore, withoutStore string
	}{
		"two replicas":     {hosts: []string{"a:1", "b:1"}, withoutStore: "its state store"},
		"the only replica": {hosts: []string{"a:1"}},
		"left out before":  {hosts: []string{"b:1"}, aside: placementapi.PartPeers, withStore: "other replicas", withoutStore: "other replicas"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var storeless atomic.Bool
				checker := selfcheck.New(selfcheck.Options{Log: slog.New(slog.DiscardHandler), Store: func(context.Context) error {
					if storeless.Load() {
						return errors.New("connection refused")
					}
					return nil
				}})
				checker.SetAside(c.aside)
				var placement atomic.Pointer[fixedPlacement]
				placement.Store((&fixedPlacement{header: header, hosts: c.hosts}).start(t))
				client := runHost(t, checker, func(ctx context.Context) (*grpc.ClientConn, error) { return placement.Load().dial(ctx) })
				afterAStep := func(outage time.Duration, cutOffFrom string) {
					t.Helper()
					time.Sleep(step)
					require.InDelta(t, outage.Seconds(), client.outageSeconds(), 1)
					require.Equal(t, cutOffFrom, client.CutOffFrom())
				}
				afterAStep(0, c.withStore)

				placement.Load().server.Stop()
				afterAStep(step, c.withStore)
				storeless.Store(true)
				afterAStep(2*step, c.withoutStore)
				storeless.Store(false)
				afterAStep(3*step, c.withStore)
				storeless.Store(true)
				afterAStep(4*step, c.withoutStore)

				placement.Store((&fixedPlacement{header: header, hosts: []string{"a:1", "b:1"}}).start(t))
				afterAStep(0, "")
			})
		})
	}
}
