package invoke

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/nameresolution"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
)

// An address stays valid while its connection lives, because the process that the resolver has found is still at the other
// end. So calls go on when multicast is lost for a while, or a peer pauses until its registration expires.

const (
	// lookupPatience is how long a call waits for the resolver if a sidecar of the app is connected.
	lookupPatience = 100 * time.Millisecond
	// backgroundLookupTimeout limits a lookup for which no call waits.
	backgroundLookupTimeout = 10 * time.Second
)

// unresolved is an app that the resolver has last failed to find, and to which calls use the live connections.
type unresolved struct {
	turn        atomic.Uint32
	isLookingUp atomic.Bool
}

// resolve returns a sidecar of the app: one that the resolver finds, or else one that is still connected. A failing lookup can
// take seconds, so only the first call waits for it, and only briefly. The later ones repeat it in the background.
func (b *Block) resolve(ctx context.Context, c callee) (peer.Target, error) {
	if _, hasFailed := b.unresolved.Load(c); hasFailed {
		if to, ok := b.connectedSidecar(c); ok {
			b.lookUpInBackground(c) //nolint:contextcheck // the lookup outlasts the call
			return to, nil
		}
	}
	patient, giveUp := context.WithCancel(ctx)
	defer giveUp()
	defer time.AfterFunc(lookupPatience, func() {
		if len(b.peers.Connected(c.appID, c.namespace)) > 0 {
			giveUp()
		}
	}).Stop()
	to, err := b.lookUp(patient, c)
	if err == nil || ctx.Err() != nil {
		return to, err
	}
	if to, ok := b.connectedSidecar(c); ok {
		b.o.Log.Debug("calls use the open connections to an app that the name resolution does not find", "app", c.appID, "error", err)
		return to, nil
	}
	if patient.Err() != nil { // the connection has ended since
		return b.lookUp(ctx, c)
	}
	return peer.Target{}, err
}

// connectedSidecar returns the connected sidecars of an app in turn. The app counts as unresolved while there is one.
func (b *Block) connectedSidecar(c callee) (_ peer.Target, found bool) {
	all := b.peers.Connected(c.appID, c.namespace)
	if len(all) == 0 {
		b.unresolved.Delete(c)
		return peer.Target{}, false
	}
	u, _ := b.unresolved.LoadOrStore(c, new(unresolved))
	return all[u.(*unresolved).turn.Add(1)%uint32(len(all))], true
}

// lookUpInBackground asks the resolver for an unresolved app, unless such a lookup is running.
func (b *Block) lookUpInBackground(c callee) {
	found, _ := b.unresolved.Load(c)
	u, ok := found.(*unresolved)
	if !ok || u.isLookingUp.Swap(true) {
		return
	}
	go func() {
		defer u.isLookingUp.Store(false)
		ctx, cancel := context.WithTimeout(b.lookups, backgroundLookupTimeout)
		defer cancel()
		if _, err := b.lookUp(ctx, c); err == nil {
			b.unresolved.Delete(c)
		}
	}()
}

// lookUp asks the resolver for a sidecar of the app. If the app is out of service, it gives up the connections to it.
func (b *Block) lookUp(ctx context.Context, c callee) (peer.Target, error) {
	resolver, err := b.resolvers.Get(resolverName)
	if err != nil {
		return peer.Target{}, err
	}
	defer resolver.Release()
	found, err := nameresolution.Resolve(ctx, resolver.Component, contrib.ResolveRequest{ID: c.appID, Namespace: c.namespace, Port: b.o.InternalPort})
	if errors.Is(err, nameresolution.ErrOutOfService) {
		for _, to := range b.peers.Connected(c.appID, c.namespace) {
			b.peers.Forget(to)
		}
	}
	if err != nil {
		return peer.Target{}, err
	}
	return b.private.complete(ctx, peer.Target{Address: found.Address, Secret: found.Secret, AppID: c.appID, Namespace: c.namespace}), nil
}
