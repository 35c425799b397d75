package operator

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func newLease(c *testCluster, self string, duration time.Duration) *lease {
	return &lease{
		leases: c.leases, namespace: "dapr-system", self: self, log: telemetry.Discard(),
		times: leaseTimes{duration: duration, deadline: duration * 2 / 3, retry: 10 * time.Millisecond},
	}
}

const leasePath = "/apis/coordination.k8s.io/v1/namespaces/dapr-system/leases/" + leaseName

func TestOneReplicaLeadsAtATime(t *testing.T) {
	c := startCluster(t)
	var leading, terms atomic.Int32
	const replicas = 4
	var all sync.WaitGroup
	for i := range replicas {
		all.Go(func() {
			// Each replica releases the lease when its work is done, so all get their turn
			// long before the lease expires.
			err := newLease(c, string(rune('a'+i)), time.Hour).hold(t.Context(), func(context.Context) error {
				if n := leading.Add(1); n != 1 {
					t.Errorf("%d replicas lead", n)
				}
				time.Sleep(30 * time.Millisecond)
				leading.Add(-1)
				terms.Add(1)
				return nil
			})
			if err != nil {
				t.Errorf("replica %d: %v", i, err)
			}
		})
	}
	all.Wait()
	require.EqualValues(t, replicas, terms.Load())
	l, err := c.leases.Get(t.Context(), "dapr-system", leaseName)
	require.NoError(t, err)
	require.EqualValues(t, replicas-1, value(l.Spec.LeaseTransitions))
	require.Empty(t, value(l.Spec.HolderIdentity))
}

func TestLostLeaderIsReplaced(t *testing.T) {
	c := startCluster(t)
	gone := newLease(c, "gone", time.Second)
	ours, err := gone.try(t.Context())
	require.NoError(t, err)
	require.True(t, ours)
	start := time.Now()
	require.NoError(t, newLease(c, "next", time.Hour).hold(t.Context(), func(context.Context) error { return nil }))
	require.GreaterOrEqual(t, time.Since(start), time.Second, "the first may still be at work")
}

func TestLeaderStopsWhenItCannotRenew(t *testing.T) {
	api := kubeapitest.Start(t)
	synctest.Test(t, func(t *testing.T) {
		c, err := connect(api.ConfigWithoutNetwork(), "")
		require.NoError(t, err)
		l := &lease{leases: c.leases, namespace: "dapr-system", self: "a", log: telemetry.Discard(), times: operatorLease}
		start := time.Now()
		err = l.hold(t.Context(), func(ctx context.Context) error {
			api.Answer(http.MethodGet, leasePath, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
			<-ctx.Done()
			return context.Cause(ctx)
		})
		require.ErrorIs(t, err, errLeaseLost)
		require.Less(t, time.Since(start), operatorLease.duration, "another may lead from then on")
	})
}

func TestLostLeaseEndsWork(t *testing.T) {
	c := startCluster(t)
	err := newLease(c, "a", time.Hour).hold(t.Context(), func(ctx context.Context) error {
		// The context of the work may end before the thief has its answer.
		_, err := c.leases.Patch(t.Context(), "dapr-system", leaseName, "application/merge-patch+json", []byte(`{"spec":{"holderIdentity":"thief"}}`))
		if err != nil {
			t.Errorf("the thief cannot take the lease: %v", err)
			return err
		}
		<-ctx.Done()
		return nil
	})
	require.ErrorIs(t, err, errLeaseLost)
}

func TestLeaseIsReleasedAfterWork(t *testing.T) {
	c := startCluster(t)
	broken := errors.New("broken")
	require.ErrorIs(t, newLease(c, "a", time.Hour).hold(t.Context(), func(context.Context) error { return broken }), broken)

	// The replica retries until it has the right to write leases.
	c.api.Answer(http.MethodGet, leasePath, kubeapitest.Refuse(http.StatusForbidden, "Forbidden", "no rights"))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	require.NoError(t, newLease(c, "b", time.Hour).hold(ctx, func(context.Context) error { return broken }))
}
