package pgstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// dataConnections is how many connections the leader has for jobs and notes. The election has one more.
	dataConnections = 3
	// longestOutage is how long a lease may be expired before a starting scheduler takes the data for a backup.
	longestOutage = time.Minute
)

// timing has the durations of the election, which tests shorten.
type timing struct {
	// lease is how long a leader may be silent before another scheduler takes over.
	lease time.Duration
	// beat is the time between two heartbeats, and before another attempt.
	beat time.Duration
	// succession is how long a scheduler must see the lease of another installation vacant before it replaces that one.
	// rivalSuccession applies once it has seen that installation run, whose restart must not cost it its jobs.
	succession, rivalSuccession time.Duration
}

var defaultTiming = timing{lease: 5 * time.Second, beat: time.Second, succession: 15 * time.Second, rivalSuccession: 10 * time.Minute}

var (
	errLeaseLost    = errors.New("this scheduler's lease in PostgreSQL has ended")
	errLeaseRunsOut = errors.New("the lease of the last leader is running out")
	errRetired      = errors.New("another installation has taken over the jobs in PostgreSQL; uninstall this one, or give it a database of its own. " +
		"To return to this one, stop the other, and run UPDATE dapr_scheduler_lease SET retired = '{}'")
)

// A session follows, and then leads for at most one term. Each has new connections, which find the current primary.
type session struct {
	id, installation string
	election, data   pool
	binding          binding

	// expires is the earliest time at which another scheduler can take the lease.
	expires  atomic.Pointer[time.Time]
	ended    <-chan struct{}
	end      context.CancelCauseFunc
	afterEnd func(func()) (stop func() bool)
	// writing lets each write know the revision of the one before it.
	writing sync.Mutex
}

func (s *session) isLive() bool {
	select {
	case <-s.ended:
		return false
	default:
		return time.Now().Before(*s.expires.Load())
	}
}

// Leads reports whether no other scheduler can lead at this moment.
func (s *Store) Leads() bool {
	session := s.leading.Load()
	return session != nil && session.isLive()
}

// Campaign takes part in the election until ctx ends, and then returns nil. Its only error is ErrFormat: it waits for a
// database that does not work. installation is the same for all replicas of one control plane, and not empty.
//
// It calls lead for each term of this scheduler, with a context that ends with ctx or the term. The store works
// until lead returns, which ends the term.
func (s *Store) Campaign(ctx context.Context, installation string, lead func(context.Context) error) error {
	defer s.options.Wait(errors.New("this scheduler is stopping"))
	for last := ""; ; {
		err := s.runSession(ctx, installation, func(ctx context.Context) error {
			last = ""
			return lead(ctx)
		})
		if errors.Is(err, ErrFormat) {
			return err
		}
		s.options.Wait(err)
		if ctx.Err() == nil && err.Error() != last {
			last = err.Error()
			s.options.Log.Warn("This scheduler is out of the election, and keeps trying", "error", err)
		}
		if !backoff.Sleep(ctx, s.timing.beat) {
			return nil
		}
	}
}

// runSession returns why the session has ended.
func (s *Store) runSession(ctx context.Context, installation string, lead func(context.Context) error) (err error) {
	session := &session{id: rand.Text(), installation: installation, binding: binding{source: s.source}}
	source := Source(session.binding.read)
	if session.election, err = source.pool(ctx, 1); err != nil {
		return err
	}
	defer session.election.close()
	if session.data, err = source.pool(ctx, dataConnections); err != nil {
		return err
	}
	defer session.data.close()

	// Tables that vanish are probably being restored, and new ones would be in the way.
	err = session.election.inspect(ctx)
	if errors.Is(err, errNoTables) && s.seen.Load() == nil {
		err = session.election.create(ctx)
	}
	if err != nil {
		return err
	}
	s.lockOutFormer(ctx, session)
	defer s.leave(ctx, session)
	if err := s.follow(ctx, session); err != nil {
		return err
	}
	return s.serveTerm(ctx, session, lead)
}

// follow returns nil when the session has the lease.
func (s *Store) follow(ctx context.Context, session *session) error {
	var other rival
	for followed := ""; ; {
		call, cancel := context.WithTimeout(ctx, s.timing.lease)
		l, err := s.heartbeat(call, session)
		cancel()
		if err != nil {
			return err
		}
		switch reason := s.admit(session, l, &other); {
		case reason != nil:
			followed = ""
			s.options.Wait(reason)
		case l.isLockout():
			if err := s.awaitLockout(ctx, session, l); err != nil {
				return err
			}
		case l.lacks(s.seen.Load()):
			if err := s.reportRestore(ctx, session, l); err != nil {
				return err
			}
		case l.isVacant():
			if elected, err := s.acquire(ctx, session, l); elected || err != nil {
				return err
			}
		default:
			s.seen.Store(&l.position)
			s.options.Candidates(l.candidates)
			// A leader with this scheduler's address is its own former session or process.
			if !l.hasLeader || l.candidates[0].Address == s.self.Address {
				followed = ""
				s.options.Wait(errLeaseRunsOut)
			} else if followed != l.term {
				followed = l.term
				s.options.Follow(l.candidates[0])
			}
		}
		if !backoff.Sleep(ctx, s.timing.beat) {
			return ctx.Err()
		}
	}
}

