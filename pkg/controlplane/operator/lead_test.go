package operator

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

const leasePath = "/apis/coordination.k8s.io/v1/namespaces/dapr-system/leases/" + leaseName

// process is a service whose log and metrics a test reads.
type process struct {
	*service.Process
	out lockedbuffer.Buffer
}

func newProcess() *process {
	p := &process{}
	p.Process = &service.Process{
		Log: telemetry.NewLogger(&p.out, telemetry.LogOptions{}), Metrics: telemetry.NewMetrics(""), Health: &service.Health{},
		Env: func(string) (string, bool) { return "", false },
	}
	return p
}

func (p *process) metrics() string {
	w := httptest.NewRecorder()
	p.Metrics.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	return w.Body.String()
}

// election is a test in virtual time.
type election struct {
	t       *testing.T
	api     *kubeapitest.Server
	cluster *cluster
	latency atomic.Int64 // of each request
	leaders atomic.Int32
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func testElection(t *testing.T, test func(*election)) {
	t.Helper()
	api := kubeapitest.Start(t)
	synctest.Test(t, func(t *testing.T) {
		e := &election{t: t, api: api}
		config := api.ConfigWithoutNetwork()
		direct := config.Transport
		config.Transport = roundTripper(func(r *http.Request) (*http.Response, error) {
			if !backoff.Sleep(r.Context(), time.Duration(e.latency.Load())) {
				return nil, r.Context().Err()
			}
			return direct.RoundTrip(r)
		})
		var err error
		e.cluster, err = connect(config, "")
		require.NoError(t, err)
		test(e)
	})
}

// candidate is a replica that campaigns.
type candidate struct {
	*process
	stop  func()
	leads atomic.Bool
	terms atomic.Int32
}

func (e *election) newLease(p *process, name string) *lease {
	return newLease(e.cluster, options{namespace: "dapr-system", lease: operatorLease}, p.Process, name)
}

func (e *election) start(name string) *candidate {
	c := &candidate{process: newProcess()}
	c.stop = background(e.t, func(ctx context.Context) error {
		e.newLease(c.process, name).campaign(ctx, func(ctx context.Context) {
			if n := e.leaders.Add(1); n != 1 {
				e.t.Errorf("%d replicas lead", n)
			}
			c.terms.Add(1)
			c.leads.Store(true)
			<-ctx.Done()
			time.Sleep(time.Second) // the next leader must wait for the end of the work
			c.leads.Store(false)
			e.leaders.Add(-1)
		})
		return nil
	})
	return c
}

func (e *election) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (e *election) respond(h http.HandlerFunc) {
	e.api.Answer(http.MethodGet, leasePath, h)
	e.api.Answer(http.MethodPut, leasePath, h)
}

func TestOneReplicaLeadsAtATime(t *testing.T) {
	testElection(t, func(e *election) {
		replicas := []*candidate{e.start("a"), e.start("b"), e.start("c"), e.start("d")}
		for range replicas {
			// A leader releases the lease when it stops, so the next does not wait for the expiry.
			e.pass(2 * operatorLease.retry)
			require.EqualValues(e.t, 1, e.leaders.Load())
			e.pass(time.Minute)
			for _, r := range replicas {
				if r.leads.Load() {
					r.stop()
					break
				}
			}
		}
		for _, r := range replicas {
			require.EqualValues(e.t, 1, r.terms.Load())
			require.NotContains(e.t, r.out.String(), "level=warn")
		}
		l, err := e.cluster.leases.Get(e.t.Context(), "dapr-system", leaseName)
		require.NoError(e.t, err)
		require.EqualValues(e.t, len(replicas)-1, value(l.Spec.LeaseTransitions))
		require.Empty(e.t, value(l.Spec.HolderIdentity))
	})
}

func TestLostLeaderIsReplaced(t *testing.T) {
	testElection(t, func(e *election) {
		require.True(e.t, e.newLease(newProcess(), "gone").acquire(e.t.Context()))
		next := e.start("next")
		e.pass(operatorLease.duration - time.Millisecond)
		require.False(e.t, next.leads.Load(), "the first may still be at work")
		e.pass(operatorLease.retry)
		require.True(e.t, next.leads.Load())
	})
}

func TestLeaderThatCannotRenewCampaignsAgain(t *testing.T) {
	for cause, outage := range map[string]http.HandlerFunc{
		"deadline exceeded": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"it is starting":    kubeapitest.Refuse(http.StatusServiceUnavailable, "ServiceUnavailable", "it is starting"),
		"no rights":         kubeapitest.Refuse(http.StatusForbidden, "Forbidden", "no rights"),
	} {
		testElection(t, func(e *election) {
			a := e.start("a")
			e.pass(time.Minute)
			e.respond(outage)
			e.pass(operatorLease.duration - time.Millisecond)
			require.False(e.t, a.leads.Load(), "another replica may lead from now on")
			require.Regexp(e.t, "could not be renewed for 10s: this replica keeps serving sidecars.*"+cause, a.out.String())
			e.pass(time.Hour)
			e.respond(nil)
			e.pass(operatorLease.deadline + operatorLease.retry)
			require.True(e.t, a.leads.Load())
			require.Contains(e.t, a.metrics(), "dapr_operator_lease_lost_total{reason=\"not_renewed\"} 1\ndapr_operator_lease_lost_total{reason=\"taken\"} 0\n")
		})
	}
}

func TestLeaderKeepsTheLeaseWithASlowAPIServer(t *testing.T) {
	testElection(t, func(e *election) {
		e.latency.Store(int64(4 * time.Second))
		a := e.start("a")
		e.pass(10 * time.Minute)
		require.True(e.t, a.leads.Load())
		require.EqualValues(e.t, 1, a.terms.Load())
	})
}

// A write that has timed out can still arrive. The next one then has a conflict, although no other replica exists.
func TestLeaderKeepsTheLeaseAfterItsOwnLateWrite(t *testing.T) {
	testElection(t, func(e *election) {
		a := e.start("a")
		e.pass(time.Second)
		e.api.Answer(http.MethodPut, leasePath, func(w http.ResponseWriter, r *http.Request) {
			e.api.Answer(http.MethodPut, leasePath, nil)
			kubeapitest.Refuse(http.StatusConflict, "Conflict", "it has changed")(w, r)
		})
		e.pass(time.Minute)
		require.Contains(e.t, a.out.String(), "it has changed")
		require.True(e.t, a.leads.Load())
		require.EqualValues(e.t, 1, a.terms.Load())
	})
}

func TestTakenLeaseEndsWork(t *testing.T) {
	testElection(t, func(e *election) {
		a := e.start("a")
		e.pass(time.Second)
		_, err := e.cluster.leases.Patch(e.t.Context(), "dapr-system", leaseName, types.MergePatchType, []byte(`{"spec":{"holderIdentity":"thief"}}`))
		require.NoError(e.t, err)
		e.pass(3 * operatorLease.retry)
		require.False(e.t, a.leads.Load())
		require.Contains(e.t, a.out.String(), "the replica thief has taken the lease operator.dapr.io")
		require.Contains(e.t, a.metrics(), "dapr_operator_lease_lost_total{reason=\"not_renewed\"} 0\ndapr_operator_lease_lost_total{reason=\"taken\"} 1\n")
		e.pass(operatorLease.duration + operatorLease.retry)
		require.True(e.t, a.leads.Load(), "the thief has not renewed the lease")
	})
}

func TestReplicaWaitsForTheRightToLead(t *testing.T) {
	testElection(t, func(e *election) {
		e.respond(kubeapitest.Refuse(http.StatusForbidden, "Forbidden", "no rights"))
		a := e.start("a")
		e.pass(time.Minute)
		a.stop()
		require.Zero(e.t, a.terms.Load())
		require.Equal(e.t, 1, strings.Count(a.out.String(), "no rights"))
	})
}
