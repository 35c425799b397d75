package stores

import (
	"bytes"
	"context"
	"database/sql"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// These tests are about cleanups and migrations of tables that are too large for one short statement. In the cleanups,
// a third of 900 rows has expired, a third has no expiry, and a third expires tomorrow.

func (v pgVersion) cleanupInSteps(t *testing.T, db pgSchema) {
	open(t, with(v.spec(db.url), "cleanupInterval", "0"))
	if v.version == "v1" {
		db.exec("ALTER TABLE state ALTER isbinary SET DEFAULT false")
	}
	db.exec("INSERT INTO state (key, value, " + v.expires + `) SELECT n, '1', now() + nullif(n % 3 - 1, 0) * interval '1 day' FROM generate_series(1, 900) n;
		CREATE FUNCTION timeout() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN IF count(*) > 50 FROM gone THEN RAISE query_canceled; END IF; RETURN NULL; END';
		CREATE TRIGGER timeout AFTER DELETE ON state REFERENCING OLD TABLE AS gone EXECUTE FUNCTION timeout()`)
	renewal, err := db.pool.Begin(t.Context())
	require.NoError(t, err)
	defer renewal.Rollback(context.WithoutCancel(t.Context()))
	_, err = renewal.Exec(t.Context(), "UPDATE state SET "+v.expires+" = NULL WHERE key = '3'")
	require.NoError(t, err)

	open(t, with(v.spec(db.url), "cleanupInterval", "100ms"))
	eventually.True(t, func() bool { return db.value("SELECT count(*) FROM state WHERE key::int % 3 = 0") == "1" }, "only the locked row is left")
	require.NoError(t, renewal.Commit(t.Context()))
	eventually.True(t, func() bool { return db.value("SELECT count(*) FROM dapr_metadata WHERE key LIKE 'cleanup-%'") == "0" }, "the pass ends")
	require.Equal(t, "601", db.value("SELECT count(*) FROM state"))
}

func (m mySQLServer) cleanupInSteps(t *testing.T) {
	open(t, with(m.store("steps"), "cleanupInterval", "0"))
	m.exec(t, `INSERT INTO steps.state (id, value, isbinary, eTag, expiredate)
		SELECT seq, '1', false, '', now() + INTERVAL nullif(CAST(seq AS SIGNED) % 3 - 1, 0) DAY FROM steps.seq_1_to_900`)
	// now(6) is the start of the statement.
	m.exec(t, `CREATE TRIGGER steps.timeout BEFORE DELETE ON steps.state FOR EACH ROW BEGIN
		SET @n = IF(@start = now(6), @n + 1, 1); SET @start = now(6); IF @n > 50 THEN SIGNAL SQLSTATE '70100'; END IF; END`)
	open(t, with(m.store("steps"), "cleanupInterval", "100ms"))
	eventually.True(t, func() bool { return m.value(t, "SELECT count(*) FROM steps.state WHERE expiredate < now()") == "0" }, "the table is cleaned")
	eventually.True(t, func() bool {
		return m.value(t, "SELECT group_concat(id) FROM steps.dapr_metadata") == "last-cleanup-state"
	}, "the pass ends")
	require.Equal(t, "600", m.value(t, "SELECT count(*) FROM steps.state"))
}

func TestSQLiteContinuesACleanup(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "state.db")
	s := spec("state.sqlite", "v1", map[string]string{"connectionString": file, "metadataTableName": "notes"})
	open(t, s)
	db, err := sql.Open("sqlite", file+"?_pragma=busy_timeout(60000)")
	require.NoError(t, err)
	defer db.Close()
	// The driver's own collector runs until the store has opened. The note in the future keeps it from deleting.
	_, err = db.ExecContext(t.Context(), `WITH RECURSIVE series (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM series WHERE n < 900)
		INSERT INTO state (key, value, is_binary, etag, expiration_time) SELECT n, '1', false, '', datetime('now', nullif(n % 3 - 1, 0) || ' day') FROM series;
		INSERT INTO notes VALUES ('cleanup-position-v1-state', '90'), ('last-cleanup', datetime('now', '1 day'));
		CREATE TABLE gone (n integer); CREATE TRIGGER note AFTER DELETE ON state BEGIN INSERT INTO gone VALUES (old.key); END`)
	require.NoError(t, err)
	number := func(query string) (n int) {
		require.NoError(t, db.QueryRowContext(t.Context(), query).Scan(&n))
		return n
	}
	open(t, with(s, "cleanupInterval", "50ms"))
	eventually.True(t, func() bool { return number("SELECT count(*) FROM gone WHERE n % 3 = 0") == 300 }, "the table is cleaned")
	require.Equal(t, 600, number("SELECT count(*) FROM state"))
	require.Equal(t, 93, number("SELECT n FROM gone ORDER BY rowid LIMIT 1"))
}

