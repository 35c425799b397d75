// Package etcdstore keeps the scheduler's record in etcd, and elects the one scheduler that may write it.
//
// Below its prefix it has these keys:
//
//	format         the version of this layout
//	leadership/ID  one for each running scheduler, with a lease; the oldest leads
//	jobs/KEY       a job or reminder
//	notes/KEY      when the data was created, and which apps have recovered their workflows since
package etcdstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
)

const (
	format = "1"

	formatKey     = "format"
	candidateKeys = "leadership/"
	jobKeys       = "jobs/"

	// transactionTimeout is the limit for one batch, and for one page of a load.
	transactionTimeout = time.Minute

	// etcd limits a page only by its number of keys, and counts all remaining keys for each page. So pages grow
	// until they have about pageSize bytes.
	firstPageKeys = 16
	maxPageKeys   = 100_000
	pageSize      = 16 << 20
	// A member in this process counts nothing, so its pages can be small.
	memberPageSize = 1 << 20
)

// ErrFormat means that the keys below the prefix are not a record that this release can use. None was changed.
var ErrFormat = errors.New("etcd has data that this scheduler cannot use")

// Options are the optional settings of a Store.
type Options struct {
	// Log is silent by default.
	Log *slog.Logger
	// Follow is called when another scheduler begins to lead, and Wait, with the reason, when no leader is known.
	// They must not block, and are not called while this scheduler leads.
	Follow func(leader Candidate)
	Wait   func(reason error)
	// Candidates is called about once a second and after each change, with the leader first. It must not block.
	Candidates func(all []Candidate)
}

// A Store is a scheduler.Store while Campaign lets it lead. At other times it returns scheduler.ErrNotLeader.
type Store struct {
	prefix  string
	self    Candidate
	options Options
	leading atomic.Pointer[session]
	lease   time.Duration // leaseTime, except in tests
}

// New returns the store of one scheduler. All its keys in etcd begin with prefix.
func New(prefix string, self Candidate, o Options) *Store {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Follow == nil {
		o.Follow = func(Candidate) {}
	}
	if o.Wait == nil {
		o.Wait = func(error) {}
	}
	if o.Candidates == nil {
		o.Candidates = func([]Candidate) {}
	}
	return &Store{prefix: prefix, self: self, options: o, lease: leaseTime}
}

// Load implements scheduler.Store. The pages need no common revision, because nobody but the leader writes.
func (s *Store) Load(ctx context.Context, visit func(key, value []byte) error) error {
	session := s.leading.Load()
	if session == nil {
		return scheduler.ErrNotLeader
	}
	prefix := s.prefix + jobKeys
	// etcd reads the next page while this one is visited.
	pages := make(chan []*mvccpb.KeyValue, 1)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(pages)
		return session.readAll(ctx, prefix, pages)
	})
	g.Go(func() error {
		for page := range pages {
			for _, kv := range page {
				if err := visit(kv.Key[len(prefix):], kv.Value); err != nil {
					return err
				}
			}
		}
		return nil
	})
	return g.Wait()
}

// readAll sends the keys with a prefix, a page at a time.
func (s *session) readAll(ctx context.Context, prefix string, pages chan<- []*mvccpb.KeyValue) error {
	from, end, wanted := prefix, clientv3.GetPrefixRangeEnd(prefix), pageSize
	if s.member != nil {
		wanted = memberPageSize
	}
	for limit := firstPageKeys; ; {
		page, err := s.page(ctx, from, end, limit)
		if err != nil {
			return fmt.Errorf("read from etcd: %w", err)
		}
		select {
		case pages <- page:
		case <-ctx.Done():
			return ctx.Err()
		}
		if len(page) < limit {
			return nil
		}
		size := 0
		for _, kv := range page {
			size += len(kv.Key) + len(kv.Value)
		}
		from = string(page[len(page)-1].Key) + "\x00"
		limit = min(max(wanted/(size/len(page)), 1), 16*limit, maxPageKeys)
	}
}

func (s *session) page(ctx context.Context, from, end string, limit int) ([]*mvccpb.KeyValue, error) {
	if s.member != nil {
		// After a read through etcd, the member has everything that was committed before.
		if _, err := s.commit(ctx, clientv3.OpGet(s.key)); err != nil {
			return nil, err
		}
		return s.member.Read(ctx, from, end, limit)
	}
	response, err := s.commit(ctx, clientv3.OpGet(from, clientv3.WithRange(end), clientv3.WithLimit(int64(limit))))
	if err != nil {
		return nil, err
	}
	return response.Responses[0].GetResponseRange().Kvs, nil
}

