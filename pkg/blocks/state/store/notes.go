package store

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// A note is a row that describes the app's part of a table. Notes are not encrypted, listed, queried or exported. The
// version of a note's format is part of its name.
const (
	// ImportNote exists while an import is unfinished, and begins with its time in StampLayout.
	ImportNote = "import-v1"
	// TableNote has the ID of the table, and the namespace that uses it.
	TableNote = "table-v1"
	// NamespaceNotes, followed by a namespace, has the time at which the app first used actors or workflows there.
	NamespaceNotes = "namespace-v1-"
	// SchedulerNotes, followed by a namespace, identifies the scheduler that the app uses there.
	SchedulerNotes = "scheduler-v1-"
)

// StampLayout begins with a word, so that no driver takes the value for JSON.
const StampLayout = "at:" + time.RFC3339

// IsStamp reports whether a value has StampLayout. A pluggable store may respond to a missing key with some other value.
func IsStamp(value []byte) bool { return bytes.HasPrefix(value, []byte("at:")) }

// NotePrefix begins the name of a note that has the form of a value's key.
const NotePrefix = "__dapr_store-"

// IsNote reports whether a key without the store's prefix identifies a note.
func IsNote(key string) bool { return strings.HasPrefix(key, NotePrefix) }

// NoteRow returns the key and the partition of a note. Drivers without actors may allow only one separator in a key.
func (s *Store) NoteRow(name string) driver.Row {
	if !s.FitsActors() {
		return driver.Row{Key: s.Prefix + NotePrefix + s.AppID + "-" + name}
	}
	partition := s.AppID + Separator + IdentityType + Separator + IdentityActor
	return driver.Row{Key: partition + Separator + name, Partition: partition}
}

// ReadNote returns an item without data if the note does not exist.
func (s *Store) ReadNote(ctx context.Context, name string) (Item, error) {
	row := s.NoteRow(name)
	view := *s
	view.Prefix, view.Cipher, view.nested = "", nil, true
	metadata := partitionOf(&row)
	if !s.FitsActors() { // This marks a raw read, for which Cassandra does not need all replicas.
		metadata = map[string]string{stateapi.AskExpiryKey: "true"}
	}
	item, err := view.Get(ctx, GetRequest{Key: row.Key, Consistency: contrib.Strong, Metadata: metadata})
	item.Data = NoteText(item.Data)
	return item, err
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
	set := func(ctx context.Context, value []byte, isJSON bool) error {
		row := s.NoteRow(name)
		row.Value, row.JSON = value, isJSON
		return s.Driver.Set(ctx, new(s.RawSet(&row)))
	}
	err := DoWrite(ctx, s.Target, OpSet, func(ctx context.Context) error {
		err := set(ctx, []byte(text), false)
		if !MayNeedJSON(ctx, err) || set(ctx, NoteAsJSON(text), true) != nil {
			return err
		}
		// Older releases read only the text, so a passing failure must not leave the JSON behind.
		_ = set(ctx, []byte(text), false)
		return nil
	})
	if err != nil {
		return stateerr.Save(s.Name, err)
	}
	return nil
}

// jsonNote is the form of a note in a table that takes only JSON objects.
type jsonNote struct {
	Text string `json:"daprNoteV1"`
}

// MayNeedJSON reports whether the result of a note's write can mean that the table takes only JSON.
func MayNeedJSON(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() == nil && !Unanswered(err) && !errors.As(err, new(*contrib.ETagError))
}

// NoteAsJSON returns the value of a note for a table that takes only JSON objects.
func NoteAsJSON(text string) []byte {
	value, _ := json.Marshal(jsonNote{text}) // A string cannot fail.
	return value
}

// NoteText returns the text of a note that is stored in either form.
func NoteText(stored []byte) []byte {
	var note jsonNote
	if json.Unmarshal(stored, &note) != nil || note.Text == "" {
		return stored
	}
	return []byte(note.Text)
}
