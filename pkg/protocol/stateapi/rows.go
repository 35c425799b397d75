package stateapi

import "net/url"

// An import sends each batch of a store to CheckRows, and then calls CheckActors. If neither finds an obstacle, the
// import sends each batch to WriteRows, and at last to CompareRows. The batches of one step may be sent concurrently.

// StoresPath responds to GET with a Store for each of the app's state stores, in JSON. It fails while one is not open.
const StoresPath = "/v1.0-alpha1/transfer/stores"

// The operations on the rows of a store: see RowsPath. All but ReadRows are a POST whose response is a RowsResult.
const (
	// ReadRows is a GET. Its response is a stream of all the app's rows: see ReadStream. A row may come twice.
	ReadRows = "rows"
	// CheckRows takes a batch and writes nothing. It counts what WriteRows would find.
	CheckRows = "check"
	// CheckActors has no body, and ends the check. It counts as Refused each row of the target that the checked batches
	// lack although they have its actor or workflow instance. An import deletes nothing, so it would mix two versions.
	CheckActors = "check-actors"
	// WriteRows takes a batch, and writes the rows that it counts as Missing.
	WriteRows = "write"
	// OverwriteRows is WriteRows that also writes the rows that it counts as Different.
	OverwriteRows = "overwrite"
	// CompareRows takes a batch and writes nothing. After an import, all rows are Equal or Expired.
	CompareRows = "compare"
)

// The operations of a live export: see RowsPath.
const (
	// TakeSnapshot is a POST without bodies. It fixes the rows that the next ReadSnapshot returns.
	TakeSnapshot = "snapshot"
	// ReadSnapshot is ReadRows for that snapshot, which it also ends. Each row comes once.
	ReadSnapshot = "snapshot-rows"
	// ExportedParameter is a query parameter of ReadRows and ReadSnapshot that is repeated for each store of the export.
	// Without it, the export has all stores.
	ExportedParameter = "exported"
)

// RowsPath returns the path of an operation on the rows of a store.
func RowsPath(store, operation string) string {
	return StoresPath + "/" + url.PathEscape(store) + "/" + operation
}

// Store describes a state store of the app.
type Store struct {
	Table

	// Importing is true if the table has the mark of an unfinished import.
	Importing bool `json:"importing,omitempty"`
	// TableError says why Table and Importing are unknown.
	TableError string `json:"tableError,omitempty"`
	// Restores is true if the sidecar has the operations of restore.go.
	Restores bool `json:"restores,omitempty"`
	// Prefix begins the keys of the app's values.
	Prefix string `json:"prefix,omitempty"`

	Name string `json:"name"`
	// Type is the component's type, such as state.sqlite.
	Type string `json:"type"`
	// Shared is true if the key prefix does not name the app, so that other apps may write the same values.
	Shared bool `json:"shared"`
	// Actors is true for the store that keeps actors and workflows.
	Actors bool `json:"actors"`
	// Lists is true if the store can list its keys, which an export needs.
	Lists bool `json:"lists"`
	// Snapshots is true if the store supports TakeSnapshot.
	Snapshots bool `json:"snapshots"`
	// Volatile is true if the data exists only in the memory of one sidecar.
	Volatile bool `json:"volatile"`
	// Encrypted is true if the store has an encryption key.
	Encrypted bool `json:"encrypted"`
}

// RowCounts counts the rows of an export.
type RowCounts struct {
	Values int `json:"values"`
	// ActorRows includes the rows of workflows.
	ActorRows int `json:"actorRows"`
	Instances int `json:"instances"`
	// PendingOutbox counts the transactions whose events are not published yet. These events wait in the broker for a
	// sidecar with the source's database.
	PendingOutbox int `json:"pendingOutbox"`
	// SkippedActorRows counts the rows of actors that were seen and left out, because the store lacks actorStateStore.
	SkippedActorRows int `json:"skippedActorRows"`
	// OtherNamespaceRows counts the rows of workflows that were left out, because they belong to another namespace.
	OtherNamespaceRows int `json:"otherNamespaceRows"`
	// OtherNamespaces has up to MaxExamples namespaces in which the app ID has used the table too. Only ListKeys sets it.
	OtherNamespaces []string `json:"otherNamespaces,omitempty"`
	// OtherStoreValues counts the values that were left out, because they belong to a component on the same table that
	// is not exported.
	OtherStoreValues int `json:"otherStoreValues"`
	// Refused counts the exported rows that an import with the source's own settings would refuse. Refusals has up to
	// MaxExamples of them, as in RowsResult.
	Refused  int      `json:"refused"`
	Refusals []string `json:"refusals,omitempty"`
}

