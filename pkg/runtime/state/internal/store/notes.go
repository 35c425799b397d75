package store

import (
	"bytes"
	"context"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/stateexpiry"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/rawrow"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/stateerr"
)

// A note is a row that describes the app's part of a table. Notes are not encrypted, listed, queried or exported. The
// version of a note's format is part of its name.
const (
	// ImportNote exists while an import is unfinished, and begins with its time in StampLayout.
	ImportNote = "import-v1"
	// TableNote has the ID of the table, and the namespace that uses it.
	TableNote = "table-v1"
)

// StampLayout begins with a word, so that no driver takes the value for JSON.
const StampLayout = "at:" + time.RFC3339

// IsStamp reports whether a value has StampLayout. A pluggable store may respond to a missing key with some other value.
func IsStamp(value []byte) bool { return bytes.HasPrefix(value, []byte("at:")) }

// notePrefix begins the name of a note that has the form of a value's key.
const notePrefix = "__dapr_store-"

// IsNote reports whether a key without the store's prefix is that of a note.
func IsNote(key string) bool { return strings.HasPrefix(key, notePrefix) }

// NoteRow returns the key and the partition of a note. Drivers without actors may allow only one separator in a key.
func (s *Store) NoteRow(name string) rawrow.Row {
	if !s.FitsActors() {
		return rawrow.Row{Key: s.Prefix + notePrefix + s.AppID + "-" + name}
	}
	partition := s.AppID + Separator + IdentityType + Separator + IdentityActor
	return rawrow.Row{Key: partition + Separator + name, Partition: partition}
}

// ReadNote returns an item without data if the note does not exist.
func (s *Store) ReadNote(ctx context.Context, name string) (Item, error) {
	row := s.NoteRow(name)
	view := *s
	view.Prefix, view.Cipher, view.nested = "", nil, true
	metadata := partitionOf(&row)
	if !s.FitsActors() { // This marks a raw read, for which Cassandra does not need all replicas.
		metadata = map[string]string{stateexpiry.AskKey: "true"}
	}
	return view.Get(ctx, GetRequest{Key: row.Key, Consistency: contrib.Strong, Metadata: metadata})
}

// Probe is ReadNote for a sidecar that runs the app.
func (s *Store) Probe(ctx context.Context, name string) (Item, error) {
	return s.Unobserved().ReadNote(ctx, name)
}

// Unobserved returns a view for calls that are not the app's. They bypass the store's policies, injected faults and metrics.
func (s *Store) Unobserved() *Store {
	target := *s.Target
	target.Declared, target.Fault, target.Metrics = nil, nil, nil
	target.Timeout, target.IgnoresContext = 0, true
	view := *s
	view.Target = &target
	return &view
}

// WriteNote creates or replaces a note, which never expires.
func (s *Store) WriteNote(ctx context.Context, name, text string) error {
	row := s.NoteRow(name)
	row.Value = []byte(text)
	if _, err := WriteAll(ctx, s, OpSet, []contrib.SetRequest{s.RawSet(&row)}, s.SetAll); err != nil {
		return stateerr.Save(s.Name, err)
	}
	return nil
}
