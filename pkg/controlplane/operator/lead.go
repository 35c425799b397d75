package operator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
)

// leaseName is the name of the Lease that the leader holds.
const leaseName = "operator.dapr.io"

// leaseTimes are how long a lease is valid, after which time a leader that cannot
// renew it stops, and how often replicas try to get or renew it.
type leaseTimes struct{ duration, deadline, retry time.Duration }

var operatorLease = leaseTimes{duration: 15 * time.Second, deadline: 10 * time.Second, retry: 2 * time.Second}

// errLeaseLost ends the process: another replica now does the same work.
var errLeaseLost = errors.New("the lease " + leaseName + " was lost to another replica")

// lead runs work in one replica at a time.
func lead(ctx context.Context, c *cluster, o options, p *service.Process, work func(context.Context) error) error {
	if o.noLeaderElection {
		return work(ctx)
	}
	host, err := os.Hostname() // the pod's name
	if err != nil {
		return fmt.Errorf("leader election: %w", err)
	}
	l := &lease{leases: c.leases, namespace: o.namespace, self: host, times: operatorLease, log: p.Log}
	return l.hold(ctx, work)
}

// lease is a leader election with a Lease object, as the controllers of Kubernetes
// do it. The elector of client-go would link every Kubernetes kind.
type lease struct {
	leases    kubeapi.Objects[coordinationv1.Lease]
	namespace string
	self      string
	times     leaseTimes
	log       *slog.Logger

	// The last version that this replica saw, and when. Only the local clock counts,
	// because the clocks of replicas differ.
	seen   string
	seenAt time.Time
}

// hold waits for the lease, runs work while it holds it, and releases it when work
// has ended. It returns when the context ends, or with errLeaseLost.
func (l *lease) hold(ctx context.Context, work func(context.Context) error) error {
	renewed, ours := l.acquire(ctx)
	if !ours {
		return nil
	}
	l.log.Info("this replica is the leader")
	working, end := context.WithCancelCause(ctx)
	defer end(nil)
	done := make(chan error, 1)
	go func() { done <- work(working) }()
	for {
		select {
		case err := <-done:
			l.release(context.WithoutCancel(ctx))
			return err
		case <-time.After(l.times.retry):
		}
		if ctx.Err() != nil {
			continue // wait for the end of work
		}
		began, deadline := time.Now(), renewed.Add(l.times.deadline)
		ours, err := l.tryUntil(ctx, deadline)
		switch {
		case ours:
			renewed = began
		case err == nil, !time.Now().Before(deadline):
			end(errLeaseLost)
			return errors.Join(errLeaseLost, err, <-done)
		case ctx.Err() == nil:
			l.log.Warn("renewing the lease "+leaseName+" failed; retrying", "error", err)
		}
	}
}

// acquire waits for the lease and returns when this replica got it. ours is false if
// the context ended first.
func (l *lease) acquire(ctx context.Context) (since time.Time, ours bool) {
	for logged := ""; ; {
		since = time.Now()
		ours, err := l.tryUntil(ctx, since.Add(l.times.deadline))
		if ours {
			return since, true
		}
		if err != nil && ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			l.log.Warn("acquiring the lease "+leaseName+" failed; retrying", "error", err)
		}
		if !backoff.Sleep(ctx, l.times.retry) {
			return since, false
		}
	}
}

func (l *lease) tryUntil(ctx context.Context, deadline time.Time) (bool, error) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return l.try(ctx)
}

// try takes or renews the lease. It returns false without an error if another replica
// holds the lease.
func (l *lease) try(ctx context.Context) (ours bool, err error) {
	now := metav1.NowMicro()
	seconds := int32(l.times.duration / time.Second)
	mine := coordinationv1.LeaseSpec{
		HolderIdentity: &l.self, LeaseDurationSeconds: &seconds, AcquireTime: &now, RenewTime: &now, LeaseTransitions: new(int32),
	}
	have, err := l.leases.Get(ctx, l.namespace, leaseName)
	if apierrors.IsNotFound(err) {
		_, err = l.leases.Create(ctx, l.namespace, &coordinationv1.Lease{
			ObjectMeta: metav1.ObjectMeta{Name: leaseName, Namespace: l.namespace}, Spec: mine,
		})
		return l.outcome(err)
	}
	if err != nil {
		return false, err
	}
	if l.seen != have.ResourceVersion {
		l.seen, l.seenAt = have.ResourceVersion, time.Now()
	}
	holder := value(have.Spec.HolderIdentity)
	switch {
	case holder == l.self:
		mine.AcquireTime, mine.LeaseTransitions = have.Spec.AcquireTime, have.Spec.LeaseTransitions
	case holder != "" && time.Since(l.seenAt) < time.Duration(value(have.Spec.LeaseDurationSeconds))*time.Second:
		return false, nil
	default:
		*mine.LeaseTransitions = value(have.Spec.LeaseTransitions) + 1
	}
	have.Spec = mine
	_, err = l.leases.Update(ctx, l.namespace, leaseName, have)
	return l.outcome(err)
}

// outcome translates the error of a write. A conflict is not an error: another replica
// was faster.
func (l *lease) outcome(err error) (bool, error) {
	if apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) {
		return false, nil
	}
	return err == nil, err
}

// release lets another replica lead at once. Without it the others wait until the
// lease expires.
func (l *lease) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, l.times.deadline)
	defer cancel()
	have, err := l.leases.Get(ctx, l.namespace, leaseName)
	if err == nil && value(have.Spec.HolderIdentity) == l.self {
		second, now := int32(1), metav1.NowMicro()
		have.Spec.HolderIdentity, have.Spec.LeaseDurationSeconds, have.Spec.RenewTime = new(string), &second, &now
		_, err = l.leases.Update(ctx, l.namespace, leaseName, have)
	}
	if err != nil && !apierrors.IsConflict(err) {
		l.log.Warn("releasing the lease "+leaseName+" failed", "error", err)
	}
}

func value[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}
