package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	fileSize = 1 << 30
	// fileGoal is the least throughput of writing and reading, as a multiple of that of the plain server.
	fileGoal = 0.8
	// fileMemoryGoal is the most that the sidecar may grow, in MB.
	fileMemoryGoal = 30
)

// BenchmarkFiles writes and reads 1 GiB through the default binary store, in turns with a plain file server.
func BenchmarkFiles(b *testing.B) {
	require.NoError(b, within(b.Context(), options{daprd: "../../bin/daprd"}, io.Discard, func(ctx context.Context, run *bench) error {
		resources, err := run.component("files", "binarystore.localstorage", map[string]string{"rootPath": filepath.Join(run.home, "files")})
		require.NoError(b, err)
		sidecar, _, err := run.sidecar(ctx, "files", "--resources-path", resources)
		_, err = run.keep(sidecar, err)
		require.NoError(b, err)
		plain := httptest.NewServer(plainFile(filepath.Join(run.home, "plain")))
		defer plain.Close()

		growth := watchMemory(b, sidecar.pid())
		var ours, base fileTimes
		for b.Loop() {
			base.measure(b, plain.URL)
			ours.measure(b, "http://"+sidecar.addr+"/v1.0-alpha1/binarystore/files/large")
		}
		write, read := ours.medians()
		plainWrite, plainRead := base.medians()
		ratio, grown := float64(plainWrite+plainRead)/float64(write+read), float64(growth())/1e6
		for unit, took := range map[string]time.Duration{"write": write, "read": read, "plain-write": plainWrite, "plain-read": plainRead} {
			b.ReportMetric(fileSize/1e6/took.Seconds(), unit+"-MB/s")
		}
		b.ReportMetric(0, "ns/op")
		b.Logf("write and read: %.2f of the plain server's throughput (goal: %.1f), with %.1f MB of additional memory (goal: under %d)", ratio, fileGoal, grown, fileMemoryGoal)
		return nil
	}))
}

// plainFile serves one file with the durability of the store: an upload is on the disk before it replaces the file.
func plainFile(path string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var err error
		switch r.Method {
		case http.MethodGet:
			http.ServeFile(w, r, path)
		case http.MethodPut:
			err = writeDurably(path, r.Body)
		default:
			err = os.Remove(path)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}

func writeDurably(path string, content io.Reader) error {
	f, err := os.Create(path + ".part")
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	if err := errors.Join(err, f.Sync(), f.Close(), os.Rename(f.Name(), path)); err != nil {
		return err
	}
	directory, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(directory.Sync(), directory.Close())
}

type fileTimes struct{ writes, reads []time.Duration }

// unchanged is an endless content that costs the client no time.
type unchanged struct{}

func (unchanged) Read(p []byte) (int, error) { return len(p), nil }

func (t *fileTimes) measure(b *testing.B, url string) {
	b.Helper()
	call := func(method string, sent, received int64) time.Duration {
		r, err := http.NewRequestWithContext(b.Context(), method, url, nil)
		require.NoError(b, err)
		if sent > 0 {
			r.Body, r.ContentLength = io.NopCloser(io.LimitReader(unchanged{}, sent)), sent
		}
		start := time.Now()
		res, err := new(http.Client).Do(r)
		require.NoError(b, err)
		defer res.Body.Close()
		require.Less(b, res.StatusCode, 300)
		n, err := io.Copy(struct{ io.Writer }{io.Discard}, res.Body) // io.Discard itself reads only 8 KiB at a time
		require.NoError(b, err)
		require.Equal(b, received, n)
		return time.Since(start)
	}
	t.writes = append(t.writes, call(http.MethodPut, fileSize, 0))
	t.reads = append(t.reads, call(http.MethodGet, 0, fileSize))
	call(http.MethodDelete, 0, 0)
}

func (t *fileTimes) medians() (write, read time.Duration) {
	slices.Sort(t.writes)
	slices.Sort(t.reads)
	return t.writes[len(t.writes)/2], t.reads[len(t.reads)/2]
}

// watchMemory samples the memory of a process until growth is called, which returns how much it has grown at most.
func watchMemory(b *testing.B, pid int) (growth func() memory) {
	b.Helper()
	idle, err := memoryOf(pid)
	require.NoError(b, err)
	peak := idle
	ctx, stop := context.WithCancel(b.Context())
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for ; ctx.Err() == nil && err == nil; time.Sleep(20 * time.Millisecond) {
			var now memory
			now, err = memoryOf(pid)
			peak = max(peak, now)
		}
	})
	return func() memory {
		stop()
		sampling.Wait()
		require.NoError(b, err)
		return peak - idle
	}
}
