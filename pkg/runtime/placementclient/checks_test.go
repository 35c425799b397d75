package placementclient

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient/selfcheck"
)

// fixedPlacement sends one table, and collects findings.
type fixedPlacement struct {
	placementv1.UnimplementedPlacementServer

	header   metadata.MD
	hosts    []string
	findings chan placementapi.Finding

	listener *bufconn.Listener
	server   *grpc.Server
}

func (p *fixedPlacement) start(t *testing.T) *fixedPlacement {
	t.Helper()
	p.listener, p.server = bufconn.Listen(16<<10), grpc.NewServer()
	placementv1.RegisterPlacementServer(p.server, p)
	go p.server.Serve(p.listener)
	t.Cleanup(p.server.Stop)
	return p
}

func (p *fixedPlacement) dial(context.Context) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///placement", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return p.listener.DialContext(ctx) }))
}

// runHost runs the client of the host a:1 until the test ends.
func runHost(t *testing.T, checker *selfcheck.Checker, dial func(context.Context) (*grpc.ClientConn, error)) *Client {
	t.Helper()
	client := New(Options{Namespace: "shop", AppID: "carts", Address: "a:1", Checker: checker, Dial: dial})
	client.SetTypes([]string{"Cart"})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { client.Run(t.Context()) })
	return client
}

func (p *fixedPlacement) ReportDaprStatus(stream placementv1.Placement_ReportDaprStatusServer) error {
	table := &placementv1.PlacementTable{LoadMap: make(map[string]*placementv1.Host)}
	for _, address := range p.hosts {
		table.LoadMap[address] = &placementv1.Host{Id: "carts"}
	}
	stream.SendHeader(p.header)
	stream.Send(&placementv1.PlacementOrder{Operation: placementapi.Update, Version: 1, Tables: &placementv1.PlacementTables{
		ReplicationFactor: 1, Entries: map[string]*placementv1.PlacementTable{"Cart": table},
	}})
	stream.Send(&placementv1.PlacementOrder{Operation: placementapi.Unlock, Version: 1})
	for {
		h, err := stream.Recv()
		if err != nil {
			return err
		}
		if h.GetOperation() == placementapi.Found {
			f, _ := placementapi.ReadFinding(h)
			p.findings <- f
		}
	}
}

func TestProbesOnlyWhenAHandOverIsPossible(t *testing.T) {
	leases := placementapi.Metadata(placementapi.Terms{Lease: time.Hour})
	checks := metadata.Join(leases, placementapi.OfferReachability(0))
	for name, c := range map[string]struct {
		header metadata.MD
		hosts  []string
		probes int
	}{
		"two replicas":         {checks, []string{"a:1", "b:1"}, 1},
		"one replica":          {checks, []string{"a:1"}, 0},
		"a released placement": {leases, []string{"a:1", "b:1"}, 0},
		"Dapr's placement":     {metadata.MD{}, []string{"a:1", "b:1"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				placement := &fixedPlacement{header: c.header, hosts: c.hosts, findings: make(chan placementapi.Finding, 100)}
				placement.start(t)

				var probes atomic.Int64
				checker := selfcheck.New(selfcheck.Options{Log: slog.New(slog.DiscardHandler), Store: func(ctx context.Context) error {
					probes.Add(1)
					<-ctx.Done()
					return ctx.Err()
				}})
				require.NoError(t, runHost(t, checker, placement.dial).WaitReady(t.Context()))
				time.Sleep(time.Minute)
				require.Zero(t, probes.Load())

				checker.Suspect(placementapi.PartStore)
				time.Sleep(time.Minute)
				require.EqualValues(t, c.probes, probes.Load())
				require.Len(t, placement.findings, c.probes)
				if c.probes > 0 {
					require.Equal(t, placementapi.Finding{Lacks: placementapi.PartStore, Took: time.Second}, <-placement.findings)
				}
			})
		})
	}
}
