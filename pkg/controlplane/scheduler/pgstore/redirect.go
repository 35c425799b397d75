package pgstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// lockoutTime is how long no replica serves from a database that one of them has left. It outlasts the time that
	// kubelets take to give all pods a changed Secret.
	lockoutTime = 3 * time.Minute
	// lockoutPrefix begins the ID of that term without a leader. The address of the replica that has left follows.
	lockoutPrefix = "left-v1 "
)

var errRedirected = errors.New("the connection string has changed, so this scheduler has left its former database")

// A binding keeps all connections of a session on one database while the connection string changes.
type binding struct {
	source Source
	// accepted is the last connection string that is known to lead to that database.
	accepted atomic.Pointer[string]
	// redirected is set for good by a string that leads elsewhere.
	redirected atomic.Bool
	checking   sync.Mutex
}

func constant(text string) Source { return func() (string, error) { return text, nil } }

// destination returns the settings that select the tables, or "" for an invalid string. The user can select a schema.
func destination(text string) string {
	config, err := constant(text).config()
	if err != nil {
		return ""
	}
	c := config.ConnConfig
	parts := []any{c.Host, c.Port, c.Database, c.User, c.RuntimeParams}
	for _, fallback := range c.Fallbacks {
		parts = append(parts, fallback.Host, fallback.Port)
	}
	return fmt.Sprintln(parts...)
}

// read is the Source of the session's pools. It passes a new password on at once, but no other destination.
func (b *binding) read() (string, error) {
	text, err := b.source()
	to := destination(text)
	if err != nil || to == "" {
		return text, err
	}
	b.accepted.CompareAndSwap(nil, &text)
	if accepted := *b.accepted.Load(); destination(accepted) != to {
		return accepted, nil
	}
	return text, nil
}

// check returns an error if the connection string has changed, unless it provably leads to the same tables as current.
func (b *binding) check(ctx context.Context, current pool) error {
	b.checking.Lock()
	defer b.checking.Unlock()
	if b.redirected.Load() {
		return errRedirected
	}
	text, _ := b.source() // A file is missing or empty for a moment while it is replaced.
	accepted := *b.accepted.Load()
	if text == accepted || strings.TrimSpace(text) == "" {
		return nil
	}
	switch to := destination(text); {
	case to == "":
		return errSyntax
	case to != destination(accepted) && !sharesTables(ctx, current, constant(text)):
		b.redirected.Store(true)
		return errRedirected
	}
	b.accepted.Store(&text)
	return nil
}

// sharesTables reports whether a row that is written through next can be deleted through current. In the other direction,
// a logical replica would pass too. The row has expired, so the next term sweeps it if it stays.
func sharesTables(ctx context.Context, current pool, next Source) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), connectTimeout)
	defer cancel()
	other, err := next.pool(ctx, 1)
	if err != nil {
		return false
	}
	defer other.close()
	id := rand.Text()
	insert, remove := writeTransaction(), writeTransaction()
	insert.Queue(`INSERT INTO dapr_scheduler_replicas VALUES ($1, '{}', 'epoch')`, id)
	remove.Queue(`DELETE FROM dapr_scheduler_replicas WHERE id = $1 RETURNING 1`, id).QueryRow(into(nil))
	return other.run(ctx, insert) == nil && current.run(ctx, remove) == nil
}

// lockOutFormer deposes any leader of the database that this scheduler has left, so that a replica which still has the
// former connection string acknowledges nothing. Call it once the session has found the tables, because a mistyped string
// must not stop the other replicas.
func (s *Store) lockOutFormer(ctx context.Context, session *session) {
	former := s.former
	s.former = ""
	if former == "" || destination(former) == destination(*session.binding.accepted.Load()) {
		return
	}
	if err := s.lockOut(ctx, constant(former), session.installation); err != nil {
		s.options.Log.Warn("This scheduler could not lock the other replicas out of its former database. Unless that is gone, "+
			"a replica with the former connection string still stores jobs there: give all replicas the new one", "error", err)
	}
}

func (s *Store) lockOut(ctx context.Context, database Source, installation string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), connectTimeout)
	defer cancel()
	left, err := database.pool(ctx, 1)
	if err != nil {
		return err
	}
	defer left.close()
	tx := writeTransaction()
	tx.Queue(`UPDATE dapr_scheduler_lease SET term = $1, first_revision = revision, expires = clock_timestamp() + make_interval(secs => $2)
		WHERE installation = $3`, lockoutPrefix+s.self.Address, lockoutTime.Seconds(), installation)
	return left.run(ctx, tx)
}

func (l *lease) isLockout() bool { return strings.HasPrefix(l.term, lockoutPrefix) && !l.isVacant() }

// awaitLockout says why this scheduler waits. If it has returned to the database that it had left, it shortens the lockout
// to the lease that the deposed leader may still count on.
func (s *Store) awaitLockout(ctx context.Context, session *session, l *lease) error {
	if left := strings.TrimPrefix(l.term, lockoutPrefix); left != s.self.Address {
		return fmt.Errorf("the replica at %s has left this database for another; give all replicas the same connection string, or wait for %v", left, lockoutTime)
	}
	s.options.Wait(errLeaseRunsOut)
	tx := writeTransaction()
	tx.Queue(`UPDATE dapr_scheduler_lease SET expires = least(expires, clock_timestamp() + make_interval(secs => $2)) WHERE term = $1`, l.term, s.timing.lease.Seconds())
	return session.election.run(ctx, tx)
}
