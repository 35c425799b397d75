package testops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// drainAgain is how long a reset waits for running work before it ends what that work has started.
const drainAgain = 10 * time.Millisecond

// Reset removes all state, events, jobs, actors, workflows, faults and records. The clock keeps its time, and
// the components outside the world keep their data.
//
// It waits for the calls that the apps are processing, because they could write into the next test. After the
// time-out, the error wraps testclock.ErrBusy and lists them. The stores and the records are then unchanged.
func (o *Ops) Reset(ctx context.Context, timeout time.Duration) error {
	_, err := o.ResetKeeping(ctx, timeout, nil)
	return err
}

// ResetKeeping is Reset, except that the jobs and reminders with one of the names keep their schedules and their
// progress. It returns the names that it has found. The error wraps ErrInvalid for an empty name.
func (o *Ops) ResetKeeping(ctx context.Context, timeout time.Duration, jobs []string) (kept []string, err error) {
	if slices.Contains(jobs, "") {
		return nil, invalid("the name of a job to keep is empty: give that of a job or a reminder")
	}
	release, err := o.clock.Hold(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	ps, err := o.processes()
	if err == nil {
		if err = o.tell(ctx, ps.service, testapi.KeepJobsPath, jobs); err == nil {
			err = o.reset(ctx, ps, timeout)
		}
		// Also after a failure, or the sidecars would drop events for ever.
		ctx := context.WithoutCancel(ctx)
		err = errors.Join(err, o.tell(ctx, slices.Concat(ps.sidecars, ps.service), testapi.ResumePath, err == nil))
		found, failure := ask[[]string](ctx, o.world, ps.service, testapi.RestoreJobsPath, nil)
		kept, err = found[0], errors.Join(err, failure)
	}
	if err != nil {
		return nil, fmt.Errorf("the reset is not complete: %w", err)
	}
	return kept, nil
}

// JobNames returns the names of the apps' jobs and reminders.
func (o *Ops) JobNames(ctx context.Context) (testapi.JobNames, error) {
	ps, err := o.processes()
	if err != nil {
		return testapi.JobNames{}, err
	}
	names, err := ask[testapi.JobNames](ctx, o.world, ps.service, testapi.ListJobsPath, nil)
	return names[0], err
}

func (o *Ops) reset(ctx context.Context, ps processes, timeout time.Duration) error {
	if err := o.stopWork(ctx, ps, timeout); err != nil {
		return err
	}
	if err := o.tell(ctx, ps.service, testapi.WipePath, nil); err != nil {
		return err
	}
	_, err := o.drain(ctx, ps) // a client that waits for a workflow may have loaded it again
	return err
}

// stopWork drains until nothing runs, and nothing is left that could start.
func (o *Ops) stopWork(ctx context.Context, ps processes, timeout time.Duration) error {
	for start, idle := time.Now(), false; ; {
		found, err := o.drain(ctx, ps)
		switch late := time.Since(start) >= timeout; {
		case err != nil || idle && found == 0:
			return err
		case late && idle:
			return fmt.Errorf("%w after %s: new jobs, timers or actors keep coming", testclock.ErrBusy, timeout)
		case late:
			if err := o.clock.Idle(ctx, start, timeout); err != nil {
				return err
			}
			idle = true
		default:
			err := o.clock.Idle(ctx, time.Now(), drainAgain)
			if idle = err == nil; !idle && !errors.Is(err, testclock.ErrBusy) {
				return err
			}
		}
	}
}

// drain begins with the sidecars. Their workflows add reminders, and they must drop the events that a fault holds back
// before the service removes the faults.
func (o *Ops) drain(ctx context.Context, ps processes) (found int, err error) {
	for _, group := range [][]testapi.Process{ps.sidecars, ps.service} {
		counts, err := ask[int](ctx, o.world, group, testapi.DrainPath, nil)
		if err != nil {
			return 0, err
		}
		for _, n := range counts {
			found += n
		}
	}
	return found, nil
}
