package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// fakeScheduler has one job on each page.
type fakeScheduler struct {
	schedulerapi.Admin

	mu      sync.Mutex
	jobs    int
	created time.Time
	// breaks makes the second page fail.
	breaks bool
}

func (s *fakeScheduler) set(jobs int, created time.Time, breaks bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.jobs, s.created, s.breaks = jobs, created, breaks
}

func (s *fakeScheduler) List(_ context.Context, req schedulerapi.ListRequest) (page schedulerapi.Page, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(req.After)
	if s.breaks && n == 1 {
		return page, errors.New("the leader has changed")
	}
	if n < s.jobs {
		key := schedulerapi.Key{Namespace: "shop", AppID: "orders", Name: fmt.Sprint("job", n)}
		page.Records, page.Next = []schedulerapi.Record{{Key: key, Job: &schedulerv1.Job{}}}, req.After+"x"
	}
	return page, nil
}

func (s *fakeScheduler) Created(context.Context) (time.Time, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.created, nil
}

func (*fakeScheduler) Close() error { return nil }

// start makes hourly backups until stop is called. In a bubble, the time begins at midnight on 2000-01-01.
func start(t *testing.T, f dir, keep int, s *fakeScheduler) (m metrics, stop func()) {
	t.Helper()
	times, err := schedule.Parse("@hourly")
	require.NoError(t, err)
	r := &runner{
		dir: f, times: times, keep: keep, connect: func() (source, error) { return s, nil },
		log: slog.New(slog.DiscardHandler), metrics: newMetrics(prometheus.NewRegistry()),
	}
	require.NoError(t, r.prepare())
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { r.run(ctx) })
	synctest.Wait()
	return r.metrics, func() {
		cancel()
		running.Wait()
	}
}

// after lets time pass, and returns the names of all files without their day and their ending.
func after(t *testing.T, d time.Duration, f dir) (names []string) {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	entries, err := os.ReadDir(string(f))
	require.NoError(t, err)
	for _, e := range entries {
		names = append(names, strings.TrimSuffix(strings.TrimPrefix(e.Name(), "20000101T"), ".export.gz"))
	}
	return names
}

func timeOf(t *testing.T, gauge prometheus.Gauge) string {
	t.Helper()
	var m dto.Metric
	require.NoError(t, gauge.Write(&m))
	return time.Unix(int64(m.GetGauge().GetValue()), 0).UTC().Format(time.TimeOnly)
}

func command(t *testing.T, args ...string) (string, error) {
	t.Helper()
	var out, errOut bytes.Buffer
	err := Main(t.Context(), args, func(string) (string, bool) { return "", false }, &out, &errOut)
	if err != nil {
		require.Contains(t, errOut.String(), err.Error())
	}
	return out.String(), err
}

func TestOnlyTheNewestBackupsStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, s := dir(t.TempDir()), &fakeScheduler{jobs: 2}
		require.NoError(t, os.WriteFile(f.path("notes.txt"), nil, 0o600))
		require.NoError(t, os.WriteFile(f.path(unfinished), []byte("from a crash"), 0o600))
		_, stop := start(t, f, 3, s)
		require.Equal(t, []string{"000000Z-2", "notes.txt"}, after(t, time.Minute, f))
		require.Equal(t, []string{"020000Z-2", "030000Z-2", "040000Z-2", "notes.txt"}, after(t, 4*time.Hour, f))
		stop()

		m, stop := start(t, f, 3, s)
		require.Len(t, after(t, time.Minute, f), 4)
		require.Equal(t, "04:00:00", timeOf(t, m.succeeded), "a restart adds no backup")
		stop()

		time.Sleep(3 * time.Hour)
		_, stop = start(t, f, 1, s)
		defer stop()
		require.Equal(t, []string{"070200Z-2", "notes.txt"}, after(t, time.Minute, f), "missed backups are made up for once")
	})
}

func TestAFailedBackupReplacesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, s := dir(t.TempDir()), &fakeScheduler{jobs: 2}
		m, stop := start(t, f, 1, s)
		defer stop()
		s.set(3, time.Time{}, true)
		require.Equal(t, []string{"000000Z-2"}, after(t, 3*time.Hour+time.Minute, f))
		require.Equal(t, "01:00:00", timeOf(t, m.due))

		s.set(3, time.Time{}, false)
		names := after(t, 10*time.Minute, f)
		require.Len(t, names, 1)
		require.Regexp(t, `^030\d+Z-3$`, names[0], "it does not wait for the next hour")
		require.Equal(t, "04:00:00", timeOf(t, m.due))
	})
}

func TestTheLastBackupBeforeALossStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, s := dir(t.TempDir()), &fakeScheduler{jobs: 2, created: time.Now().Add(time.Millisecond)}
		_, stop := start(t, f, 2, s)
		defer stop()
		require.Equal(t, []string{"010000Z-2", "020000Z-2"}, after(t, 150*time.Minute, f))
		s.set(0, time.Now(), false)
		require.Equal(t, []string{"020000Z-2", "060000Z-0", "070000Z-0"}, after(t, 5*time.Hour, f))
	})
}

func TestListAndPrint(t *testing.T) {
	f := dir(t.TempDir())
	in := "--folder=" + string(f)
	_, err := command(t, "print", "latest", in)
	require.ErrorContains(t, err, "has no backup yet")
	synctest.Test(t, func(t *testing.T) {
		s := &fakeScheduler{jobs: 2}
		_, stop := start(t, f, 2, s)
		defer stop()
		s.set(1, time.Time{}, false)
		require.Len(t, after(t, time.Hour+time.Minute, f), 2)
	})
	const older = "20000101T000000Z-2.export.gz"
	out, err := command(t, "list", in)
	require.NoError(t, err)
	require.Equal(t, `NAME                          MADE                  JOBS
20000101T010000Z-1.export.gz  2000-01-01T01:00:00Z  1
20000101T000000Z-2.export.gz  2000-01-01T00:00:00Z  2
`, out)
	for name, jobs := range map[string]int{"latest": 1, older: 2} {
		out, err = command(t, "print", name, in)
		require.NoError(t, err)
		require.Regexp(t, fmt.Sprintf(`^{"format":"dapr-scheduler-export","version":1}\n({"record":.*\n){%d}{"total":%[1]d}\n$`, jobs), out)
	}
	_, err = command(t, "print", "../"+older, in)
	require.ErrorContains(t, err, "there is no backup")

	data, err := os.ReadFile(f.path(older))
	require.NoError(t, err)
	data[len(data)-5]++ // in the checksum
	require.NoError(t, os.WriteFile(f.path(older), data, 0o600))
	out, err = command(t, "print", older, in)
	require.ErrorContains(t, err, older+" is damaged, so choose an earlier backup")
	require.Empty(t, out)
}

func TestWrongArguments(t *testing.T) {
	for arg, want := range map[string]string{
		"--schedule=0 * * * *":    "write six fields",
		"--schedule=":             "has no next time",
		"--schedule=@every 5ms":   "has no next time",
		"--schedule=0 0 0 30 2 *": "has no next time",
		"--keep=0":                "must be from 1 to 10000",
		"--mode=k8s":              "use standalone or kubernetes",
	} {
		_, err := command(t, arg, "--enable-metrics=false", "--healthz-port=0", "--healthz-listen-address=127.0.0.1", "--folder", t.TempDir(),
			"--trust-anchors-file", os.DevNull)
		require.ErrorContains(t, err, want, arg)
		require.Equal(t, 2, service.ExitCode(err), arg)
	}
	_, err := command(t, "print")
	require.ErrorContains(t, err, "give one name")
}
