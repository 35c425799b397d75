package schedulerservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// These variables have the values of schedulerapi.RecoveryConfigMap at the start of the container.
const (
	recordedStoreVariable   = "DAPR_SCHEDULER_RECORDED_STORE"
	recordedCreatedVariable = "DAPR_SCHEDULER_RECORDED_CREATED"
)

// kind returns the store from which this scheduler serves.
func (o *options) kind() schedulerapi.StoreKind {
	if o.postgresql.source == nil {
		return schedulerapi.StoreEtcd
	}
	return cmp.Or(o.moveTo, schedulerapi.StorePostgreSQL)
}

func (o *options) validateMove() error {
	switch {
	case o.moveTo == "":
		return nil
	case o.moveTo != schedulerapi.StoreEtcd && o.moveTo != schedulerapi.StorePostgreSQL:
		return service.Usagef("--move-jobs-to %q: use etcd or postgresql", o.moveTo)
	case o.postgresql.source == nil:
		return service.Usagef("--move-jobs-to needs both stores: set --%s", connectionFileFlag)
	}
	return nil
}

// checkRecordedStore keeps a scheduler from starting on an empty or outdated store, while the other one has the jobs.
func (o *options) checkRecordedStore(env service.LookupEnv) error {
	recorded := schedulerapi.RecordedStore(env.Get(recordedStoreVariable), env.Get(recordedCreatedVariable))
	if o.moveTo != "" || recorded == "" || recorded == o.kind() {
		return nil
	}
	return fmt.Errorf("this scheduler is set up for %s, but the ConfigMap %s says that its jobs are in %s; %s", o.kind(), schedulerapi.RecoveryConfigMap, recorded, o.moveAdvice())
}

func (o *options) moveAdvice() string {
	how := "--move-jobs-to="
	if o.kubernetes() {
		how = `"dapr upgrade -k" or the chart value dapr_scheduler.moveJobsTo=`
	}
	return fmt.Sprintf("use %s, or move the jobs with %s%s", o.kind().Other(), how, string(o.kind()))
}

// An election calls lead for each term of this replica in one store, until ctx ends.
type election func(ctx context.Context, lead func(context.Context) error) error

// untilDone leaves the election after the first term that reports done, and returns that term's error. It returns
// the error of ctx if that ends first.
func (e election) untilDone(ctx context.Context, term func(context.Context) (done bool, err error)) error {
	standing, leave := context.WithCancel(ctx)
	defer leave()
	var result error
	err := e(standing, func(ctx context.Context) error {
		done, err := term(ctx)
		if !done {
			return err
		}
		result = err
		leave()
		return nil
	})
	return cmp.Or(err, result, ctx.Err())
}

// move takes part in the source's election until this replica leads there, and moves the jobs unless another replica
// has done that. Then it serves from the target.
//
// In a rolling update, the old replicas serve until one with the flag is elected. That one does not serve from the source,
// so no job changes during the copy.
func (r *replica) move(ctx context.Context, source MoveStore, inSource, inTarget election) error {
	to := r.options.moveTo
	var mark MoveMark
	send := func(ctx context.Context) (_ bool, err error) {
		r.Log.Info(fmt.Sprintf("Moving the jobs from %s to %s", to.Other(), to))
		var jobs int
		if mark, jobs, err = SendJobs(ctx, source, r.store); err == nil {
			r.Log.Info(fmt.Sprintf("Moved %s to %s", quantity.Count(jobs, "job"), to))
		}
		return true, err // after an error, only a new term in the source shows whether the move is committed
	}
	err := inSource.untilDone(ctx, func(ctx context.Context) (_ bool, err error) {
		r.router.wait(fmt.Errorf("this scheduler is moving the jobs to %s", to))
		if mark, err = ReadMoveMark(ctx, source); err == nil && mark.InUse() {
			err = inTarget.untilDone(ctx, send)
		}
		return err == nil || errors.Is(err, ErrOccupied), err
	})
	switch {
	case errors.Is(err, ErrOccupied):
		return fmt.Errorf("nothing was moved to %s, because %w; use an empty one, or start with only the store whose jobs you want", to, err)
	case ctx.Err() != nil:
		return nil //nolint:nilerr // the process is stopping
	case err != nil:
		return err
	}
	return r.serve(ctx, inTarget, mark)
}

// serve takes part in the store's election until ctx ends, and fails if the store does not have the current jobs.
// source is the mark of the store from which they were moved, or the zero value.
func (r *replica) serve(ctx context.Context, in election, source MoveMark) error {
	kind := r.options.kind()
	err := in.untilDone(ctx, func(ctx context.Context) (bool, error) {
		switch err := AdmitMove(ctx, r.store, source); {
		case errors.Is(err, ErrElsewhere):
			r.recordOtherStore(ctx)
			return true, fmt.Errorf("this scheduler cannot use %s: %w; %s", kind, err, r.options.moveAdvice())
		case errors.Is(err, ErrWrongTarget):
			return true, fmt.Errorf("this scheduler cannot use %s: %w; give it the one that has received them", kind, err)
		case err != nil:
			return false, err
		}
		return false, r.lead(ctx)
	})
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the process is stopping
	}
	return err
}

// recordOtherStore corrects the ConfigMap after a move that ended before a leader could record it.
func (r *replica) recordOtherStore(ctx context.Context) {
	if r.cluster == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := r.record(ctx, map[string]string{schedulerapi.StoreKindKey: string(r.options.kind().Other())}); err != nil {
		r.Log.Warn("The ConfigMap "+schedulerapi.RecoveryConfigMap+" may name the wrong store", "error", err)
	}
}