// The mock executes no SQL.
func TestSQLServerCleansInSteps(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"v1", "v2"} {
		mock := new(sqlServer)
		open(t, spec("state.sqlserver", version, map[string]string{
			"connectionString": "sqlserver://user:password@" + serveTCP(t, mock.serve) + "?database=state&encrypt=disable", "cleanupInterval": "50ms",
		}))
		var sent []byte
		eventually.True(t, func() bool {
			sent = append(sent, mock.take()...)
			return bytes.Contains(sent, wide("DELETE FROM [dbo].[dapr_metadata]"))
		}, "a pass ends")
		for _, want := range []string{"last-cleanup-[dbo].[state]", "ORDER BY [Key] OFFSET", "DELETE FROM [dbo].[state]"} {
			require.True(t, bytes.Contains(sent, wide(want)), want)
		}
	}
}

// awaitOpenError opens a store again and again, each time for a second, until it fails with a text.
func awaitOpenError(t *testing.T, s component.Spec, text string) {
	t.Helper()
	eventually.True(t, func() bool {
		driver, err := state.Drivers.New(s, telemetry.Discard())
		require.NoError(t, err)
		defer driver.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err = driver.Init(ctx, contrib.Metadata{Base: metadata.Base{Properties: s.Metadata}})
		require.Error(t, err)
		return strings.Contains(err.Error(), text)
	}, "the error says %q", text)
}

// The rewrite outlasts the statement timeout, the time to open, and the sidecar's connection.
func (v pgVersion) longRewrite(t *testing.T, db pgSchema) {
	tier.Second(t, "waits for timeouts")
	require.NoError(t, openLibrary(t, v.library, v.spec(db.url)).Set(t.Context(), &contrib.SetRequest{Key: "app||old", Value: 1}))
	db.exec(`ALTER TABLE state DROP row_id; UPDATE dapr_metadata SET value = '1' WHERE key LIKE 'migrations%'; CREATE TABLE done ();
		CREATE FUNCTION slow() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN IF current_schema = '` + db.name + `' THEN
			WHILE NOT EXISTS (SELECT FROM done) LOOP PERFORM pg_sleep(0.05); END LOOP; END IF; END $$;
		CREATE EVENT TRIGGER ` + db.name + ` ON table_rewrite EXECUTE FUNCTION slow()`)
	cable, url := throughCable(t, db.url+"&statement_timeout=500&client_connection_check_interval=100")
	awaitOpenError(t, v.spec(url), "still adding row_id")
	awaitOpenError(t, v.spec(url), "while the server adds row_id")
	cable.Pull()
	awaitOpenError(t, v.spec(db.url), "while the server adds row_id")
	db.exec("INSERT INTO done DEFAULT VALUES")
	require.Equal(t, "1", db.value("SELECT row_id FROM state"))
	c := newClient(t, v.spec(db.url))
	c.want("old", "1")
	shareValues(t, c, openLibrary(t, v.library, v.spec(db.url)))
}

// The change waits for a reader, and so outlasts the statement timeout and the time to open.
func (m mySQLServer) longRewrite(t *testing.T) {
	tier.Second(t, "waits for timeouts")
	s := m.store("rewritten")
	open(t, s)
	m.exec(t, "ALTER TABLE rewritten.state DROP row_id")
	reader, err := m.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer reader.Rollback()
	_, err = reader.ExecContext(t.Context(), "SELECT * FROM rewritten.state")
	require.NoError(t, err)
	awaitOpenError(t, with(s, "connectionString", m.source+"?max_statement_time=0.3"), "still adding row_id")
	require.NoError(t, reader.Commit())
	eventually.True(t, func() bool {
		return m.value(t, "SELECT count(*) FROM information_schema.columns WHERE table_schema = 'rewritten' AND column_name = 'row_id'") == "1"
	}, "the change ends without another attempt")
}
