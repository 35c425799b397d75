package schedulerapi

// This file names the kinds of store in which a cluster's scheduler keeps its jobs.

// A StoreKind is written as in the flag --move-jobs-to. The empty StoreKind means that it is unknown.
type StoreKind string

// The kinds of store. Etcd is the embedded etcd, or that of the user.
const (
	StoreEtcd       StoreKind = "etcd"
	StorePostgreSQL StoreKind = "postgresql"
)

// StoreKindKey is the key of schedulerapi.RecoveryConfigMap in which the scheduler records the StoreKind that has the jobs.
const StoreKindKey = "store"

// RecordedStore returns the StoreKind that has the jobs, given the ConfigMap's values of StoreKindKey and schedulerapi.CreatedKey. Releases
// that know only etcd write only the second value.
func RecordedStore(store, created string) StoreKind {
	if store == "" && created != "" {
		return StoreEtcd
	}
	return StoreKind(store)
}

// Other returns StorePostgreSQL for StoreEtcd, and StoreEtcd for StorePostgreSQL.
func (k StoreKind) Other() StoreKind {
	if k == StoreEtcd {
		return StorePostgreSQL
	}
	return StoreEtcd
}

// String returns the name for sentences.
func (k StoreKind) String() string {
	if k == StorePostgreSQL {
		return "PostgreSQL"
	}
	return string(k)
}