// Apply implements scheduler.Store.
func (s *Store) Apply(ctx context.Context, changes []scheduler.Change) error {
	session := s.leading.Load()
	if session == nil {
		return scheduler.ErrNotLeader
	}
	put := slices.IndexFunc(changes, func(c scheduler.Change) bool { return c.Value != nil })
	if put >= 0 {
		if reason := session.full(); reason != "" {
			return fmt.Errorf("%w: %s", scheduler.ErrFull, reason)
		}
	}
	ops := make([]clientv3.Op, len(changes))
	for i, c := range changes {
		if key := s.prefix + jobKeys + c.Key; c.Value == nil {
			ops[i] = clientv3.OpDelete(key)
		} else {
			ops[i] = clientv3.OpPut(key, string(c.Value))
		}
	}
	before := session.revision
	_, err := session.commit(ctx, ops...)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, rpctypes.ErrNoSpace) && put >= 0:
		// etcd gives this error also for the transaction that crosses its quota, which it has stored.
		response, err := session.commit(ctx, clientv3.OpGet(s.prefix+jobKeys+changes[put].Key))
		if err != nil {
			return fmt.Errorf("read from etcd: %w", err)
		}
		if found := response.Responses[0].GetResponseRange().Kvs; len(found) > 0 && found[0].ModRevision > before {
			return nil
		}
		return fmt.Errorf("%w: %s", scheduler.ErrFull, session.noSpace())
	case errors.Is(err, rpctypes.ErrRequestTooLarge), status.Code(err) == codes.ResourceExhausted:
		return fmt.Errorf("%w: the limit is etcd's --max-request-bytes, 1.5 MiB by default; raise it, or keep the data in a state store", scheduler.ErrTooLarge)
	case errors.Is(err, rpctypes.ErrTooManyOps):
		return fmt.Errorf("%w: raise etcd's --max-txn-ops to %d", scheduler.ErrTooLarge, scheduler.MaxBatchChanges)
	}
	return fmt.Errorf("write to etcd: %w", err)
}

// commit runs a transaction if the session's key still exists. A key that has become the oldest stays the oldest,
// so its existence proves that nobody has taken over.
func (s *session) commit(ctx context.Context, ops ...clientv3.Op) (*clientv3.TxnResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	// After the lease has ended, etcd gets a little time to say that it has stored nothing.
	defer s.afterEnd(func() { time.AfterFunc(callTimeout, cancel) })()
	response, err := s.client.Txn(ctx).If(s.holdsKey()).Then(ops...).Commit()
	if err != nil {
		return nil, err
	}
	if !response.Succeeded {
		return nil, scheduler.ErrNotLeader
	}
	s.revision = response.Header.Revision
	return response, nil
}

// full says why this member or another one has no room, or is empty.
func (s *session) full() string {
	if s.member == nil {
		return ""
	}
	return cmp.Or(s.member.Full(), *s.othersFull.Load())
}

// noSpace explains etcd's own alarm.
func (s *session) noSpace() string {
	if s.member == nil {
		return "etcd reports database space exceeded; delete jobs or raise its quota, and then compact it, defragment it and disarm its alarm"
	}
	return "etcd reports database space exceeded; delete jobs, or raise --etcd-space-quota"
}

// claim marks an unused prefix as ours, and refuses one that is somebody else's.
func (s *Store) claim(ctx context.Context, client *clientv3.Client) error {
	key := s.prefix + formatKey
	unclaimed := clientv3.Compare(clientv3.CreateRevision(key), "=", 0)
	// etcd counts all keys of a range, also with a limit.
	response, err := client.Txn(ctx).If(unclaimed).Then(clientv3.OpGet(s.prefix, clientv3.WithPrefix(), clientv3.WithLimit(1))).Else(clientv3.OpGet(key)).Commit()
	if err != nil {
		return err
	}
	found, claimed := response.Responses[0].GetResponseRange().Kvs, !response.Succeeded
	switch {
	case claimed && !slices.Contains([]string{format, sealedFormat}, string(found[0].Value)):
		return fmt.Errorf("%w: %s is %.20q, and this release knows format %s; run the release that wrote it, or a later one", ErrFormat, key, found[0].Value, format)
	case claimed:
		return nil
	case len(found) > 0:
		return fmt.Errorf("%w: another program wrote the key %q; choose another --etcd-key-prefix, and move Dapr's jobs with dapr scheduler import", ErrFormat, found[0].Key)
	}
	_, err = client.Txn(ctx).If(unclaimed).Then(clientv3.OpPut(key, format), s.createdNow()).Commit()
	return err
}
