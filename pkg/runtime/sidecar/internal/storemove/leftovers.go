package storemove

import (
	"context"
	"errors"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
)

// This file lists and deletes the entries that the target of an import has.

// targetOwner writes nothing to the actor store, and also works without one.
func (t *Transfer) targetOwner(ctx context.Context) (statetransfer.Owner, error) {
	storeID, err := t.app.storeID(ctx, false)
	if err != nil && !errors.Is(err, state.ErrNoActorStore) {
		return statetransfer.Owner{}, err
	}
	return t.app.owner(storeID)
}

func (t *Transfer) readTarget(ctx context.Context, q statetransfer.EntriesQuery) (page statetransfer.EntriesPage, err error) {
	call := statetransfer.ListCall{EntriesQuery: q}
	if call.Owner, err = t.targetOwner(ctx); err != nil || t.app.Scheduler == nil {
		return page, err
	}
	return schedulerext.Call[statetransfer.EntriesPage](ctx, t.app.Scheduler.Retrying(), schedulerext.EntriesList, call)
}

func (t *Transfer) deleteEntries(ctx context.Context, batch statetransfer.EntriesBatch) (none struct{}, err error) {
	var call statetransfer.DeleteCall
	if call.Owner, err = t.targetOwner(ctx); err != nil || t.app.Scheduler == nil {
		return none, err
	}
	for i := range batch.Entries {
		call.Keys = append(call.Keys, batch.Entries[i].Key)
	}
	return schedulerext.Call[struct{}](ctx, t.app.Scheduler.Retrying(), schedulerext.EntriesDelete, call)
}
