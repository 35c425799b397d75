// Package placement is the service that tells sidecars which host each actor lives on.
//
// Every sidecar keeps a stream to the leading replica. When hosts of actors come or go,
// the leader takes the sidecars of their app through a round of three orders: lock
// (stop calling actors), update (the new tables) and unlock. The other sidecars of the
// namespace get the same orders, but no round waits for them. Sidecars of ours get no lock,
// only the changes of the tables, and a lease; see pkg/protocol/placementapi. The tables exist only
// in the leader's memory; a new leader waits for the reports of the sidecars and builds
// them from these. Raft is used only to elect the leader.
package placement

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/security"
)

// leaderPart is the part of the service's health that is ready when there is a leader.
const leaderPart = "leader"

// Main runs placement; see service.Run.
func Main(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error {
	return service.Run(ctx, service.Options{
		Name: "placement", About: "Placement tells sidecars which host each actor lives on.",
		Args: args, Env: env, Stdout: stdout, Stderr: stderr,
	}, func(fs *pflag.FlagSet) service.Body {
		parse := defineFlags(fs, env)
		return func(ctx context.Context, p *service.Process) error {
			o, err := parse()
			if err != nil {
				return err
			}
			return run(ctx, p, o)
		}
	})
}

// run starts all parts of placement. The first error stops them all.
func run(ctx context.Context, p *service.Process, o *options) error {
	m := newMetrics(p.Metrics)
	d := newDirectory(o, p.Log, m)
	if o.metadata {
		p.Handle("GET /placement/state", http.HandlerFunc(d.serveState))
	}
	var identity *security.Provider
	params := []grpc.ServerOption{
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: o.keepaliveTime, Timeout: o.keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	}
	if o.tls {
		var err error
		id := security.ID{TrustDomain: o.trustDomain, Namespace: o.namespace, AppID: security.Placement}
		if identity, err = p.Identity(id, o.sentryAddress, o.anchorsFile, o.kubernetes); err != nil {
			return err
		}
		params = append(params, grpc.Creds(identity.ServerCredentials()))
	}
	l, err := freeport.Listen(o.address, o.port, "--port")
	if err != nil {
		return err
	}
	defer l.Close()
	peers, err := o.listenForPeers()
	if err != nil {
		return err
	}
	defer peers.Close()
	server := grpc.NewServer(params...)
	placementv1.RegisterPlacementServer(server, &placementServer{directory: d, authenticate: o.tls})

	p.Health.Set(leaderPart, "no leader is elected yet")
	g, ctx := errgroup.WithContext(ctx)
	if o.tls {
		g.Go(func() error { return p.RunIdentity(ctx, identity) })
	}
	g.Go(func() error {
		if o.tls {
			select {
			case <-ctx.Done():
				return nil
			case <-identity.Ready():
			}
		}
		return elect(ctx, o, &candidate{directory: d, successor: o.kubernetes, health: p.Health, metrics: m, log: p.Log}, peers, identity)
	})
	g.Go(func() error { return service.ServeGRPC(ctx, l, server) })
	p.Log.Info(fmt.Sprintf("placement %q is listening on %s", o.id, l.Addr()))
	p.Ready()
	return g.Wait()
}
