package local

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/nats-io/nats.go"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/embeddedredis"
	"github.com/hyperdapr/dapr/pkg/controlplane/local/traces"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/system/guardtest"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// openBroker starts a broker with one client.
func openBroker(t *testing.T, dir string) (b *broker, js nats.JetStreamContext, stop func()) {
	t.Helper()
	key, signed := newKey(t)
	b, err := startBroker(t.Context(), dir, 0, key, slog.New(slog.DiscardHandler), brokerOptions{})
	require.NoError(t, err)
	conn, err := dial(b, signed)
	require.NoError(t, err)
	js, err = conn.JetStream(nats.MaxWait(patience))
	require.NoError(t, err)
	return b, js, func() {
		conn.Close()
		b.close()
	}
}

const firstBlock = "jetstream/$G/streams/topics/msgs/1.blk"

func TestBrokerLosesItsFiles(t *testing.T) {
	guardtest.Run(t, guardtest.Subject{Data: firstBlock, NoticesOverwriting: true, Open: func(t *testing.T, directory string) guardtest.Store {
		t.Helper()
		_, js, stop := openBroker(t, directory)
		return guardtest.Store{
			Write: func(key string) error {
				_, err := js.Publish(key, nil)
				return err
			},
			Has: func(key string) bool {
				_, err := js.GetLastMsg(streamName, key)
				return err == nil
			},
			Close: stop,
		}
	}})
}

// The position of a consumer outlives the messages, and must not make it skip new ones.
func TestAConsumerGetsNewEventsAfterTheOldOnesAreLost(t *testing.T) {
	guardtest.SkipOnWindows(t)
	dir := t.TempDir()
	exchange := func(js nats.JetStreamContext, text string) {
		t.Helper()
		events, err := js.PullSubscribe("orders", "app", nats.BindStream(streamName))
		require.NoError(t, err)
		_, err = js.Publish("orders", []byte(text))
		require.NoError(t, err)
		got, err := events.Fetch(1, nats.MaxWait(patience))
		require.NoError(t, err)
		require.Equal(t, text, string(got[0].Data))
		require.NoError(t, got[0].AckSync(nats.AckWait(patience)))
	}
	_, js, stop := openBroker(t, dir)
	exchange(js, "first")
	exchange(js, "second")
	require.NoError(t, os.RemoveAll(filepath.Dir(filepath.Join(dir, firstBlock))))
	stop()
	_, js, stop = openBroker(t, dir)
	defer stop()
	exchange(js, "third")
}

func TestTheBrokerMayDeleteItsOwnFiles(t *testing.T) {
	b, js, stop := openBroker(t, t.TempDir())
	defer stop()
	publish := func(size int) {
		t.Helper()
		_, err := js.Publish("orders", make([]byte, size))
		require.NoError(t, err)
	}
	for range 3 { // more than one block
		publish(maxMessage / 2)
	}
	require.NoError(t, b.purge(t.Context()))
	publish(1)

	info, err := js.StreamInfo(streamName)
	require.NoError(t, err)
	info.Config.MaxAge, info.Config.Duplicates = 100*time.Millisecond, 0
	_, err = js.UpdateStream(&info.Config)
	require.NoError(t, err)
	eventually.True(t, func() bool { return b.messages() == 0 }, "the last message expires")
	publish(1)
}

func TestRedisLosesItsJournal(t *testing.T) {
	guardtest.Run(t, guardtest.Subject{Data: "journal", NoticesOverwriting: true, Open: func(t *testing.T, directory string) guardtest.Store {
		t.Helper()
		port := servers.FreePortNumber(t)
		r, err := startRedis(filepath.Join(directory, "journal"), port, slog.New(slog.DiscardHandler), embeddedredis.Options{})
		require.NoError(t, err)
		c := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + strconv.Itoa(port), ReadTimeout: patience})
		return guardtest.Store{
			Write: func(key string) error { return c.Set(t.Context(), key, 1, 0).Err() },
			Has:   func(key string) bool { return c.Get(t.Context(), key).Val() == "1" },
			Close: func() {
				require.NoError(t, c.Close())
				require.NoError(t, r.close())
			},
		}
	}})
}

