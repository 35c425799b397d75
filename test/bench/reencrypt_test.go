package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var reencryptedRows = flag.Int("reencrypted-rows", 100_000, "how many values of 1 KB BenchmarkReencrypt rewrites")

// BenchmarkReencrypt compares an app's throughput during "dapr state reencrypt" with that before and after it.
func BenchmarkReencrypt(b *testing.B) {
	measure := func(b *testing.B, driver, setting, address string) {
		b.Helper()
		require.NoError(b, within(b.Context(), options{daprd: "../../bin/daprd-all"}, io.Discard, func(ctx context.Context, run *bench) error {
			start := func(primary, old string) *process {
				dir, err := run.encryptedStore(driver, setting, address, primary, old)
				require.NoError(b, err)
				sidecar, _, err := run.sidecar(ctx, "shop", "--resources-path", dir)
				require.NoError(b, err)
				return sidecar
			}
			func() {
				former := start("1a", "")
				defer former.stop()
				saveRowsToReencrypt(ctx, b, former.addr)
			}()
			current := start("2b", "1a")
			defer current.stop()
			compareReencryption(ctx, b, run, current.addr)
			return nil
		}))
	}
	b.Run("sqlite", func(b *testing.B) {
		measure(b, "state.sqlite", "connectionString", filepath.Join(b.TempDir(), "state.db"))
	})
	b.Run("postgresql", func(b *testing.B) { measure(b, "state.postgresql", "connectionString", servers.Postgres(b)) })
	b.Run("redis", func(b *testing.B) { measure(b, "state.redis", "redisHost", servers.Redis(b)) })
}

func kilobyteRow(i int) string {
	return fmt.Sprintf(`{"key":"row-%d","value":"%s"}`, i, strings.Repeat("x", 1000))
}

func saveRowsToReencrypt(ctx context.Context, b *testing.B, addr string) {
	b.Helper()
	for first := 0; first < *reencryptedRows; first += batchSize {
		var rows []string
		for i := first; i < min(first+batchSize, *reencryptedRows); i++ {
			rows = append(rows, kilobyteRow(i))
		}
		_, err := send(ctx, post(addr, "/v1.0/state/statestore", "["+strings.Join(rows, ",")+"]", 204), 1, 0)
		require.NoError(b, err)
	}
}

// readAndWriteRows reads all rows on half of the connections. The others write only each hundredth row, because the
// load would otherwise re-encrypt the store by itself.
func readAndWriteRows(addr string) connector {
	const stride = 7919 // a prime, so that the requests reach all rows
	var requests atomic.Int64
	next := func() int { return int(requests.Add(stride) % int64(*reencryptedRows)) }
	read := connectEach(addr, 200, func(buffer []byte) []byte {
		return fmt.Appendf(buffer, "GET /v1.0/state/statestore/row-%d HTTP/1.1\r\nHost: %s\r\n\r\n", next(), addr)
	})
	write := connectEach(addr, 204, func(buffer []byte) []byte {
		body := "[" + kilobyteRow(next()/100*100) + "]"
		return fmt.Appendf(buffer, "POST /v1.0/state/statestore HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s", addr, len(body), body)
	})
	return func(ctx context.Context, connection int) (func() error, error) {
		return []connector{read, write}[connection%2](ctx, connection)
	}
}

func compareReencryption(ctx context.Context, b *testing.B, run *bench, addr string) {
	b.Helper()
	app := readAndWriteRows(addr)
	addLoad := func(total *load, d time.Duration) {
		more, err := send(ctx, app, 8, d)
		require.NoError(b, err, "no request may fail")
		total.elapsed += more.elapsed
		total.latencies = append(total.latencies, more.latencies...)
	}
	var baseline, during load
	addLoad(new(load), time.Second)
	addLoad(&baseline, 5*time.Second)

	cli := command(ctx, filepath.Join(filepath.Dir(run.daprd), "dapr"), "state", "reencrypt", "--output", "json")
	cli.Env = append(os.Environ(), "HOME="+run.home)
	var output []byte
	ended := make(chan error, 1)
	go func() {
		var err error
		output, err = cli.Output()
		ended <- err
	}()
	for len(ended) == 0 {
		addLoad(&during, time.Second/2)
	}
	err := <-ended
	require.NoError(b, err, "%s", output)
	addLoad(&baseline, 5*time.Second)

	var results []struct{ Rewritten int }
	require.NoError(b, json.Unmarshal(output, &results))
	require.Greater(b, results[0].Rewritten, *reencryptedRows*98/100)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(during.elapsed.Seconds(), "seconds")
	b.ReportMetric(baseline.perSecond(), "requests/s-baseline")
	b.ReportMetric(100*during.perSecond()/baseline.perSecond(), "%-during(goal:70)")
}
