package etcdstore

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
)

// sealedFormat replaces format while the jobs are in another store. Older releases refuse it, and print its first 20 characters.
const sealedFormat = "1, jobs moved away"

// SetSeal stores a note and, in the same transaction, locks out the releases that would ignore that note, or admits them
// again. It works while this scheduler leads, and must not run at the same time as Load or Apply.
func (s *Store) SetSeal(ctx context.Context, sealed bool, note, value string) error {
	session := s.leading.Load()
	if session == nil {
		return scheduler.ErrNotLeader
	}
	ops := []clientv3.Op{clientv3.OpPut(s.prefix+noteKeys+note, value)}
	if sealed {
		// Candidates read the format only when they enter the election, so the others must enter it again.
		candidates := s.prefix + candidateKeys
		ops = append(ops, clientv3.OpPut(s.prefix+formatKey, sealedFormat),
			clientv3.OpDelete(candidates, clientv3.WithRange(session.key)),
			clientv3.OpDelete(session.key+"\x00", clientv3.WithRange(clientv3.GetPrefixRangeEnd(candidates))))
	} else {
		ops = append(ops, clientv3.OpPut(s.prefix+formatKey, format))
	}
	if _, err := session.commit(ctx, ops...); err != nil {
		return fmt.Errorf("write to etcd: %w", err)
	}
	return nil
}
