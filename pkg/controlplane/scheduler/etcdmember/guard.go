package etcdmember

import (
	"context"
	"path/filepath"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hyperdapr/dapr/pkg/system/fileguard"
)

// guardFiles watches what etcd needs for its next start. The member must have started.
func (c *Config) guardFiles() (*fileguard.Guard, error) {
	log := filepath.Join(c.dataDir(), "member", "wal")
	fix := "delete " + c.dataDir() + " unless you have restored all of it, and start this scheduler again; " +
		"without data, it gets the jobs from the other schedulers, or begins without jobs if there are none"
	return fileguard.New(fix,
		fileguard.Target{Path: log},
		fileguard.Target{Path: log, Segments: ".wal"},
		fileguard.Target{Path: c.databaseFile(), Rewritten: true}, // by a defragmentation, and by a snapshot of the leader
	)
}

// guardedKV refuses transactions after the member's files are lost. The scheduler writes all jobs in transactions.
type guardedKV struct {
	clientv3.KV
	files *fileguard.Guard
}

// Txn implements clientv3.KV.
func (kv guardedKV) Txn(ctx context.Context) clientv3.Txn {
	if err := kv.files.Check(); err != nil {
		return refusedTxn{err}
	}
	return kv.KV.Txn(ctx)
}

// refusedTxn is a clientv3.Txn that fails.
type refusedTxn struct{ err error }

func (t refusedTxn) If(...clientv3.Cmp) clientv3.Txn        { return t }
func (t refusedTxn) Then(...clientv3.Op) clientv3.Txn       { return t }
func (t refusedTxn) Else(...clientv3.Op) clientv3.Txn       { return t }
func (t refusedTxn) Commit() (*clientv3.TxnResponse, error) { return nil, t.err }
