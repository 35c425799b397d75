package stateapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

// Only a sidecar whose stores have Store.Restores set knows the operations and the parameters of this file.
//
// Neither a file nor a store has its rows in a known order, and a pod may have no disk. So the CLI finds the leftovers,
// which are the rows that only the target has: it compares the fingerprints of ListKeys with those of CheckRows.

// More operations on a store: see RowsPath. All can be repeated.
const (
	// ListKeys is a GET like ReadRows, but the Value of each row is its Fingerprint.
	ListKeys = "keys"
	// CountLeftovers takes a batch from ListKeys and writes nothing. Its RowsResult counts the rows that are the app's
	// data, and have not expired.
	CountLeftovers = "leftovers"
	// DeleteLeftovers is CountLeftovers that also deletes the rows, except the values of a Shared store.
	DeleteLeftovers = "delete"
	// Identify gives the table an ID unless it has one, and responds with its Table.
	Identify = "identify"
	// Mark is Identify that also assigns the table to the sidecar's namespace, and marks it as incomplete.
	Mark = "mark"
	// Unmark removes that mark. It must follow FinishImportPath, because the actor store may have the same table.
	Unmark = "unmark"
)

// The query parameters of CheckRows. They have no values.
const (
	// WithFingerprints asks for RowsResult.Fingerprints.
	WithFingerprints = "fingerprints"
	// Replacing says that the leftovers will be deleted, so that they are no obstacle.
	Replacing = "replacing"
)

const (
	// TargetEntriesPath is ReadEntriesPath without the checks of an export.
	TargetEntriesPath = "/v1.0-alpha1/transfer/entries/target"
	// DeleteEntriesPath takes an EntriesBatch, and deletes the app's entries that have its keys.
	DeleteEntriesPath = "/v1.0-alpha1/transfer/entries/delete"
)

// FingerprintBytes is the length of a Fingerprint.
const FingerprintBytes = 16

// Fingerprint is a cryptographic hash of the place that a row has in its table.
type Fingerprint [FingerprintBytes]byte

// Table identifies an app's part of a table, however a component reaches it. It is zero until the first export or import.
type Table struct {
	TableID string `json:"tableID,omitempty"`
	// TableNamespace is the namespace of the last import or, without one, of the first export.
	TableNamespace string `json:"tableNamespace,omitempty"`
}

// Unit names what is skipped together with the row: its actor, or the key of a value. No such key looks like an actor.
func (r *Row) Unit() string {
	if r.Actor != "" {
		return r.Actor
	}
	return r.Key
}

// DescribeUnit names the row's value, actor or workflow instance in a message.
func (r *Row) DescribeUnit() string {
	switch actorType, id, _ := strings.Cut(r.Actor, "||"); {
	case r.Actor == "":
		return r.String()
	case reservedactor.IsKind(actorType, reservedactor.Workflow):
		return fmt.Sprintf("workflow %.200q", id)
	}
	return fmt.Sprintf("actor %.200q", r.Actor)
}

// AddLeftoverKey adds an example, unless the result has it already or has enough.
func (r *RowsResult) AddLeftoverKey(example string) {
	if len(r.LeftoverKeys) < MaxExamples && !slices.Contains(r.LeftoverKeys, example) {
		r.LeftoverKeys = append(r.LeftoverKeys, example)
	}
}
