// Package instanceindex is the contract between the records of workflow instances and the state stores that keep an
// index of them. docs/contributing/storage-formats.md describes what is stored.
//
// A commit that changes the entry of its instance carries the new one in the metadata of an operation. Other programs
// write instances without that. The driver notices such writes and marks the entries as stale, and the records repair
// them, because only they can decode an instance.
package instanceindex

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

const (
	// Suffix ends the key of an instance's metadata, APP||TYPE||ID||metadata.
	Suffix = "||metadata"
	// Signature begins the metadata of an instance if its writer has kept the index. It is the protobuf field 1002 with
	// the index's version. Its three bytes are four whole characters in base64.
	Signature = "\xd0\x3e\x01"
	// Batch is about how many marks Index.Stale returns at most.
	Batch = 500
)

// Entry is what the index has of an instance.
type Entry struct {
	// Name is the Hash of the workflow's name.
	Name   int64
	Status int32
	// Order sorts the lists by status.
	Order   int64
	Working bool
	// Expires sorts the list Expiring. An instance with 0 is not in it.
	Expires int64
	// Key is the KeyHash of the instance's key.
	Key int64
}

// Hash gives a text of any length the size of a number.
func Hash(text string) int64 {
	sum := sha256.Sum256([]byte(text))
	return int64(binary.BigEndian.Uint64(sum[:]))
}

// KeyHash is Hash for the key of an instance, and 0 for none. It differs from that of a name, which is valid UTF-8.
func KeyHash(key string) int64 {
	if key == "" {
		return 0
	}
	return Hash("\xff" + key)
}

const entryMetadata, entryFormat, removal = "daprIndexEntry", "%d %d %d %t %d %d %t", "none"

// Metadata returns what makes an operation of a transaction write the entry too, if it saves an instance's metadata.
func (e Entry) Metadata() map[string]string { return e.MetadataAfter(false) }

// MetadataAfter is Metadata for an instance that may have had a key before, as hadKey says.
func (e Entry) MetadataAfter(hadKey bool) map[string]string {
	return map[string]string{entryMetadata: fmt.Sprintf(entryFormat, e.Name, e.Status, e.Order, e.Working, e.Expires, e.Key, hadKey || e.Key != 0)}
}

// KeyRemoval returns the metadata for the operation that deletes the metadata of an instance with a key.
func KeyRemoval() map[string]string { return map[string]string{entryMetadata: removal} }

// Update is the entry of the instance whose metadata has the key Prefix + ID + Suffix.
type Update struct {
	Prefix, ID string
	Entry
	// ByKey says that the lists by key change too. Drivers keep these apart, because indexes from before keys lack them.
	ByKey bool
	// Removed says that the operation deletes the metadata. Entry is then zero.
	Removed bool
}

// UpdateOf returns the update that an operation carries, or nil.
func UpdateOf(key string, metadata map[string]string) *Update {
	text := metadata[entryMetadata]
	if text == "" {
		return nil
	}
	prefix, id, ok := Split(key)
	if !ok {
		return nil
	}
	u := Update{Prefix: prefix, ID: id}
	if text == removal {
		u.ByKey, u.Removed = true, true
		return &u
	}
	if _, err := fmt.Sscanf(text, entryFormat, &u.Name, &u.Status, &u.Order, &u.Working, &u.Expires, &u.Key, &u.ByKey); err != nil {
		return nil
	}
	return &u
}

// Split returns the parts of the key of an instance's metadata. ok is false for other keys.
func Split(key string) (prefix, id string, ok bool) {
	parts := strings.SplitAfterN(key, "||", 3)
	if len(parts) < 3 || !reservedactor.Is(parts[1]) {
		return "", "", false
	}
	id, ok = strings.CutSuffix(parts[2], Suffix)
	return parts[0] + parts[1], id, ok
}

// List is one of the sorted lists of an index.
type List int

// The lists.
const (
	ByStatus List = iota // sorted by Entry.Order
	Working              // all have the order 0
	Expiring             // sorted by Entry.Expires
)

// Position is a place in a list.
type Position struct {
	Order int64
	ID    string
}

// Compare sorts positions as lists do. IDs are compared as bytes.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Order, other.Order), strings.Compare(p.ID, other.ID))
}

// Next returns the first position after p.
func (p Position) Next() Position { return Position{p.Order, p.ID + "\x00"} }

// Range is a part of a list.
type Range struct {
	List List
	// Statuses and Name filter the list ByStatus, which needs at least one status, and none twice. Name is a Hash, or
	// nil for all names.
	Statuses []int32
	Name     *int64
	// Key filters the list ByStatus too. It is a KeyHash, or 0 for all instances.
	Key int64
	// From is the first position, and To the last order. Both are part of the range.
	From Position
	To   int64
}

// Hit is an entry in a list. Only the list ByStatus gives its status.
type Hit struct {
	Position
	Status int32
}

// Mark says that the entry of an instance may be wrong or missing.
type Mark struct {
	ID string
	// Version changes when the entry is marked again.
	Version int64
}

// Repair is the entry of an instance, as it was read after its mark. Entry is nil if the metadata has no row.
type Repair struct {
	Mark
	Entry *Entry
}

// Index is the index of one app's instances. The records call it concurrently. Its methods block, and any of them may
// be repeated after an error. The cost of none grows with the number of instances.
type Index interface {
	// Read returns the first entries of a range in their order, as they were at one moment.
	Read(ctx context.Context, r Range, limit int) ([]Hit, error)
	// Count returns how many entries of each status a range of ByStatus has. It ignores the ID in From, and leaves out
	// zeros.
	Count(ctx context.Context, r Range) (map[int32]int, error)
	// Stale does a step of the index's upkeep, and returns some marks. Unless more is set, the index is right when these
	// are repaired.
	Stale(ctx context.Context) (marks []Mark, more bool, err error)
	// Mark marks entries as stale.
	Mark(ctx context.Context, ids []string) error
	// Repair writes entries and removes their marks. It skips those whose mark has changed or is gone.
	Repair(ctx context.Context, repairs []Repair) error
}

// Driver is a state store that can have an index. The state block calls it concurrently.
type Driver interface {
	// InstanceIndex returns the index of the keys with a prefix, APP||TYPE||. The first call blocks while it creates what
	// is missing. The index is nil if the database refuses that. An error means that it has not responded.
	InstanceIndex(ctx context.Context, prefix string) (Index, error)
}
