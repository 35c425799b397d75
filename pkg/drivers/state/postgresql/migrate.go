package postgresql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

// migrate creates what is missing of the tables. It looks at the table itself, because Dapr's count of migrations is
// one for all tables of version v1. A user of complete tables needs no right to change them.
func (s *store) migrate(ctx context.Context, levelKey string) error {
	notes, err := s.columnsOf(ctx, s.metadata)
	if err == nil && notes == nil {
		err = s.define(ctx, "CREATE TABLE IF NOT EXISTS "+s.metadata+" (key text NOT NULL PRIMARY KEY, value text NOT NULL)")
	}
	if err != nil {
		return fmt.Errorf("create the table %s: %w", s.metadata, err)
	}

	columns, err := s.columnsOf(ctx, s.table)
	if err != nil {
		return fmt.Errorf("read the table %s: %w", s.table, err)
	}
	exists := columns != nil
	hasColumn := func(name string) bool { return slices.Contains(columns, name) }
	switch {
	case exists && !hasColumn(s.layout.updated):
		return fmt.Errorf("the table %s has no column %s, so it is of another version of the component, or no state store: change %s",
			s.table, s.layout.updated, s.layout.tableSetting)
	case hasColumn(s.layout.expires) && hasColumn("row_id"):
		return nil
	case levelKey == "":
		err = s.define(ctx, s.definitions(exists, hasColumn(s.layout.expires))...)
	default:
		missing := slices.DeleteFunc([]string{s.layout.expires, "row_id"}, hasColumn)
		err = s.defineForDapr(ctx, levelKey, exists, missing)
	}
	if err != nil {
		return fmt.Errorf("create or update the table %s: %w", s.table, err)
	}
	return nil
}

// columnsOf returns the names of a table's columns, or nil if there is no such table.
func (s *store) columnsOf(ctx context.Context, table string) (names []string, err error) {
	const undefinedTable, queryCanceled, lockUnavailable = "42P01", "57014", "55P03"
	ctx, cancel := sqlstate.BeforeDeadline(ctx)
	defer cancel()
	rows, err := s.pool.Query(ctx, "SELECT * FROM "+table+" LIMIT 0", pgx.QueryExecModeExec) // a cached statement could be outdated
	if err == nil {
		for _, column := range rows.FieldDescriptions() {
			names = append(names, column.Name)
		}
		rows.Close()
		err = rows.Err()
	}
	if pgpool.Code(err) == undefinedTable {
		return nil, nil
	}
	if errors.Is(err, context.DeadlineExceeded) || slices.Contains([]string{queryCanceled, lockUnavailable}, pgpool.Code(err)) {
		return nil, fmt.Errorf("it seems to be locked, as it is while the server adds row_id to a table of an older Dapr: see pg_stat_activity: %w", err)
	}
	return names, err
}

// definitions returns the statements that complete the table. Each does nothing if another sidecar was faster.
func (s *store) definitions(exists, hasExpiry bool) []string {
	expires, rowID := s.layout.expires+" timestamptz", "row_id "+s.layout.rowID
	index := func(kind, column, suffix string) string { // with the names that Dapr gives them
		name := pgx.Identifier{s.name[len(s.name)-1] + "_" + column + suffix}
		return fmt.Sprintf("CREATE %s IF NOT EXISTS %s ON %s (%s)", kind, name.Sanitize(), s.table, column)
	}
	all := []string{fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s, %s, %s)", s.table, s.layout.columns, expires, rowID)}
	if exists {
		all = []string{fmt.Sprintf("ALTER TABLE %s ADD COLUMN IF NOT EXISTS %s, ADD COLUMN IF NOT EXISTS %s", s.table, expires, rowID)}
	}
	if s.layout.indexExpiry && !hasExpiry {
		all = append(all, index("INDEX", s.layout.expires, "_idx"))
	}
	return append(all, index("UNIQUE INDEX", "row_id", "_uidx"))
}

// define executes statements one by one. IF NOT EXISTS fails while another sidecar creates the same, and then works.
func (s *store) define(ctx context.Context, statements ...string) error {
	const uniqueViolation, duplicateTable, duplicateObject = "23505", "42P07", "42710"
	for _, statement := range statements {
		_, err := s.pool.Exec(ctx, statement)
		if slices.Contains([]string{uniqueViolation, duplicateTable, duplicateObject}, pgpool.Code(err)) || s.Aborted(err) {
			_, err = s.pool.Exec(ctx, statement)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// defineForDapr creates or completes the table under Dapr's lock, and notes that its migrations are done: it would fail to
// repeat them. A count that belongs to another table stays, because Dapr may still have to update that table.
func (s *store) defineForDapr(ctx context.Context, levelKey string, exists bool, missing []string) error {
	note := "INSERT INTO " + s.metadata + " (key, value) VALUES ($1, $2) ON CONFLICT (key) DO "
	if _, err := s.pool.Exec(ctx, note+"NOTHING", "lock", "lock"); err != nil && !s.Aborted(err) {
		return err
	}
	// The transaction is one pipeline, so the server never holds the lock while it waits for a host that may have vanished.
	var pipeline pgx.Batch
	// With a stricter isolation, the transaction would not see what was done while it waited for the lock.
	pipeline.Queue("BEGIN ISOLATION LEVEL READ COMMITTED")
	if exists {
		pipeline.Queue(rewriteSettings)
	}
	pipeline.Queue("SELECT value FROM " + s.metadata + " WHERE key = 'lock' FOR UPDATE")
	for _, statement := range s.definitions(exists, !slices.Contains(missing, s.layout.expires)) {
		pipeline.Queue(statement)
	}
	onConflict := "NOTHING"
	if exists {
		onConflict = "UPDATE SET value = excluded.value"
	}
	pipeline.Queue(note+onConflict, levelKey, strconv.Itoa(s.layout.migrations))
	pipeline.Queue("COMMIT")
	if !exists {
		return s.pool.Send(ctx, &pipeline) // the pool closes a connection whose transaction has failed
	}
	return sqlstate.AddColumns(ctx, s.log, s.table, strings.Join(missing, " and "), func(ctx context.Context) error {
		conn, err := s.pool.Connect(ctx)
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		return conn.SendBatch(ctx, &pipeline).Close()
	})
}

// rewriteSettings lets a transaction take as long as it needs, and commit after the sidecar has ended. The server would
// find the connection closed when it checks that, or sends a notice. Only the wait for a lock is limited, because all
// users of the table queue behind it. The join leaves out the settings that an older server lacks.
const rewriteSettings = `SELECT set_config(name, wanted, true) FROM pg_catalog.pg_settings JOIN (VALUES
	('statement_timeout', '0'), ('transaction_timeout', '0'), ('client_connection_check_interval', '0'),
	('client_min_messages', 'error'), ('lock_timeout', '3s')) AS ours (name, wanted) USING (name)`
