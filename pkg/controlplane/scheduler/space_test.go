package scheduler_test

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

func jobIn(namespace, name string) schedulerapi.Key {
	return schedulerapi.Key{Namespace: namespace, AppID: "shop", Name: name}
}

// timer is a reminder of a workflow.
func timer(namespace, name string) schedulerapi.Key {
	return schedulerapi.Key{Namespace: namespace, AppID: "shop", ActorType: "dapr.internal." + namespace + ".shop.workflow", ActorID: "1", Name: name}
}

// fill creates ever smaller jobs until even the smallest is refused, and returns that error.
func (w *world) fill(key func(namespace, name string) schedulerapi.Key, namespace string) (err error) {
	n := 0
	for _, size := range []int{100_000, 10_000, 1000, 0} {
		for err = nil; err == nil; n++ {
			require.Less(w.t, n, 200, "nothing is refused")
			err = w.trySchedule(key(namespace, fmt.Sprint(n)), withData(size), false)
		}
	}
	return err
}

func (w *world) whyFull(namespace string) string {
	return w.report(schedulerext.Report{Namespace: namespace, AppID: "shop", Sidecar: "one"}).Full
}

func TestAFullNamespaceLeavesRoomForOthersAndForItsWorkflows(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{MaxMemory: 1 << 20})
	assertStatus(t, w.fill(jobIn, "marketing"), codes.ResourceExhausted, `the namespace "marketing" has no room for more`)
	require.Contains(t, w.whyFull("marketing"), "raise --max-jobs-memory")
	require.Empty(t, w.whyFull("sales"))
	w.schedule(jobIn("sales", "first"), withData(50_000))

	require.NoError(t, w.trySchedule(jobIn("marketing", "0"), withData(100_000), true), "a job that does not grow")
	for i := range 5 {
		require.Error(t, w.fill(jobIn, fmt.Sprint("team", i)))
	}
	require.NoError(t, w.trySchedule(timer("marketing", "a"), withData(10_000), false), "however many namespaces are full")

	require.NoError(t, w.stop())
	w.run()
	require.NotEmpty(t, w.whyFull("marketing"), "the next leader counts the same")
	require.NoError(t, w.delete(jobIn("marketing", "0")))
	require.NoError(t, w.delete(jobIn("marketing", "1")))
	require.Empty(t, w.whyFull("marketing"))
}

func TestTheTimersOfOneNamespaceLeaveRoomForThoseOfOthers(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{MaxMemory: 1 << 20})
	assertStatus(t, w.fill(timer, "marketing"), codes.ResourceExhausted, `"marketing"`)
	w.schedule(timer("sales", "a"), in("1h"))
}

func TestAFixedQuota(t *testing.T) {
	registry := prometheus.NewRegistry()
	w := start(t, newStore(), scheduler.Options{MaxNamespaceMemory: 150_000, Metrics: registry})
	assertStatus(t, w.fill(jobIn, "default"), codes.ResourceExhausted, "its quota is 150000, which is the limit for each namespace")
	assertStatus(t, w.trySchedule(reminder("Cart", "1", "a"), withData(1000), false), codes.ResourceExhausted, "--max-namespace-jobs-memory")
	metrics := gather(t, registry)
	require.InDelta(t, 150_000, metrics["namespace_quota_bytes default"], 0)
	require.InDelta(t, 149_750, metrics["namespace_memory_bytes default"], 250)

	w.schedule(timer("default", "a"), withData(1000))
	_, err := w.Admin().Import(t.Context(), schedulerapi.ImportRequest{Records: []schedulerapi.Record{{Key: job("restored"), Job: withData(1000)}}})
	require.NoError(t, err, "a backup must fit again")
	require.Contains(t, w.keys(), job("restored").String())
}

func TestAStoreWithLittleRoomLowersTheQuotas(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	w.SetRoom(1 << 20)
	assertStatus(t, w.fill(jobIn, "marketing"), codes.ResourceExhausted, "enlarge its volume")
	w.schedule(jobIn("sales", "first"), withData(50_000))
	w.SetRoom(1 << 30)
	require.Empty(t, w.whyFull("marketing"))
}
