// Package pgstore keeps the scheduler's jobs in PostgreSQL, and elects the one scheduler that may write them.
//
// One row has the leader's lease, the ID of its term, and a revision that counts the writes. Each write checks and
// updates that row in its own statement, which fences a former leader. The ID is random, because a restored database
// would hand out the number of an epoch twice. A revision that goes back reveals such a restore.
package pgstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdstore"
)

// holdsLease is true for the lease's row while it has the term $1 with all writes up to the revision $2.
const holdsLease = `term = $1 AND revision >= $2 AND expires IS NOT NULL`

// A Store is a scheduler.Store while Campaign lets it lead. At other times it returns scheduler.ErrNotLeader.
type Store struct {
	source  Source
	self    etcdstore.Candidate
	options etcdstore.Options
	timing  timing
	leading atomic.Pointer[session]

	// seen is the latest state of the database that this process knows, or nil.
	seen atomic.Pointer[position]
	// sawRival says that this process has seen another installation renew the lease.
	sawRival bool
	// former is the connection string of a database that this process has left, until it has found the tables in another.
	former string
	// strangers is nil without ExpectOnly.
	strangers *strangers
}

// New returns the store of one scheduler. It reports the election as the store for etcd does, and needs all options.
func New(source Source, self etcdstore.Candidate, o etcdstore.Options) *Store {
	return &Store{source: source, self: self, options: o, timing: defaultTiming}
}

// Load implements scheduler.Store.
func (s *Store) Load(ctx context.Context, visit func(key, value []byte) error) error {
	return s.read(ctx, visit, `SELECT key, value FROM dapr_scheduler_jobs`)
}

// Apply implements scheduler.Store.
func (s *Store) Apply(ctx context.Context, changes []scheduler.Change) error {
	return s.apply(ctx, jobsTable, changes)
}

func (s *Store) apply(ctx context.Context, table string, changes []scheduler.Change) error {
	var keys, values, deleted [][]byte
	for _, c := range changes {
		if c.Value == nil {
			id := sha256.Sum256([]byte(c.Key))
			deleted = append(deleted, id[:])
		} else {
			keys = append(keys, []byte(c.Key))
			values = append(values, c.Value)
		}
	}
	return s.write(ctx, `
		stored AS (INSERT INTO `+table+` SELECT sha256(key), key, value FROM unnest($3::bytea[], $4::bytea[]) change (key, value)
			WHERE EXISTS (SELECT FROM fence) ON CONFLICT (id) DO UPDATE SET value = excluded.value),
		deleted AS (DELETE FROM `+table+` WHERE id = ANY ($5::bytea[]) AND EXISTS (SELECT FROM fence))`, keys, values, deleted)
}

// write runs common table expressions, which must change nothing unless "fence" has a row. Their arguments begin at $3.
// A write whose result is unknown ends the term, so it cannot arrive after a later one.
func (s *Store) write(ctx context.Context, changes string, args ...any) error {
	session := s.leading.Load()
	if session == nil {
		return scheduler.ErrNotLeader
	}
	session.writing.Lock()
	defer session.writing.Unlock()
	if !session.isLive() {
		return scheduler.ErrNotLeader
	}
	if err := session.binding.check(ctx, session.election); err != nil {
		session.end(err)
		return scheduler.ErrNotLeader
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer session.afterEnd(cancel)()

	var revision int64
	tx := writeTransaction()
	tx.Queue(`WITH fence AS (UPDATE dapr_scheduler_lease SET revision = revision + 1 WHERE `+holdsLease+` RETURNING revision), `+
		changes+` SELECT revision FROM fence`, append([]any{session.id, s.seen.Load().revision}, args...)...).QueryRow(into(&revision))
	err := session.data.run(ctx, tx)
	switch {
	case err == nil:
		s.seen.Store(&position{session.id, revision})
		return nil
	case refusal(err) == diskFull:
		return fmt.Errorf("%w: %w", scheduler.ErrFull, err)
	case errors.Is(err, pgx.ErrNoRows):
		session.end(errLeaseLost)
		return scheduler.ErrNotLeader
	}
	session.end(err)
	return err
}

// read streams the keys and values of a query. It takes as long as it needs while rows arrive.
func (s *Store) read(ctx context.Context, visit func(key, value []byte) error, query string, args ...any) error {
	session := s.leading.Load()
	if session == nil {
		return scheduler.ErrNotLeader
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(callTimeout, func() { cancel(context.DeadlineExceeded) })
	defer silence.Stop()

	var visitErr error
	tx := &pgx.Batch{}
	tx.Queue(`SET LOCAL statement_timeout = 0`)
	tx.Queue(`SELECT 1 FROM dapr_scheduler_lease WHERE `+holdsLease, session.id, s.seen.Load().revision).QueryRow(into(nil))
	queueRead(tx, func(key, value []byte) error {
		silence.Reset(callTimeout)
		visitErr = visit(key, value)
		return visitErr
	}, query, args...)
	switch err := session.data.conns.SendBatch(ctx, tx).Close(); {
	case visitErr != nil:
		return visitErr
	case errors.Is(err, pgx.ErrNoRows):
		return scheduler.ErrNotLeader
	case errors.Is(err, context.Canceled) && ctx.Err() != nil:
		return explain(context.Cause(ctx))
	default:
		return explain(err)
	}
}

func queueRead(tx *pgx.Batch, visit func(key, value []byte) error, query string, args ...any) {
	tx.Queue(`SET LOCAL bytea_output = hex`) // pgx reads no other text form
	tx.Queue(query, args...).Query(func(rows pgx.Rows) error {
		var key, value []byte
		_, err := pgx.ForEachRow(rows, []any{&key, &value}, func() error { return visit(key, value) })
		return err
	})
}
