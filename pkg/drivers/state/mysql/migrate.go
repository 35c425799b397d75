package mysql

import (
	"context"
	"database/sql/driver"
	"fmt"

	client "github.com/go-sql-driver/mysql"

	"github.com/hyperdapr/dapr/pkg/drivers/client/mysqlpool"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

func createDatabase(ctx context.Context, config *client.Config) error {
	without := config.Clone()
	without.DBName = ""
	db, err := mysqlpool.Open(without)
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := db.ExecContext(ctx, "CREATE DATABASE IF NOT EXISTS "+quote(config.DBName)); err != nil {
		return fmt.Errorf("create the database %s: %w", config.DBName, err)
	}
	return nil
}

// migrate creates what is missing of the tables. A user of complete tables needs no right to change them.
func (s *Store) migrate(ctx context.Context, notes string) error {
	const (
		expiry      = "expiredate TIMESTAMP NULL"
		expiryIndex = "INDEX expiredate_idx (expiredate)"
		rowID       = "row_id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT"
		rowIDIndex  = "UNIQUE KEY row_id_uidx (row_id)"
	)
	create := fmt.Sprintf(`CREATE TABLE IF NOT EXISTS %s (id VARBINARY(%d) NOT NULL PRIMARY KEY, value JSON NOT NULL, isbinary BOOLEAN NOT NULL,
		insertDate TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP, updateDate TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP,
		eTag VARCHAR(36) NOT NULL, %s, %s, %s, %s)`, s.table, keyBytes, expiry, rowID, expiryIndex, rowIDIndex)
	for _, step := range []struct{ table, column, statement string }{
		{s.name, "id", create},
		{s.name, "expiredate", "ALTER TABLE " + s.table + " ADD " + expiry + ", ADD " + expiryIndex},
		{s.name, "row_id", "ALTER TABLE " + s.table + " ADD " + rowID + ", ADD " + rowIDIndex},
		{notes, "id", "CREATE TABLE IF NOT EXISTS " + quote(notes) + " (id VARCHAR(255) NOT NULL PRIMARY KEY, value TEXT NOT NULL)"},
	} {
		var found bool
		err := s.db.QueryRowContext(ctx, `SELECT count(*) > 0 FROM information_schema.columns
			WHERE table_schema = DATABASE() AND table_name = ? AND column_name = ?`, step.table, step.column).Scan(&found)
		switch {
		case err != nil || found:
		case step.column == "id": // the table is new
			_, err = s.db.ExecContext(ctx, step.statement)
		default:
			err = sqlstate.AddColumns(ctx, s.log, step.table, step.column, func(ctx context.Context) error { return s.alter(ctx, step.statement) })
		}
		if err != nil {
			return fmt.Errorf("create or update the table %s: %w", step.table, err)
		}
	}
	return nil
}

// alter executes a statement that rewrites the table. Closing the pool does not interrupt it.
func (s *Store) alter(ctx context.Context, statement string) error {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer conn.Raw(func(any) error { return driver.ErrBadConn }) //nolint:errcheck // this error keeps the changed session out of the pool
	// All users of the table queue behind a wait for its lock. Only MariaDB reads the comment; MySQL's timeout is for queries.
	if _, err := conn.ExecContext(ctx, "SET lock_wait_timeout = 10 /*M! , max_statement_time = 0 */"); err != nil {
		return err
	}
	if _, err = conn.ExecContext(ctx, statement); is(err, duplicateColumn, duplicateKeyName) { // another sidecar was faster
		return nil
	}
	return err
}
