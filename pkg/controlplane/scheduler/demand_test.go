package scheduler_test

import (
	"context"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// settled runs a test on virtual time, with a scheduler that has waited for the first reports.
func settled(t *testing.T, o scheduler.Options, test func(*testing.T, *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		o.Clock = clock.RealClock{}
		w := start(t, newStore(), o)
		pass(schedulerapi.ReportLifetime)
		test(t, w)
	})
}

// pass lets virtual time pass, and waits until the scheduler is idle.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (w *world) report(r schedulerapi.Report) schedulerapi.ReportAnswer {
	w.t.Helper()
	response, err := w.Demand().Report(w.t.Context(), r)
	require.NoError(w.t, err)
	return response
}

func (w *world) state(appID string) schedulerapi.DemandState {
	w.t.Helper()
	synctest.Wait()
	state, err := w.Demand().Get(w.t.Context(), schedulerapi.DemandQuery{Namespace: "default", AppID: appID})
	require.NoError(w.t, err)
	return state
}

// awaitActive passes on how long it has taken until the app shop was active.
func (w *world) awaitActive(wakeBefore time.Duration) <-chan time.Duration {
	took, began := make(chan time.Duration, 1), time.Now()
	go func() {
		state, _ := w.Demand().Get(w.t.Context(), schedulerapi.DemandQuery{Namespace: "default", AppID: "shop", WakeBefore: wakeBefore, UntilActive: true})
		if state.Active {
			took <- time.Since(began)
		}
	}()
	synctest.Wait()
	return took
}

func working(appID, sidecar string, running int, holds ...schedulerapi.HeldWork) schedulerapi.Report {
	return schedulerapi.Report{Namespace: "default", AppID: appID, Sidecar: sidecar, Running: running, Holds: holds}
}

func introduced(sidecar string, initial *pb.WatchJobsRequestInitial) *pb.WatchJobsRequestInitial {
	schedulerapi.SetSidecar(initial, sidecar)
	return initial
}

func busy(work int) schedulerapi.DemandState {
	return schedulerapi.DemandState{Work: work, Active: true}
}

func TestMetricsOfEachApp(t *testing.T) {
	registry := prometheus.NewRegistry()
	settled(t, scheduler.Options{Metrics: registry}, func(t *testing.T, w *world) {
		for _, name := range []string{"a", "b", "c"} {
			w.schedule(job(name), in("1s"))
		}
		w.schedule(schedulerapi.Key{Namespace: "default", AppID: "mail", Name: "a"}, in("1s"))
		w.schedule(job("later"), in("1h"))
		later := time.Now().Add(time.Hour)
		w.report(schedulerapi.Report{
			Namespace: "default", AppID: "web", Sidecar: "one", Queued: 5, Running: 2, Holds: []schedulerapi.HeldWork{{Namespace: "default", AppID: "mail", Count: 4}},
		})
		pass(time.Second)
		metrics := gather(t, registry)
		maps.DeleteFunc(metrics, func(name string, value float64) bool { return !strings.HasPrefix(name, "app_") || value == 0 })
		require.Equal(t, map[string]float64{
			"app_waiting shop default": 3, "app_next_due_timestamp_seconds shop default": float64(later.Unix()),
			"app_waiting mail default": 1, "app_held mail default": 4,
			"app_queued web default": 5, "app_running web default": 2,
		}, metrics)
	})
}

func TestEachKindOfDemandSignalsWithoutDelay(t *testing.T) {
	for name, cause := range map[string]func(*world){
		"job":      func(w *world) { w.schedule(job("a"), in("0s")) },
		"reminder": func(w *world) { w.schedule(reminder("Cart", "1", "a"), in("0s")) },
		"timer":    func(w *world) { w.schedule(timer("default", "a"), in("0s")) },
		"work":     func(w *world) { w.report(working("shop", "one", 1)) },
		"hold": func(w *world) {
			w.report(working("web", "one", 0, schedulerapi.HeldWork{Namespace: "default", AppID: "shop", Count: 1}))
		},
		"sidecar that never reports": func(w *world) { w.connect(shop()) },
	} {
		t.Run(name, func(t *testing.T) {
			settled(t, scheduler.Options{}, func(t *testing.T, w *world) {
				took := w.awaitActive(0)
				w.schedule(schedulerapi.Key{Namespace: "other", AppID: "shop", Name: "a"}, in("0s"))
				pass(time.Minute)
				cause(w)
				require.Equal(t, time.Minute, <-took)
			})
		})
	}
}

func TestAnAppWakesBeforeItsEarliestJob(t *testing.T) {
	settled(t, scheduler.Options{}, func(t *testing.T, w *world) {
		w.schedule(timer("default", "week"), in("168h"))
		require.Zero(t, w.state("shop"))
		took := w.awaitActive(30 * time.Second)
		w.schedule(job("deleted"), in("1h"))
		w.schedule(reminder("Cart", "1", "a"), in("2h"))
		synctest.Wait()
		require.NoError(t, w.delete(job("deleted")))
		require.Equal(t, 2*time.Hour-30*time.Second, <-took)
	})
}

