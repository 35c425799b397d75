package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/backup"
	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var savedWorkflows = flag.Int("saved-workflows", 100_000, "how many workflows BenchmarkProjectBackup saves")

// seedWorkflows has the table of state.postgresql v2, with 12 rows of 256 bytes for each workflow.
const seedWorkflows = `CREATE TABLE dapr_statestore_state (
	key text PRIMARY KEY, value bytea NOT NULL, etag uuid NOT NULL DEFAULT gen_random_uuid(),
	created_at timestamptz NOT NULL DEFAULT now(), updated_at timestamptz, expires_at timestamptz, row_id bigserial UNIQUE);
CREATE INDEX ON dapr_statestore_state (expires_at);
INSERT INTO dapr_statestore_state (key, value)
SELECT format('orders||dapr.internal.shop.orders.workflow||%%s||history-%%s', md5(n::text), event), convert_to(repeat(md5(n || '-' || event), 8), 'UTF8')
FROM generate_series(1, %d) n, generate_series(1, 12) event`

// BenchmarkProjectBackup does the work of the pod and of the CLI for "dapr backup -e" and "dapr restore", beside pg_dump and
// pg_restore with the same compression. It leaves out what only a cluster has: the start of pods, and the network.
func BenchmarkProjectBackup(b *testing.B) {
	ctx := b.Context()
	b.Setenv("PATH", filepath.Dir(servers.PostgresProgram(b, "pg_dump"))+string(filepath.ListSeparator)+os.Getenv("PATH"))
	run := func(program string, args ...string) string {
		out, err := command(ctx, program, args...).CombinedOutput()
		require.NoError(b, err, "%s", out)
		return strings.TrimSpace(string(out))
	}
	superuser := servers.Postgres(b)
	run("psql", "-X", "-c", "CREATE ROLE dapr LOGIN; GRANT ALL ON SCHEMA public TO dapr", superuser)
	url := strings.Replace(superuser, "postgres@", "dapr@", 1)
	run("psql", "-X", "-c", fmt.Sprintf(seedWorkflows, *savedWorkflows), "-c", "VACUUM ANALYZE dapr_statestore_state", url)
	timed := func(do func()) time.Duration {
		run("psql", "-X", "-c", "CHECKPOINT", superuser)
		began := time.Now()
		do()
		return time.Since(began)
	}
	project := &backup.Project{
		Name: "shop", Namespace: "shop", Postgres: url, Report: func(string, ...any) {},
		Scheduler: func(context.Context, schedulerapi.Method, any, any) error { return nil },
	}
	dump := filepath.Join(b.TempDir(), "plain.dump")
	for b.Loop() {
		var copied *os.File
		var allocated uint64
		dumping := timed(func() { run("pg_dump", "--format=custom", "--compress=1", "--file", dump, url) })
		saving := timed(func() {
			kept := writeFile(b, func(w io.Writer) error {
				_, err := project.Save(ctx, w, time.Now())
				return err
			})
			allocated = allocatedBy(func() {
				received := openBackup(b, copyFile(b, openSection(b, kept)))
				copied = writeFile(b, func(w io.Writer) error { return received.CopyWith(w, nil) })
			})
		})
		loading := timed(func() { run("pg_restore", "--clean", "--single-transaction", "--dbname", url, dump) })
		restoring := timed(func() {
			received := openBackup(b, copyFile(b, openBackup(b, copied).Content()))
			require.NoError(b, project.Restore(ctx, received, backupapi.Target{}))
		})
		require.Equal(b, strconv.Itoa(12**savedWorkflows), run("psql", "-XAt", "-c", "SELECT count(*) FROM dapr_statestore_state", url))

		b.ReportMetric(0, "ns/op")
		b.ReportMetric(dumping.Seconds(), "s-pg_dump")
		b.ReportMetric(saving.Seconds(), "s-backup")
		b.ReportMetric(float64(saving)/float64(dumping), "times-backup(goal:1.5)")
		b.ReportMetric(loading.Seconds(), "s-pg_restore")
		b.ReportMetric(restoring.Seconds(), "s-restore")
		b.ReportMetric(float64(restoring)/float64(loading), "times-restore(goal:1.5)")
		b.ReportMetric(float64(openSection(b, copied).Size())/(1<<20), "MiB-file")
		b.ReportMetric(float64(allocated)/(1<<20), "MiB-allocated-for-the-CLI")
	}
}

func writeFile(b *testing.B, fill func(io.Writer) error) *os.File {
	b.Helper()
	file, err := os.CreateTemp(b.TempDir(), "backup")
	require.NoError(b, err)
	b.Cleanup(func() { file.Close() })
	require.NoError(b, fill(file))
	return file
}

func copyFile(b *testing.B, from io.Reader) *os.File {
	b.Helper()
	return writeFile(b, func(w io.Writer) error {
		_, err := io.Copy(w, from)
		return err
	})
}

func openSection(b *testing.B, file *os.File) *io.SectionReader {
	b.Helper()
	info, err := file.Stat()
	require.NoError(b, err)
	return io.NewSectionReader(file, 0, info.Size())
}

func openBackup(b *testing.B, file *os.File) *backupapi.File {
	b.Helper()
	f, err := backupapi.Open(file, openSection(b, file).Size())
	require.NoError(b, err)
	return f
}

// allocatedBy returns all bytes that a function allocates, which is more than it holds at any time.
func allocatedBy(do func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
