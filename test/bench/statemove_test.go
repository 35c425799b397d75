package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var movedRows = flag.Int("moved-rows", 1_000_000, "how many values BenchmarkStateMove moves")

// BenchmarkStateMove moves JSON values of 1 KB from SQLite to PostgreSQL, with "dapr state export" and "import". The
// baseline of the time is psql's \copy of the same rows into the same table. That of the memory is a tenth of the rows.
//
// It then backs PostgreSQL up with --live while the app reads and writes, beside pg_dump under the same load, and
// restores that file with --replace.
func BenchmarkStateMove(b *testing.B) {
	for _, version := range []string{"v1", "v2"} {
		b.Run(version, func(b *testing.B) {
			var tenth, all stateMove
			for b.Loop() {
				tenth = measureMove(b, version, *movedRows/10)
				all = measureMove(b, version, *movedRows)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(all.copying.Seconds(), "s-copy")
			b.ReportMetric(all.exporting.Seconds(), "s-export")
			b.ReportMetric(all.importing.Seconds(), "s-import")
			b.ReportMetric(float64(all.exporting+all.importing)/float64(all.copying), "times(goal:3)")
			b.ReportMetric(all.dumping.Seconds(), "s-pg_dump")
			b.ReportMetric(all.backingUp.Seconds(), "s-live")
			b.ReportMetric(float64(all.backingUp)/float64(all.dumping), "times-live(goal:2)")
			b.ReportMetric(all.replacing.Seconds(), "s-replace")
			all.move.report(b, "move", tenth.move)
			all.live.report(b, "live", tenth.live)
			all.replace.report(b, "replace", tenth.replace)
		})
	}
}

// stateMove has the times and the memory for one number of rows.
type stateMove struct {
	copying, exporting, importing time.Duration
	dumping, backingUp, replacing time.Duration
	move, live, replace           peakMemory
}

// peakMemory is the most memory that each program of a command has used.
type peakMemory struct{ cli, sidecar memory }

func (m *peakMemory) report(b *testing.B, work string, tenth peakMemory) {
	b.Helper()
	for name, peak := range map[string]memory{"CLI": m.cli, "CLI-tenth": tenth.cli, "sidecar": m.sidecar, "sidecar-tenth": tenth.sidecar} {
		require.Positive(b, peak, "the memory of %s was never sampled", name)
		b.ReportMetric(float64(peak)/(1<<20), "MiB-"+work+"-"+name)
	}
}

func measureMove(b *testing.B, version string, rows int) (m stateMove) {
	b.Helper()
	url := servers.Postgres(b)
	require.NoError(b, within(b.Context(), options{daprd: "../../bin/daprd"}, io.Discard, func(ctx context.Context, run *bench) error {
		psql := func(statement string) string {
			out, err := command(ctx, servers.PostgresProgram(b, "psql"), "-XAt", "-c", statement, url).CombinedOutput()
			require.NoError(b, err, "%s", out)
			return strings.TrimSpace(string(out))
		}
		database, text, export := filepath.Join(run.home, "state.db"), filepath.Join(run.home, "rows.txt"), filepath.Join(run.home, "shop.export")
		source := emptyActorStore(ctx, b, run, "state.sqlite", "v1", database)
		target := emptyActorStore(ctx, b, run, "state.postgresql", version, url)
		columns, lineEnd := "key, value", "\n"
		if version == "v1" {
			columns, lineEnd = "key, value, isbinary", "\tf\n"
		}
		writeTickets(ctx, b, rows, database, text, lineEnd)

		began := time.Now()
		psql(fmt.Sprintf(`\copy state (%s) FROM '%s'`, columns, text))
		m.copying = time.Since(began)
		psql("TRUNCATE state")
		psql("ANALYZE state") // The statistics of an empty table must not lead the import into full scans.
		psql("CHECKPOINT")
		require.NoError(b, os.Remove(text))

		_, service, err := run.localService(ctx, "local")
		require.NoError(b, err)
		dapr := func(peak *peakMemory, args ...string) time.Duration {
			cmd := command(ctx, run.beside("dapr"), append(args, "--app-id", "shop")...)
			cmd.Env = append(os.Environ(), "HOME="+run.home, service)
			cli, err := start(cmd, "")
			require.NoError(b, err)
			peak.watch(cli)
			require.True(b, cmd.ProcessState.Success(), "%s", &cli.log)
			return time.Since(cli.began)
		}
		// The first command unpacks the runtime, whose memory would hide any growth with the rows.
		dapr(new(peakMemory), "state", "export", "--resources-path", target, "--output-file", export)
		m.exporting = dapr(&m.move, "state", "export", "--resources-path", source, "--output-file", export)
		m.importing = dapr(&m.move, "state", "import", "--resources-path", target, "--input-file", export)
		require.Equal(b, strconv.Itoa(rows), psql("SELECT count(*) FROM state WHERE key LIKE 'shop||ticket-%'"))

		psql("VACUUM ANALYZE state") // Otherwise the first reader of the new rows would pay for their hint bits.
		psql("CHECKPOINT")
		require.NoError(b, errors.Join(os.Remove(database), os.Remove(export)))
		app, err := run.sidecarWith(ctx, services{env: service}, "shop", "--resources-path", target)
		require.NoError(b, err)
		underLoad(ctx, b, app.addr, func() {
			began := time.Now()
			out, err := command(ctx, servers.PostgresProgram(b, "pg_dump"), "--table", "state", "--file", text, url).CombinedOutput()
			require.NoError(b, err, "%s", out)
			m.dumping = time.Since(began)
			require.NoError(b, os.Remove(text))
			m.backingUp = dapr(&m.live, "state", "export", "--live", "--resources-path", target, "--output-file", export)
		})
		app.stop()

		// The restore must delete a tenth of the rows, and write as many.
		psql("UPDATE state SET key = key || '-later' WHERE key LIKE 'shop||ticket-%0'")
		m.replacing = dapr(&m.replace, "state", "import", "--replace", "--yes", "--resources-path", target, "--input-file", export)
		require.Equal(b, fmt.Sprint(rows, "|0"), psql("SELECT count(*), count(*) FILTER (WHERE key LIKE '%-later') FROM state WHERE key LIKE 'shop||ticket-%'"))
		psql("TRUNCATE state") // The server lasts as long as the benchmark, and must not vacuum during the next move.
		return nil
	}))
	return m
}

// underLoad calls work while one connection saves a value and another one reads a value, each without a pause.
func underLoad(ctx context.Context, b *testing.B, addr string, work func()) {
	b.Helper()
	const store = "/v1.0/state/statestore"
	var clients sync.WaitGroup
	defer clients.Wait()
	var done atomic.Bool
	defer done.Store(true)
	for _, client := range []connector{post(addr, store, "["+kilobyteRow(0)+"]", 204), get(addr, store+"/ticket-00000001")} {
		clients.Go(func() {
			for !done.Load() {
				if _, err := send(ctx, client, 1, time.Second/4); err != nil {
					b.Errorf("a request of the app has failed: %v", err)
					return
				}
			}
		})
	}
	work()
}

// emptyActorStore returns the directory of a component, after a sidecar has created its table.
func emptyActorStore(ctx context.Context, b *testing.B, run *bench, typ, version, connection string) string {
	b.Helper()
	directory := b.TempDir()
	require.NoError(b, os.WriteFile(filepath.Join(directory, "store.yaml"), fmt.Appendf(nil, `apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
spec: {type: %s, version: %s, metadata: [{name: connectionString, value: %q}, {name: actorStateStore, value: "true"}]}
`, typ, version, connection), 0o600))
	sidecar, _, err := run.sidecar(ctx, "setup", "--resources-path", directory, "--strict-components")
	require.NoError(b, err)
	sidecar.stop()
	return directory
}

// writeTickets writes the same rows into a SQLite store, and into a text file for \copy.
func writeTickets(ctx context.Context, b *testing.B, rows int, database, text, lineEnd string) {
	b.Helper()
	db, err := sql.Open("sqlite", database+"?_pragma=journal_mode(OFF)")
	require.NoError(b, err)
	defer db.Close()
	tx, err := db.BeginTx(ctx, nil)
	require.NoError(b, err)
	insert, err := tx.PrepareContext(ctx, "INSERT INTO state (key, value, is_binary, etag) VALUES (?, ?, false, ?)")
	require.NoError(b, err)
	defer insert.Close()
	file, err := os.Create(text)
	require.NoError(b, err)
	defer file.Close()
	lines := bufio.NewWriter(file)
	for i := range rows {
		key, word := fmt.Sprintf("shop||ticket-%08d", i), rand.Text()
		value := fmt.Sprintf(`{"status":"open","id":%d,"customer":{"name":%q,"premium":true},"tags":["billing","urgent"],"text":%q}`, i, word, strings.Repeat(word+" ", 32))
		_, err := insert.ExecContext(ctx, key, value, word)
		require.NoError(b, err)
		fmt.Fprint(lines, key, "\t", value, lineEnd)
	}
	require.NoError(b, lines.Flush())
	require.NoError(b, tx.Commit())
}

// watch samples the CLI and its sidecar until the CLI ends. A process that has just ended counts as 0.
func (m *peakMemory) watch(cli *process) {
	for sidecar := 0; ; {
		select {
		case <-cli.ended:
			return
		case <-time.After(20 * time.Millisecond):
		}
		used, _ := memoryOf(cli.pid())
		m.cli = max(m.cli, used)
		used, err := memoryOf(sidecar)
		m.sidecar = max(m.sidecar, used)
		if err != nil {
			sidecar = sidecarBelow(cli.pid())
		}
	}
}

// sidecarBelow returns the ID of a daprd that is the child of a process, or 0.
func sidecarBelow(parent int) int {
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // The pattern is valid.
	for _, file := range files {
		stat, _ := os.ReadFile(file) // The process may have ended.
		var pid, parentID int
		var name, state string
		_, err := fmt.Sscan(string(stat), &pid, &name, &state, &parentID)
		if err == nil && parentID == parent && strings.HasPrefix(name, "(daprd") {
			return pid
		}
	}
	return 0
}
