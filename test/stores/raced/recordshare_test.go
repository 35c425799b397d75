package raced

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// countedReads is a store that counts its reads of single keys.
type countedReads struct {
	*state.Block
	reads atomic.Int32
}

func (c *countedReads) GetActorKey(ctx context.Context, actorType, id, key string) (state.Item, error) {
	c.reads.Add(1)
	return c.Block.GetActorKey(ctx, actorType, id, key)
}

// sharedCommits counts the transactions on a table that several commits share. The driver sets lock_timeout only in
// those. A trigger adds a row for each, with a number from a sequence: a rollback removes the row, but not the number.
type sharedCommits struct {
	conn *pgx.Conn
	log  string
}

func countSharedCommits(t *testing.T, conn *pgx.Conn, table string) sharedCommits {
	t.Helper()
	log := table + "_log"
	_, err := conn.Exec(t.Context(), fmt.Sprintf(`
		CREATE TABLE %[1]s (n serial, xid bigint);
		CREATE FUNCTION %[1]s() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO %[1]s (xid) SELECT txid_current() WHERE NOT EXISTS (SELECT FROM %[1]s WHERE xid = txid_current());
			RETURN NULL;
		END $$;
		CREATE TRIGGER log BEFORE UPDATE ON %[2]s FOR EACH STATEMENT
			WHEN (current_setting('lock_timeout') <> '0') EXECUTE FUNCTION %[1]s()`, log, table))
	require.NoError(t, err)
	return sharedCommits{conn: conn, log: log}
}

// count must not run during a commit, which would count as rolled back.
func (s sharedCommits) count(t *testing.T) (committed, rolledBack int) {
	t.Helper()
	query := fmt.Sprintf("SELECT count(*), (SELECT last_value * is_called::int FROM %[1]s_n_seq) - count(*) FROM %[1]s", s.log)
	require.NoError(t, s.conn.QueryRow(t.Context(), query).Scan(&committed, &rolledBack))
	return committed, rolledBack
}

func (s sharedCommits) untilCommitted(t *testing.T, step func()) {
	t.Helper()
	before, _ := s.count(t)
	eventually.True(t, func() bool {
		step()
		after, _ := s.count(t)
		return after > before
	}, "a shared commit succeeds")
}

func (s sharedCommits) untilRolledBack(t *testing.T, step func()) {
	t.Helper()
	_, before := s.count(t)
	eventually.True(t, func() bool {
		step()
		_, after := s.count(t)
		return after > before
	}, "a shared commit is rolled back")
}

// whileLocked locks the metadata of the instance "0", and runs its commit together with the others. These must end while
// that commit waits for the lock.
func whileLocked(t *testing.T, conn *pgx.Conn, table string, commit func() error, others func()) {
	t.Helper()
	ctx := t.Context()
	tx, err := conn.Begin(ctx)
	require.NoError(t, err)
	defer tx.Rollback(ctx)
	rows, err := tx.Exec(ctx, "SELECT FROM "+table+" WHERE key LIKE '%||0||metadata' FOR UPDATE")
	require.NoError(t, err)
	require.EqualValues(t, 1, rows.RowsAffected(), "the locked rows")

	locked := make(chan error, 1)
	go func() { locked <- commit() }()
	others()
	eventually.True(t, func() (waits bool) {
		require.Empty(t, locked, "the commit has not waited for the lock")
		const query = "SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid)))"
		require.NoError(t, tx.QueryRow(ctx, query).Scan(&waits))
		return waits
	}, "the commit waits for the lock")
	require.NoError(t, tx.Rollback(ctx))
	require.NoError(t, <-locked)
}

// testSharedCommits commits many instances at once on PostgreSQL, in each mode that a pooler may need. The driver groups
// commits by the time of their arrival, so each step repeats until the server has seen the group that the step is about.
func testSharedCommits(t *testing.T, url string) { //nolint:thelper // it is the body of a test
	turn := record.Change{History: []*protos.HistoryEvent{raised("a"), raised(`it's \ $1`)}}
	for i, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol", "cache_statement"} {
		version, table := fmt.Sprint("v", 1+i%2), fmt.Sprint("shared", i)
		t.Run(version+" "+mode, func(t *testing.T) {
			ctx := t.Context()
			store := &countedReads{Block: open(t, spec("state.postgresql", version, map[string]string{
				"connectionString": url, "actorStateStore": "true", "queryExecMode": mode,
				"tableName": table + "state", "tablePrefix": table, "metadataTableName": table + "notes",
				"maxConns": "16", // on the last free connection, a single commit would set lock_timeout too
			}))}
			conn, err := pgx.Connect(ctx, url)
			require.NoError(t, err)
			defer conn.Close(ctx)
			shared := countSharedCommits(t, conn, table+"state")
			records := record.New(store, workflowType, record.Options{})
			instances := make([]*record.Instance, 12)
			for n := range instances {
				instances[n] = record.Blank(fmt.Sprint(n))
			}
			turns := 0
			commitAll := func(instances []*record.Instance, first error) {
				var commits sync.WaitGroup
				for n, in := range instances {
					commits.Go(func() { assert.ErrorIs(t, records.Commit(ctx, in, turn), map[int]error{0: first}[n]) })
				}
				commits.Wait()
				turns++
				if t.Failed() {
					t.FailNow()
				}
			}
			load := func(id string) *record.Instance {
				in, err := records.Load(ctx, id)
				require.NoError(t, err)
				return in
			}
			requireHistories := func() {
				for _, in := range instances {
					history := load(in.ID).History
					require.Len(t, history, 2*turns)
					require.Equal(t, `it's \ $1`, history[2*turns-1].GetEventRaised().GetName())
				}
			}
			commitAll(instances, nil)
			before := store.reads.Load()
			shared.untilCommitted(t, func() { commitAll(instances, nil) })
			require.Equal(t, before, store.reads.Load(), "a commit tells the ETag for the next")

			// A conflict rolls back a shared commit, and then fails only its own instance.
			shared.untilRolledBack(t, func() {
				require.NoError(t, records.Commit(ctx, load("0"), turn))
				commitAll(instances, record.ErrConflict)
				instances[0] = load("0")
			})
			requireHistories()
			if i > 0 {
				return
			}

			// A locked row rolls back a shared commit, and then delays only its own instance.
			shared.untilRolledBack(t, func() {
				whileLocked(t, conn, table+"state",
					func() error { return records.Commit(ctx, instances[0], turn) },
					func() { commitAll(instances[1:], nil) })
			})
			requireHistories()
		})
	}
}
