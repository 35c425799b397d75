// Package storekind names the kinds of store in which a cluster's scheduler keeps its jobs.
package storekind

// A Kind is written as in the flag --move-jobs-to. The empty Kind means that it is unknown.
type Kind string

// The kinds of store. Etcd is the embedded etcd, or that of the user.
const (
	Etcd       Kind = "etcd"
	PostgreSQL Kind = "postgresql"
)

// Key is the key of schedulerapi.RecoveryConfigMap in which the scheduler records the Kind that has the jobs.
const Key = "store"

// Recorded returns the Kind that has the jobs, given the ConfigMap's values of Key and schedulerapi.CreatedKey. Releases
// that know only etcd write only the second value.
func Recorded(store, created string) Kind {
	if store == "" && created != "" {
		return Etcd
	}
	return Kind(store)
}

// Other returns PostgreSQL for Etcd, and Etcd for PostgreSQL.
func (k Kind) Other() Kind {
	if k == Etcd {
		return PostgreSQL
	}
	return Etcd
}

// String returns the name for sentences.
func (k Kind) String() string {
	if k == PostgreSQL {
		return "PostgreSQL"
	}
	return string(k)
}
