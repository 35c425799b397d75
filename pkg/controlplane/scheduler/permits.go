package scheduler

import (
	"context"
	"crypto/sha256"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// reclaimTime is how long a scheduler that has just begun to serve grants no new permits. They are not stored, so
// sidecars need that time to reclaim the permits that they hold.
const reclaimTime = 2 * time.Second

const (
	// maxStarts limits the starts that count for the rates of one app, and maxStartTime how long one does.
	maxStarts    = 1_000_000
	maxStartTime = 24 * time.Hour
	// maxPermitKey is the length in bytes above which the scheduler keeps only the hash of a key.
	maxPermitKey = 256
)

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
	if len(p.Key) > maxPermitKey {
		hash := sha256.Sum256([]byte(p.Key))
		p.Key = string(hash[:])
	}
	app := schedulerapi.Prefix(schedulerapi.Job, p.Namespace, p.AppID)
	if p.Lasts < 0 {
		e.refundStart(app, p)
		return granted()
	}
	if p.Lasts > 0 {
		if err := e.countStart(app, p); err != nil {
			return err
		}
		return granted()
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
		e.permitsResume.Store(time.Now().Add(wait).UnixNano())
		select {
		case <-e.clock.After(wait):
		case <-ctx.Done():
			return errNotServing
		}
	}
	release, err := e.takePermit(ctx, app+p.Key, int(p.Limit), p.Try)
	if err != nil {
		return err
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

func (e *engine) takePermit(ctx context.Context, key string, limit int, try bool) (release func(), err error) {
	if !try {
		if release, err = e.permits.Acquire(ctx, key, limit); err != nil {
			return nil, errNotServing
		}
		return release, nil
	}
	release, until := e.permits.Try(key, limit)
	if release == nil {
		return nil, schedulerapi.Taken(max(until.Sub(e.clock.Now()), 0))
	}
	return release, nil
}

// countStart counts a start under its key, and under the prefix of its app, which is the key of no permit.
func (e *engine) countStart(app string, p schedulerapi.Permit) error {
	release, _ := e.permits.Try(app, maxStarts)
	if release == nil {
		return status.Errorf(codes.ResourceExhausted, "the rates of the app %q count %d starts already: give them shorter periods", p.AppID, maxStarts)
	}
	defer release()
	for _, key := range []string{app, app + p.Key} {
		e.permits.Keep(key, min(p.Lasts, maxStartTime))
	}
	return nil
}

// ForgetStarts resets all rate limits, for the reset of a test.
func (s *Scheduler) ForgetStarts(ctx context.Context) error {
	e, err := s.serving(ctx)
	if err == nil {
		e.permits.Forget()
	}
	return err
}
