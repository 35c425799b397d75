package scheduler

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/internal/jobs/lineage"
	"github.com/hyperdapr/dapr/pkg/internal/jobs/recovery"
)

const (
	// exportNotes, followed by the prefix of an app's jobs, is the key of the note with the lineage of the app's exports.
	exportNotes = "exports-v1/"
	// wholeExportsNote has the lineage of the exports of all jobs.
	wholeExportsNote = exportNotes + "all"
)

// countExport returns the lineage of an export that begins. store names the actor store, if that selects the reminders.
// After a failure it returns "", which proves nothing, because a full disk must not stop a backup.
func (e *engine) countExport(ctx context.Context, key, store string) string {
	if e.notes == nil {
		return ""
	}
	next, err := e.extendLineage(ctx, key, store)
	if err != nil {
		e.log.Warn("An export is not counted, so its file cannot replace another one without a copy", "error", err)
		return ""
	}
	return next
}

// extendLineage begins anew after a known restore, which may have left the notes in place.
func (e *engine) extendLineage(ctx context.Context, key, store string) (string, error) {
	e.restored.marking.Lock()
	defer e.restored.marking.Unlock()
	restored, err := e.readTime(ctx, recovery.RestoredNote)
	if err != nil {
		return "", err
	}
	notes, err := e.notes.Notes(ctx, key)
	if err != nil {
		return "", err
	}
	subject := restored.Format(time.RFC3339Nano) + "/" + store + " "
	former, isSame := strings.CutPrefix(notes[key], subject)
	if !isSame {
		former = ""
	}
	next := lineage.Extend(former, e.leader)
	return next, e.notes.SetNote(ctx, key, subject+next)
}

// endWholeLineage precedes the deletion of jobs that no app has asked for.
func (e *engine) endWholeLineage(ctx context.Context, prefixes []string) error {
	for _, prefix := range prefixes {
		if e.notes != nil && e.hasJobs(prefix) {
			return e.notes.DeleteNotes(ctx, wholeExportsNote)
		}
	}
	return nil
}

// commitImport is commitAll for an import. If that deletes or overwrites entries, an earlier export may have their only
// copy, so the lineages end first.
func (a appEntries) commitImport(ctx context.Context, writes []*write) error {
	changesEntry := func(w *write) bool {
		_, found := a.engine.get(w.key)
		return found
	}
	if a.engine.notes != nil && slices.ContainsFunc(writes, changesEntry) {
		for _, key := range []string{wholeExportsNote, a.exportsNote()} {
			if err := a.engine.notes.DeleteNotes(ctx, key); err != nil {
				return status.Errorf(codes.Unavailable, "note that an import replaces jobs: %v", err)
			}
		}
	}
	return a.engine.commitAll(ctx, writes)
}

func (a appEntries) exportsNote() string { return exportNotes + appKey{a.Namespace, a.AppID}.prefix() }

func (e *engine) hasJobs(prefix string) bool {
	for range e.scan(prefix, "") {
		return true
	}
	return false
}
