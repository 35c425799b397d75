package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/dapr/components-contrib/state"
	client "github.com/go-sql-driver/mysql"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/mysqlpool"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

func (s *Store) writer() sqlstate.Writer { return sqlstate.Writer{Table: table{s}} }

// Set implements state.Store.
func (s *Store) Set(ctx context.Context, r *state.SetRequest) error { return s.writer().Set(ctx, r) }

// Delete implements state.Store.
func (s *Store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	return s.writer().Delete(ctx, r)
}

// BulkSet implements state.BulkStore.
func (s *Store) BulkSet(ctx context.Context, r []state.SetRequest, o state.BulkStoreOpts) error {
	return s.writer().BulkSet(ctx, r, o)
}

// BulkDelete implements state.BulkStore.
func (s *Store) BulkDelete(ctx context.Context, r []state.DeleteRequest, o state.BulkStoreOpts) error {
	return s.writer().BulkDelete(ctx, r, o)
}

// Multi implements state.TransactionalStore.
func (s *Store) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	return s.writer().Multi(ctx, r)
}

// table implements sqlstate.Table. The protocol has no pipelines, so it writes many rows with one statement.
type table struct{ *Store }

func (t table) Check(ctx context.Context, w *sqlstate.Write) error {
	if err := t.checkPadding(ctx, w.Key); err != nil {
		return err
	}
	return t.checkSize(ctx, w)
}

func (table) Aborted(err error) bool { return is(err, deadlock, autoIncrementBusy) }

func (table) Refused(err error) bool {
	if e, ok := errors.AsType[*client.MySQLError](err); ok {
		// The classes are: invalid data, a violated constraint, and a signal in a trigger.
		return slices.Contains([]string{"22", "23", "45"}, string(e.SQLState[:2])) || e.Number == checkViolated
	}
	return errors.As(err, new(*driver.KeyError)) || errors.Is(err, sqlstate.ErrConflict)
}

func (t table) Execute(ctx context.Context, writes []sqlstate.Write, allOrNone bool) (conflicts []int, err error) {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	err = t.gate.Do(ctx, func() error {
		// Locking a key that is missing locks its neighbours too, so the first attempt just inserts new keys.
		conflicts, err = t.attempt(ctx, writes, allOrNone, false)
		if is(err, duplicateEntry) {
			conflicts, err = t.attempt(ctx, writes, allOrNone, true)
		}
		return err
	})
	if mysqlpool.Stale(err) {
		t.dropIdle()
	}
	if is(err, duplicateEntry) { // another writer was faster, or the table takes two of the keys for one
		return nil, sqlstate.ErrConflict
	}
	if errors.Is(err, client.ErrInvalidConn) { // the client drops the cause, and the block must know that the write may be applied
		return nil, fmt.Errorf("the connection to the server was lost: %w", io.ErrUnexpectedEOF)
	}
	return conflicts, t.explain(err)
}

// attempt executes the writes in one transaction. Unless lockNew is set, it fails with duplicateEntry if a key to create has a row.
func (t table) attempt(ctx context.Context, writes []sqlstate.Write, allOrNone, lockNew bool) (conflicts []int, err error) {
	if len(writes) == 1 && writes[0].ETag != "" {
		return nil, t.writeIfMatch(ctx, &writes[0])
	}
	steps := make([]step, len(writes))
	for i := range writes {
		steps[i] = step{Write: &writes[i], index: i, checked: writes[i].ETag != "" || writes[i].Create && lockNew}
	}
	var parts [][]step
	for _, round := range driver.BatchRounds(steps) {
		parts = append(parts, driver.CutBatches(round, maxRows, t.maxBytes(), func(s *step) int { return sizeOf(s.Write) })...)
	}
	needsOthers := func(s step) bool { return s.checked || s.verb() != steps[0].verb() }
	if len(parts) == 1 && !slices.ContainsFunc(steps, needsOthers) { // one statement is a transaction
		return nil, t.write(ctx, t.db, steps)
	}

	tx, err := t.forTx.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer tx.Rollback() //nolint:errcheck // the pool closes a connection that fails
	for _, part := range parts {
		if err := t.lock(ctx, tx, part); err != nil {
			return nil, err
		}
		part = slices.DeleteFunc(part, func(s step) bool {
			if s.conflicts() {
				conflicts = append(conflicts, s.index)
			}
			return s.conflicts()
		})
		if allOrNone && len(conflicts) > 0 {
			return nil, sqlstate.ErrConflict
		}
		if err := t.write(ctx, tx, part); err != nil {
			return nil, err
		}
	}
	return conflicts, tx.Commit()
}