func TestTracesLoseTheirFiles(t *testing.T) {
	guardtest.Run(t, guardtest.Subject{Data: "spans.db", Redundant: []string{"spans.db-wal"}, Open: func(t *testing.T, directory string) guardtest.Store {
		t.Helper()
		s, err := traces.Open(directory)
		require.NoError(t, err)
		return guardtest.Store{
			Write: func(key string) error { return s.Add(t.Context(), []zipkin.Span{{TraceID: key, ID: key}}) },
			Has: func(key string) bool {
				spans, err := s.Trace(t.Context(), key)
				require.NoError(t, err)
				return len(spans) > 0
			},
			Close: func() { require.NoError(t, s.Close()) },
		}
	}})
}

// startService returns when the service is ready.
func startService(t *testing.T, dir string) (s localservice.Service, ended <-chan error) {
	t.Helper()
	var out lockedbuffer.Buffer
	result := make(chan error, 1)
	go func() {
		result <- Main(t.Context(), []string{"--folder", dir}, func(string) (string, bool) { return "", false }, &out, &out)
	}()
	eventually.True(t, func() bool {
		s, _ = localservice.Read(dir)
		return s.API != ""
	}, "the service starts: %s", &out)
	return s, result
}

func TestTheServiceReportsLostFilesUntilNobodyUsesIt(t *testing.T) {
	guardtest.SkipOnWindows(t)
	dir, port := t.TempDir(), servers.FreePortNumber(t)
	s, ended := startService(t, dir)
	using, leave := context.WithCancel(t.Context())
	defer leave()
	_, err := s.Use(using)
	require.NoError(t, err)
	require.NoError(t, s.Call(t.Context(), http.MethodPut, "/redis/"+strconv.Itoa(port), nil))
	conn, err := localservice.Dial(dir, localservice.Scheduler, nil)
	require.NoError(t, err)
	defer conn.Close()
	schedule := func(app string) error {
		_, err := pb.NewSchedulerClient(conn).ScheduleJob(t.Context(), &pb.ScheduleJobRequest{
			Name: "job", Job: &pb.Job{DueTime: new(time.Now().Add(time.Hour).Format(time.RFC3339Nano))}, Overwrite: true,
			Metadata: &pb.JobMetadata{AppId: app, Namespace: "default", Target: &pb.JobTargetMetadata{Type: &pb.JobTargetMetadata_Job{Job: &pb.TargetJob{}}}},
		})
		return err
	}
	require.NoError(t, schedule("shop"))

	parts := []string{"broker", "traces", "scheduler", "redis"}
	for _, part := range parts {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, part)))
	}
	for _, app := range []string{"shop", "new"} {
		err := schedule(app)
		require.ErrorContains(t, err, "jobs.db "+guardtest.Lost+": stop all apps, or end process "+strconv.Itoa(s.PID))
		require.NotContains(t, err.Error(), "full")
	}
	var status localservice.Status
	require.NoError(t, s.Call(t.Context(), http.MethodGet, "/status", &status))
	require.Len(t, status.Lost, len(parts))
	for i, part := range parts {
		require.Contains(t, status.Lost[i], "/"+part+"/")
	}

	leave()
	require.NoError(t, conn.Close())
	require.NoError(t, <-ended)
}

func TestTheServiceEndsWhenNobodyCanFindIt(t *testing.T) {
	guardtest.SkipOnWindows(t)
	dir := t.TempDir()
	s, ended := startService(t, dir)
	_, err := s.Use(t.Context())
	require.NoError(t, err)
	require.NoError(t, os.Remove(localservice.Lock(dir)))
	release, err := localservice.Claim(dir)
	require.NoError(t, err)
	require.NoError(t, <-ended)
	require.True(t, localservice.Running(dir), "it leaves the lock of its successor")
	require.NoError(t, release())
}
