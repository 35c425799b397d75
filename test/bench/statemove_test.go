package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"database/sql"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var movedRows = flag.Int("moved-rows", 1_000_000, "how many values BenchmarkStateMove moves")

// BenchmarkStateMove moves JSON values of 1 KB from SQLite to PostgreSQL, with "dapr state export" and "import". The
// baseline of the time is psql's \copy of the same rows into the same table. That of the memory is a tenth of the rows.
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
			for name, peak := range map[string]memory{"CLI": all.cli, "CLI-tenth": tenth.cli, "sidecar": all.sidecar, "sidecar-tenth": tenth.sidecar} {
				b.ReportMetric(float64(peak)/(1<<20), "MiB-"+name)
			}
		})
	}
}

// stateMove has the times of one move, and the most memory that each program has used in it.
type stateMove struct {
	copying, exporting, importing time.Duration
	cli, sidecar                  memory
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
		dapr := func(args ...string) time.Duration {
			cmd := command(ctx, run.beside("dapr"), append(args, "--app-id", "shop")...)
			cmd.Env = append(os.Environ(), "HOME="+run.home, service)
			cli, err := start(cmd, "")
			require.NoError(b, err)
			m.watchMemory(cli)
			require.True(b, cmd.ProcessState.Success(), "%s", &cli.log)
			return time.Since(cli.began)
		}
		// The first command unpacks the runtime, whose memory would hide any growth with the rows.
		dapr("state", "export", "--resources-path", target, "--output-file", export)
		m.cli, m.sidecar = 0, 0
		m.exporting = dapr("state", "export", "--resources-path", source, "--output-file", export)
		m.importing = dapr("state", "import", "--resources-path", target, "--input-file", export)
		require.Equal(b, strconv.Itoa(rows), psql("SELECT count(*) FROM state WHERE key LIKE 'shop||ticket-%'"))
		require.Positive(b, m.sidecar, "the CLI has had no child daprd")
		psql("TRUNCATE state") // The server lasts as long as the benchmark, and must not vacuum during the next move.
		return nil
	}))
	return m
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

// watchMemory samples the CLI and its sidecar until the CLI ends. A process that has just ended counts as 0.
func (m *stateMove) watchMemory(cli *process) {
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
