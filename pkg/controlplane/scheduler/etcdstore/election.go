package etcdstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// leaseTime is how long a leader may be silent before another scheduler takes over. It must outlast an election
	// of etcd, which takes up to 2 seconds, and the beats around it.
	leaseTime = 4 * time.Second
	// soleLeaseTime applies where nobody could take over. It outlasts a defragmentation.
	soleLeaseTime = time.Minute
	// beat is the time between two renewals, between two looks at the candidates, and before another attempt.
	beat = time.Second
	// callTimeout is the limit for the calls of the election.
	callTimeout = 5 * time.Second
)

var (
	errLeaseLost = errors.New("this scheduler's lease in etcd has ended")
	errStopping  = errors.New("this scheduler is stopping")
)

// A Candidate is a running scheduler, as the others see it.
type Candidate struct {
	// ID differs for all schedulers of a record, and stays the same after a restart.
	ID string `json:"id"`
	// Address is where other schedulers reach it, and Broadcast where sidecars do.
	Address   string `json:"address"`
	Broadcast string `json:"broadcast"`
	// Secret proves to it that a call comes from a scheduler of this record.
	Secret string `json:"secret"`
}

// announcement is the value of a candidate's key.
type announcement struct {
	Candidate
	// Full says why the candidate's etcd member should store nothing more. It is empty while there is room.
	Full string `json:"full,omitempty"`
}

// A Member is the etcd member in this process.
type Member interface {
	// Full says why nothing more should be stored and what to do about it, or is empty. It may block.
	Full() string
	// Alone reports whether it is the only member.
	Alone() bool
	// Read returns the first keys of a range from its own copy, and does not count the others as etcd's API does.
	Read(ctx context.Context, from, end string, limit int) ([]*mvccpb.KeyValue, error)
}

// A session is the life of one lease, and of the candidate's key that has it.
type session struct {
	client *clientv3.Client
	member Member // nil for an etcd of the user
	// sharedTTL is the time of the lease if another scheduler could take over.
	sharedTTL time.Duration

	lease   clientv3.LeaseID
	ttl     time.Duration
	key     string
	created int64 // the revision that created key

	// expires is the earliest time at which etcd can end the lease.
	expires    atomic.Pointer[time.Time]
	othersFull atomic.Pointer[string]
	afterEnd   func(func()) (stop func() bool)
	revision   int64 // of the last commit
}

// Campaign takes part in the election until ctx ends, and then returns nil. Its only error is ErrFormat: it waits
// for an etcd that does not respond. member is nil unless client belongs to an etcd member in this process.
//
// It calls lead for each term of this scheduler, with a context that ends with ctx or the term. The store works
// until lead returns, which ends the term. So a batch whose result is unknown cannot arrive in a later term.
func (s *Store) Campaign(ctx context.Context, client *clientv3.Client, member Member, lead func(context.Context) error) error {
	for last := ""; ; {
		session := &session{client: client, member: member, sharedTTL: s.lease, key: s.prefix + candidateKeys + s.self.ID}
		err := s.enter(ctx, session)
		if err == nil {
			last = ""
			err = s.stand(ctx, session, lead)
		}
		if ctx.Err() != nil {
			err = errStopping
		}
		err = session.explain(err)
		s.options.Wait(err)
		session.leave(ctx)
		switch {
		case errors.Is(err, errStopping):
			return nil
		case errors.Is(err, ErrFormat):
			return err
		case err.Error() != last:
			last = err.Error()
			s.options.Log.Warn("This scheduler is out of the election, and keeps trying", "error", err)
		}
		if !backoff.Sleep(ctx, beat) {
			return nil
		}
	}
}

func (s *session) explain(err error) error {
	switch {
	case errors.Is(err, rpctypes.ErrNoSpace):
		return errors.New(s.noSpace())
	case errors.Is(err, rpctypes.ErrUserEmpty), errors.Is(err, rpctypes.ErrPermissionDenied):
		return fmt.Errorf("%w; set --etcd-client-username to a user who may read and write below --etcd-key-prefix", err)
	case errors.Is(err, context.DeadlineExceeded) && s.member == nil:
		return errors.New("etcd does not respond; check --etcd-client-endpoints, the certificates, and that most of its members run")
	case errors.Is(err, context.DeadlineExceeded):
		return errors.New("etcd does not respond; most of the schedulers must run and reach each other")
	}
	return err
}

// enter creates the candidate's key.
func (s *Store) enter(ctx context.Context, session *session) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	client := session.client
	if err := s.claim(ctx, client); err != nil {
		return err
	}
	session.ttl = session.wantedTTL()
	session.expires.Store(new(time.Now().Add(session.ttl)))
	lease, err := client.Grant(ctx, int64(session.ttl/time.Second))
	if err != nil {
		return err
	}
	session.lease = lease.ID
	if session.member != nil {
		// No two members have one name, so this key is from before a restart, and waiting for it would be in vain.
		if _, err := client.Delete(ctx, session.key); err != nil {
			return err
		}
	}
	response, err := client.Txn(ctx).If(session.holdsKey()).Then(s.announce(session, "")).Commit()
	if err != nil {
		return err
	}
	if !response.Succeeded {
		return fmt.Errorf("a scheduler with the id %q runs, or ran %v ago; give each scheduler its own --id", s.self.ID, s.lease)
	}
	session.created = response.Header.Revision
	return nil
}

