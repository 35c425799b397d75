package mysql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

// unknownVariable is the error number for a setting that only the other one of MySQL and MariaDB has.
const unknownVariable = 1193

// snapshotSettings lift the limits that would end a long export, or cut its result.
var snapshotSettings = []string{
	"TRANSACTION ISOLATION LEVEL REPEATABLE READ",
	"net_write_timeout = 86400, wait_timeout = 86400, sql_select_limit = 18446744073709551615",
	"max_execution_time = 0",
	"max_statement_time = 0",
}

type snapshot struct {
	store *Store
	conn  *sql.Conn
}

// Snapshot implements driver.Snapshotter.
func (s *Store) Snapshot(ctx context.Context) (driver.Snapshot, error) {
	var engine string
	if err := s.queryValue(ctx, &engine, "SELECT COALESCE(engine, 'of a view') FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = ?", s.name); err != nil {
		return nil, err
	}
	if !strings.EqualFold(engine, "InnoDB") {
		return nil, fmt.Errorf("the table %s has the engine %s, and a snapshot needs InnoDB: convert the table, or stop the app and export without --live", s.name, engine)
	}
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	taken := snapshot{s, conn}
	if err := taken.begin(ctx); err != nil {
		taken.Close(ctx)
		return nil, err
	}
	return taken, nil
}

func (s snapshot) begin(ctx context.Context) error {
	for _, setting := range snapshotSettings {
		if _, err := s.conn.ExecContext(ctx, "SET SESSION "+setting); err != nil && !is(err, unknownVariable) {
			return err
		}
	}
	_, err := s.conn.ExecContext(ctx, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")
	return err
}

// Rows implements driver.Snapshot.
func (s snapshot) Rows(ctx context.Context, prefix string, visit func(*driver.Row) error) error {
	var (
		stored  sqlstate.Row
		expires sql.NullFloat64
		decoder sqlstate.RawDecoder
	)
	query := "SELECT id, value, isbinary, UNIX_TIMESTAMP(expiredate) FROM " + s.store.table + " WHERE id LIKE ? ESCAPE '!' AND " + live
	pattern := strings.NewReplacer("!", "!!", "%", "!%", "_", "!_").Replace(prefix) + "%"
	return eachRow(ctx, s.conn, query, []any{pattern}, func(result *sql.Rows) error {
		if err := result.Scan(&stored.Key, (*sql.RawBytes)(&stored.Value), &stored.InBase64, &expires); err != nil {
			return err
		}
		if !strings.HasPrefix(stored.Key, prefix) { // The collation may ignore case.
			return nil
		}
		row, err := decoder.Decode(&stored, true)
		if err != nil {
			return err
		}
		if expires.Valid {
			row.Expires = time.Unix(int64(expires.Float64), 0)
		}
		return visit(row)
	})
}

// Close implements driver.Snapshot. It discards the connection, whose settings must not get into the pool.
func (s snapshot) Close(context.Context) {
	_ = s.conn.Raw(func(any) error { return sqldriver.ErrBadConn }) // it returns that error
}
