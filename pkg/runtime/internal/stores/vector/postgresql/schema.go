package postgresql

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

const (
	formatVersion = 1
	// schemaLock is the advisory lock of the sidecar that creates the extension and the tables.
	schemaLock int64 = 0x64617072_76656374
)

// prepare creates what the database lacks. It needs no right to create anything that exists.
func (s *store) prepare(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, "SELECT pg_advisory_xact_lock($1)", schemaLock); err != nil {
		return err
	}
	if err := prepareExtension(ctx, tx); err != nil {
		return err
	}
	var exists bool
	if err := tx.QueryRow(ctx, "SELECT to_regclass($1) IS NOT NULL", s.table("format")).Scan(&exists); err != nil {
		return err
	}
	if !exists {
		_, err := tx.Exec(ctx, fmt.Sprintf(`CREATE TABLE %s AS SELECT %d AS version;
			CREATE TABLE %s (n bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text NOT NULL UNIQUE,
				dimensions integer NOT NULL, metric integer NOT NULL, indexed boolean NOT NULL)`, s.table("format"), formatVersion, s.table("collections")))
		return err
	}
	var version int
	err := tx.QueryRow(ctx, "SELECT version FROM "+s.table("format")).Scan(&version)
	if err == nil && version != formatVersion {
		return fmt.Errorf("the vector tables have version %d, and this sidecar reads version %d: upgrade the sidecar", version, formatVersion)
	}
	return err
}

func prepareExtension(ctx context.Context, tx pgx.Tx) error {
	var available bool
	if err := tx.QueryRow(ctx, "SELECT EXISTS (SELECT FROM pg_available_extensions WHERE name = 'vector')").Scan(&available); err != nil {
		return err
	}
	if !available {
		return errors.New("the PostgreSQL server does not have the extension pgvector: install pgvector 0.8 or later on the server")
	}
	if _, err := tx.Exec(ctx, "CREATE EXTENSION IF NOT EXISTS vector"); err != nil {
		return fmt.Errorf("the database does not have the extension pgvector: let an administrator run CREATE EXTENSION vector in it: %w", err)
	}
	var version, schema string
	var visible bool
	const query = "SELECT extversion, extnamespace::regnamespace::text, to_regtype('vector') IS NOT NULL FROM pg_extension WHERE extname = 'vector'"
	if err := tx.QueryRow(ctx, query).Scan(&version, &schema, &visible); err != nil {
		return err
	}
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err == nil && major == 0 && minor < 8 {
		return fmt.Errorf("the database has pgvector %s, but filters need the iterative scans of 0.8: upgrade it, and run ALTER EXTENSION vector UPDATE", version)
	}
	if !visible {
		return fmt.Errorf("pgvector is in the schema %s: add that to search_path in connectionString", schema)
	}
	return nil
}