// holdsKey is true while the session's key exists and, before the session has one, if nobody else has it.
func (s *session) holdsKey() clientv3.Cmp {
	return clientv3.Compare(clientv3.CreateRevision(s.key), "=", s.created)
}

func (s *session) wantedTTL() time.Duration {
	if s.member != nil && s.member.Alone() {
		return soleLeaseTime
	}
	return s.sharedTTL
}

func (s *Store) announce(session *session, full string) clientv3.Op {
	value, _ := json.Marshal(announcement{s.self, full}) // strings cannot fail
	return clientv3.OpPut(session.key, string(value), clientv3.WithLease(session.lease))
}

// leave lets the next candidate lead at once. If that fails, the lease runs out.
func (s *session) leave(ctx context.Context) {
	if s.lease != clientv3.NoLease {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*beat)
		defer cancel()
		_, _ = s.client.Revoke(ctx, s.lease)
	}
}

// stand follows, and then leads. It returns why that has ended.
func (s *Store) stand(ctx context.Context, session *session, lead func(context.Context) error) error {
	// The lease outlives ctx, so that lead can store its last changes.
	held, lose := context.WithCancelCause(context.WithoutCancel(ctx))
	session.afterEnd = func(f func()) func() bool { return context.AfterFunc(held, f) }
	elected := make(chan struct{})
	var running sync.WaitGroup
	defer running.Wait()
	defer lose(nil)
	running.Go(func() { lose(session.renew(held)) })
	running.Go(func() { lose(s.observe(held, session, sync.OnceFunc(func() { close(elected) }))) })
	if session.member != nil {
		running.Go(func() { s.reportRoom(held, session) })
	}

	term, end := context.WithCancel(ctx)
	defer end()
	session.afterEnd(end)
	select {
	case <-term.Done():
		return context.Cause(held)
	case <-elected:
	}
	s.leading.Store(session)
	defer s.leading.Store(nil)
	err := lead(term)
	if err != nil && ctx.Err() != nil {
		s.options.Log.Warn("The last firings are not stored, and may be repeated", "error", err)
	}
	return cmp.Or(context.Cause(held), err, errors.New("this scheduler has stepped down"))
}

// Leads reports whether no other scheduler can lead at this moment. A term ends a little later than that, so after
// a pause of the process, the jobs in its memory may be outdated.
func (s *Store) Leads() bool {
	session := s.leading.Load()
	return session != nil && session.holdsLease()
}

func (s *session) holdsLease() bool { return time.Now().Before(*s.expires.Load()) }

// renew keeps the lease until ctx ends, or until etcd may have ended it.
func (s *session) renew(ctx context.Context) error {
	for s.holdsLease() {
		if s.ttl != s.wantedTTL() {
			return errors.New("the number of etcd members has changed")
		}
		asked := time.Now()
		call, cancel := context.WithTimeout(ctx, beat)
		_, err := s.client.KeepAliveOnce(call, s.lease)
		if err == nil {
			s.expires.Store(new(asked.Add(s.ttl)))
		}
		<-call.Done()
		cancel()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, rpctypes.ErrLeaseNotFound):
			return errLeaseLost
		}
	}
	return fmt.Errorf("%w: it could not be renewed for %v", errLeaseLost, s.ttl)
}

// observe finds out who leads, until ctx ends or the session's key is gone.
func (s *Store) observe(ctx context.Context, session *session, elected func()) error {
	prefix := s.prefix + candidateKeys
	// The watch only makes this quicker than the ticker, so it does not matter if etcd ends it.
	changes := session.client.Watch(ctx, prefix, clientv3.WithPrefix())
	ticker := time.NewTicker(beat)
	defer ticker.Stop()
	for known := int64(0); ; {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		response, err := session.client.Get(call, prefix, clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
		cancel()
		if err == nil { // otherwise renew decides whether to give up
			all, present := session.read(response)
			if !present {
				return errLeaseLost
			}
			s.options.Candidates(all)
			switch {
			case response.Kvs[0].CreateRevision == session.created:
				elected()
			case response.Kvs[0].CreateRevision != known:
				known = response.Kvs[0].CreateRevision
				s.options.Follow(all[0])
			}
		}
		select {
		case _, open := <-changes:
			if !open {
				changes = nil
			}
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// read returns the candidates, and whether the session is among them. It notes if another one is full.
func (s *session) read(candidates *clientv3.GetResponse) (all []Candidate, present bool) {
	full := ""
	for _, kv := range candidates.Kvs {
		var a announcement
		_ = json.Unmarshal(kv.Value, &a) // a candidate counts by its key, even if it cannot be reached
		all = append(all, a.Candidate)
		if kv.CreateRevision == s.created {
			present = true
		} else {
			full = cmp.Or(full, a.Full)
		}
	}
	s.othersFull.Store(&full)
	return all, present
}

// reportRoom tells the leader when this member is full: each member stores everything, and on a disk of its own.
func (s *Store) reportRoom(ctx context.Context, session *session) {
	ticker := time.NewTicker(beat)
	defer ticker.Stop()
	for reported := ""; ctx.Err() == nil; {
		if full := session.member.Full(); full != reported {
			call, cancel := context.WithTimeout(ctx, callTimeout)
			if _, err := session.client.Txn(call).If(session.holdsKey()).Then(s.announce(session, full)).Commit(); err == nil {
				reported = full
			}
			cancel()
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}
