package pgstore

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/pgpool"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/sqlstate"
	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

// Codes of errors.
const (
	divisionByZero       = "22012"
	serializationFailure = "40001"
	deadlockDetected     = "40P01"
	programLimitExceeded = "54000"
)

// maxIndexed is the length of the longest key that always fits into the table's index, in bytes.
const maxIndexed = 2692

// Check implements sqlstate.Table.
func (s *store) Check(_ context.Context, w *sqlstate.Write) (err error) {
	if w.ETag != "" {
		w.ETag, err = s.layout.parseETag(w.ETag)
	}
	return err
}

// Aborted implements sqlstate.Table.
func (*store) Aborted(err error) bool {
	code := pgpool.Code(err)
	return code == serializationFailure || code == deadlockDetected
}

// Refused implements sqlstate.Table.
func (*store) Refused(err error) bool {
	// The classes are: invalid data, a violated constraint, a limit, and an exception in a trigger.
	ofData := slices.ContainsFunc([]string{"22", "23", "54", "P0"}, func(class string) bool { return strings.HasPrefix(pgpool.Code(err), class) })
	return ofData || errors.As(err, new(*keyrule.Error))
}

// Execute implements sqlstate.Table. It takes one round trip, and one more to roll back.
func (s *store) Execute(ctx context.Context, writes []sqlstate.Write, allOrNone bool) (conflicts []int, err error) {
	ctx, cancel := s.pool.Limit(ctx)
	defer cancel()
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Release()

	several := len(writes) > 1
	guarded := allOrNone && several
	var pipeline pgx.Batch
	if several {
		pipeline.Queue("BEGIN")
	}
	for i := range writes {
		w := &writes[i]
		statement, args := s.statement(w)
		if guarded && w.Conditional() { // the server must fail, because COMMIT is already on its way
			statement = "WITH written AS (" + statement + " RETURNING 1) SELECT 1 / count(*) FROM written"
		}
		pipeline.Queue(statement, args...).Exec(func(tag pgconn.CommandTag) error {
			if w.Conditional() && tag.RowsAffected() == 0 {
				conflicts = append(conflicts, i)
			}
			return nil
		})
	}
	if several {
		pipeline.Queue("COMMIT")
	}
	err = conn.SendBatch(ctx, &pipeline).Close()

	const failedTransaction = 'E'
	if conn.Conn().PgConn().TxStatus() == failedTransaction {
		_, _ = conn.Exec(ctx, "ROLLBACK") // if this fails, the pool closes the connection
	}
	switch code := pgpool.Code(err); {
	case guarded && code == divisionByZero, allOrNone && err == nil && len(conflicts) > 0:
		return nil, sqlstate.ErrConflict
	case code == programLimitExceeded && slices.ContainsFunc(writes, func(w sqlstate.Write) bool { return len(w.Key) > maxIndexed }):
		return nil, keyrule.Errorf("a key must have at most %d bytes with its prefix, after the server has compressed it", maxIndexed)
	}
	return conflicts, err
}

func (s *store) statement(w *sqlstate.Write) (sql string, args []any) {
	if w.Delete && w.ETag != "" {
		return s.sql.removeIf, []any{w.Key, w.ETag}
	}
	if w.Delete {
		return s.sql.remove, []any{w.Key}
	}
	if s.layout.json {
		args = []any{w.Key, w.TTL, w.JSON(), w.Binary}
	} else {
		args = []any{w.Key, w.TTL, w.Value}
	}
	switch {
	case w.ETag != "":
		return s.sql.update, append(args, w.ETag)
	case w.Create:
		return s.sql.create, args
	}
	return s.sql.upsert, args
}
