package storemove

import (
	"context"
	"errors"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// This file lists and deletes the entries that the target of an import has.

// targetOwner writes nothing to the actor store, and also works without one.
func (t *Transfer) targetOwner(ctx context.Context) (stateapi.Owner, error) {
	storeID, err := t.app.storeID(ctx, false)
	if err != nil && !errors.Is(err, state.ErrNoActorStore) {
		return stateapi.Owner{}, err
	}
	return t.app.owner(storeID)
}

func (t *Transfer) readTarget(ctx context.Context, q stateapi.EntriesQuery) (page stateapi.EntriesPage, err error) {
	call := stateapi.ListCall{EntriesQuery: q}
	if call.Owner, err = t.targetOwner(ctx); err != nil || t.app.Scheduler == nil {
		return page, err
	}
	return schedulerapi.Call[stateapi.EntriesPage](ctx, t.app.Scheduler.Retrying(), schedulerapi.EntriesList, call)
}

func (t *Transfer) deleteEntries(ctx context.Context, batch stateapi.EntriesBatch) (none struct{}, err error) {
	var call stateapi.DeleteCall
	if call.Owner, err = t.targetOwner(ctx); err != nil || t.app.Scheduler == nil {
		return none, err
	}
	for i := range batch.Entries {
		call.Keys = append(call.Keys, batch.Entries[i].Key)
	}
	return schedulerapi.Call[struct{}](ctx, t.app.Scheduler.Retrying(), schedulerapi.EntriesDelete, call)
}
