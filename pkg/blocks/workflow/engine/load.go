package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// maxReplicaLag is how long a row of an unfinished instance must be missing to count as lost. Until then, the read may
// have reached a replica of the store that lags behind.
const maxReplicaLag = 5 * time.Second

// Load reads an instance from the store. It needs no owner. With a *record.DamagedError, it returns what is left.
func (e *Engine) Load(ctx context.Context, id string) (*record.Instance, error) {
	rec, err := e.readVerified(ctx, id)
	if errors.Is(err, record.ErrNotFound) {
		return nil, errNotFound(id)
	}
	return rec, err
}

// read loads a record from the store. It returns what record.Store.Load returns, but first
// waits up to maxReplicaLag for missing rows. A record that cannot be decrypted counts as a failure of the store, so all
// work on it is retried until its key is back.
func (e *Engine) read(ctx context.Context, id string) (*record.Instance, error) {
	return e.readReserving(ctx, id, nil)
}

// readReserving is read with the reserve of record.Store.LoadReserving.
func (e *Engine) readReserving(ctx context.Context, id string, reserve func(int64) error) (*record.Instance, error) {
	if !e.canExist(id) {
		return record.Blank(id), record.ErrNotFound
	}
	deadline := time.Now().Add(maxReplicaLag)
	retryDelays := backoff.Doubling{First: minRetryDelay, Longest: time.Second}
	for {
		rec, err := e.opts.Records.LoadReserving(ctx, id, reserve)
		damage, damaged := errors.AsType[*record.DamagedError](err)
		if damage.Undecryptable() {
			return nil, fmt.Errorf("workflow instance %s cannot be read: %w", id, damage.Cause)
		}
		mayLag := damaged && mayBeReplicaLag(damage, rec.Summary())
		if !mayLag || time.Now().After(deadline) {
			return rec, err
		}
		if err := retryDelays.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// mayBeReplicaLag reports whether damage, which may be nil, is a missing row that another read might find, or a row
// whose key may not have reached this sidecar yet.
func mayBeReplicaLag(damage *record.DamagedError, s record.Summary) bool {
	return damage.Undecryptable() || damage != nil && damage.Cause == nil && !hasEnded(s.Status)
}

// canExist reports whether an id is valid as that of an actor.
func (e *Engine) canExist(id string) bool {
	return host.CheckActor(host.Actor{Type: e.workflowType, ID: id}) == nil
}

func historyLost(damage error) *protos.TaskFailureDetails {
	return &protos.TaskFailureDetails{ErrorType: raised.FailureHistoryLost, ErrorMessage: damage.Error(), IsNonRetriable: true}
}

// load reads the record, and repairs it after a failed write, a change of its owner or a migration from Dapr.
func (in *instance) load() error {
	if err := in.awaitIntake(); err != nil {
		return err
	}
	rec, damage := in.engine.readReserving(in.ctx, in.id, in.awaitMemory)
	if rec == nil {
		return damage
	}
	if rec.Unread() > 0 {
		// Another sidecar still writes. Without the results in the unread events, this one would send their activities again.
		return record.ErrConflict
	}
	d := in.data
	changed := d.revision != rec.Revision()
	attempts, err := failures.Decode(rec.Attempts)
	if err != nil {
		in.engine.opts.Log.Warn("the stored attempts of a workflow instance cannot be read, so its activities begin again with their first attempts",
			"instance", in.id, "error", err)
	}
	d.load(rec, attempts.WithAbandoned(rec.History), in.engine.Verify(rec, damage))
	in.guard.Distrust()
	in.outbox.restore(changed)
	in.mustReload = false
	if !rec.Exists() {
		return nil
	}
	return in.repair(damage, changed)
}

// repair fails an unfinished instance whose loaded record is unusable, and otherwise sends the work that may not have
// been sent. damage is the error that came with the record, or nil. changed says that the record is not the one that
// this sidecar has last seen, because of a write that seemed to fail, another writer, or a restore.
func (in *instance) repair(damage error, changed bool) error {
	d := in.data
	unfinished := d.index.Ended == nil
	if unfinished && errors.Is(d.verifyErr, signing.ErrTampered) {
		failure := signing.Failure(d.verifyErr)
		d.load(d.rec, d.attempts, nil)
		return in.turns.fail(failure)
	}
	if d.verifyErr != nil {
		return nil //nolint:nilerr // the record stays as it is, and advance refuses the requests
	}
	if unfinished {
		if damage == nil && d.start == nil {
			damage = fmt.Errorf("the record of workflow instance %s is damaged: it has no event ExecutionStarted; purge the instance", in.id)
		}
		if damage != nil {
			return in.turns.fail(historyLost(damage))
		}
		if d.rec.Summary().FromDapr {
			return in.reconcileFully()
		}
	}
	if in.isOrphan() || d.hasLostPauses() {
		return in.takeOver()
	}
	if changed && d.working() {
		return in.redispatch()
	}
	if in.outbox.awaitsCheckpoint() && d.working() {
		in.outbox.resendUnconfirmed()
	}
	return nil
}
