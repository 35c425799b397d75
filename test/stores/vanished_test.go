package stores

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// longerThanSilence is how long the tests keep a legitimate wait going. A silent connection ends after 8 seconds.
const longerThanSilence = 11 * time.Second

func pgBinding(t *testing.T, url string) sqlBinding {
	t.Helper()
	return newSQLBinding(t, spec("bindings.postgresql", "v1", map[string]string{"connectionString": url}))
}

// One session is idle and one runs a statement when their host vanishes. Both have a lock.
func testPGVanishedClient(t *testing.T, db pgSchema) {
	t.Helper()
	cable, url := throughCable(t, db.url)
	pgBinding(t, url).exec("SELECT pg_advisory_lock(1)", "")
	cable.ForgetAndWatch(t) // the server waits for data, as in a pipeline that has arrived in part

	// The statement survives a request to cancel it, which a host that has vanished could not send.
	const stubborn = `DO $$ BEGIN PERFORM pg_advisory_xact_lock(2);
		BEGIN PERFORM pg_sleep(600); EXCEPTION WHEN query_canceled THEN PERFORM pg_sleep(600); END; END $$`
	cable, url = throughCable(t, db.url)
	busy := pgBinding(t, url)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		_, err := busy.Invoke(ctx, &bindings.InvokeRequest{Operation: "exec", Metadata: map[string]string{"sql": stubborn}})
		assert.Error(t, err)
	})
	held := func(key int) bool {
		return db.value(fmt.Sprintf("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = %d", key)) == "1"
	}
	eventually.True(t, func() bool { return held(2) }, "the statement runs")
	cable.ForgetAndWatch(t)
	eventually.True(t, func() bool { return !held(1) && !held(2) }, "the server drops the locks")
}

// The first write of a large transaction waits for a lock, so the server leaves the others unread.
func testPGLongWait(t *testing.T, db pgSchema) {
	t.Helper()
	c := newClient(t, with(pgVersion{version: "v2"}.spec(db.url), "timeout", "2m"))
	require.NoError(t, c.save(jsonValue("a", "0")))
	holder, err := db.pool.Begin(t.Context())
	require.NoError(t, err)
	defer holder.Rollback(context.WithoutCancel(t.Context()))
	_, err = holder.Exec(t.Context(), "SELECT FROM state FOR UPDATE")
	require.NoError(t, err)

	operations := []state.Operation{upsertOf(jsonValue("a", "1"), state.Condition{})}
	for i := range 4 {
		operations = append(operations, upsertOf(bytesValue(fmt.Sprint("b", i), strings.Repeat("x", 512<<10)), state.Condition{}))
	}
	result := make(chan error, 1)
	go func() { result <- c.transact(operations...) }()
	db.awaitLockWait()
	pgBinding(t, db.url).exec(fmt.Sprintf("SELECT pg_sleep(%v)", longerThanSilence.Seconds()), "") // a long query is no silence either
	require.NoError(t, holder.Commit(t.Context()))
	require.NoError(t, <-result)
	c.want("a", "1")
}

func testPGSessionSettings(t *testing.T, db pgSchema) {
	t.Helper()
	const query = `SELECT current_setting('tcp_keepalives_idle') = '4', current_setting('tcp_keepalives_count') = '4',
		current_setting('client_connection_check_interval')`
	pgBinding(t, db.url).want(query, "", `[[true,true,"1s"]]`)
	pgBinding(t, db.url+"&tcp_keepalives_idle=60&client_connection_check_interval=0").want(query, "", `[[false,true,"0"]]`)
	pgBinding(t, loopbackAddress.ReplaceAllString(db.url, pgPooler(t, loopbackAddress.FindString(db.url)))).want(query, "", `[[false,false,"0"]]`)

	db.exec("CREATE USER ann; ALTER USER ann SET tcp_keepalives_count = 20")
	ann := strings.Replace(db.url, "postgres@", "ann@", 1)
	pgBinding(t, ann).want(query, "", `[[true,false,"1s"]]`)
	db.exec("REVOKE SELECT ON pg_settings FROM PUBLIC")
	pgBinding(t, ann).want(query, "", `[[false,false,"0"]]`)
}

// pgPooler returns the address of a relay that gives its clients other process IDs, as PgBouncer does.
func pgPooler(t *testing.T, address string) string {
	t.Helper()
	return servers.Relay(t, address, func(client, server net.Conn) {
		go func() {
			defer server.Close()
			io.Copy(server, client)
		}()
		go func() {
			defer client.Close()
			const backendKeyData = 'K'
			for header := make([]byte, 5); header[0] != backendKeyData; {
				if _, err := io.ReadFull(server, header); err != nil {
					return
				}
				body := make([]byte, binary.BigEndian.Uint32(header[1:])-4)
				io.ReadFull(server, body)
				if header[0] == backendKeyData {
					body[0] = 0xff
				}
				client.Write(append(header[:5:5], body...))
			}
			io.Copy(client, server)
		}()
	})
}

// vanish leaves a transaction of a store on the server, with a lock. Another store's transaction waits for a lock that
// is held for longer than a silence. The test calls finish after its other work.
func (m mySQLServer) vanish(t *testing.T) (finish func()) {
	t.Helper()
	if tier.SecondSkipped() {
		return func() {}
	}
	// wait returns when a transaction has written the key a and waits for z. release lets it go on.
	wait := func(schema, source string) (release func(), result <-chan error) {
		c := newClient(t, with(with(m.store(schema), "connectionString", source), "timeoutInSeconds", "120"))
		require.NoError(t, c.save(jsonValue("a", "0"), jsonValue("z", "0")))
		holder, err := m.db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = holder.ExecContext(t.Context(), "UPDATE "+schema+".state SET value = '2' WHERE id = 'app||z'")
		require.NoError(t, err)
		ended := make(chan error, 1)
		go func() {
			ended <- c.transact(deleteOf("a", state.Condition{}), upsertOf(jsonValue("z", "1"), state.Condition{}))
		}()
		eventually.True(t, func() bool {
			return m.value(t, "SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'INSERT%' AND command = 'Execute' AND db = '"+schema+"'") == "1"
		}, "the transaction waits")
		return func() { assert.NoError(t, holder.Commit()) }, ended
	}
	releaseSlow, slow := wait("slow", m.source)
	time.AfterFunc(longerThanSilence, releaseSlow)

	cable, source := throughCable(t, m.source)
	release, vanished := wait("vanished", source)
	cable.ForgetAndWatch(t)
	release()
	return func() {
		t.Helper()
		assert.NoError(t, <-slow)
		c := newClient(t, m.store("vanished"))
		c.want("a", "0")
		eventually.NoError(t, eventually.Limit, func() error { return c.save(jsonValue("a", "3")) })
		assert.True(t, store.Unanswered(<-vanished))
	}
}

// The trigger notes the limit of the session that makes a transaction.
func (m mySQLServer) waitTimeout(t *testing.T) {
	open(t, m.store("limited"))
	m.exec(t, "CREATE TRIGGER limited.note BEFORE INSERT ON limited.state FOR EACH ROW SET NEW.value = @@wait_timeout")
	for parameters, want := range map[string]string{"": "8", "?wait_timeout=600": "600"} {
		c := newClient(t, with(m.store("limited"), "connectionString", m.source+parameters))
		require.NoError(t, c.transact(deleteOf("none", state.Condition{}), upsertOf(jsonValue("k", "0"), state.Condition{})))
		c.want("k", want)
	}
}
