package scheduler_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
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
	return w.report(schedulerapi.Report{Namespace: namespace, AppID: "shop", Sidecar: "one"}).Full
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
	require.Empty(t, w.whyFull("sales"))
	w.schedule(timer("sales", "a"), in("1h"))
	w.schedule(jobIn("sales", "a"), withData(15_000))
}

// waiting is a timer of an instance in the namespace marketing.
func waiting(instance int, name string) schedulerapi.Key {
	key := timer("marketing", "timer-"+name)
	key.ActorID = fmt.Sprint(instance)
	return key
}

func TestWorkflowsGoOnWhenTimersHaveFilledTheirReserve(t *testing.T) {
	for name, tt := range map[string]struct {
		quota    int64
		least    float64
		most     float64
		timerFor func(n int) schedulerapi.Key
	}{
		"many instances":        {32 << 10, 55 << 10, 56 << 10, func(n int) schedulerapi.Key { return waiting(n, "a") }},
		"one instance":          {32 << 10, 55 << 10, 56 << 10, func(n int) schedulerapi.Key { return waiting(min(n, 1), fmt.Sprint("a", n)) }},
		"without a fixed quota": {0, 0.935 * (256 << 10), 0.945 * (256 << 10), func(n int) schedulerapi.Key { return waiting(n, "a") }},
	} {
		t.Run(name, func(t *testing.T) {
			registry := prometheus.NewRegistry()
			w := start(t, newStore(), scheduler.Options{MaxMemory: 256 << 10, MaxNamespaceMemory: tt.quota, Metrics: registry})
			var err error
			for n := 0; err == nil; n++ {
				err = w.trySchedule(tt.timerFor(n), in("1h"), true)
			}
			assertStatus(t, err, codes.ResourceExhausted, `workflows have used up their reserve, and the namespace "marketing"`)
			used := gather(t, registry)["namespace_memory_bytes marketing"]
			require.Greater(t, used, tt.least)
			require.LessOrEqual(t, used, tt.most)

			last := tt.timerFor(0)
			for n := range 100 {
				next := waiting(0, fmt.Sprint("successor-", n))
				w.schedule(next, in("2h"))
				require.Error(t, w.trySchedule(waiting(0, "a-third-one-beside-both"), in("3h"), true))
				require.NoError(t, w.delete(last))
				last = next
			}
			for kind, name := range map[string]string{"sweeper": "recover-sidecar-1", "workflow": "recover-1", "retentioner": "retention"} {
				key := waiting(0, "")
				key.ActorType, key.Name = "dapr.internal.marketing.shop."+kind, name
				w.schedule(key, in("1h"))
			}
			for _, name := range []string{"timer-1", "start-1", "recover-1"} {
				first := waiting(9999, "")
				first.Name = name
				require.Error(t, w.trySchedule(first, in("1h"), true), "the first reminder of an instance")
			}

			require.Error(t, w.fill(timer, "marketing"), "the other reminders have a limit too")
			require.Empty(t, w.whyFull("sales"))
			w.schedule(jobIn("sales", "first"), withData(3000))
		})
	}
}

func TestRecoveryRemindersLeaveRoomToEnd(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{MaxMemory: 256 << 10, MaxNamespaceMemory: 32 << 10})
	instances := 0
	for w.trySchedule(waiting(instances, "a"), in("1h"), true) == nil {
		instances++
	}
	// After an outage, all timers fire together.
	var err error
	for n := range instances {
		recovery := waiting(n, "")
		recovery.Name = "recover-1"
		err = w.trySchedule(recovery, in("1h"), true)
	}
	assertStatus(t, err, codes.ResourceExhausted, "workflows have used up their reserve")

	w.schedule(waiting(0, "successor"), in("2h"))
	retention := waiting(1, "")
	retention.ActorType, retention.Name = "dapr.internal.marketing.shop.retentioner", "retention"
	w.schedule(retention, in("1h"))

	// Children keep theirs until their parent has the result, and its next owner needs a recovery reminder of its own.
	for n := 2; w.trySchedule(retention, in("1h"), true) == nil; n++ {
		retention.ActorID = fmt.Sprint(n)
	}
	parent := waiting(0, "")
	parent.Name = "recover-2"
	w.schedule(parent, in("1h"))
}

func TestTheWritesOfOneNamespaceDoNotFillTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, slow := newStore(), make(chan struct{})
		w := start(t, store, scheduler.Options{})
		w.schedule(jobIn("marketing", "old"), in("1h"))
		store.intercept(func([]scheduler.Change) error { <-slow; return nil })
		results := make(chan error, 1000)
		send := func(change func() error) (refused bool) {
			go func() { results <- change() }()
			synctest.Wait()
			if len(results) == 0 {
				return false
			}
			assertStatus(t, <-results, codes.ResourceExhausted, "too many changes wait")
			return true
		}
		for size := 8 << 20; size > 0; size /= 8 {
			job := withData(size)
			for !send(func() error { return w.trySchedule(jobIn("marketing", "flood"), job, false) }) {
				continue
			}
		}
		assert.False(t, send(func() error { return w.trySchedule(jobIn("sales", "a"), withData(1<<20), false) }))
		assert.False(t, send(func() error { return w.delete(jobIn("marketing", "old")) }))
		close(slow)
		synctest.Wait()
		require.Equal(t, []string{jobIn("marketing", "flood").String(), jobIn("sales", "a").String()}, w.keys())
	})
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

func TestOptionalJobsLeaveHalfOfTheQuota(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{MaxNamespaceMemory: 64 << 10})
	accepted := 0
	for ; ; accepted++ {
		key := jobIn("shop", fmt.Sprint(accepted))
		req := &pb.ScheduleJobRequest{Name: key.Name, Metadata: key.Metadata(), Job: withData(10_000)}
		schedulerapi.SetOptional(req)
		if _, err := w.ScheduleJob(t.Context(), req); err != nil {
			assertStatus(t, err, codes.ResourceExhausted, "has used half of its quota")
			break
		}
	}
	assert.Equal(t, 3, accepted)
	assert.Empty(t, w.whyFull("shop"))
	w.schedule(jobIn("shop", "other"), withData(30_000))
}
