package pgstore

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
)

// Note returns a text that SetNote has stored, or "". It works while this scheduler leads.
func (s *Store) Note(ctx context.Context, key string) (string, error) {
	notes, err := s.notesWhere(ctx, `id = sha256($1::bytea)`, key)
	return notes[key], err
}

// Notes returns the texts whose keys have a prefix, by key. It works while this scheduler leads.
func (s *Store) Notes(ctx context.Context, prefix string) (map[string]string, error) {
	return s.notesWhere(ctx, `position($1::bytea IN key) = 1`, prefix)
}

func (s *Store) notesWhere(ctx context.Context, condition, arg string) (map[string]string, error) {
	notes := map[string]string{}
	err := s.read(ctx, collectInto(notes), `SELECT key, value FROM dapr_scheduler_notes WHERE `+condition, []byte(arg))
	return notes, err
}

func collectInto(notes map[string]string) func(key, value []byte) error {
	return func(key, value []byte) error {
		notes[string(key)] = string(value)
		return nil
	}
}

// SetNote stores a short text beside the jobs. It works while this scheduler leads. It outlasts ctx, because a caller
// that gives up would otherwise end the term.
func (s *Store) SetNote(ctx context.Context, key, value string) error {
	return s.apply(context.WithoutCancel(ctx), notesTable, []scheduler.Change{{Key: key, Value: []byte(value)}})
}

// DeleteNotes deletes the notes whose keys have a prefix. Like SetNote, it works while this scheduler leads, and outlasts ctx.
func (s *Store) DeleteNotes(ctx context.Context, prefix string) error {
	return s.write(context.WithoutCancel(ctx),
		`deleted AS (DELETE FROM dapr_scheduler_notes WHERE position($3::bytea IN key) = 1 AND EXISTS (SELECT FROM fence))`, []byte(prefix))
}
