package scheduler

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

const (
	// sinceNotes, followed by the prefix of an app's jobs, is the key of the note with stateapi.Origin.Since. Each app
	// has its own, because the deletion of its namespace loses its entries too.
	sinceNotes = "since-v1/"
	// importNote has the time of the last Admin.Import. schedulerapi.RestoredNote would not do, because an outage changes it too.
	importNote = "last-import-v1"
	// exportNotes begins the keys of notes that only older releases write. They are deleted with their namespace.
	exportNotes = "exports-v1/"
)

// dataID identifies the scheduler's data by the time of its creation or last restore. It is "" if that is unknown, because
// a failed read must not stop a backup.
func (e *engine) dataID(ctx context.Context) string {
	if e.notes == nil {
		return ""
	}
	created, createdErr := e.readTime(ctx, schedulerapi.CreatedNote)
	restored, restoredErr := e.readTime(ctx, schedulerapi.RestoredNote)
	if createdErr != nil || restoredErr != nil {
		return ""
	}
	return slices.MaxFunc([]time.Time{created, restored}, time.Time.Compare).Format(time.RFC3339Nano)
}

func (e *engine) noteImport(ctx context.Context) error {
	if e.notes == nil {
		return nil
	}
	if err := e.notes.SetNote(ctx, importNote, schedulerapi.NoteNow()); err != nil {
		return status.Errorf(codes.Unavailable, "note that jobs were imported: %v", err)
	}
	return nil
}

// origin serves schedulerapi.EntriesOrigin. Sidecars keep the response in the actor store, and so notice a loss.
func (s *Scheduler) origin(ctx context.Context, call stateapi.OriginCall) (stateapi.Origin, error) {
	a, err := s.entriesOf(ctx, call.Owner)
	if err != nil || a.engine.notes == nil {
		return stateapi.Origin{}, err
	}
	origin, err := a.engine.originOf(ctx, appKey{a.Namespace, a.AppID}, call.Used || a.hasIrreplaceable())
	if err != nil {
		return origin, status.Errorf(codes.Unavailable, "find out since when the scheduler has the app's jobs: %v", err)
	}
	return origin, nil
}

// hasIrreplaceable reports whether the app has a job, a delayed event, or a reminder of one of its own actor types.
func (a appEntries) hasIrreplaceable() bool {
	for job := range a.engine.scan(appKey{a.Namespace, a.AppID}.prefix(), "") {
		if !isCron(job.key) {
			return true
		}
	}
	return a.hasRemindersOf(func(t typeOwner) bool { return t.neutral == neutralDelayed || !reservedactor.Is(t.neutral) })
}

func (e *engine) originOf(ctx context.Context, app appKey, hasEntries bool) (origin stateapi.Origin, err error) {
	var times [5]time.Time
	for i, key := range [...]string{sinceNotes + app.prefix(), schedulerapi.LostWritesNote, schedulerapi.LastUsedNote, importNote, schedulerapi.ImportedNotes + app.prefix()} {
		if times[i], err = e.readTime(ctx, key); err != nil {
			return origin, err
		}
	}
	since, lost, lastUsed, imported := times[0], times[1], times[2], slices.MaxFunc(times[3:], time.Time.Compare)
	if lost.After(imported) {
		origin.LostWrites = lost
	}
	if lastUsed.After(imported) {
		origin.LastUsed = lastUsed
	}
	if !hasEntries {
		return origin, nil
	}
	origin.Since, origin.Imported = since, imported
	if origin.Since.IsZero() {
		origin.Since, err = e.stampOnce(ctx, sinceNotes+app.prefix())
	}
	return origin, err
}

// stampOnce writes the time to a note that does not exist yet. Concurrent callers get the same time.
func (e *engine) stampOnce(ctx context.Context, key string) (time.Time, error) {
	e.restored.marking.Lock()
	defer e.restored.marking.Unlock()
	if at, err := e.readTime(ctx, key); err != nil || !at.IsZero() {
		return at, err
	}
	now := schedulerapi.NoteNow()
	return timeOfNote(now), e.notes.SetNote(ctx, key, now)
}

func (e *engine) readTime(ctx context.Context, key string) (time.Time, error) {
	notes, err := e.notes.Notes(ctx, key)
	return timeOfNote(notes[key]), err
}
