package stores

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const sharingCallers = 48

func callTogether(call func(caller int)) {
	var callers sync.WaitGroup
	for caller := range sharingCallers {
		callers.Go(func() { call(caller) })
	}
	callers.Wait()
}

// sharedRoundTrips repeats its steps, because batches are small while a busy machine makes the server slow.
func (v pgVersion) sharedRoundTrips(t *testing.T, db pgSchema) { //nolint:thelper // it is the body of a test
	cable, url := throughCable(t, db.url)
	c := newClient(t, with(v.spec(url), "maxConns", "1"))
	wantShared := func(what string, call func(key string)) {
		eventually.True(t, func() bool {
			return cable.RoundTrips(func() { callTogether(func(caller int) { call(fmt.Sprint(caller)) }) }) < sharingCallers/4
		}, "%s share round trips", what)
	}
	wantShared("saves", func(key string) { assert.NoError(t, c.save(jsonValue(key, "0"))) })
	wantShared("transactions", func(key string) {
		assert.NoError(t, c.transact(upsertOf(jsonValue(key, key), state.Condition{}), deleteOf("none", state.Condition{})))
	})
	wantShared("reads", func(key string) { assert.Equal(t, key, string(c.get(key).Data)) })
}

func (v pgVersion) ownResults(t *testing.T, db pgSchema) { //nolint:thelper // it is the body of a test
	cable, url := throughCable(t, db.url)
	wantOwnResults(t, newClient(t, with(v.spec(url), "maxConns", "2")), db, cable)
}

// wantOwnResults mixes saves with calls that the server refuses, and with a call for a locked row for each of the
// store's two connections.
func wantOwnResults(t *testing.T, c client, db pgSchema, cable *servers.Cable) {
	t.Helper()
	db.exec("ALTER TABLE state ADD CONSTRAINT no_refused CHECK (key NOT LIKE '%refused'), ADD CONSTRAINT different UNIQUE (value) DEFERRABLE INITIALLY DEFERRED")
	require.NoError(t, c.save(jsonValue("locked", "-1"), jsonValue("taken", "-2")))
	other, err := db.pool.Begin(t.Context())
	require.NoError(t, err)
	defer other.Rollback(context.WithoutCancel(t.Context()))
	_, err = other.Exec(t.Context(), "SELECT FROM state WHERE key = 'app||locked' FOR UPDATE")
	require.NoError(t, err)

	cable.SetDelay(time.Millisecond)
	const kinds = sharingCallers / 2
	var blocked sync.WaitGroup
	callTogether(func(caller int) {
		own := jsonValue(fmt.Sprint(caller), fmt.Sprint(caller))
		beside := func(key, value, concurrency string) error {
			return c.transact(upsertOf(own, state.Condition{}), upsertOf(jsonValue(key, value), state.Condition{Concurrency: concurrency}))
		}
		switch caller % kinds {
		case 0:
			assert.ErrorContains(t, beside("refused", "-3", ""), "no_refused")
		case 1:
			assert.ErrorContains(t, beside("twin", "-2", ""), "different")
		case 2:
			assert.ErrorContains(t, beside("taken", "-4", "first-write"), "etag mismatch")
		case 3:
			blocked.Go(func() { assert.NoError(t, beside("locked", "-5", "")) })
		default:
			own.Concurrency = "first-write" // it would fail if it were applied twice
			assert.NoError(t, c.save(own))
		}
	})
	c.want("locked", "-1")
	require.NoError(t, other.Commit(t.Context()))
	blocked.Wait()
	cable.SetDelay(0)
	c.want("locked", "-5")
	for caller := range sharingCallers {
		require.Equal(t, caller%kinds > 2, c.get(fmt.Sprint(caller)).Data != nil, "the value of caller %d", caller)
	}
}

func TestPostgreSQLBehindPgBouncer(t *testing.T) {
	tier.Second(t, "needs pgbouncer")
	t.Parallel()
	server := servers.Postgres(t)
	// Each transaction gets another session.
	pooler := servers.PgBouncer(t, server, "default_pool_size = 4\nserver_round_robin = 1")
	admin, err := pgxpool.New(t.Context(), server)
	require.NoError(t, err)
	defer admin.Close()
	for i, mode := range []string{"cache_describe", "exec", "simple_protocol"} {
		t.Run(mode, func(t *testing.T) {
			db := pgSchema{t: t, pool: admin}
			db.exec("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
			cable, url := throughCable(t, pooler)
			s := with(with(pgVersion{version: fmt.Sprint("v", 1+i%2)}.spec(url), "queryExecMode", mode), "maxConns", "2")
			wantOwnResults(t, newClient(t, s), db, cable)
			db.exec("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
			t.Run("suite", func(t *testing.T) { statetest.Run(t, s) })
			runWorkflows(t, s)
		})
	}
	// From version 1.24, PgBouncer keeps a client's named statements, and loses its unnamed one after each transaction.
	// With one session and a reset query, an older version does the same.
	t.Run("a transfer in the default mode", func(t *testing.T) {
		pooler := servers.PgBouncer(t, server, "default_pool_size = 1\nserver_reset_query = SELECT 1\nserver_reset_query_always = 1")
		direct := pgVersion{version: "v1"}.spec(server)
		source, target := newClient(t, with(direct, "tableName", "source")), newClient(t, with(direct, "tableName", "target"))
		pooled := open(t, with(with(pgVersion{version: "v1"}.spec(pooler), "tableName", "pooled"), "maxConns", "1"))
		require.NoError(t, source.save(bytesValue("a", "tea"), bytesValue("b", "milk")))
		statetest.Move(t, source.Block, pooled, "statestore")
		statetest.Move(t, pooled, target.Block, "statestore")
		target.want("b", "milk")
	})
	t.Run("connection limit", func(t *testing.T) {
		cable, url := throughCable(t, servers.PgBouncer(t, server, fmt.Sprint("max_client_conn = ", fewConnections)))
		wantBurst(t, cable, requestOf(t, with(largePool("state.postgresql", url), "queryExecMode", "exec")))
	})
}
