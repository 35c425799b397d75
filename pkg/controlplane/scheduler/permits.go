package scheduler

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

// reclaimTime is how long a scheduler that has just begun to serve grants no new permits. They are not stored, so
// sidecars need that time to name those that they hold.
const reclaimTime = 2 * time.Second

// Hold is a schedulerapi.HoldFunc.
func (s *Scheduler) Hold(ctx context.Context, p schedulerapi.Permit, granted func() error) error {
	e, err := s.serving(ctx)
	if err != nil {
		return err
	}
	if err := s.authorize(ctx, p.Namespace, p.AppID); err != nil {
		return err
	}
	if p.Key == "" || p.Limit < 0 {
		return status.Error(codes.InvalidArgument, "a permit needs a key, and a limit that is not negative")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-e.stopped:
			cancel()
		case <-ctx.Done():
		}
	}()
	if wait := reclaimTime - e.clock.Since(e.loadedAt); wait > 0 && p.Limit > 0 {
		select {
		case <-e.clock.After(wait):
		case <-ctx.Done():
			return errNotServing
		}
	}
	release, err := e.permits.Acquire(ctx, schedulerapi.Prefix(schedulerapi.Job, p.Namespace, p.AppID)+p.Key, int(p.Limit))
	if err != nil {
		return errNotServing
	}
	defer release()
	if e.isStopped() { // the other holders have only just been cut off
		return errNotServing
	}
	if err := granted(); err != nil {
		return err
	}
	<-ctx.Done()
	return errNotServing
}
