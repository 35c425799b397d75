package actor

import (
	"context"
	"errors"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// GetState reads a value of an actor that lives on this sidecar, active or not. If the key has no value, the item's
// Data is empty.
func (b *Block) GetState(ctx context.Context, actor Ref, key string) (state.Item, error) {
	if err := b.checkState(ctx, actor); err != nil {
		return state.Item{}, err
	}
	if !b.host.Active(actor) {
		switch local, err := b.livesHere(ctx, actor); {
		case err != nil:
			return state.Item{}, errState(codeStateGet, "error getting actor state", err)
		case !local:
			return state.Item{}, errInstanceMissing(": " + actor.String() + " lives on another sidecar; call one of its methods, or use `dapr actor state`")
		}
	}
	item, err := b.host.GetState(ctx, actor, key)
	return item, errState(codeStateGet, "error getting actor state", err)
}

// SaveState executes all operations on the state of an actor, or none. The actor must be active on this sidecar.
func (b *Block) SaveState(ctx context.Context, actor Ref, operations []state.Operation) error {
	if err := b.checkState(ctx, actor); err != nil {
		return err
	}
	return errState(codeStateSave, "error saving actor transaction state", b.host.TransactState(ctx, actor, operations))
}

// checkState returns an error if this app cannot have the state of an actor.
func (b *Block) checkState(ctx context.Context, actor Ref) error {
	if err := b.check(actor); err != nil {
		return err
	}
	if b.findDeclared(ctx, actor.Type) {
		return b.checkStore(actor.Type)
	}
	if _, err := b.o.Store.ActorStore(); errors.Is(err, state.ErrNoActorStore) {
		return errNoStore(err)
	}
	return errInstanceMissing(b.notHosted(actor.Type))
}

// livesHere reports whether placement gives an actor to this sidecar.
func (b *Block) livesHere(ctx context.Context, actor Ref) (bool, error) {
	at, err := b.placement.Lookup(ctx, actor.Type, actor.ID)
	return at.Local, err
}
