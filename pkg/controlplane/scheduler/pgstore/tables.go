package pgstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const (
	format = 1

	jobsTable     = "dapr_scheduler_jobs"
	notesTable    = "dapr_scheduler_notes"
	leaseTable    = "dapr_scheduler_lease"
	replicasTable = "dapr_scheduler_replicas"

	// The id is the SHA-256 of the key, because a key can be longer than an index entry.
	keyValueColumns = `id bytea PRIMARY KEY, key bytea NOT NULL, value bytea NOT NULL`
)

// tables have a fixed order, so that two replicas which create them do not deadlock.
var tables = []struct{ name, columns string }{
	{leaseTable, `format integer PRIMARY KEY, installation text NOT NULL DEFAULT '', retired text[] NOT NULL DEFAULT '{}',
		term text NOT NULL DEFAULT '', expires timestamptz, revision bigint NOT NULL DEFAULT 0, first_revision bigint NOT NULL DEFAULT 0`},
	{replicasTable, `id text PRIMARY KEY, candidate text NOT NULL, expires timestamptz NOT NULL`},
	{jobsTable, keyValueColumns},
	{notesTable, keyValueColumns},
}

// ErrFormat means that the tables are not those of this release. None was changed.
var ErrFormat = errors.New("PostgreSQL has data that this scheduler cannot use")

var (
	errNoTables   = errors.New("the tables dapr_scheduler_* are gone from PostgreSQL; restore them, or restart the schedulers to begin without jobs")
	errIncomplete = errors.New("the tables dapr_scheduler_* in PostgreSQL are incomplete; finish their restore, or drop them all to begin without jobs")
)

// inspect returns nil if the tables can be used. pg_restore adds a primary key after the table's rows, so a table
// without one may still lack jobs.
func (p pool) inspect(ctx context.Context) error {
	var names []string
	for _, table := range tables {
		names = append(names, table.name)
	}
	var found, complete, stored int
	var hasLease bool
	tx := &pgx.Batch{}
	// to_regclass would see tables that are newer than the statement's snapshot of their keys.
	tx.Queue(`SELECT count(*), count(indrelid), bool_or(relname = $2) IS TRUE
		FROM pg_catalog.pg_class LEFT JOIN pg_catalog.pg_index ON indrelid = pg_class.oid AND indisprimary
		WHERE relname = ANY ($1::name[]) AND pg_table_is_visible(pg_class.oid)`, names, leaseTable).QueryRow(into(&found, &complete, &hasLease))
	err := p.run(ctx, tx)
	if err == nil && hasLease {
		tx = &pgx.Batch{}
		tx.Queue(`SELECT coalesce(max(format), 0) FROM dapr_scheduler_lease`).QueryRow(into(&stored))
		err = p.run(ctx, tx)
	}
	switch {
	case err != nil:
		return err
	case found == 0:
		return errNoTables
	case stored > format:
		return fmt.Errorf("%w: %s has format %d, and this release knows format %d; run the release that wrote it, or a later one", ErrFormat, leaseTable, stored, format)
	case stored != format || complete < len(tables):
		return errIncomplete
	}
	return nil
}

func queueCreation(tx *pgx.Batch) {
	for _, table := range tables {
		tx.Queue(`CREATE TABLE ` + table.name + ` (` + table.columns + `)`)
	}
	tx.Queue(`INSERT INTO dapr_scheduler_lease (format) VALUES ($1)`, format)
	tx.Queue(`INSERT INTO dapr_scheduler_notes SELECT sha256(key), key, $3::bytea FROM (VALUES ($1::bytea), ($2::bytea)) note (key)`,
		[]byte(schedulerapi.CreatedNote), []byte(schedulerapi.RestoredNote), []byte(schedulerapi.NoteNow()))
}

// create succeeds also if another replica has created the tables first.
func (p pool) create(ctx context.Context) error {
	tx := writeTransaction()
	queueCreation(tx)
	if err := p.run(ctx, tx); err != nil && p.inspect(ctx) != nil {
		return err
	}
	return nil
}

// Check returns the number of jobs and all notes, or why a scheduler could not keep its jobs in the database. It
// changes nothing. A database without the tables has no notes.
func Check(ctx context.Context, source Source) (jobs int, notes map[string]string, _ error) {
	p, err := source.pool(ctx, 1)
	if err != nil {
		return 0, nil, err
	}
	defer p.close()
	notes = map[string]string{}
	tx := writeTransaction()
	tx.Queue(`BEGIN`)
	switch err := p.inspect(ctx); {
	case errors.Is(err, errNoTables):
		queueCreation(tx)
	case err != nil:
		return 0, nil, err
	default:
		tx.Queue(`SELECT count(*) FROM dapr_scheduler_jobs`).QueryRow(into(&jobs))
		queueRead(tx, collectInto(notes), `SELECT key, value FROM dapr_scheduler_notes`)
	}
	tx.Queue(`UPDATE dapr_scheduler_lease SET term = term WHERE false`)
	for _, table := range []string{replicasTable, jobsTable, notesTable} {
		tx.Queue(`INSERT INTO ` + table + ` SELECT * FROM ` + table + ` WHERE false ON CONFLICT (id) DO UPDATE SET id = excluded.id`)
		tx.Queue(`DELETE FROM ` + table + ` WHERE false`)
	}
	tx.Queue(`ROLLBACK`)
	err = p.run(ctx, tx)
	return jobs, notes, err
}
