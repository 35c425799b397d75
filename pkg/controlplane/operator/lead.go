package operator

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// leaseName is the name of the Lease that the leader holds.
const leaseName = "operator.dapr.io"

// leaseTimes are how long a lease is valid, after which time a leader that cannot
// renew it stops, and how often replicas try to get or renew it.
type leaseTimes struct{ duration, deadline, retry time.Duration }

var operatorLease = leaseTimes{duration: 15 * time.Second, deadline: 10 * time.Second, retry: 2 * time.Second}

// Values of the label reason, which says why a leader has lost the lease.
const (
	lostUnrenewed = "not_renewed"
	lostTaken     = "taken"
)

// lead runs work in one replica at a time, until the context ends. work must return when its own context ends, and
// runs again each time that this replica becomes the leader.
func lead(ctx context.Context, c *cluster, o options, p *service.Process, work func(context.Context)) error {
	leader := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "dapr_operator_leader", Help: "1 on the replica that maintains Services and replaces pods, else 0.",
	})
	p.Metrics.MustRegister(leader)
	term := func(ctx context.Context) {
		leader.Set(1)
		defer leader.Set(0)
		work(ctx)
	}
	if o.noLeaderElection {
		term(ctx)
		return nil
	}
	host, err := os.Hostname() // the pod's name
	if err != nil {
		return fmt.Errorf("leader election: %w", err)
	}
	newLease(c, o, p, host).campaign(ctx, term)
	return nil
}

// lease is a leader election with a Lease object, as the controllers of Kubernetes
// do it. The elector of client-go would link every Kubernetes kind.
type lease struct {
	leases    kubeapi.Objects[coordinationv1.Lease]
	namespace string
	self      string
	times     leaseTimes
	log       *slog.Logger
	losses    *prometheus.CounterVec // by reason

	// The last version that this replica saw, and when. Only the local clock counts,
	// because the clocks of replicas differ.
	seen   string
	seenAt time.Time
	// written is the result of the last write, or nil if it has failed. It saves a renewal the read, which matters
	// when the API server is slow.
	written *coordinationv1.Lease
	// renewed is when the last successful write was sent.
	renewed time.Time
}

func newLease(c *cluster, o options, p *service.Process, self string) *lease {
	losses := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "dapr_operator_lease_lost_total", Help: "Times that this replica has lost the lease while it was the leader.",
	}, []string{"reason"})
	// Without these series at 0, increase() would miss the first loss.
	losses.WithLabelValues(lostUnrenewed)
	losses.WithLabelValues(lostTaken)
	p.Metrics.MustRegister(losses)
	return &lease{leases: c.leases, namespace: o.namespace, self: self, times: o.lease, log: p.Log, losses: losses}
}

// campaign runs work whenever this replica holds the lease. When the context ends, it waits for work and releases
// the lease.
func (l *lease) campaign(ctx context.Context, work func(context.Context)) {
	for l.acquire(ctx) {
		l.log.Info("this replica is the leader")
		term, end := context.WithCancel(ctx)
		var working sync.WaitGroup
		working.Go(func() { work(term) })
		l.keep(ctx)
		end()
		working.Wait()
		if ctx.Err() != nil {
			l.release(context.WithoutCancel(ctx))
			return
		}
	}
}

// acquire waits for the lease. It returns false if the context ends first.
func (l *lease) acquire(ctx context.Context) bool {
	l.written = nil // another replica may have held the lease since
	for logged := ""; ; {
		holder, err := l.try(ctx, time.Now().Add(l.times.deadline))
		if holder == l.self {
			return true
		}
		outrun := apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err)
		if err != nil && !outrun && ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			l.log.Warn("acquiring the lease "+leaseName+" failed; retrying", "error", err)
		}
		if !backoff.Sleep(ctx, l.times.retry) {
			return false
		}
	}
}

// keep renews the lease until the context ends or the lease is lost.
func (l *lease) keep(ctx context.Context) {
	const effect = "this replica keeps serving sidecars, but maintains no Services and replaces no pods until it is the leader again"
	failure := context.DeadlineExceeded
	for tried := l.renewed; backoff.Sleep(ctx, time.Until(tried.Add(l.times.retry))); {
		tried = time.Now()
		deadline := l.renewed.Add(l.times.deadline)
		if !tried.Before(deadline) {
			l.losses.WithLabelValues(lostUnrenewed).Inc()
			l.log.Warn(fmt.Sprintf("the lease %s could not be renewed for %s: %s", leaseName, l.times.deadline, effect), "error", failure)
			return
		}
		holder, err := l.try(ctx, deadline)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			failure = err
			l.log.Warn("renewing the lease "+leaseName+" failed; retrying", "error", err)
		case holder == l.self:
			failure = context.DeadlineExceeded
		default:
			l.losses.WithLabelValues(lostTaken).Inc()
			l.log.Warn(fmt.Sprintf("the replica %s has taken the lease %s: %s", holder, leaseName, effect))
			return
		}
	}
}

// try takes or renews the lease, and returns who holds it. After an error, that is unknown: even a conflict may come
// from an earlier write of this replica that has arrived late.
func (l *lease) try(ctx context.Context, deadline time.Time) (holder string, err error) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	have := l.written
	if have == nil {
		have, err = l.leases.Get(ctx, l.namespace, leaseName)
	}
	now := metav1.NowMicro()
	seconds := int32(l.times.duration / time.Second)
	mine := coordinationv1.LeaseSpec{
		HolderIdentity: &l.self, LeaseDurationSeconds: &seconds, AcquireTime: &now, RenewTime: &now, LeaseTransitions: new(int32),
	}
	switch {
	case apierrors.IsNotFound(err):
		l.written, err = l.leases.Create(ctx, l.namespace, &coordinationv1.Lease{
			ObjectMeta: metav1.ObjectMeta{Name: leaseName, Namespace: l.namespace}, Spec: mine,
		})
	case err != nil:
		return "", err
	case l.heldByOther(have):
		return value(have.Spec.HolderIdentity), nil
	default:
		if value(have.Spec.HolderIdentity) == l.self {
			mine.AcquireTime, mine.LeaseTransitions = have.Spec.AcquireTime, have.Spec.LeaseTransitions
		} else {
			*mine.LeaseTransitions = value(have.Spec.LeaseTransitions) + 1
		}
		have.Spec = mine
		l.written, err = l.leases.Update(ctx, l.namespace, leaseName, have)
	}
	if err != nil {
		return "", err
	}
	l.renewed = now.Time
	return l.self, nil
}

// heldByOther reports whether another replica holds the lease, and has renewed it within its duration.
func (l *lease) heldByOther(have *coordinationv1.Lease) bool {
	if l.seen != have.ResourceVersion {
		l.seen, l.seenAt = have.ResourceVersion, time.Now()
	}
	holder := value(have.Spec.HolderIdentity)
	duration := time.Duration(value(have.Spec.LeaseDurationSeconds)) * time.Second
	return holder != "" && holder != l.self && time.Since(l.seenAt) < duration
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
