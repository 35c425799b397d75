package local

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/embeddedredis"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// syncedDisk stands in for the syncs of a server.
type syncedDisk struct {
	// delay is how long a sync takes. If it is 0, the sync is real.
	delay time.Duration
	syncs atomic.Int64
	// contents has, by path, what a power failure would leave of a file. It is only filled with a delay.
	contents sync.Map
}

func (d *syncedDisk) sync(f *os.File) error {
	d.syncs.Add(1)
	if d.delay == 0 {
		return f.Sync()
	}
	text, err := os.ReadFile(f.Name())
	time.Sleep(d.delay)
	d.contents.Store(f.Name(), string(text))
	return err
}

func (d *syncedDisk) has(event string) bool {
	for _, text := range d.contents.Range {
		if strings.Contains(text.(string), event) {
			return true
		}
	}
	return false
}

// publishers has a function for each server, which starts it and returns a way to publish.
var publishers = map[string]func(tb testing.TB, d *syncedDisk, noSync bool) func(event string) error{
	"broker": func(tb testing.TB, d *syncedDisk, noSync bool) func(string) error {
		tb.Helper()
		s, stop := startSmallBroker(tb, tb.TempDir(), brokerOptions{syncFile: d.sync, noSync: noSync})
		tb.Cleanup(stop)
		return func(event string) error {
			_, err := s.js.Publish(tb.Context(), "orders", []byte(event))
			return err
		}
	},
	"redis": func(tb testing.TB, d *syncedDisk, noSync bool) func(string) error {
		tb.Helper()
		port := servers.FreePortNumber(tb)
		r, err := startRedis(filepath.Join(tb.TempDir(), "journal"), port, slog.New(slog.DiscardHandler), embeddedredis.Options{SyncFile: d.sync, NoSync: noSync})
		require.NoError(tb, err)
		c := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + strconv.Itoa(port), ReadTimeout: patience, PoolSize: 32})
		tb.Cleanup(func() {
			c.Close()
			require.NoError(tb, r.close())
		})
		return func(event string) error {
			return c.XAdd(tb.Context(), &redis.XAddArgs{Stream: "orders", Values: []string{"data", event}}).Err()
		}
	},
}

func TestAnEventIsOnTheDiskBeforeItsAcknowledgment(t *testing.T) {
	for name, start := range publishers {
		t.Run(name, func(t *testing.T) {
			d := &syncedDisk{delay: 10 * time.Millisecond}
			publish := start(t, d, false)
			var all sync.WaitGroup
			for caller := range 32 {
				all.Go(func() {
					for i := range 5 {
						event := fmt.Sprintf("<%d.%d>", caller, i)
						assert.NoError(t, publish(event))
						assert.True(t, d.has(event), event)
					}
				})
			}
			all.Wait()
		})
	}
}

func TestEachNewBlockIsSyncedOnce(t *testing.T) {
	var synced []string
	s := &blockSyncer{dir: t.TempDir(), syncFile: func(f *os.File) error {
		synced = append(synced, filepath.Base(f.Name()))
		return nil
	}}
	after := func(contents map[string]string, want ...string) {
		t.Helper()
		for name, text := range contents {
			require.NoError(t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
		}
		synced = nil
		require.NoError(t, s.sync())
		require.Equal(t, want, synced)
	}
	after(nil)
	after(map[string]string{"8.blk": "a", "index.db": "x"}, "8.blk")
	after(nil)
	after(map[string]string{"8.blk": "ab", "9.blk": "c", "10.blk": "d"}, "8.blk", "9.blk", "10.blk")
	after(map[string]string{"10.blk": "de"}, "10.blk")
	require.NoError(t, os.RemoveAll(s.dir))
	after(nil)
	require.NoError(t, os.Mkdir(s.dir, 0o700))
	after(map[string]string{"1.blk": "f"}, "1.blk")
}

// BenchmarkSyncs publishes events of 500 bytes with and without syncs.
func BenchmarkSyncs(b *testing.B) {
	event := strings.Repeat("x", 500)
	for _, name := range []string{"broker", "redis"} {
		for _, callers := range []int{1, 32} {
			for _, noSync := range []bool{false, true} {
				b.Run(fmt.Sprintf("%s/callers=%d/synced=%t", name, callers, !noSync), func(b *testing.B) {
					d := new(syncedDisk)
					publish := publishers[name](b, d, noSync)
					d.syncs.Store(0)
					var sent atomic.Int64
					var all sync.WaitGroup
					b.ResetTimer()
					for range callers {
						all.Go(func() {
							for sent.Add(1) <= int64(b.N) {
								assert.NoError(b, publish(event))
							}
						})
					}
					all.Wait()
					b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "events/s")
					b.ReportMetric(float64(d.syncs.Load())/float64(b.N), "syncs/op")
				})
			}
		}
	}
}