func TestRunningWorkIsNeverIdle(t *testing.T) {
	settled(t, scheduler.Options{}, func(t *testing.T, w *world) {
		s := w.connect(introduced("one", shop()))
		require.Zero(t, w.state("shop"))
		w.schedule(job("a"), in("0s"))
		firing := s.next()
		pass(time.Hour)
		require.Equal(t, busy(1), w.state("shop"), "a firing is unanswered")
		s.respond(firing, true)
		require.Zero(t, w.state("shop"))

		w.report(working("shop", "one", 2))
		w.report(working("shop", "without a stream", 3))
		require.Equal(t, busy(5), w.state("shop"))
		pass(time.Hour)
		require.Equal(t, busy(2), w.state("shop"), "a connected sidecar's report is only late")
		s.close()
		pass(schedulerapi.ReportLifetime / 2)
		require.Equal(t, busy(2), w.state("shop"), "the sidecar may be replacing its stream")
		pass(schedulerapi.ReportLifetime)
		require.Zero(t, w.state("shop"))

		w.report(working("shop", "two", 1))
		require.NoError(t, w.stop())
		w.run()
		_, err := w.Demand().Get(t.Context(), schedulerapi.DemandQuery{Namespace: "default", AppID: "shop"})
		assertStatus(t, err, codes.Unavailable, "waits for the reports")
		w.report(working("shop", "two", 1))
		require.Equal(t, busy(1), w.state("shop"))
	})
}

func TestOnlyAnAppThatOptsInWakesForOtherNamespaces(t *testing.T) {
	o := scheduler.Options{HasScaler: true, WakesOnCall: func(_ context.Context, _, appID string) (bool, error) { return appID == "bank", nil }}
	settled(t, o, func(t *testing.T, w *world) {
		w.report(schedulerapi.Report{Namespace: "other", AppID: "web", Sidecar: "one", Holds: []schedulerapi.HeldWork{
			{Namespace: "default", AppID: "shop", Count: 1}, {Namespace: "default", AppID: "bank", Count: 2},
		}})
		require.Zero(t, w.state("shop"))
		require.Equal(t, busy(2), w.state("bank"))

		require.True(t, w.Watched("default", "unknown"), "autoscalers may not have found the new leader yet")
		pass(5 * time.Minute)
		require.False(t, w.Watched("default", "unknown"))
		require.True(t, w.Watched("default", "bank"))
		pass(10 * time.Minute)
		require.False(t, w.Watched("default", "bank"))
		apps, err := w.Demand().List(t.Context(), "")
		require.NoError(t, err)
		require.Empty(t, apps, "nothing stays in memory")
	})
}

func TestBadReports(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{Authorize: func(_ context.Context, _, appID string) error {
		if appID != "shop" {
			return status.Error(codes.PermissionDenied, "not yours")
		}
		return nil
	}})
	for want, r := range map[string]schedulerapi.Report{
		"not yours":          working("bank", "one", 1),
		"must each have":     working("shop", "", 1),
		"queued and running": working("shop", "one", -1),
		"holds[0]":           working("shop", "one", 1, schedulerapi.HeldWork{Count: 1}),
	} {
		_, err := w.Demand().Report(t.Context(), r)
		require.ErrorContains(t, err, want)
	}
}

type memoryNotes struct {
	mu     sync.Mutex
	values map[string]string
}

func (m *memoryNotes) Notes(_ context.Context, prefix string) (map[string]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := maps.Clone(m.values)
	maps.DeleteFunc(found, func(key, _ string) bool { return !strings.HasPrefix(key, prefix) })
	return found, nil
}

func (m *memoryNotes) SetNote(_ context.Context, key, value string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.values[key] = value
	return nil
}

func (m *memoryNotes) DeleteNotes(_ context.Context, prefix string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.values, func(key, _ string) bool { return strings.HasPrefix(key, prefix) })
	return nil
}

func TestRemindersWakeTheLastHostOfTheirType(t *testing.T) {
	notes := &memoryNotes{values: map[string]string{}}
	settled(t, scheduler.Options{Notes: notes}, func(t *testing.T, w *world) {
		w.schedule(reminder("Cart", "1", "a"), in("1h"))
		w.connect(&pb.WatchJobsRequestInitial{Namespace: "default", AppId: "carts", ActorTypes: []string{"Cart"}}).close()
		synctest.Wait()
		require.Equal(t, map[string]string{"host-v1/actorreminder||default||Cart||": "carts"}, notes.values)
		require.NoError(t, w.stop())
		w.run()
		pass(time.Hour)
		require.Equal(t, busy(1), w.state("carts"))
		require.Zero(t, w.state("shop"), "it has only registered the reminder")

		require.NoError(t, w.DeleteNamespace(t.Context(), "default"))
		require.Empty(t, notes.values)
		require.Zero(t, w.state("carts"))
	})
}
