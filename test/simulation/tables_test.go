package simulation

import (
	"context"
	"net/netip"
	"slices"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
)

// Placement's tables must have the live hosts. No result shows a replica that is missing, because the others do its work.

var wrongTables = rule{4, "placement's tables differ from the live hosts"}

// tableChecks is how often a history compares the tables, with promptBound between two attempts.
const tableChecks = 30

// watchTables compares the tables with the pods whenever no fault has been in effect for some time.
func (w *world) watchTables(ctx context.Context) {
	observer := w.net.add("observer", netip.MustParseAddr("10.0.0.5"))
	defer observer.kill()
	for range tableChecks {
		since := time.Now()
		started := w.pods() // also those that are not ready, because a missing host never is
		dead := slices.DeleteFunc(w.allPods(), func(p *pod) bool { return !p.isDead() })
		if !sleep(ctx, promptBound) {
			return
		}
		if len(started) == 0 || !w.isUndisturbed(since, time.Now()) {
			continue
		}
		namespace := pick(w.noise, started...).app.namespace
		tables, err := w.readTables(ctx, observer, namespace)
		running := w.pods()
		switch {
		case ctx.Err() != nil || !w.isUndisturbed(since, time.Now()):
		case err != nil:
			w.violate(wrongTables, "those of %s cannot be read: %v", namespace, err)
		default:
			w.checkListed(tables, slices.DeleteFunc(started, func(p *pod) bool { return p.app.namespace != namespace || !slices.Contains(running, p) }))
			w.checkOnlyListed(tables, slices.DeleteFunc(w.allPods(), func(p *pod) bool { return p.app.namespace != namespace || slices.Contains(dead, p) }))
		}
	}
}

// allPods returns the pods that have ever started.
func (w *world) allPods() []*pod {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.endpoints)
}

// checkListed requires that each pod hosts the workflows and the actors of its app.
func (w *world) checkListed(tables *placementv1.PlacementTables, pods []*pod) {
	for _, p := range pods {
		types := []string{"dapr.internal." + p.app.name() + ".workflow"}
		if w.settings.hasActors() {
			types = append(types, p.app.actorType())
		}
		for _, actorType := range types {
			if tables.GetEntries()[actorType].GetLoadMap()[p.address(internalPort)] == nil {
				w.violate(wrongTables, "%s lacks %s", actorType, p.name)
			}
		}
	}
}

// checkOnlyListed requires that each host is one of the pods.
func (w *world) checkOnlyListed(tables *placementv1.PlacementTables, pods []*pod) {
	for actorType, table := range tables.GetEntries() {
		for address, listed := range table.GetLoadMap() {
			if !slices.ContainsFunc(pods, func(p *pod) bool { return p.address(internalPort) == address && p.app.id == listed.GetId() }) {
				w.violate(wrongTables, "%s has %s, which is no live pod of %s", actorType, address, listed.GetId())
			}
		}
	}
}

// readTables joins a namespace as a sidecar without actors, and leaves when it has the tables.
func (w *world) readTables(ctx context.Context, from *host, namespace string) (*placementv1.PlacementTables, error) {
	ctx, cancel := context.WithTimeout(ctx, promptBound)
	defer cancel()
	conn, err := grpc.NewClient("passthrough:///"+w.placement.address(), grpc.WithContextDialer(from.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stream, err := placementv1.NewPlacementClient(conn).ReportDaprStatus(ctx)
	if err != nil {
		return nil, err
	}
	message := &placementv1.Host{Name: from.name, Id: from.name, Namespace: namespace, Operation: placementv1.HostOperation_REPORT}
	for {
		if err := stream.Send(message); err != nil {
			return nil, err
		}
		order, err := stream.Recv()
		if err != nil || order.GetOperation() == placementapi.Update {
			return order.GetTables(), err
		}
		message = &placementv1.Host{Operation: placementv1.HostOperation_LOCK, Version: new(order.GetVersion())}
	}
}
