package pgstore

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/pgpool"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/sqlstate"
	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

// Codes of errors.
const (
	divisionByZero       = "22012"
	serializationFailure = "40001"
	deadlockDetected     = "40P01"
	undefinedTable       = "42P01"
	programLimitExceeded = "54000"
	lockNotAvailable     = "55P03"
)

// maxIndexed is the length of the longest key that always fits into the table's index, in bytes.
const maxIndexed = 2692

// maxArrayBytes limits the values of one statement with several rows, because servers limit the size of a message.
const maxArrayBytes = 1 << 20

// limitLockWait keeps a locked row from delaying the other transactions of a shared commit for long.
const limitLockWait = "SET LOCAL lock_timeout = '250ms'"

// hasValue is one more condition for the update of a JSON column. Its parameters are the value in base64, and as bytes.
const hasValue = ` AND CASE WHEN isbinary THEN value::text = '"' || $6::text || '"' ELSE convert_to(value::text, 'UTF8') = $7::bytea END`

// ComparesValues tells the building block that a save takes the metadata keyusage.ExpectedValue.
func (*store) ComparesValues() {}

// Check implements sqlstate.Table.
func (s *store) Check(ctx context.Context, w *sqlstate.Write) (err error) {
	if err := s.checkEntry(ctx, w); err != nil {
		return err
	}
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

	entries := s.entries(writes)
	several := len(writes)+len(entries) > 1
	shared := len(writes) > 1 && writes[1].NewETag != nil // the fences come first
	var pipeline pgx.Batch
	if several {
		pipeline.Queue("BEGIN")
	}
	if shared {
		pipeline.Queue(limitLockWait)
	}
	guarded := allOrNone && several || writes[0].NewETag != nil
	for i := 0; i < len(writes); {
		n := plainSaves(writes[i:])
		if n > 1 {
			pipeline.Queue(s.sql.upsertAll, s.arrays(writes[i:i+n])...)
		} else {
			at := i
			s.queue(&pipeline, &writes[i], guarded, func() { conflicts = append(conflicts, at) })
		}
		i += max(n, 1)
	}
	for _, entry := range entries {
		pipeline.Queue(entry.SQL, entry.Args...)
	}
	if several {
		pipeline.Queue("COMMIT")
	}
	err = s.pool.Use(ctx, func(conn *pgxpool.Conn) error {
		err := conn.SendBatch(ctx, &pipeline).Close()
		const failedTransaction = 'E'
		if conn.Conn().PgConn().TxStatus() == failedTransaction {
			_, _ = conn.Exec(ctx, "ROLLBACK") // if this fails, the pool closes the connection
		}
		return err
	})
	switch code := pgpool.Code(err); {
	case guarded && code == divisionByZero, shared && code == lockNotAvailable, allOrNone && err == nil && len(conflicts) > 0:
		return nil, sqlstate.ErrConflict
	case code == programLimitExceeded && slices.ContainsFunc(writes, func(w sqlstate.Write) bool { return len(w.Key) > maxIndexed }):
		return nil, keyrule.Errorf("a key must have at most %d bytes with its prefix, after the server has compressed it", maxIndexed)
	}
	return conflicts, s.noteLoss(err)
}

// queue adds the statement for one write. If its condition is not met, the transaction fails if it is guarded, and
// otherwise the pipeline calls onConflict.
func (s *store) queue(pipeline *pgx.Batch, w *sqlstate.Write, guarded bool, onConflict func()) {
	statement, args := s.statement(w)
	switch {
	case !w.Conditional():
		pipeline.Queue(statement, args...)
	case guarded: // the server must fail, because COMMIT is already on its way
		statement = "WITH written AS (" + statement + " RETURNING (" + s.layout.writtenETag + ")::text AS etag) SELECT 1 / count(*), max(etag) FROM written"
		pipeline.Queue(statement, args...).QueryRow(func(row pgx.Row) error {
			if w.NewETag == nil || w.Delete {
				return row.Scan(nil, nil)
			}
			return row.Scan(nil, w.NewETag)
		})
	default:
		pipeline.Queue(statement, args...).Exec(func(tag pgconn.CommandTag) error {
			if tag.RowsAffected() == 0 {
				onConflict()
			}
			return nil
		})
	}
}

// plainSaves returns how many of the first writes can share a statement: saves without a condition, of ascending keys.
func plainSaves(writes []sqlstate.Write) int {
	size := 0
	for i := range writes {
		w := &writes[i]
		size += len(w.Value)
		repeats := i > 0 && w.Key <= writes[i-1].Key
		if w.Delete || w.Conditional() || repeats || size > maxArrayBytes {
			return i
		}
	}
	return len(writes)
}

// arrays returns the arguments of upsertAll.
func (s *store) arrays(writes []sqlstate.Write) []any {
	keys, ttls := column(writes, func(w *sqlstate.Write) string { return w.Key }), column(writes, func(w *sqlstate.Write) *int { return w.TTL })
	if s.layout.json {
		return []any{keys, ttls, column(writes, (*sqlstate.Write).JSON), column(writes, func(w *sqlstate.Write) bool { return w.Binary })}
	}
	return []any{keys, ttls, column(writes, func(w *sqlstate.Write) []byte { return w.Value })}
}

func column[T any](writes []sqlstate.Write, field func(*sqlstate.Write) T) []T {
	values := make([]T, len(writes))
	for i := range writes {
		values[i] = field(&writes[i])
	}
	return values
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
	case w.ETag != "" && w.Expected != "" && s.layout.repeatsETags:
		return s.sql.update + hasValue, append(args, w.ETag, base64.StdEncoding.EncodeToString([]byte(w.Expected)), []byte(w.Expected))
	case w.ETag != "":
		return s.sql.update, append(args, w.ETag)
	case w.Create:
		return s.sql.create, args
	}
	return s.sql.upsert, args
}
