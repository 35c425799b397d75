package stores

import (
	"bytes"
	"context"
	"crypto/tls"
	"database/sql"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/mysql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// mySQLServer is a server that the tests share. source has no database.
type mySQLServer struct {
	source string
	db     *sql.DB
}

func (m mySQLServer) exec(t *testing.T, statements string) {
	t.Helper()
	_, err := m.db.ExecContext(t.Context(), statements)
	require.NoError(t, err)
}

func (m mySQLServer) value(t *testing.T, query string) (text string) {
	t.Helper()
	require.NoError(t, m.db.QueryRowContext(t.Context(), query).Scan(&text))
	return text
}

func (m mySQLServer) store(schema string) component.Spec {
	return spec("state.mysql", "v1", map[string]string{"connectionString": m.source, "schemaName": schema})
}

// The shared suite runs in the directory raced.
//
// Settings of state.mysql: connectionString, schemaName, tableName, metadataTableName, cleanupInterval, timeoutInSeconds, pemPath.
// Settings of bindings.mysql: url, pemPath, maxIdleConns, maxOpenConns, connMaxLifetime, connMaxIdleTime.
func TestMySQLSettings(t *testing.T) {
	t.Parallel()
	source := servers.MySQL(t)
	db, err := sql.Open("mysql", source+"?multiStatements=true")
	require.NoError(t, err)
	defer db.Close()
	m := mySQLServer{source, db}
	finishVanish, finishStore := m.vanish(t), goSilent(t, m.store("silent"), "connectionString")
	finishBinding := goSilent(t, spec("bindings.mysql", "v1", map[string]string{"url": source + "silent"}), "url")
	t.Run("limit of a transaction's session", m.waitTimeout)
	t.Run("tables", m.tables)
	t.Run("cleanup in steps", m.cleanupInSteps)
	t.Run("long rewrite", m.longRewrite)
	wantCapacity(t, m.store("capacity"), sized(1<<20), sized(12<<20))
	if m.value(t, "SELECT FROM_UNIXTIME(3000000000) IS NULL") == "1" {
		wantCapacity(t, m.store("capacity"), lasting("3000000"), lasting("2000000000"))
	}
	t.Run("folded keys", func(t *testing.T) {
		type dir interface {
			FoldsKeys() bool
			FoldKey(string) string
		}
		s := m.store("folded")
		require.False(t, openChecked(t, s).(dir).FoldsKeys())
		require.NoError(t, newClient(t, s).save(jsonValue("k", `1`)))
		m.exec(t, "ALTER TABLE folded.state MODIFY id VARCHAR(255) COLLATE utf8mb4_general_ci NOT NULL")
		driver := openChecked(t, s).(dir)
		require.True(t, driver.FoldsKeys())
		require.Equal(t, "cafe", driver.FoldKey("Café"))
	})
	t.Run("a user without rights", m.plainUser)
	t.Run("parameters", m.parameters)
	t.Run("timeout", m.timeout)
	t.Run("certificates", m.certificates)
	t.Run("connections of the binding", m.bindingConnections)
	t.Run("binding", func(t *testing.T) {
		m.exec(t, "CREATE DATABASE shop")
		testMySQLBinding(t, source+"shop")
	})
	t.Run("round trips", func(t *testing.T) {
		cable, source := throughCable(t, source)
		s := with(m.store("batches"), "connectionString", source)
		statetest.RunBatches(t, s, cable.RoundTrips, 30)
		wantShortTransaction(t, newClient(t, s), cable)
	})
	t.Run("refused entries", func(t *testing.T) {
		c := newClient(t, m.store("refused"))
		m.exec(t, "ALTER TABLE refused.state ADD CONSTRAINT no_sevens CHECK (id NOT LIKE '%7')")
		wantOthersSaved(t, c)

		c = newClient(t, m.store("signalled")) // MySQL reports a violated constraint with other codes than MariaDB
		m.exec(t, `CREATE TRIGGER signalled.no_sevens BEFORE INSERT ON signalled.state FOR EACH ROW
			IF NEW.id LIKE '%7' THEN SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 3819, MESSAGE_TEXT = 'no_sevens'; END IF`)
		wantOthersSaved(t, c)
	})
	t.Run("keys that change between pages", m.changedKeys)
	t.Run("shared with Dapr", m.sharedWithDapr)
	finishVanish()
	finishStore()
	finishBinding()
	t.Run("other defaults", m.otherDefaults)
}

func (m mySQLServer) tables(t *testing.T) {
	s := with(m.store("my-shop"), "metadataTableName", "notes")
	for table, interval := range map[string]string{"order": "200ms", "carts": "200ms", "kept": "0"} {
		c := newClient(t, with(with(s, "tableName", table), "cleanupInterval", interval))
		require.NoError(t, c.save(jsonValue("expired", "1"), jsonValue("stays", "1")))
		m.exec(t, "UPDATE `my-shop`."+table+" SET expiredate = now() WHERE id = 'app||expired'")
	}
	for _, table := range []string{"order", "carts"} {
		eventually.True(t, func() bool { return m.value(t, "SELECT group_concat(id) FROM `my-shop`."+table) == "app||stays" }, "%s is cleaned", table)
	}
	require.Equal(t, "2", m.value(t, "SELECT count(*) FROM `my-shop`.kept"))
	require.Equal(t, "2", m.value(t, "SELECT count(*) FROM `my-shop`.notes"))
}

func (m mySQLServer) plainUser(t *testing.T) {
	const password = "a b@c/d:e?f"
	open(t, m.store("plain"))
	m.exec(t, "CREATE USER ann@localhost IDENTIFIED BY '"+password+"'; GRANT SELECT, INSERT, UPDATE, DELETE ON plain.* TO ann@localhost")
	source := strings.Replace(m.source, "root", "ann:"+password, 1) + "plain?parseTime=true"
	useEachStatement(t, newClient(t, spec("state.mysql", "v1", map[string]string{"connectionString": source})), false)
	newSQLBinding(t, spec("bindings.mysql", "v1", map[string]string{"url": source})).want("SELECT count(*) AS n FROM state", "", `[{"n":3}]`)
}

func (m mySQLServer) timeout(t *testing.T) {
	wantOwnTimeout(t, with(m.store("locked"), "timeoutInSeconds", "1"), func() {
		other, err := m.db.Conn(t.Context())
		require.NoError(t, err)
		t.Cleanup(func() {
			other.ExecContext(context.WithoutCancel(t.Context()), "UNLOCK TABLES")
			other.Close()
		})
		_, err = other.ExecContext(t.Context(), "LOCK TABLES locked.state WRITE")
		require.NoError(t, err)
	})
}

// A relay offers TLS in the server's greeting, and ends the connection after the handshake.
func (m mySQLServer) certificates(t *testing.T) {
	secure, root := sqlCertificate(t)
	_, otherRoot := sqlCertificate(t)
	var trusted atomic.Int32
	address := servers.Relay(t, loopbackAddress.FindString(m.source), func(client, server net.Conn) {
		defer client.Close()
		defer server.Close()
		const header, toFlags, tlsRequest = 4, 15, 36
		greeting := make([]byte, 256)
		n, _ := server.Read(greeting)
		greeting[header+bytes.IndexByte(greeting[header:], 0)+toFlags] |= 0x08 // CLIENT_SSL, after the version
		client.Write(greeting[:n])
		io.CopyN(io.Discard, client, tlsRequest)
		if tls.Server(client, secure).Handshake() == nil {
			trusted.Add(1)
		}
	})
	for typ, setting := range map[string]string{"state.mysql": "connectionString", "bindings.mysql": "url"} {
		for _, parameters := range []string{"?tls=custom&timeout=1m", "?tls=true"} {
			s := spec(typ, "v1", map[string]string{setting: "root@tcp(" + address + ")/" + parameters, "pemPath": root})
			before := trusted.Load()
			openSQLComponent(t, s)
			eventually.True(t, func() bool { return trusted.Load() > before }, "%s trusts the server with %s", typ, parameters)
			_, err := openSQLComponent(t, with(s, "pemPath", otherRoot))
			require.ErrorContains(t, err, "unknown authority")
		}
	}
}

func (m mySQLServer) bindingConnections(t *testing.T) {
	open(t, m.store("pooled"))
	for _, tt := range []struct {
		setting, value string
		want           int // the default is 2
	}{{"maxOpenConns", "1", 1}, {"maxIdleConns", "1", 1}, {"connMaxLifetime", "10ms", 0}, {"connMaxIdleTime", "10ms", 0}} {
		cable, source := throughCable(t, m.source+"pooled")
		mustOpenSQL(t, spec("bindings.mysql", "v1", map[string]string{"url": source, tt.setting: tt.value})).readTogether(t, cable)
		eventually.True(t, func() bool { return cable.Connections() == tt.want }, "%s leaves %d connections", tt.setting, tt.want)
	}
}

func (m mySQLServer) changedKeys(t *testing.T) {
	c := newClient(t, m.store("pages"))
	require.NoError(t, c.save(jsonValue("a", "0"), jsonValue("b", "0"), jsonValue("c", "0")))
	page, err := c.Keys(t.Context(), "statestore", state.KeysRequest{Limit: 2})
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b"}, page.Keys)
	require.NoError(t, c.transact(upsertOf(jsonValue("a", "1"), state.Condition{ETag: c.get("a").ETag}), upsertOf(jsonValue("b", "1"), state.Condition{})))
	page, err = c.Keys(t.Context(), "statestore", state.KeysRequest{Limit: 2, Token: page.Token})
	require.NoError(t, err)
	require.Equal(t, []string{"c"}, page.Keys)
}

func (m mySQLServer) sharedWithDapr(t *testing.T) {
	ours := newClient(t, m.store("ours"))
	shareValues(t, ours, openLibrary(t, library.NewMySQLStateStore, m.store("ours")))

	// The table is as before Dapr 1.11. It has a row, so it keeps ignoring the case of keys.
	require.NoError(t, openLibrary(t, library.NewMySQLStateStore, m.store("dapr")).Set(t.Context(), &contrib.SetRequest{Key: "app||OLD", Value: 1}))
	m.exec(t, "ALTER TABLE dapr.state DROP row_id, DROP expiredate")
	c := newClient(t, m.store("dapr"))
	shareValues(t, c, openLibrary(t, library.NewMySQLStateStore, m.store("dapr")))
	require.NoError(t, c.transact(upsertOf(jsonValue("old", "2"), state.Condition{ETag: c.get("old").ETag}), deleteOf("shared", state.Condition{})))
	c.want("old", "2")
	useEachStatement(t, c, false)
}

// It changes the server, so it is the last test.
func (m mySQLServer) otherDefaults(t *testing.T) {
	m.exec(t, `SET GLOBAL autocommit = 0, GLOBAL time_zone = '+09:00', GLOBAL sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES',
		GLOBAL max_allowed_packet = 65536, GLOBAL tx_isolation = 'READ-COMMITTED'`)
	c := newClient(t, m.store("defaults"))
	useEachStatement(t, c, false)
	require.NoError(t, c.save(jsonValue("committed", "1")))
	require.Equal(t, "4", m.value(t, "SELECT count(*) FROM defaults.state"))

	lasting := jsonValue("committed", "2")
	lasting.Metadata = map[string]string{"ttlInSeconds": "2147483647"}
	if err := c.save(lasting); err != nil { // TIMESTAMP ends in 2038, except since MariaDB 11.5
		require.ErrorContains(t, err, "expiredate")
	}
	require.NotEmpty(t, c.get("committed").Data)

	keys := make([]string, 70_000) // more than a statement can have parameters
	for i := range keys {
		keys[i] = fmt.Sprint("k", i)
	}
	var saves []state.SaveRequest
	for _, key := range keys[len(keys)-100:] {
		saves = append(saves, bytesValue(key, strings.Repeat("x", 2000)))
	}
	require.NoError(t, c.save(saves...))
	items, err := c.BulkGet(t.Context(), "statestore", keys, 0, nil)
	require.NoError(t, err)
	require.Len(t, items[len(keys)-1].Data, 2000)

	var winners atomic.Int32
	var writers sync.WaitGroup
	for range 6 {
		writers.Go(func() {
			first := state.Condition{Concurrency: "first-write"}
			if err := c.transact(upsertOf(jsonValue("x", "1"), first), upsertOf(jsonValue("y", "1"), first)); err != nil {
				assert.ErrorContains(t, err, "etag mismatch")
				return
			}
			winners.Add(1)
		})
	}
	writers.Wait()
	require.EqualValues(t, 1, winners.Load())
}
