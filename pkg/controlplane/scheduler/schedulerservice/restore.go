package schedulerservice

import (
	"context"
	"errors"
	"time"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/pgstore"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// reportRival tells a restore, through the ConfigMap, that it waits in vain for this scheduler.
func (r *replica) reportRival(ctx context.Context, known map[string]string) {
	rival, found := errors.AsType[*pgstore.RivalError](r.router.current.Load().reason)
	if !found || known[schedulerapi.RivalKey] == rival.Installation {
		return
	}
	_ = r.record(ctx, map[string]string{schedulerapi.RivalKey: rival.Installation}) // The next poll repeats it.
}

// forgetLastUse deletes schedulerapi.LastUsedNote and ResumedNote when the running restore has finished. Another restore from
// the same file would otherwise import its jobs again.
func (r *replica) forgetLastUse(ctx context.Context) error {
	if at, err := r.store.Note(ctx, schedulerapi.LastUsedNote); err != nil || at == "" {
		return err
	}
	for r.gate.closed.Load() {
		if !backoff.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
	return r.store.DeleteNotes(ctx, schedulerapi.LastUsedNote)
}
