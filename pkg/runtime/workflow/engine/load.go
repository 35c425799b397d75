package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/signing"
)

// maxReplicaLag is how long a row of an unfinished instance must be missing to count as lost. A replica of the store may lag.
const maxReplicaLag = 5 * time.Second

// Load reads an instance from the store. It needs no owner. With a *record.DamagedError, it returns what is left.
func (e *Engine) Load(ctx context.Context, id string) (*record.Instance, error) {
	rec, err := e.readVerified(ctx, id)
	if errors.Is(err, record.ErrNotFound) {
		return nil, errNotFound(id)
	}
	return rec, err
}

// read is the one way from the store. Its results are those of record.Store.Load.
func (e *Engine) read(ctx context.Context, id string) (*record.Instance, error) {
	if !e.canExist(id) {
		return record.Blank(id), record.ErrNotFound
	}
	deadline := time.Now().Add(maxReplicaLag)
	for retryDelays := (backoff.Doubling{First: minRetryDelay, Longest: time.Second}); ; {
		rec, err := e.opts.Records.Load(ctx, id)
		if damage, ok := errors.AsType[*record.DamagedError](err); !ok || !mayBeReplicaLag(damage, rec.Summary()) || time.Now().After(deadline) {
			return rec, err
		}
		if err := retryDelays.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// mayBeReplicaLag reports whether damage, which may be nil, is worth another read.
func mayBeReplicaLag(damage *record.DamagedError, s record.Summary) bool {
	return damage != nil && damage.Cause == nil && !hasEnded(s.Status)
}

func (e *Engine) canExist(id string) bool {
	return host.CheckActor(host.Actor{Type: e.workflowType, ID: id}) == nil
}

func historyLost(damage error) *protos.TaskFailureDetails {
	return &protos.TaskFailureDetails{ErrorType: FailureHistoryLost, ErrorMessage: damage.Error(), IsNonRetriable: true}
}

// load reads the record, and repairs it after a failed write or a migration from Dapr.
func (in *instance) load() error {
	rec, err := in.engine.read(in.ctx, in.id)
	if rec == nil {
		return err
	}
	d := in.data
	d.load(rec, in.engine.Verify(rec, err))
	in.outbox.caughtUp = false
	in.recovery.noteLoad()
	w := in.committer.takeUnconfirmed()
	if w != nil && w.execution != "" && w.execution == executionOf(d.start) {
		in.backlog = slices.DeleteFunc(in.backlog, func(r *request) bool {
			taken := slices.Contains(w.taken, r)
			if taken {
				r.answered <- nil
			}
			return taken
		})
	}
	switch ended := d.index.Ended; {
	case !rec.Exists():
	case ended == nil && errors.Is(d.verifyErr, signing.ErrTampered):
		failure := signing.Failure(d.verifyErr)
		d.verifyErr = nil
		return in.turns.fail(failure)
	case d.verifyErr != nil:
	case ended == nil && (err != nil || d.start == nil):
		if err == nil {
			err = fmt.Errorf("the record of workflow instance %s is damaged: it has no event ExecutionStarted; purge the instance", in.id)
		}
		return in.turns.fail(historyLost(err))
	case ended == nil && rec.Summary().FromDapr:
		return in.takeOver(true)
	case w != nil && (w.ended == nil || !proto.Equal(w.ended, ended)):
		return in.resend()
	}
	return nil //nolint:nilerr // an instance that has ended, or is refused, stays as it is
}

// checkCurrent returns an error if a former owner has committed a turn since a record was loaded.
func (e *Engine) checkCurrent(ctx context.Context, rec *record.Instance) error {
	stored, err := e.opts.Records.Get(ctx, rec.ID)
	switch {
	case errors.Is(err, record.ErrNotFound):
		return nil
	case err == nil && !stored.Updated.Equal(rec.Summary().Updated):
		return record.ErrConflict
	}
	return err
}
