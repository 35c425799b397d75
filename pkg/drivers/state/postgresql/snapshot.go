package postgresql

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

// withoutTimeouts lifts the limits that would end a long export, or one into a slow pipe. They return with the end of
// the transaction, so other clients of a pooler do not inherit the change.
const withoutTimeouts = `SELECT set_config(name, '0', true) FROM pg_catalog.pg_settings
	WHERE name IN ('statement_timeout', 'transaction_timeout', 'idle_in_transaction_session_timeout', 'tcp_user_timeout')`

// Snapshot implements driver.Snapshotter.
func (s storeV1) Snapshot(ctx context.Context) (driver.Snapshot, error) { return s.takeSnapshot(ctx) }

// Snapshot implements driver.Snapshotter.
func (s storeV2) Snapshot(ctx context.Context) (driver.Snapshot, error) { return s.takeSnapshot(ctx) }

// snapshot has a connection outside the pool, so that other calls work even with a maxConns of 1.
type snapshot struct {
	store *store
	conn  *pgx.Conn
}

func (s *store) takeSnapshot(ctx context.Context) (driver.Snapshot, error) {
	conn, err := s.pool.Connect(ctx)
	if err != nil {
		return nil, err
	}
	taken := snapshot{s, conn}
	// The first SELECT fixes the moment. A table that was rewritten after it would look empty, which the lock prevents.
	begin := "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; LOCK TABLE " + s.table + " IN ACCESS SHARE MODE; " + withoutTimeouts
	if _, err := conn.PgConn().Exec(ctx, begin).ReadAll(); err != nil {
		taken.Close(ctx)
		return nil, err
	}
	return taken, nil
}

// Rows implements driver.Snapshot.
func (s snapshot) Rows(ctx context.Context, prefix string, visit func(*driver.Row) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// This mode gets bytea in binary, whatever queryExecMode says. Within a transaction, it also works behind a pooler.
	rows, err := s.conn.Query(ctx, s.store.sql.selectRows+" AND key LIKE $1", pgx.QueryExecModeDescribeExec, likeEscaper.Replace(prefix)+"%")
	if err != nil {
		return err
	}
	var (
		stored  sqlstate.Row
		decoder sqlstate.RawDecoder
	)
	_, err = pgx.ForEachRow(rows, []any{&stored.Key, (*pgtype.DriverBytes)(&stored.Value), &stored.InBase64, nil, &stored.Expires}, func() error {
		row, err := decoder.Decode(&stored, s.store.layout.json)
		if err == nil {
			err = visit(row)
		}
		if err != nil {
			cancel() // pgx would read the rest of the table first
		}
		return err
	})
	return err
}

// Close implements driver.Snapshot.
func (s snapshot) Close(ctx context.Context) {
	ctx, cancel := s.store.pool.Limit(ctx)
	defer cancel()
	_ = s.conn.Close(ctx) // the transaction has written nothing
}
