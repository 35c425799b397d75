package scheduler_test

import (
	"fmt"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/boltstore"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func openBolt(b *testing.B, path string) *boltstore.Store {
	b.Helper()
	store, err := boltstore.Open(path)
	require.NoError(b, err)
	b.Cleanup(func() { store.Close() })
	return store
}

// typicalReminder has 100 bytes of data.
func typicalReminder(i int) schedulerapi.Record {
	data, _ := anypb.New(wrapperspb.Bytes(make([]byte, 100)))
	return schedulerapi.Record{
		Key: reminder("Counter", fmt.Sprintf("actor-%07d", i), "tick"),
		Job: &pb.Job{DueTime: new("1h"), Schedule: new("@every 1h0m0s"), Data: data},
	}
}

// BenchmarkSchedule has 32 callers over gRPC, with fsync.
func BenchmarkSchedule(b *testing.B) {
	w := start(b, openBolt(b, filepath.Join(b.TempDir(), "jobs.db")), scheduler.Options{Clock: clock.RealClock{}})
	client := pb.NewSchedulerClient(w.dial())
	var count atomic.Int64
	var wg sync.WaitGroup
	b.ResetTimer()
	for range 32 {
		wg.Go(func() {
			for i := int(count.Add(1)); i <= b.N; i = int(count.Add(1)) {
				r := typicalReminder(i)
				_, err := client.ScheduleJob(b.Context(), &pb.ScheduleJobRequest{Name: r.Key.Name, Metadata: r.Key.Metadata(), Job: r.Job})
				assert.NoError(b, err)
			}
		})
	}
	wg.Wait()
}

// BenchmarkLateness fires 1,000 jobs a second to a client over gRPC. Run it with -benchtime 5000x.
func BenchmarkLateness(b *testing.B) {
	w := start(b, openBolt(b, filepath.Join(b.TempDir(), "jobs.db")), scheduler.Options{Clock: clock.RealClock{}})
	stream, err := pb.NewSchedulerClient(w.dial()).WatchJobs(b.Context())
	require.NoError(b, err)
	require.NoError(b, stream.Send(opening(shop())))
	records := make([]schedulerapi.Record, b.N)
	first := time.Now().Add(time.Second + time.Duration(b.N)*100*time.Microsecond)
	for i := range records {
		records[i] = schedulerapi.Record{Key: job(strconv.Itoa(i)), Job: in("0s"), Begin: first.Add(time.Duration(i) * time.Millisecond)}
	}
	_, err = schedulerapi.ImportAll(b.Context(), w.Admin(), schedulerapi.ImportRequest{Records: records})
	require.NoError(b, err)
	late := make([]float64, b.N)
	for range late {
		firing, err := stream.Recv()
		require.NoError(b, err)
		i, _ := strconv.Atoi(firing.GetName())
		late[i] = time.Since(records[i].Begin).Seconds() * 1000
		require.NoError(b, stream.Send(result(firing.GetId(), true)))
	}
	slices.Sort(late)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(late[b.N/2], "p50-ms")
	b.ReportMetric(late[b.N*99/100], "p99-ms")
}

// BenchmarkRestart gives the time until the scheduler serves, and then the memory of the Go runtime without the
// mapped file. Run it with -benchtime 1000000x, which is the number of reminders.
func BenchmarkRestart(b *testing.B) {
	path := filepath.Join(b.TempDir(), "jobs.db")
	store := openBolt(b, path)
	w := start(b, store, scheduler.Options{Clock: clock.RealClock{}})
	for first := 0; first < b.N; first += schedulerapi.MaxPageJobs {
		var records []schedulerapi.Record
		for i := first; i < min(first+schedulerapi.MaxPageJobs, b.N); i++ {
			records = append(records, typicalReminder(i))
		}
		_, err := w.Admin().Import(b.Context(), schedulerapi.ImportRequest{Records: records})
		require.NoError(b, err)
	}
	require.NoError(b, w.stop())
	require.NoError(b, store.Close())
	debug.FreeOSMemory()

	began := time.Now()
	w = start(b, openBolt(b, path), scheduler.Options{Clock: clock.RealClock{}})
	require.Equal(b, b.N, w.status().Jobs)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(time.Since(began).Seconds(), "s")
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	b.ReportMetric(float64(m.Sys-m.HeapReleased)/1e6, "MB")
	runtime.GC()
	runtime.ReadMemStats(&m)
	b.ReportMetric(float64(m.HeapAlloc)/1e6, "live-MB")
}
