package actor

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient/selfcheck"
)

// reachableStore is an Options.Store that can tell whether the sidecar is cut off from it.
type reachableStore interface {
	OnActorStoreTrouble(f func())
	ReachActorStore(ctx context.Context) error
}

var _ reachableStore = (*state.Block)(nil)

// newChecker returns the checker that learns of the failed calls of the store and the scheduler.
func (b *Block) newChecker() *selfcheck.Checker {
	o := selfcheck.Options{Log: b.log, Peer: func(ctx context.Context, p placementapi.Peer) error {
		return b.host.Reach(ctx, placementclient.Host{Address: p.Address, AppID: p.AppID})
	}}
	store, _ := b.o.Store.(reachableStore)
	if store != nil {
		o.Store = store.ReachActorStore
	}
	if b.o.Scheduler != nil {
		o.Scheduler = b.o.Scheduler.Reach
	}
	checker := selfcheck.New(o)
	if store != nil {
		store.OnActorStoreTrouble(func() { checker.Suspect(placementapi.PartStore) })
	}
	if b.o.Scheduler != nil {
		b.o.Scheduler.OnTrouble(func() { checker.Suspect(placementapi.PartScheduler) })
	}
	return checker
}

// suspectPeer tells the checker that a call to another sidecar has ended without a response.
func (b *Block) suspectPeer(h placementclient.Host) {
	b.checker.SuspectPeer(placementapi.Peer{Address: h.Address, AppID: h.AppID})
}
