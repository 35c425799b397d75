package schedulerservice

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
)

// This file moves the scheduler's jobs and notes from one store to another.
//
// A move has an ID, and writes three marks:
//
//  1. The target is marked as incoming. Then it is cleared, filled and compared with the source.
//  2. The source is marked as left. This write commits the move.
//  3. The target is marked as arrived.
//
// No scheduler serves from a store that is incoming or left, so at most one of the two is in use. An interrupted move
// starts again if the second mark is missing, and is completed otherwise.

// markNote is the note with a store's MoveMark, as "STATE ID".
const markNote = "move-v1"

const incoming, left, arrived = "incoming", "left", "arrived"

// These errors are permanent, and no store was changed.
var (
	// ErrOccupied means that a move would overwrite jobs.
	ErrOccupied = errors.New("the target has jobs of its own")
	// ErrElsewhere means that a store has an outdated or incomplete copy of the jobs.
	ErrElsewhere = errors.New("a move has left only an outdated or incomplete copy of the jobs here")
	// ErrWrongTarget means that the jobs have left the source, and did not go to this target.
	ErrWrongTarget = errors.New("the jobs were already moved, but not to this target")
)

// A MoveStore is one in which the caller leads, and from which it does not serve.
type MoveStore interface {
	scheduler.Store
	Note(ctx context.Context, key string) (string, error)
	Notes(ctx context.Context, prefix string) (map[string]string, error)
	SetNote(ctx context.Context, key, value string) error
	DeleteNotes(ctx context.Context, prefix string) error
}

// A sealer is a MoveStore that older releases can open. These ignore marks, so it must lock them out in another way.
type sealer interface {
	SetSeal(ctx context.Context, sealed bool, note, value string) error
}

// A MoveMark is a store's part in its last move. The zero value means that the store was never part of one.
type MoveMark struct{ state, id string }

func parseMark(note string) MoveMark {
	state, id, _ := strings.Cut(note, " ")
	return MoveMark{state, id}
}

// ReadMoveMark returns the MoveMark of a store.
func ReadMoveMark(ctx context.Context, s MoveStore) (MoveMark, error) {
	note, err := s.Note(ctx, markNote)
	return parseMark(note), err
}

// InUse reports whether the store's jobs are the current ones.
func (m MoveMark) InUse() bool { return m.state == "" || m.state == arrived }

func (m MoveMark) write(ctx context.Context, s MoveStore) error {
	note := m.state + " " + m.id
	if s, ok := s.(sealer); ok {
		return s.SetSeal(ctx, !m.InUse(), markNote, note)
	}
	return s.SetNote(ctx, markNote, note)
}

// Occupied reports whether SendJobs would refuse a target with these notes and this number of jobs.
func Occupied(notes map[string]string, jobs int) bool {
	return jobs > 0 && parseMark(notes[markNote]).InUse()
}

// SendJobs moves everything from a source that is in use. It returns the source's new MoveMark, with which AdmitMove completes the
// move, and the number of jobs.
func SendJobs(ctx context.Context, source, target MoveStore) (MoveMark, int, error) {
	old, err := list(ctx, target)
	if err != nil {
		return MoveMark{}, 0, err
	}
	if Occupied(old.notes, len(old.keys)) {
		return MoveMark{}, 0, ErrOccupied
	}
	id := rand.Text()
	if err := (MoveMark{incoming, id}).write(ctx, target); err != nil {
		return MoveMark{}, 0, err
	}
	if err := old.deleteFrom(ctx, target); err != nil {
		return MoveMark{}, 0, err
	}
	jobs, err := copyJobs(ctx, source, target)
	if err != nil {
		return MoveMark{}, 0, err
	}
	if err := copyNotes(ctx, source, target); err != nil {
		return MoveMark{}, 0, err
	}
	mark := MoveMark{left, id}
	return mark, jobs, mark.write(ctx, source)
}

// AdmitMove returns nil if a leader may serve from a store. other is the MoveMark of the store from which the jobs are to come,
// which must not be in use, or the zero value if no move was asked for.
func AdmitMove(ctx context.Context, s MoveStore, other MoveMark) error {
	own, err := ReadMoveMark(ctx, s)
	switch {
	case err != nil:
		return fmt.Errorf("read the note %s: %w", markNote, err)
	case other.state == left && own.id != other.id:
		return ErrWrongTarget
	case own.InUse():
		return nil
	case own.id != other.id:
		return ErrElsewhere
	}
	// The move has stopped before its third mark. Both stores have the same jobs, so it can end in either direction.
	return MoveMark{arrived, own.id}.write(ctx, s)
}
