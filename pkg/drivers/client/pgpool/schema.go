package pgpool

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// This file creates and checks the tables of a search or vector store in PostgreSQL.

const (
	// maxPrefixBytes leaves room for the names of tables, because PostgreSQL cuts a name after 63 bytes.
	maxPrefixBytes = 40
	// lock is the advisory lock of the sidecar that creates tables.
	lock int64 = 0x64617072_73746f72
)

// TablePrefix is the setting tablePrefix. It may begin with a schema.
type TablePrefix string

// Check returns an error if the prefix is too long.
func (p TablePrefix) Check() error {
	if parts := Table(string(p) + "0"); len(parts[len(parts)-1]) > maxPrefixBytes+1 {
		return fmt.Errorf("tablePrefix is %q: use at most %d bytes after the schema", p, maxPrefixBytes)
	}
	return nil
}

// Table returns the quoted name of a table.
func (p TablePrefix) Table(name string) string { return Table(string(p) + name).Sanitize() }

// TableFormat describes the tables of one kind of store. Stores of different kinds can share a prefix.
type TableFormat struct {
	// Name and Version are stored in the table "formats". Tables with another version are refused.
	Name    string
	Version int
	// Oldest is an older version that is accepted too, or 0. Its tables keep it, so older sidecars can still share them.
	Oldest int
	// Schema has the statements that create the tables.
	Schema string
	// Before prepares what the tables need. It runs at every start, in one sidecar at a time, and may be nil.
	Before func(context.Context, pgx.Tx) error
}

// PrepareTables creates the tables, or checks their version. It writes nothing if they exist, so it then needs no right to
// create tables, and also works on a standby.
func PrepareTables(ctx context.Context, pool *Pool, prefix TablePrefix, f TableFormat) error {
	ctx, cancel := pool.Limit(ctx)
	defer cancel()
	// At a higher level, the transaction would not see what was created while it waited for the lock.
	return pgx.BeginTxFunc(ctx, pool, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "SELECT pg_advisory_xact_lock($1)", lock); err != nil {
			return err
		}
		if f.Before != nil {
			if err := f.Before(ctx, tx); err != nil {
				return err
			}
		}
		return f.prepare(ctx, tx, prefix.Table("formats"))
	})
}

func (f TableFormat) prepare(ctx context.Context, tx pgx.Tx, formats string) error {
	var exists bool
	if err := tx.QueryRow(ctx, "SELECT to_regclass($1) IS NOT NULL", formats).Scan(&exists); err != nil {
		return err
	}
	if !exists {
		if _, err := tx.Exec(ctx, "CREATE TABLE "+formats+" (name text PRIMARY KEY, version integer NOT NULL)"); err != nil {
			return err
		}
	}
	var version int
	err := tx.QueryRow(ctx, "SELECT version FROM "+formats+" WHERE name = $1", f.Name).Scan(&version)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		if _, err = tx.Exec(ctx, f.Schema); err == nil {
			_, err = tx.Exec(ctx, "INSERT INTO "+formats+" VALUES ($1, $2)", f.Name, f.Version)
		}
	case err == nil && version != f.Version && version != f.Oldest:
		err = fmt.Errorf("the %s tables have version %d, and this sidecar reads version %d: upgrade the sidecar", f.Name, version, f.Version)
	}
	return err
}