// writeIfMatch executes one write with an etag, which needs no transaction.
func (t table) writeIfMatch(ctx context.Context, w *sqlstate.Write) error {
	const condition = " WHERE id = ? AND eTag = ? AND " + live
	statement, args := "DELETE FROM "+t.table+condition, []any{w.Key, w.ETag} //nolint:gosec // the name of the table is quoted
	if !w.Delete {
		statement = "UPDATE " + t.table + " SET value = ?, isbinary = ?, eTag = ?, expiredate = " + expiryOfTTL + condition
		args = append(columnsOf(w), args...)
	}
	result, err := t.db.ExecContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	n, err := result.RowsAffected()
	if err == nil && n == 0 {
		return sqlstate.ErrConflict
	}
	return err
}

const expiryOfTTL = "CURRENT_TIMESTAMP + INTERVAL ? SECOND"

// columnsOf returns the parameters for value, isbinary, eTag and expiredate.
func columnsOf(w *sqlstate.Write) []any { return []any{w.JSON(), w.Binary, uuid.NewString(), w.TTL} }

// step is a write, with what is known of its row.
type step struct {
	*sqlstate.Write

	index   int
	checked bool // lock reads its row

	exists, live bool
	current      string // the row's etag
}

func (s step) GetKey() string { return s.Key }

func (s step) conflicts() bool {
	if s.ETag != "" {
		return !s.live || s.current != s.ETag
	}
	return s.Create && s.live
}

// verb is a kind of statement.
type verb int

const (
	remove verb = iota
	insert
	upsert
)

func (s step) verb() verb {
	switch {
	case s.Delete:
		return remove
	case s.Create && !s.exists:
		return insert
	}
	return upsert
}

// lock reads the rows of the steps that are checked, and keeps others from changing them.
func (t table) lock(ctx context.Context, tx *sql.Tx, steps []step) error {
	var checked []*step
	var keys []any
	for i := range steps {
		if steps[i].checked {
			checked = append(checked, &steps[i])
			keys = append(keys, steps[i].Key)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	// FIELD tells which key has found a row, also if the table ignores case. A scan of the table would lock all rows.
	marks := repeat("?", len(keys))
	query := "SELECT FIELD(id, " + marks + "), eTag, " + live + " FROM " + t.table + " FORCE INDEX (PRIMARY) WHERE id IN (" + marks + ") FOR UPDATE"
	return eachRow(ctx, tx, query, slices.Concat(keys, keys), func(result *sql.Rows) error {
		var position int
		var found step
		err := result.Scan(&position, &found.current, &found.live)
		if err == nil && position > 0 {
			s := checked[position-1]
			s.exists, s.live, s.current = true, found.live, found.current
		}
		return err
	})
}

// write executes steps with different keys, in at most three statements.
func (t table) write(ctx context.Context, db session, steps []step) error {
	for _, verb := range []verb{remove, insert, upsert} {
		var args []any
		rows := 0
		for _, s := range steps {
			if s.verb() != verb {
				continue
			}
			rows++
			if args = append(args, s.Key); !s.Delete {
				args = append(args, columnsOf(s.Write)...)
			}
		}
		if rows == 0 {
			continue
		}
		if _, err := db.ExecContext(ctx, t.statement(verb, rows), args...); err != nil {
			return err
		}
	}
	return nil
}

func (t table) statement(v verb, rows int) string {
	if v == remove {
		return "DELETE FROM " + t.table + " WHERE id IN (" + repeat("?", rows) + ")"
	}
	statement := "INSERT INTO " + t.table + " (id, value, isbinary, eTag, expiredate) VALUES " + repeat("(?,?,?,?,"+expiryOfTTL+")", rows)
	if v == insert {
		return statement
	}
	// REPLACE would give the row a new row_id, so that a later page lists its key again. The id can change its case.
	return statement + " ON DUPLICATE KEY UPDATE id = VALUES(id), value = VALUES(value), isbinary = VALUES(isbinary), " +
		"eTag = VALUES(eTag), expiredate = VALUES(expiredate)"
}
