package schedulerservice

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/internal/pgstore"
	"github.com/hyperdapr/dapr/pkg/internal/jobs/recovery"
)

// A store has the jobs and notes, and works while this replica leads.
type store interface {
	scheduler.Store
	scheduler.Notes
	recovery.Notes
	// Leads reports whether no other scheduler can lead at this moment.
	Leads() bool
}

// newStores creates the store that the flags select. It does not connect.
func (r *replica) newStores(self etcdstore.Candidate) {
	election := etcdstore.Options{Log: r.Log, Follow: r.router.follow, Wait: r.router.wait, Candidates: r.router.setReplicas}
	if source := r.options.postgresql.source; source != nil {
		r.postgresql = pgstore.New(source, self, election)
		r.store = r.postgresql
		return
	}
	r.etcd = etcdstore.New(r.options.prefix, self, election)
	r.store = r.etcd
}

// campaign takes part in the store's election until ctx ends.
func (r *replica) campaign(ctx context.Context) error {
	if r.options.tls {
		select {
		case <-r.identity.Ready():
		case <-ctx.Done():
			return nil
		}
	}
	if r.postgresql != nil {
		return r.campaignInPostgreSQL(ctx, r.lead)
	}
	return r.campaignInEtcd(ctx, r.lead)
}
