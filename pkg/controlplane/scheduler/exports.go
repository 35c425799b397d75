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
	"github.com/hyperdapr/dapr/pkg/schedulerapi"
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

// endNamespaceLineages precedes a deletion by prefixes. One that takes all jobs or reminders of a namespace counts as a
// loss. A narrower one may be routine, and would then leave a copy of each backup.
func (e *engine) endNamespaceLineages(ctx context.Context, prefixes []string) error {
	for _, prefix := range prefixes {
		_, rest, _ := strings.Cut(prefix, schedulerapi.Separator)
		_, narrower, _ := strings.Cut(rest, schedulerapi.Separator)
		if narrower != "" || e.notes == nil || !e.hasJobs(prefix) {
			continue
		}
		if err := e.endLineages(ctx, exportNotes+schedulerapi.Prefix(schedulerapi.Job)+rest); err != nil {
			return status.Errorf(codes.Unavailable, "note that the jobs of a namespace are deleted: %v", err)
		}
	}
	return nil
}

// endLineages ends the lineage of all jobs, and those of the apps whose notes have a prefix.
func (e *engine) endLineages(ctx context.Context, ofApps string) error {
	if err := e.notes.DeleteNotes(ctx, wholeExportsNote); err != nil {
		return err
	}
	return e.notes.DeleteNotes(ctx, ofApps)
}

// commitImport is commitAll for an import. If that deletes or overwrites entries, an earlier export may have their only
// copy, so the lineages end first.
func (a appEntries) commitImport(ctx context.Context, writes []*write) error {
	changesEntry := func(w *write) bool {
		_, found := a.engine.get(w.key)
		return found
	}
	if a.engine.notes != nil && slices.ContainsFunc(writes, changesEntry) {
		if err := a.engine.endLineages(ctx, a.exportsNote()); err != nil {
			return status.Errorf(codes.Unavailable, "note that an import replaces jobs: %v", err)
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
