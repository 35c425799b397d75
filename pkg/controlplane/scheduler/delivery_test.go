package scheduler_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func TestFiresOverGRPCWithTheRealClock(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{Clock: clock.RealClock{}})
	stream, err := pb.NewSchedulerClient(w.dial()).WatchJobs(t.Context())
	require.NoError(t, err)
	require.NoError(t, stream.Send(opening(shop("Cart"))))
	data, err := anypb.New(wrapperspb.Bytes([]byte("hello")))
	require.NoError(t, err)
	w.schedule(job("later"), in("1h"))
	key, began := reminder("Cart", "a|b", "expire"), time.Now().Truncate(time.Microsecond)
	w.schedule(key, &pb.Job{Schedule: new("@every 20ms"), Repeats: new(uint32(3)), Data: data})
	for i := range 3 {
		firing, err := stream.Recv()
		require.NoError(t, err)
		assert.GreaterOrEqual(t, time.Since(began), time.Duration(i+1)*20*time.Millisecond)
		assert.Equal(t, key, schedulerapi.KeyOf(firing.GetName(), firing.GetMetadata()))
		assert.True(t, proto.Equal(data, firing.GetData()))
		require.NoError(t, stream.Send(result(firing.GetId(), true)))
	}
}

func TestFiresWhenTheClockJumps(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	s := w.connect(shop())
	w.schedule(job("noon"), &pb.Job{Schedule: new("TZ=Asia/Tokyo 0 0 12 * * *")})
	w.schedule(job("far"), in("2552-01-01T00:00:00Z"))
	w.schedule(job("never"), &pb.Job{Schedule: new("@yearly"), Ttl: new("P1D")})
	w.clock.Step(3 * time.Hour)
	s.respond(s.next(), true)
	assert.WithinDuration(t, epoch.Add(24*time.Hour), w.status().Next, time.Millisecond)
	assert.Len(t, w.keys(), 3)
	w.clock.Step(3 * 24 * time.Hour)
	assert.Equal(t, []string{"noon", "noon", "noon"}, s.respondToAll(true))
	assert.Equal(t, []string{job("far").String(), job("noon").String()}, w.keys())
	assert.Equal(t, 2552, w.records()[0].Next.Year())
}

func TestFailurePolicies(t *testing.T) {
	drop := &commonv1.JobFailurePolicy{Policy: &commonv1.JobFailurePolicy_Drop{Drop: &commonv1.JobFailurePolicyDrop{}}}
	for want, policy := range map[string]*commonv1.JobFailurePolicy{
		"111100": constant(time.Second, new(uint32(3))), "100000": drop, "111000": constant(0, new(uint32(2))), "101010": constant(2*time.Second, nil),
	} {
		w := start(t, newStore(), scheduler.Options{})
		s := w.connect(shop())
		w.schedule(job("a"), &pb.Job{DueTime: new("0s"), FailurePolicy: policy})
		var eachSecond string
		for range 6 {
			eachSecond += strconv.Itoa(len(s.respondToAll(false)))
			w.clock.Step(time.Second)
		}
		assert.Equal(t, want, eachSecond)
	}
}

func TestOverdueJobPausesBetweenRetries(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	w.schedule(job("a"), &pb.Job{DueTime: new("0s"), FailurePolicy: constant(time.Second, new(uint32(3)))})
	w.clock.Step(time.Hour)
	for range 3 {
		require.Len(t, w.connect(shop()).respondToAll(false), 1)
		require.NoError(t, w.stop())
		w.run()
		require.Equal(t, w.clock.Now().Add(time.Second), w.status().Next, "a restart keeps the pause")
		w.clock.Step(time.Second)
	}
	assert.Len(t, w.connect(shop()).respondToAll(false), 1)
	assert.Empty(t, w.keys())
}

