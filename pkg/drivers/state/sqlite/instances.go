package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlindex"
)

// instances is the index of workflow instances.
type instances struct {
	setup  instanceindex.Setup
	schema *sqlindex.Schema // set when setup is ready, as are the statements saveEntry and dropEntry
}

// InstanceIndex implements instanceindex.Driver.
func (s *Store) InstanceIndex(ctx context.Context, prefix string) (instanceindex.Index, error) {
	if ready, err := s.instances.setup.Ready(ctx, s.log, s.createIndex); !ready {
		return nil, err
	}
	return s.instances.schema.Index(indexDatabase{s}, prefix), nil
}

func (s *Store) createIndex(ctx context.Context) error {
	schema := sqlindex.SQLite(s.table)
	var exists bool
	err := s.db.QueryRowContext(ctx, schema.Exists).Scan(&exists)
	if err == nil && !exists {
		err = s.exclusively(ctx, func(tx *sql.Tx) error {
			err := tx.QueryRowContext(ctx, schema.Exists).Scan(&exists) // another process may have been faster
			for i := 0; err == nil && !exists && i < len(schema.Create); i++ {
				_, err = tx.ExecContext(ctx, schema.Create[i])
			}
			return err
		})
	}
	if err == nil {
		err = s.dropStrayTriggers(ctx, schema)
	}
	if err == nil && s.statements[saveEntry] == nil { // otherwise commits are reading them
		s.instances.schema = schema
		s.statements[dropEntry], err = s.db.PrepareContext(ctx, schema.DropSQL) //nolint:sqlclosecheck // it ends with the database
		if err == nil {
			s.statements[saveEntry], err = s.db.PrepareContext(ctx, schema.SaveSQL) //nolint:sqlclosecheck // it ends with the database
		}
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w: %w", instanceindex.ErrRefused, err)
	}
	return err
}

// dropStrayTriggers drops the triggers that a renamed table has taken along. They would fail each write of an instance
// once the index of the old name is dropped.
func (s *Store) dropStrayTriggers(ctx context.Context, schema *sqlindex.Schema) error {
	var (
		name  string
		drops []sqlindex.Statement
	)
	db := indexDatabase{s}
	err := db.Query(ctx, sqlindex.Statement{SQL: schema.Strays}, []any{&name}, func() {
		drops = append(drops, sqlindex.Statement{SQL: `DROP TRIGGER IF EXISTS "` + strings.ReplaceAll(name, `"`, `""`) + `"`})
	})
	if err != nil || len(drops) == 0 {
		return err
	}
	return db.Transact(ctx, drops...)
}

// lacksTable reads the text of the error, because it has no code of its own.
func lacksTable(err error) bool { return err != nil && strings.Contains(err.Error(), "no such table") }

// noteLoss returns err. If that is about a missing table, the next use of the index creates it again.
func (s *Store) noteLoss(err error) error {
	if lacksTable(err) {
		s.instances.setup.Lost()
	}
	return err
}

// entryOperations returns the operations that update the index.
func (s *Store) entryOperations(ctx context.Context, u *instanceindex.Update) (operations []operation, err error) {
	index, err := s.InstanceIndex(ctx, u.Prefix)
	if err != nil {
		return nil, err
	}
	if index == nil { // that happens only across a reload
		return nil, instanceindex.ErrRefused
	}
	for _, statement := range s.instances.schema.Save(u) {
		o := operation{statement: saveEntry, arguments: statement.Args}
		if statement.SQL == s.instances.schema.DropSQL {
			o.statement = dropEntry
		}
		operations = append(operations, o)
	}
	return operations, nil
}

// exclusively runs write in a transaction that no other write joins, and commits it unless write fails.
func (s *Store) exclusively(ctx context.Context, write func(*sql.Tx) error) error {
	if err := acquire(ctx, s.writer); err != nil {
		return err
	}
	defer func() { <-s.writer }()
	tx, end, err := s.begin(ctx)
	if err != nil {
		return s.explain(err)
	}
	defer end()
	if err := s.guard.Check(); err != nil {
		return err
	}
	if err := write(tx); err != nil {
		return s.explain(err)
	}
	return s.explain(tx.Commit())
}

// indexDatabase implements sqlindex.Database. Its statements are short, so they are not interrupted.
type indexDatabase struct{ *Store }

func (d indexDatabase) Query(ctx context.Context, s sqlindex.Statement, columns []any, row func()) error {
	if err := acquire(ctx, d.readers); err != nil {
		return err
	}
	defer func() { <-d.readers }()
	rows, err := d.db.QueryContext(context.WithoutCancel(ctx), s.SQL, s.Args...)
	if err != nil {
		return d.noteLoss(d.guard.Explain(err))
	}
	defer rows.Close()
	for rows.Next() {
		if err := rows.Scan(columns...); err != nil {
			return err
		}
		row()
	}
	return rows.Err()
}

func (d indexDatabase) Transact(ctx context.Context, statements ...sqlindex.Statement) error {
	return d.exclusively(ctx, func(tx *sql.Tx) (err error) {
		ctx := context.WithoutCancel(ctx)
		prepared := make(map[string]*sql.Stmt)
		for _, s := range statements {
			if prepared[s.SQL] == nil {
				if prepared[s.SQL], err = tx.PrepareContext(ctx, s.SQL); err != nil { //nolint:sqlclosecheck // they end with the transaction
					return d.noteLoss(err)
				}
			}
			if _, err := prepared[s.SQL].ExecContext(ctx, s.Args...); err != nil {
				return d.noteLoss(err)
			}
		}
		return nil
	})
}
