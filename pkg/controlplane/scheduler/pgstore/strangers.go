package pgstore

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdstore"
)

// strangers are the schedulers that have this installation's name, but may belong to another.
type strangers struct {
	// replicas has the IDs of the schedulers that are known to belong to this installation.
	replicas []string
	// expiries is lease.expiries of the last heartbeat.
	expiries map[etcdstore.Candidate]float64
	reported map[etcdstore.Candidate]bool
}

// ExpectOnly makes the store warn of each running scheduler whose ID is not listed, or is its own. That is for an
// installation without a name, which cannot tell its replicas from another one's. Call it before Campaign.
func (s *Store) ExpectOnly(replicas []string) { s.strangers = &strangers{replicas: replicas} }

// reportStrangers waits until a scheduler renews its row, because a killed process of this replica leaves one behind.
func (s *Store) reportStrangers(l *lease) {
	known := s.strangers
	if known == nil {
		return
	}
	reported := map[etcdstore.Candidate]bool{}
	for c, expires := range l.expiries {
		isReplica := c.ID != s.self.ID && slices.Contains(known.replicas, c.ID)
		before, wasSeen := known.expiries[c]
		if c == s.self || isReplica || !wasSeen {
			continue
		}
		reported[c] = known.reported[c] || expires > before
		if reported[c] && !known.reported[c] {
			s.options.Log.Warn("Another scheduler uses the same tables in PostgreSQL, so both share all jobs and reminders. "+
				"If it belongs to another installation, restart it with its own database or schema. "+
				"If it is a replica of this one, start all replicas with --postgresql-installation="+l.installation, "other_id", c.ID, "other_address", c.Address)
		}
	}
	known.expiries = l.expiries
	known.reported = reported
}
