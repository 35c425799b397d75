package postgresql

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

// Codes of errors.
const (
	divisionByZero       = "22012"
	serializationFailure = "40001"
	completionUnknown    = "40003"
	deadlockDetected     = "40P01"
	undefinedTable       = "42P01"
	programLimitExceeded = "54000"
	lockNotAvailable     = "55P03"
)

// maxIndexed is the length of the longest key that always fits into the table's index, in bytes.
const maxIndexed = 2692

// maxArrayBytes limits the values of one statement with several rows, because servers limit the size of a message.
const maxArrayBytes = 1 << 20

// setLockTimeout keeps a locked row from delaying other calls for long.
const setLockTimeout = "SET LOCAL lock_timeout = '250ms'"

// hasValue is one more condition for the update of a JSON column. Its parameters are the value in base64, and as bytes.
const hasValue = ` AND CASE WHEN isbinary THEN value::text = '"' || $6::text || '"' ELSE convert_to(value::text, 'UTF8') = $7::bytea END`

// ComparesValues tells the building block that a save takes the metadata stateapi.ExpectedValue.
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
	return ofData || errors.As(err, new(*driver.KeyError))
}

// Commit implements sqlstate.Server.
func (s server) Commit(ctx context.Context, writes []sqlstate.Write, limitLockWait bool) (conflicts []int, err error) {
	var p pipeline
	several := len(writes) > 1 || hasEntry(&writes[0]) || limitLockWait
	if several {
		p.add(noIndex, discard, "BEGIN")
	}
	if limitLockWait {
		p.add(noIndex, discard, setLockTimeout)
	}
	for i := 0; i < len(writes); {
		n := plainSaves(writes[i:])
		if n > 1 {
			p.add(i, discard, s.sql.upsertAll, s.arrays(writes[i:i+n])...)
		} else {
			s.addWrite(&p, i, &writes[i], &conflicts)
		}
		i += max(n, 1)
	}
	s.addEntries(&p, writes)
	if several {
		p.add(noIndex, discard, "COMMIT")
	}
	err = p.send(ctx, s.pool, wasRejected)
	failure, ok := errors.AsType[*sqlstate.RolledBack](err)
	if !ok {
		return conflicts, err
	}
	switch code := pgpool.Code(s.noteLoss(failure.Err)); {
	case code == divisionByZero && failure.Index != noIndex && writes[failure.Index].Guarded:
		failure.Err = sqlstate.ErrConflict
	case code == lockNotAvailable:
		failure.Locked = limitLockWait
	case code == programLimitExceeded && slices.ContainsFunc(writes, func(w sqlstate.Write) bool { return len(w.Key) > maxIndexed }):
		failure.Err = driver.KeyErrorf("a key must have at most %d bytes with its prefix, after the server has compressed it", maxIndexed)
	}
	return nil, failure
}

// addWrite adds the statement for the write with an index. If its condition is not met, a guarded write fails the
// transaction, and any other appends its index to conflicts.
func (s *store) addWrite(p *pipeline, index int, w *sqlstate.Write, conflicts *[]int) {
	statement, args := s.statement(w)
	receive := discard
	switch {
	case w.Guarded: // the server must fail, because COMMIT is already on its way
		statement = "WITH written AS (" + statement + " RETURNING (" + s.layout.writtenETag + ")::text AS etag) SELECT 1 / count(*), max(etag) FROM written"
		if w.NewETag != nil && !w.Delete {
			receive = func(results pgx.BatchResults) error { return results.QueryRow().Scan(nil, w.NewETag) }
		}
	case w.Conditional():
		receive = func(results pgx.BatchResults) error {
			tag, err := results.Exec()
			if err == nil && tag.RowsAffected() == 0 {
				*conflicts = append(*conflicts, index)
			}
			return err
		}
	}
	p.add(index, receive, statement, args...)
}

// plainSaves returns how many of the first writes can share a statement: saves without a condition, of ascending keys.
// They belong to one call, so that an error or a locked row shows which call it concerns.
func plainSaves(writes []sqlstate.Write) int {
	size := 0
	for i := range writes {
		w := &writes[i]
		size += len(w.Value)
		repeats := i > 0 && w.Key <= writes[i-1].Key
		if w.Delete || w.Conditional() || repeats || w.Call != writes[0].Call || size > maxArrayBytes {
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
