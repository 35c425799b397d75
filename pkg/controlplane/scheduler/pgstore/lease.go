package pgstore

import (
	"context"
	"encoding/json"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdstore"
)

// A position is a point in the history of the database.
type position struct {
	term     string
	revision int64
}

// A lease is the row of the election at one moment.
type lease struct {
	position
	// firstRevision is the revision at which the term began.
	firstRevision int64
	// installation owns the tables. It is empty before the first term.
	installation string
	// retired says that the installation of this scheduler has been replaced.
	retired bool
	// expires and now are Unix seconds by the server's clock. expires is 0 after the leader has given the lease up.
	expires, now float64

	// candidates begin with the leader if hasLeader is set.
	candidates []etcdstore.Candidate
	hasLeader  bool
	// expiries has the Unix second until which each candidate counts as running.
	expiries map[etcdstore.Candidate]float64
}

func (l *lease) isVacant() bool { return l.expires < l.now }

// lacks reports whether the database has lost writes that it had at a position, which may be nil.
func (l *lease) lacks(seen *position) bool {
	switch {
	case seen == nil:
		return false
	case seen.term == l.term:
		return l.revision < seen.revision
	}
	return l.firstRevision < seen.revision
}

// mayBeBackup reports whether the lease ran out long ago without being given up, as it has in each backup of a
// running scheduler.
func (l *lease) mayBeBackup() bool {
	return l.expires != 0 && l.now-l.expires > longestOutage.Seconds()
}

// heartbeat renews the session's row among the replicas and, if it leads, the lease. It returns the lease.
func (s *Store) heartbeat(ctx context.Context, session *session) (*lease, error) {
	if err := session.binding.check(ctx, session.election); err != nil {
		return nil, err
	}
	self, _ := json.Marshal(s.self) // strings cannot fail
	ttl := s.timing.lease.Seconds()
	l := &lease{expiries: map[etcdstore.Candidate]float64{}}
	tx := writeTransaction()
	tx.Queue(`UPDATE dapr_scheduler_lease SET expires = clock_timestamp() + make_interval(secs => $2) WHERE term = $1 AND expires IS NOT NULL`, session.id, ttl)
	tx.Queue(`INSERT INTO dapr_scheduler_replicas SELECT $1, $2, clock_timestamp() + make_interval(secs => $3) FROM dapr_scheduler_lease
		WHERE installation IN ('', $4) ON CONFLICT (id) DO UPDATE SET expires = excluded.expires`, session.id, string(self), ttl, session.installation)
	tx.Queue(`SELECT term, revision, first_revision, installation, $1 = ANY (retired),
		coalesce(date_part('epoch', expires), 0), date_part('epoch', clock_timestamp()) FROM dapr_scheduler_lease`, session.installation).
		QueryRow(into(&l.term, &l.revision, &l.firstRevision, &l.installation, &l.retired, &l.expires, &l.now))
	tx.Queue(`SELECT id, candidate, date_part('epoch', expires) FROM dapr_scheduler_replicas WHERE expires > clock_timestamp()`).Query(func(rows pgx.Rows) error {
		var id, text string
		var expires float64
		_, err := pgx.ForEachRow(rows, []any{&id, &text, &expires}, func() error {
			var c etcdstore.Candidate
			err := json.Unmarshal([]byte(text), &c)
			l.expiries[c] = max(l.expiries[c], expires)
			if id == l.term {
				l.hasLeader = true
				l.candidates = append([]etcdstore.Candidate{c}, l.candidates...)
			} else {
				l.candidates = append(l.candidates, c)
			}
			return err
		})
		return err
	})
	if err := session.election.run(ctx, tx); err != nil {
		return nil, err
	}
	if l.installation == session.installation {
		s.reportStrangers(l)
	}
	return l, nil
}

// beginTerm replaces the term of l if its lease is vacant, or if the database has lost writes. It reports false if
// another scheduler was quicker. It stores the notes with the term.
func (s *Store) beginTerm(ctx context.Context, session *session, l *lease, term string, notes map[string]string) (bool, error) {
	if err := session.election.inspect(ctx); err != nil {
		return false, err
	}
	seen := s.seen.Load()
	least := l.revision
	if l.lacks(seen) {
		least = seen.revision // so that the other replicas do not report the same loss
	}
	var keys, values [][]byte
	for key, value := range notes {
		keys = append(keys, []byte(key))
		values = append(values, []byte(value))
	}
	var revision *int64
	tx := writeTransaction()
	tx.Queue(`WITH taken AS (
			UPDATE dapr_scheduler_lease SET term = $2, expires = clock_timestamp() + make_interval(secs => $3),
				revision = greatest(revision, $4), first_revision = greatest(revision, $4),
				installation = $5, retired = CASE WHEN installation IN ('', $5) THEN retired ELSE retired || installation END
			WHERE term = $1 AND ($6 OR expires IS NULL OR expires < clock_timestamp()) RETURNING revision),
		swept AS (DELETE FROM dapr_scheduler_replicas WHERE expires < clock_timestamp() AND EXISTS (SELECT FROM taken)),
		noted AS (INSERT INTO dapr_scheduler_notes SELECT sha256(key), key, value FROM taken, unnest($7::bytea[], $8::bytea[]) note (key, value)
			ON CONFLICT (id) DO UPDATE SET value = excluded.value)
		SELECT max(revision) FROM taken`, l.term, term, s.timing.lease.Seconds(), least, session.installation, l.lacks(seen),
		keys, values).QueryRow(into(&revision))
	if err := session.election.run(ctx, tx); err != nil || revision == nil {
		return false, err
	}
	s.seen.Store(&position{term, *revision})
	return true, nil
}

// leave lets the next candidate lead at once. If that fails, the lease runs out.
func (s *Store) leave(ctx context.Context, session *session) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	tx := writeTransaction()
	tx.Queue(`UPDATE dapr_scheduler_lease SET expires = NULL WHERE term = $1`, session.id)
	tx.Queue(`DELETE FROM dapr_scheduler_replicas WHERE id = $1`, session.id)
	if session.binding.redirected.Load() {
		s.former = *session.binding.accepted.Load()
	}
	_ = session.election.run(ctx, tx)
}