// A rival is what one session has seen of another installation. An outage of the database ends the session, so it
// does not count as that installation's absence.
type rival struct {
	expires  float64
	lastSeen time.Time
	reported string
}

// A RivalError is the reason for which a scheduler waits after it has seen another installation run on its tables.
type RivalError struct {
	Installation string
	succession   time.Duration
}

func (e *RivalError) Error() string {
	return fmt.Sprintf("the installation %q uses the same tables in PostgreSQL; give each its own database or schema. "+
		"To replace that one, stop its schedulers, and then restart these or wait for %v", e.Installation, e.succession)
}

// admit returns why the session's installation may not use the tables, or nil.
func (s *Store) admit(session *session, l *lease, other *rival) error {
	if l.installation == "" || l.installation == session.installation {
		*other = rival{}
		return nil
	}
	isFirstLook := other.lastSeen.IsZero()
	if !isFirstLook && l.expires > other.expires {
		s.sawRival = true
	}
	if isFirstLook || !l.isVacant() {
		other.lastSeen = time.Now()
	}
	other.expires = l.expires

	var reason error
	switch absent := time.Since(other.lastSeen); {
	case l.retired:
		reason = errRetired
	case s.sawRival && absent < s.timing.rivalSuccession:
		reason = &RivalError{Installation: l.installation, succession: s.timing.rivalSuccession}
	case absent < s.timing.succession:
		reason = fmt.Errorf("the jobs in PostgreSQL belong to the installation %q; this one takes over if that stays away for %v", l.installation, s.timing.succession)
	default:
		return nil
	}
	if other.reported != reason.Error() {
		other.reported = reason.Error()
		s.options.Log.Warn("This scheduler does not serve", "reason", reason)
	}
	return reason
}

// reportRestore begins a term without a leader. That outlasts any lease which the database has forgotten.
func (s *Store) reportRestore(ctx context.Context, session *session, l *lease) error {
	now := schedulerapi.NoteNow()
	began, err := s.beginTerm(ctx, session, l, rand.Text(), map[string]string{schedulerapi.RestoredNote: now, schedulerapi.LostWritesNote: now})
	if began {
		s.options.Log.Error("PostgreSQL has lost acknowledged writes, as after a restore or a failover to a standby that was behind. " +
			"The latest jobs and reminders may be missing, and others may fire again. Sidecars recover their workflows")
	}
	return err
}

// acquire reports whether the session has taken the vacant lease.
func (s *Store) acquire(ctx context.Context, session *session, l *lease) (bool, error) {
	var notes map[string]string
	lastUsed := time.Unix(int64(l.expires), 0).UTC().Format(time.RFC3339)
	mayBeRestored := s.seen.Load() == nil && l.mayBeBackup()
	if mayBeRestored {
		now := schedulerapi.NoteNow()
		notes = map[string]string{schedulerapi.RestoredNote: now, schedulerapi.LastUsedNote: lastUsed, schedulerapi.ResumedNote: now}
	}
	session.expires.Store(new(time.Now().Add(s.timing.lease)))
	elected, err := s.beginTerm(ctx, session, l, session.id, notes)
	if elected && mayBeRestored {
		s.options.Log.Warn("The data in PostgreSQL may be from a backup, so sidecars recover their workflows", "last_used", lastUsed)
	}
	return elected, err
}

// serveTerm returns why the term has ended.
func (s *Store) serveTerm(ctx context.Context, session *session, lead func(context.Context) error) error {
	// Sidecars must find this scheduler among the candidates as soon as it leads.
	if err := s.renew(ctx, session); err != nil {
		return err
	}
	// The lease outlives ctx, so that lead can store its last changes.
	held, lose := context.WithCancelCause(context.WithoutCancel(ctx))
	session.ended, session.end = held.Done(), lose
	session.afterEnd = func(f func()) func() bool { return context.AfterFunc(held, f) }
	var renewing sync.WaitGroup
	defer renewing.Wait()
	defer lose(nil)
	renewing.Go(func() { lose(s.keepLease(held, session)) })

	term, end := context.WithCancel(ctx)
	defer end()
	session.afterEnd(end)
	s.leading.Store(session)
	err := lead(term)
	s.leading.Store(nil)
	lose(cmp.Or(err, errors.New("this scheduler has stepped down")))
	// A note that is still being written must not change seen during the next session.
	session.writing.Lock()
	defer session.writing.Unlock()
	return context.Cause(held)
}

// keepLease returns when ctx ends, or when another scheduler may have the lease.
func (s *Store) keepLease(ctx context.Context, session *session) error {
	var err error
	for backoff.Sleep(ctx, min(s.timing.beat, time.Until(*session.expires.Load()))) && session.isLive() {
		err = s.renew(ctx, session)
		if errors.Is(err, errLeaseLost) || errors.Is(err, errRedirected) || refusal(err) == readOnly {
			break
		}
	}
	return cmp.Or(err, errLeaseLost)
}

func (s *Store) renew(ctx context.Context, session *session) error {
	ctx, cancel := context.WithDeadline(ctx, *session.expires.Load())
	defer cancel()
	asked := time.Now()
	seen := s.seen.Load()
	l, err := s.heartbeat(ctx, session)
	if err != nil {
		return err
	}
	if l.term != session.id || l.isVacant() || l.lacks(seen) {
		return errLeaseLost
	}
	session.expires.Store(new(asked.Add(s.timing.lease)))
	s.options.Candidates(l.candidates)
	return nil
}