// MaxExamples limits each list of examples in a RowsResult.
const MaxExamples = 10

// RowsResult says how rows relate to the target, before the operation has written any.
type RowsResult struct {
	Missing int `json:"missing"`
	Equal   int `json:"equal"`
	// Reformatted counts those Equal rows whose JSON the target stores with other spacing, escapes or order of fields.
	Reformatted int `json:"reformatted"`
	// Unqueryable counts the documents that a target with queries stores as bytes.
	Unqueryable int `json:"unqueryable"`
	// Different counts the rows that have another value or expiry in the target.
	Different int `json:"different"`
	// Expired counts the rows that have expired since the export. They are not written.
	Expired int `json:"expired"`
	// Refused counts the rows that the target cannot hold.
	Refused int `json:"refused"`
	// DifferentShared counts those Different rows that are values of a Shared store.
	DifferentShared int `json:"differentShared,omitempty"`
	// Leftovers counts the rows that only the target has. LeftoverValues and LeftoverWorkflows count the values and the
	// instances among them.
	Leftovers         int `json:"leftovers,omitempty"`
	LeftoverValues    int `json:"leftoverValues,omitempty"`
	LeftoverWorkflows int `json:"leftoverWorkflows,omitempty"`
	// SharedLeftovers counts the values that only a Shared store has. They may be another app's, so they are no Leftovers.
	SharedLeftovers int `json:"sharedLeftovers,omitempty"`
	// Unscoped counts the rows that a replacement would overwrite or delete, and whose keys name no namespace.
	Unscoped int `json:"unscoped,omitempty"`
	// MissingUnscoped counts the Missing rows whose keys name no namespace.
	MissingUnscoped int `json:"missingUnscoped,omitempty"`

	// MissingKeys and DifferentKeys are examples, in the form of Row.String.
	MissingKeys   []string `json:"missingKeys,omitempty"`
	DifferentKeys []string `json:"differentKeys,omitempty"`
	// Refusals are examples too. Each names a row, the cause and the fix.
	Refusals []string `json:"refusals,omitempty"`
	// LeftoverKeys are examples of Leftovers.
	LeftoverKeys []string `json:"leftoverKeys,omitempty"`

	// Fingerprints has those of the rows that a check has accepted, concatenated. Add ignores it.
	Fingerprints []byte `json:"fingerprints,omitempty"`
	// RefusedUnits has the Row.Unit of each refused row of a batch. Add ignores it.
	RefusedUnits [][]byte `json:"refusedUnits,omitempty"`
}

// Add adds the result of another batch.
func (r *RowsResult) Add(other RowsResult) {
	r.Missing += other.Missing
	r.Equal += other.Equal
	r.Reformatted += other.Reformatted
	r.Unqueryable += other.Unqueryable
	r.Different += other.Different
	r.Expired += other.Expired
	r.Refused += other.Refused
	r.DifferentShared += other.DifferentShared
	r.Unscoped += other.Unscoped
	r.MissingUnscoped += other.MissingUnscoped
	r.Leftovers += other.Leftovers
	r.LeftoverValues += other.LeftoverValues
	r.LeftoverWorkflows += other.LeftoverWorkflows
	r.SharedLeftovers += other.SharedLeftovers
	for _, key := range other.LeftoverKeys {
		r.AddLeftoverKey(key)
	}
	r.MissingKeys = addExamples(r.MissingKeys, other.MissingKeys)
	r.DifferentKeys = addExamples(r.DifferentKeys, other.DifferentKeys)
	r.Refusals = addExamples(r.Refusals, other.Refusals)
}

func addExamples(examples, more []string) []string {
	examples = append(examples, more...)
	return examples[:min(len(examples), MaxExamples)]
}