func TestFiringsWaitForTheirStream(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	for i, key := range []schedulerapi.Key{job("job"), reminder("Cart", "1", "cart"), reminder("Cart2", "1", "other")} {
		w.schedule(key, in(fmt.Sprintf("-%ds", 10-i)))
	}
	onlyJobs, onlyReminders := shop("Cart"), shop("Cart")
	onlyJobs.AcceptJobTypes = []pb.JobTargetType{pb.JobTargetType_JOB_TARGET_TYPE_JOB}
	onlyReminders.AcceptJobTypes = []pb.JobTargetType{pb.JobTargetType_JOB_TARGET_TYPE_ACTOR_REMINDER}
	w.connect(&pb.WatchJobsRequestInitial{Namespace: "other", AppId: "shop", ActorTypes: []string{"Cart"}})
	w.connect(&pb.WatchJobsRequestInitial{Namespace: "default", AppId: "shop2"})
	assert.Equal(t, 3, w.status().Waiting)
	assert.Equal(t, []string{"cart"}, w.connect(onlyReminders).respondToAll(true))
	w.schedule(reminder("Cart2", "1", "other"), in("0s"))
	assert.Equal(t, []string{"job"}, w.connect(onlyJobs).respondToAll(true))
	assert.Equal(t, 1, w.status().Waiting)
}

func TestStreamsTakeTurns(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	sidecars := []*sidecar{w.connect(shop()), w.connect(shop()), w.connect(shop())}
	w.schedule(job("a"), &pb.Job{DueTime: new("0s"), Schedule: new("@every 0s")})
	for i := range 7 {
		sidecars[i%3].respond(sidecars[i%3].next(), true)
	}
}

func TestStuckStreamHoldsOneFiringUntilItEnds(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	stuck, healthy := w.connect(shop()), w.connect(shop())
	w.schedule(job("first"), in("0s"))
	for i := range 20 {
		w.schedule(job(strconv.Itoa(i)), in("0s"))
		healthy.respond(healthy.next(), true)
	}
	healthy.tell(result(1, true)) // not its own
	stuck.close()
	assert.Equal(t, []string{"first"}, healthy.respondToAll(true))
}

func TestFiringThatIsGivenBackGoesToAnotherStream(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	first := w.connect(shop())
	w.schedule(job("slow"), in("0s"))
	slow := first.next()
	w.schedule(job("back"), &pb.Job{DueTime: new("0s"), FailurePolicy: constant(0, new(uint32(0)))})
	back := result(first.next().GetId(), true)
	back.GetResult().Status = schedulerapi.GivenBack
	first.tell(back)
	w.schedule(job("new"), in("0s"))
	assert.Equal(t, 2, w.status().Waiting, "the stream gets no more")
	first.respond(slow, true)
	assert.ElementsMatch(t, []string{"back", "new"}, w.connect(shop()).respondToAll(true))
	assert.Empty(t, w.keys())
}

func TestStuckActorTypeHoldsUpNoOther(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	var records []schedulerapi.Record
	for i := range schedulerapi.MaxUnanswered + 5 {
		records = append(records, schedulerapi.Record{Key: reminder("Slow", strconv.Itoa(i), "slow"), Job: in("0s")})
	}
	_, err := schedulerapi.ImportAll(t.Context(), w.Admin(), schedulerapi.ImportRequest{Records: records})
	require.NoError(t, err)
	s := w.connect(shop("Slow", "Quick"))
	for range schedulerapi.MaxUnanswered {
		s.next()
	}
	assert.Equal(t, 5, w.status().Waiting)
	w.schedule(reminder("Quick", "1", "quick"), in("0s"))
	assert.Equal(t, "quick", s.next().GetName())
}

func TestLargeFiringsWaitInTheScheduler(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	for i := range 12 {
		w.schedule(job(strconv.Itoa(i)), &pb.Job{DueTime: new("0s"), Data: &anypb.Any{Value: make([]byte, 1<<20)}})
	}
	s := w.connect(shop())
	assert.Equal(t, 4, w.status().Waiting)
	assert.Len(t, s.respondToAll(true), 12)
}

func limited(limits map[string]int32) *pb.WatchJobsRequestInitial {
	initial := shop("Work")
	for name, limit := range limits {
		initial.ConcurrencyLimits = append(initial.ConcurrencyLimits, &pb.ConcurrencyLimit{
			MaxConcurrent: limit, Name: &name, Target: &pb.ConcurrencyLimit_Actor{Actor: &pb.ConcurrencyLimitActor{Type: "Work"}},
		})
	}
	return initial
}

