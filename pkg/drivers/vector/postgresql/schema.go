package postgresql

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
)

func (s *store) format() pgpool.TableFormat {
	return pgpool.TableFormat{Name: "vector", Version: 1, Before: prepareExtension, Schema: "CREATE TABLE " + s.table("collections") + ` (
		n bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text NOT NULL UNIQUE,
		dimensions integer NOT NULL, metric integer NOT NULL, indexed boolean NOT NULL)`}
}

func prepareExtension(ctx context.Context, tx pgx.Tx) error {
	var installed bool
	switch err := tx.QueryRow(ctx, "SELECT installed_version IS NOT NULL FROM pg_available_extensions WHERE name = 'vector'").Scan(&installed); {
	case errors.Is(err, pgx.ErrNoRows):
		return errors.New("the PostgreSQL server does not have the extension pgvector: install pgvector 0.8 or later on the server")
	case err != nil:
		return err
	case !installed: // a standby refuses the statement even if the extension exists
		if _, err := tx.Exec(ctx, "CREATE EXTENSION IF NOT EXISTS vector"); err != nil {
			return fmt.Errorf("the database does not have the extension pgvector: let an administrator run CREATE EXTENSION vector in it: %w", err)
		}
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
