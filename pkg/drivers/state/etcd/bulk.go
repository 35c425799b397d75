package etcd

import (
	"context"
	"errors"
	"sync"

	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/utils"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// BatchLimits implements driver.BatchLimiter. A batch is a transaction, and each of its writes is a nested one, whose
// operation counts too.
func (s *Store) BatchLimits() driver.BatchLimits {
	entries := max(s.settings.MaxTxnOps-1, 1)
	return driver.BatchLimits{Reads: entries, Writes: entries, Bytes: 1 << 20, Parallel: 4}
}

// exceedsLimit reports whether the server has refused a batch for its size. Its limits can be lower than ours.
func exceedsLimit(err error) bool {
	return errors.Is(err, rpctypes.ErrTooManyOps) || errors.Is(err, rpctypes.ErrRequestTooLarge) || status.Code(err) == codes.ResourceExhausted
}

// BulkGet implements state.BulkStore.
func (s *Store) BulkGet(ctx context.Context, r []state.GetRequest, o state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	reads, size := make([]clientv3.Op, len(r)), 0
	for i := range r {
		reads[i] = clientv3.OpGet(s.dir() + r[i].Key)
		size += len(r[i].Key)
	}
	resp, err := s.client.Txn(ctx).Then(reads...).Commit()
	if exceedsLimit(err) {
		return s.BulkStore.BulkGet(ctx, r, o)
	}
	if err != nil {
		return nil, explain(err, size)
	}
	items := make([]state.BulkGetResponse, len(r))
	for i, response := range resp.Responses {
		got, err := s.decode(ctx, &r[i], response.GetResponseRange().GetKvs())
		if err != nil {
			items[i] = state.BulkGetResponse{Key: r[i].Key, Error: err.Error()}
		} else {
			items[i] = state.BulkGetResponse{Key: r[i].Key, Data: got.Data, ETag: got.ETag, Metadata: got.Metadata}
		}
	}
	return items, nil
}

// BulkSet implements state.BulkStore. No key may come twice.
func (s *Store) BulkSet(ctx context.Context, r []state.SetRequest, o state.BulkStoreOpts) error {
	err := writeEach(ctx, s, r, s.grantAll(ctx, r))
	if exceedsLimit(err) {
		return s.BulkStore.BulkSet(ctx, r, o)
	}
	return err
}

// BulkDelete implements state.BulkStore. No key may come twice.
func (s *Store) BulkDelete(ctx context.Context, r []state.DeleteRequest, o state.BulkStoreOpts) error {
	err := writeEach(ctx, s, r, nil)
	if exceedsLimit(err) {
		return s.BulkStore.BulkDelete(ctx, r, o)
	}
	return err
}

// grantAll gets the leases for all times to live at once. encode tries again for one that is missing, and reports why.
func (s *Store) grantAll(ctx context.Context, r []state.SetRequest) map[int64]clientv3.LeaseID {
	var mu sync.Mutex
	var grants sync.WaitGroup
	leases, asked := make(map[int64]clientv3.LeaseID), make(map[int64]bool)
	for i := range r {
		ttl, err := utils.ParseTTL64(r[i].Metadata)
		if err != nil || ttl == nil || *ttl < 1 || asked[*ttl] {
			continue
		}
		asked[*ttl] = true
		grants.Go(func() {
			if granted, err := s.client.Grant(ctx, *ttl); err == nil {
				mu.Lock()
				defer mu.Unlock()
				leases[*ttl] = granted.ID
			}
		})
	}
	grants.Wait()
	return leases
}

// writeEach executes in one round trip each write whose own condition is true.
func writeEach[R state.TransactionalStateOperation](ctx context.Context, s *Store, requests []R, leases map[int64]clientv3.LeaseID) error {
	var errs []error
	var keys []string
	var writes []clientv3.Op
	for _, r := range requests {
		conditions, write, err := s.plan(ctx, r, leases)
		if err != nil {
			errs = append(errs, state.NewBulkStoreError(r.GetKey(), err))
			continue
		}
		keys = append(keys, r.GetKey())
		writes = append(writes, clientv3.OpTxn(conditions, []clientv3.Op{write}, nil))
	}
	resp, err := s.client.Txn(ctx).Then(writes...).Commit()
	if exceedsLimit(err) {
		return err
	}
	if err != nil {
		return explain(err, 0)
	}
	for i, response := range resp.Responses {
		if !response.GetResponseTxn().GetSucceeded() {
			errs = append(errs, state.NewBulkStoreError(keys[i], conflict()))
		}
	}
	return errors.Join(errs...)
}