func TestConcurrencyLimits(t *testing.T) {
	registry := prometheus.NewRegistry()
	w := start(t, newStore(), scheduler.Options{Metrics: registry})
	s := w.connect(limited(map[string]int32{"": 3, "mail": 1}))
	for _, name := range []string{"mail-1", "mail-2", "mail-3", "sum-1", "sum-2", "sum-3"} {
		metadata := reminder("Work", name, name).Metadata()
		metadata.ConcurrencyKey = new(strings.Split(name, "-")[0])
		_, err := w.ScheduleJob(t.Context(), &pb.ScheduleJobRequest{Name: name, Metadata: metadata, Job: in("0s")})
		require.NoError(t, err)
		w.clock.Step(time.Millisecond)
	}
	mail, sum := s.next(), s.next()
	assert.Equal(t, []string{"mail-1", "sum-1", "sum-2"}, []string{mail.GetName(), sum.GetName(), s.next().GetName()})
	assert.Equal(t, "mail", mail.GetMetadata().GetConcurrencyKey())
	assert.Subset(t, gather(t, registry), map[string]float64{
		"concurrency_inflight Work": 3, "concurrency_pending Work": 1, "concurrency_throttled_total Work": 1,
		"concurrency_inflight Work:mail": 1, "concurrency_pending Work:mail": 2, "concurrency_throttled_total Work:mail": 2,
	})

	s.respond(sum, true)
	assert.Equal(t, "sum-3", s.next().GetName())
	require.NoError(t, w.delete(reminder("Work", "mail-2", "mail-2")))
	s.respond(mail, false)
	assert.Equal(t, "mail-3", s.next().GetName())

	w.clock.Step(time.Second)
	w.connect(shop("Work"))
	assert.Equal(t, 3, w.status().Unanswered, "the limits hold for all streams together")
	s.close()
	assert.Equal(t, 4, w.status().Unanswered, "the limits go with the last stream that has them")
}

// gather returns the metrics by their short names and the values of their labels.
func gather(t *testing.T, registry *prometheus.Registry) map[string]float64 {
	t.Helper()
	families, err := registry.Gather()
	require.NoError(t, err)
	values := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			name := []string{strings.TrimPrefix(family.GetName(), "dapr_scheduler_")}
			for _, label := range m.GetLabel() {
				name = append(name, label.GetValue())
			}
			values[strings.Join(name, " ")] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + m.GetHistogram().GetSampleSum()
		}
	}
	return values
}

func TestMetrics(t *testing.T) {
	registry := prometheus.NewRegistry()
	w := start(t, newStore(), scheduler.Options{Metrics: registry})
	w.schedule(job("a"), in("0s"))
	w.schedule(reminder("Cart", "1", "a"), in("0s"))
	require.Error(t, w.trySchedule(job("a"), in("0s"), false))
	require.Error(t, w.delete(schedulerapi.Key{Name: "a"}))
	require.NoError(t, w.delete(job("b")))
	_, err := w.DeleteByMetadata(t.Context(), &pb.DeleteByMetadataRequest{Metadata: reminder("Cart", "2", "").Metadata()})
	require.NoError(t, err)
	s := w.connect(shop())
	w.clock.Step(time.Second)
	s.respond(s.next(), false)
	w.clock.Step(time.Second)
	s.respondToAll(true)
	assert.Subset(t, gather(t, registry), map[string]float64{
		"jobs_created_total job": 1, "jobs_created_total actor": 1, "jobs_created_failed_total job": 1, "jobs_deleted_total job": 1,
		"jobs_bulk_deleted_total": 1, "jobs_undelivered_total job": 1, "jobs_undelivered_total actor": 1, "jobs_failed_total job": 1,
		"jobs_triggered_total job": 1, "trigger_latency job": 1000, "sidecar_errors_total auth_failed": 1,
		"sidecars_connected": 1, "jobs": 1, "jobs_waiting": 1,
	})
}

func TestIntervalOfZeroStillPauses(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	s := w.connect(shop())
	w.schedule(job("a"), &pb.Job{DueTime: new("0s"), FailurePolicy: constant(0, new(uint32(20)))})
	for _, milliseconds := range []int{10, 20, 40, 80, 160, 320, 640, 1000, 1000} {
		pause := time.Duration(milliseconds) * time.Millisecond
		require.Len(t, s.respondToAll(false), 1)
		require.Equal(t, w.clock.Now().Add(pause), w.status().Next)
		w.clock.Step(pause)
	}
}
