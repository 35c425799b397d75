package sqlite

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"runtime"
	"slices"

	"github.com/dapr/components-contrib/state"
)

// A transaction takes no more writes when it has reached one of these limits, because its first write and other
// processes wait for its end.
const maxGroupOperations, maxGroupBytes = 256, 1 << 20

var errAborted = errors.New("the transaction was aborted")

// write is the operations of one caller, of which all or none take effect.
type write struct {
	ctx        context.Context //nolint:containedctx // another caller executes the write
	operations []operation
	// refused says why a transaction has left the write out: a conflict, or the end of ctx.
	refused error
	done    chan error
}

// write returns after the commit. The caller that gets the turn also executes the writes that wait behind it, in the
// same transaction. A write whose context has ended before its execution has no effect.
func (s *Store) write(ctx context.Context, operations []operation) error {
	w := &write{ctx: ctx, operations: operations, done: make(chan error, 1)}
	select {
	case s.writer <- struct{}{}:
		s.lead(w)
	case s.waiting <- w:
	case <-ctx.Done():
		return ctx.Err()
	}
	return s.noteLoss(<-w.done)
}

// lead commits its own writes with those that wait, gives each its result, and frees s.writer.
func (s *Store) lead(own ...*write) {
	defer func() { <-s.writer }()
	// Requests that are ready to run reach the queue, and other processes can take the lock.
	runtime.Gosched()
	// The others join when the file is locked. Until then, they can give up.
	tx, end, err := s.begin(own[0].ctx)
	if err != nil {
		for _, w := range own {
			w.done <- s.explain(err)
		}
		return
	}
	last := len(own) - 1
	group := slices.Concat(own[:last], s.gather(own[last]))
	results := slices.Repeat([]error{errAborted}, len(group))
	defer func() { // also after a panic
		for i, w := range group {
			w.done <- s.explain(results[i])
		}
	}()
	err = s.commit(tx, end, group)
	for i, w := range group {
		if err == nil || len(group) == 1 {
			results[i] = cmp.Or(err, w.refused)
		} else { // the cause may be one write, such as a value for which the disk has no room
			results[i] = s.commitAlone(w)
		}
	}
}

// gather returns first and the writes that wait, in their order. It does not wait for more.
func (s *Store) gather(first *write) (group []*write) {
	for w, operations, bytes := first, 0, 0; ; {
		group = append(group, w)
		for _, o := range w.operations {
			operations, bytes = operations+1, bytes+o.size
		}
		if operations >= maxGroupOperations || bytes >= maxGroupBytes {
			return group
		}
		select {
		case w = <-s.waiting:
		default:
			return group
		}
	}
}

func (s *Store) commitAlone(w *write) error {
	if err := w.ctx.Err(); err != nil {
		return err
	}
	tx, end, err := s.begin(w.ctx)
	if err != nil {
		return err
	}
	if err := s.commit(tx, end, []*write{w}); err != nil {
		return err
	}
	return w.refused
}

// commit executes the writes one after the other, in a transaction from begin. After an error, none has taken effect.
func (s *Store) commit(tx *sql.Tx, end func(), group []*write) error {
	defer end()
	// All writes of the group have arrived, so one check covers them.
	if err := s.guard.Check(); err != nil {
		return err
	}
	t := transaction{store: s, tx: tx}
	for _, w := range group {
		if w.refused = w.ctx.Err(); w.refused != nil {
			continue
		}
		// An interrupt would roll back the other writes too.
		applied, err := t.apply(context.WithoutCancel(w.ctx), w.operations)
		if err != nil {
			return err
		}
		if !applied {
			w.refused = state.NewETagError(state.ETagMismatch, nil)
		}
	}
	return tx.Commit()
}

// transaction runs the store's prepared statements in tx.
type transaction struct {
	store *Store
	tx    *sql.Tx
	bound [statements]*sql.Stmt
}

// apply executes all operations, or none if one has a conflict. After an error, the transaction must be rolled back.
func (t *transaction) apply(ctx context.Context, operations []operation) (applied bool, err error) {
	// A savepoint copies each page that changes. After a conflict of the first operation, there is nothing to undo.
	if len(operations) < 2 || !slices.ContainsFunc(operations[1:], operation.conditional) {
		return t.run(ctx, operations)
	}
	if _, err := t.tx.ExecContext(ctx, "SAVEPOINT write"); err != nil {
		return false, err
	}
	if applied, err = t.run(ctx, operations); err != nil {
		return false, err
	}
	end := "RELEASE write"
	if !applied {
		end = "ROLLBACK TO write; RELEASE write"
	}
	_, err = t.tx.ExecContext(ctx, end)
	return applied, err
}

// run executes operations up to the first conflict, and reports whether there was none.
func (t *transaction) run(ctx context.Context, operations []operation) (bool, error) {
	for _, o := range operations {
		if t.bound[o.statement] == nil {
			t.bound[o.statement] = t.tx.StmtContext(ctx, t.store.statements[o.statement])
		}
		result, err := t.bound[o.statement].ExecContext(ctx, o.arguments...)
		if err != nil {
			return false, err
		}
		if rows, err := result.RowsAffected(); err != nil || rows == 0 && o.conditional() {
			return false, err
		}
	}
	return true, nil
}
