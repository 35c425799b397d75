package state

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// storeComponent is an open store, with the parts that only the block uses.
type storeComponent struct {
	*store.Store
	outbox *outbox // nil if transactions publish nothing
	// importing says that the store has the mark of an unfinished import.
	importing atomic.Bool
	// markUnread says that all reads of that mark have failed so far, and markOverdue that the last one has timed out.
	markUnread, markOverdue atomic.Bool
	release                 func() // ends the claim to be the actors' store
}

// openStore reads the sidecar's part of the component's metadata and connects the driver.
func (b *Block) openStore(ctx context.Context, spec component.Spec) (s *storeComponent, err error) {
	s = &storeComponent{release: func() {}}
	target := outbound.ToComponent(b.rules, spec, Drivers.ObeysContext(spec), b.metrics.Of(spec.Name))
	if s.Store, err = store.New(spec, b.appID, b.namespace, target, b.log); err != nil {
		return nil, fmt.Errorf("state store %s: %w", spec.Name, err)
	}
	if s.outbox, err = b.newOutbox(spec); err != nil {
		return nil, fmt.Errorf("state store %s: %w", spec.Name, err)
	}
	if s.ForActors {
		if err := b.claimActors(spec.Name); err != nil {
			return nil, fmt.Errorf("state store %s: %w", spec.Name, err)
		}
		s.release = b.releaseActors
	}
	if err := s.Connect(ctx, &Drivers, spec, component.DriverLog(b.log, spec)); err != nil {
		s.release()
		return nil, fmt.Errorf("open state store %s: %w", spec.LogName(), err)
	}
	if err := b.findImport(ctx, s); err != nil {
		return nil, errors.Join(fmt.Errorf("open state store %s: %w", spec.LogName(), err), s.Close())
	}
	if s.ForActors && !s.FitsActors() {
		b.log.Warn("actorStateStore has no effect: the store does not support transactions with etags", "component", spec.LogName())
	}
	return s, nil
}

// Close implements io.Closer.
func (s *storeComponent) Close() error {
	s.release()
	return s.Driver.Close()
}

// capabilities returns the driver's features, and "ACTOR" if the store can have the
// state of actors.
func (s *storeComponent) capabilities() []string {
	names := make([]string, 0, len(s.Can.Features)+1)
	for _, f := range s.Can.Features {
		names = append(names, string(f))
	}
	if s.FitsActors() {
		names = append(names, "ACTOR")
	}
	return names
}

// storeSet is the store.Set of a block.
type storeSet struct{ block *Block }

func (set storeSet) Names() []string { return set.block.stores.Names() }

func (set storeSet) Acquire(name string) (*store.Store, func(), error) {
	open, err := set.block.open(name)
	if err != nil {
		return nil, nil, err
	}
	return open.Component.Store, open.Release, nil
}
