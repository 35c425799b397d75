package schedulerservice

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/pgstore"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// A store has the jobs and notes, and works while this replica leads.
type store interface {
	scheduler.Store
	scheduler.Notes
	schedulerapi.Notes
	// Leads reports whether no other scheduler can lead at this moment.
	Leads() bool
}

// newStores creates the stores that the flags select. It does not connect.
func (r *replica) newStores(self etcdstore.Candidate) {
	o := r.options
	reports := func(kind schedulerapi.StoreKind) etcdstore.Options {
		to := etcdstore.Options{Log: r.Log, Follow: r.router.follow, Wait: r.router.wait, Candidates: r.router.setReplicas}
		if kind != o.kind() {
			to.Candidates = func([]etcdstore.Candidate) {} // both elections run during a move, and sidecars get one list
		}
		return to
	}
	if o.postgresql.source != nil {
		r.postgresql = pgstore.New(o.postgresql.source, self, reports(schedulerapi.StorePostgreSQL))
		r.store = r.postgresql
	}
	if o.postgresql.source == nil || o.moveTo != "" {
		r.etcd = etcdstore.New(o.prefix, self, reports(schedulerapi.StoreEtcd))
	}
	if o.kind() == schedulerapi.StoreEtcd {
		r.store = r.etcd
	}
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
	if r.etcd == nil {
		return r.serve(ctx, r.campaignInPostgreSQL, MoveMark{})
	}
	return r.withEtcd(ctx, func(ctx context.Context, inEtcd election) error {
		switch r.options.moveTo {
		case schedulerapi.StorePostgreSQL:
			return r.move(ctx, r.etcd, inEtcd, r.campaignInPostgreSQL)
		case schedulerapi.StoreEtcd:
			return r.move(ctx, r.postgresql, r.campaignInPostgreSQL, inEtcd)
		}
		return r.serve(ctx, inEtcd, MoveMark{})
	})
}
