package postgresql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlindex"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

// instances is the index of workflow instances.
type instances struct {
	setup  instanceindex.Setup
	schema *sqlindex.Schema // set when setup is ready
}

// InstanceIndex implements instanceindex.Driver.
func (s *store) InstanceIndex(ctx context.Context, prefix string) (instanceindex.Index, error) {
	if s.layout == &cockroachDB { // it lacks the triggers and the advisory locks
		return nil, nil
	}
	if ready, err := s.instances.setup.Ready(ctx, s.log, s.createIndex); !ready {
		return nil, err
	}
	return s.instances.schema.Index(indexDatabase{s}, prefix), nil
}

func (s *store) createIndex(ctx context.Context) (err error) {
	defer func() {
		// The classes are: the connection, the login, a lack of resources, and a server that starts or stops.
		code := pgpool.Code(err)
		if code != "" && !slices.Contains([]string{"08", "28", "53", "57"}, code[:min(len(code), 2)]) {
			err = fmt.Errorf("%w: %w", instanceindex.ErrRefused, err)
		}
	}()
	var namespace, table string
	const find = "SELECT nspname::text, relname::text FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE pg_class.oid = $1::text::regclass"
	if err := s.pool.QueryRow(ctx, find, s.table).Scan(&namespace, &table); err != nil {
		return err
	}
	schema := sqlindex.PostgreSQL(namespace, table, s.layout.json)
	var exists, allowed bool
	if err := s.pool.QueryRow(ctx, schema.Exists).Scan(&exists); err != nil {
		return err
	}
	if !exists {
		if err := (indexDatabase{s}).Transact(ctx, sqlindex.Statement{SQL: schema.Create[0]}); err != nil {
			return fmt.Errorf("create it as the owner of the table %s: %w", s.table, err)
		}
	}
	const rights = "SELECT bool_and(has_table_privilege(t, p)) FROM unnest($1::text[]) t, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) p"
	if err := s.pool.QueryRow(ctx, rights, schema.Tables()).Scan(&allowed); err != nil {
		return err
	}
	if !allowed {
		return fmt.Errorf("%w: grant its user SELECT, INSERT, UPDATE and DELETE on %s", instanceindex.ErrRefused, strings.Join(schema.Tables(), ", "))
	}
	if err := s.updateIndex(ctx, schema); err != nil { // the index works without that
		s.log.Warnf("The functions and triggers of the index of workflow instances are outdated. Start a sidecar as the owner of the table %s to update them: %v", s.table, err)
	}
	if s.instances.schema == nil { // otherwise commits are reading it
		s.instances.schema = schema
	}
	return nil
}

func (s *store) updateIndex(ctx context.Context, schema *sqlindex.Schema) error {
	var outdated bool
	if err := s.pool.QueryRow(ctx, schema.Outdated).Scan(&outdated); err != nil {
		return err
	}
	if !outdated {
		return nil
	}
	return indexDatabase{s}.Transact(ctx, sqlindex.Statement{SQL: schema.Update})
}

// noteLoss returns err. If that is about a missing table, the next use of the index creates it again.
func (s *store) noteLoss(err error) error {
	if pgpool.Code(err) == undefinedTable {
		s.instances.setup.Lost()
	}
	return err
}

// checkEntry fails if a write has an entry that the store cannot write. That happens only across a reload.
func (s *store) checkEntry(ctx context.Context, w *sqlstate.Write) error {
	if w.Entry == nil {
		return nil
	}
	index, err := s.InstanceIndex(ctx, w.Entry.Prefix)
	if index == nil && err == nil {
		return instanceindex.ErrRefused
	}
	return err
}

func hasEntry(w *sqlstate.Write) bool { return w.Entry != nil && w.NewETag != nil }

// addEntries adds the statements for the entries that the fences of transactions have.
func (s *store) addEntries(p *pipeline, writes []sqlstate.Write) {
	for i := range writes {
		if !hasEntry(&writes[i]) {
			continue
		}
		for _, statement := range s.instances.schema.Save(writes[i].Entry) {
			p.add(i, discard, statement.SQL, statement.Args...)
		}
	}
}

// indexDatabase implements sqlindex.Database.
type indexDatabase struct{ *store }

func (d indexDatabase) Query(ctx context.Context, s sqlindex.Statement, columns []any, row func()) error {
	return d.send(ctx, func(pipeline *pgx.Batch) {
		pipeline.Queue(s.SQL, s.Args...).Query(func(rows pgx.Rows) error {
			_, err := pgx.ForEachRow(rows, columns, func() error {
				row()
				return nil
			})
			return err
		})
	})
}

func (d indexDatabase) Transact(ctx context.Context, statements ...sqlindex.Statement) error {
	return d.send(ctx, func(pipeline *pgx.Batch) {
		for _, s := range statements {
			pipeline.Queue(s.SQL, s.Args...)
		}
	})
}

// send runs a transaction as one pipeline, so that the server never holds a lock while it waits for a host that may
// have vanished.
func (d indexDatabase) send(ctx context.Context, queue func(*pgx.Batch)) error {
	var pipeline pgx.Batch
	// With a stricter isolation, a statement would not see what was done while it waited for a lock, and concurrent
	// commits would make reads fail.
	pipeline.Queue("BEGIN ISOLATION LEVEL READ COMMITTED")
	queue(&pipeline)
	pipeline.Queue("COMMIT")
	// The pool closes a connection whose transaction has failed.
	return d.noteLoss(d.Alone(ctx, func(ctx context.Context) error { return d.pool.Send(ctx, &pipeline) }))
}
