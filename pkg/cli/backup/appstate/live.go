package appstate

import (
	"cmp"
	"context"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// liveSite hides the writers of a site, because they cannot change a snapshot.
type liveSite struct{ Site }

// Writers implements Site.
func (liveSite) Writers(context.Context, []string) ([]Writer, error) { return nil, nil }

const upgradeSidecar = "a newer sidecar, because this one is too old"

// liveBackups has the means to back up a running store whose sidecar offers no snapshot, by the component's type.
var liveBackups = map[string]string{
	"state.sqlite":            upgradeSidecar,
	"state.postgresql":        upgradeSidecar,
	"state.postgres":          upgradeSidecar,
	"state.mysql":             upgradeSidecar,
	"state.redis":             "BGSAVE or redis-cli --rdb",
	"state.mongodb":           "mongodump --oplog",
	"state.cockroachdb":       "the statement BACKUP",
	"state.sqlserver":         "the statement BACKUP DATABASE",
	"state.etcd":              "etcdctl snapshot save",
	"state.cassandra":         "nodetool snapshot",
	"state.jetstream":         "nats stream backup",
	"state.aws.dynamodb":      "DynamoDB's point-in-time recovery",
	"state.azure.cosmosdb":    "the continuous backup of Cosmos DB",
	"state.azure.blobstorage": "the point-in-time restore of Blob Storage",
	"state.gcp.firestore":     "Firestore's scheduled backups",
}

func errNoSnapshot(store stateapi.Store) error {
	return fmt.Errorf("the store %s (%s) offers no snapshot for --live: use %s. Or stop the app and export without --live, or name other stores with --store",
		store.Name, store.Type, cmp.Or(liveBackups[store.Type], "the database's own backups, if it has any"))
}

// takeSnapshots begins with the actor store. So after a restore, an activity may run again, but the other stores have
// all that the finished ones have saved.
func (e *exporter) takeSnapshots(ctx context.Context) error {
	e.Progress.begin("Taking snapshots", noUnit, 0)
	for _, ofActors := range []bool{true, false} {
		for _, store := range e.chosen {
			if store.Actors != ofActors {
				continue
			}
			if err := e.post(ctx, stateapi.RowsPath(store.Name, stateapi.TakeSnapshot), nil, nil); err != nil {
				return fmt.Errorf("store %s: %w", store.Name, err)
			}
		}
	}
	return nil
}

// entrySet has hashes of the keys of entries, which are long enough not to collide.
type entrySet map[stateapi.Fingerprint]struct{}

// repeats adds an entry, and reports whether the set had its key.
func (s entrySet) repeats(e stateapi.Entry) bool {
	key := stateapi.Fingerprint(entryFingerprint(&e))
	_, had := s[key]
	s[key] = struct{}{}
	return had
}
