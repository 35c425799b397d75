package state

import (
	"context"
	"errors"
	"sync/atomic"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// actorCalls reports the failures of the reads and transactions of actors and workflows.
type actorCalls struct {
	onTrouble atomic.Pointer[func()]
}

// note records the result of a call.
func (c *actorCalls) note(err error) {
	if _, conflict := errors.AsType[*contrib.ETagError](err); conflict || err == nil {
		return
	}
	if f := c.onTrouble.Load(); f != nil {
		(*f)()
	}
}

// OnActorStoreTrouble makes the block call f when a read or a transaction of an actor fails, except by a conflict. f
// must not block.
func (b *Block) OnActorStoreTrouble(f func()) { b.actorCalls.onTrouble.Store(&f) }

// ReachActorStore reads one small key from the store of actors. It returns nil if the store responds to that read
// or, meanwhile, to any other call, because a store that is only busy must not count as unreachable. It also
// returns nil if no store is declared. It returns as soon as ctx ends.
func (b *Block) ReachActorStore(ctx context.Context) error {
	open, err := b.openForActors()
	if errors.Is(err, ErrNoActorStore) || errors.Is(err, ErrImporting) {
		return nil
	}
	if err != nil {
		return err
	}
	defer open.Release()
	before := open.Component.Target.Responses()
	_, err = open.Component.Probe(ctx, identityKey)
	if errclass.Of(err).BlamesCaller() {
		before++ // the probe's own rejection counts among the responses
	}
	if open.Component.Target.Responses() <= before {
		return err
	}
	return nil
}
