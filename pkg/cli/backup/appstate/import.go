package appstate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// ImportOptions are the options of Import.
type ImportOptions struct {
	Options
	// Rename maps the names of stores in the export to those in the target.
	Rename map[string]string
	// Overwrite replaces what differs in the target, and restores what the app has removed since an earlier import.
	Overwrite bool
	// Replace overwrites, and deletes what only the target has.
	Replace bool
	// Confirm is required with Replace. It gets a phrase such as "delete 2 values", and its error stops the import.
	Confirm func(ctx context.Context, loss string) error
	// AsJSON stores each value that is an object or an array in JSON as JSON, also if the export has it as bytes.
	AsJSON bool
	// DryRun ends the import before its first write. The app may run meanwhile.
	DryRun bool
	// Skip has the keys of the values to leave out, and TYPE||ID for each such actor.
	Skip []string
	// SkipActors leaves out all actors of the app's own types, with their reminders.
	SkipActors bool
	// SkipRefused leaves out the rows that the check refuses, each with its actor.
	SkipRefused bool
	// AllowOtherNamespace allows a table that the app has used in another namespace.
	AllowOtherNamespace bool
	// SignHistories signs the unsigned workflow histories of the export with the target's certificate.
	SignHistories bool
}

// Import adds an export to the state of an app. It writes only after it has verified the whole input, and checked it
// against the target. It closes the site if it has used it.
func Import(ctx context.Context, site Site, from io.Reader, o ImportOptions) (Result, error) {
	im := &importer{o: o, skip: skipList{allActors: o.SkipActors}}
	defer im.discard()
	err := withFile(ctx, from, o.Progress, func(f *file) error {
		im.file = f
		if err := o.accept(f.summary); err != nil {
			return err
		}
		rehearsal := o.isRehearsal(&f.summary)
		harmless := func(w Writer) bool {
			isSource := rehearsal && w.OtherNamespace == f.summary.Namespace
			if isSource {
				im.sourceRuns.Store(true)
			}
			return isSource || o.DryRun
		}
		return withSession(ctx, filteredSite{site, harmless}, o.Options, im.run)
	})
	switch {
	case err == nil:
		return im.result, nil
	case o.DryRun:
		return Result{}, fmt.Errorf("the import would fail: %w", err)
	case !im.begun:
		return Result{}, fmt.Errorf("nothing was imported: %w", err)
	}
	return Result{}, fmt.Errorf("the import is incomplete: %w. Repeat the import before you start the app", err)
}

// accept checks that the options fit an export.
func (o *ImportOptions) accept(export Summary) error {
	if export.AppID != o.AppID {
		return fmt.Errorf("the export belongs to the app %.100q, and state cannot move to another app ID: correct --app-id", export.AppID)
	}
	var names []string
	for _, store := range export.Stores {
		names = append(names, store.Name)
	}
	for _, name := range slices.Concat(o.Stores, slices.Sorted(maps.Keys(o.Rename))) {
		if !slices.Contains(names, name) {
			return fmt.Errorf("the export has no store %q (it has %s)", name, cmp.Or(strings.Join(names, ", "), "none"))
		}
	}
	export.warn(o.Warn)
	if export.Namespace != o.Namespace {
		o.Warn("The export is from the namespace %s, and the target is the namespace %s", export.Namespace, o.Namespace)
	}
	return nil
}

// target is a store of the app, with the store of the export that goes into it.
type target struct {
	stateapi.Store

	source StoreSummary
	rows   section
	// listing has the keys that the store had, in the frames of listed. It is nil if there were none.
	listing *scratch
	listed  section
	// imported has the fingerprints of the export's rows. It is nil if no leftovers are possible.
	imported *keySet
	// refused has the stateapi.Row.Unit of each row that the check has refused.
	refused [][]byte
	// otherNamespaces has those in which the app ID has used the table too, according to the listing.
	otherNamespaces []string
	// changesUnscoped is true if the import would overwrite or delete a row whose key names no namespace, or add
	// one that otherNamespaces may have deleted.
	changesUnscoped bool
}

type importer struct {
	*session
	o    ImportOptions
	file *file
	skip skipList
	// skippedRows is Result.Skipped without the scheduler's entries.
	skippedRows int

	targets []*target
	// entries has the fingerprints of the export's entries, once they are needed.
	entries *keySet
	// sourceRuns is true if the exported app runs in its own namespace meanwhile.
	sourceRuns atomic.Bool
	// begun is true once the target may have changed.
	begun bool
	// wroteOverdue is true if a batch that had entries to write has a job or a delayed event whose time has passed.
	wroteOverdue bool
	result       Result
}

func (im *importer) discard() {
	im.entries.discard()
	for _, t := range im.targets {
		t.listing.discard()
		t.imported.discard()
	}
}

func (im *importer) run(ctx context.Context, s *session) error {
	im.session = s
	if err := im.chooseTargets(); err != nil {
		return err
	}
	if err := im.allowUnsigned(ctx); err != nil {
		return err
	}
	var changed []stateapi.Store
	for _, t := range im.targets {
		if im.changes(t) {
			changed = append(changed, t.Store)
		}
	}
	err := s.withoutWriters(ctx, changed, func(ctx context.Context) error {
		if err := im.check(ctx); err != nil || im.o.DryRun {
			return err
		}
		if err := im.write(ctx); err != nil {
			return err
		}
		if err := im.compare(ctx); err != nil {
			return err
		}
		return im.sign(ctx)
	})
	if err != nil || im.o.DryRun {
		return err
	}
	// Finishing may wake the app, which must not count as a writer.
	im.Progress.begin("Finishing the import", noUnit, 0)
	if im.movesWork() {
		if err := im.postJSON(ctx, stateapi.FinishImportPath, im.exportedOrigin(), nil); err != nil {
			return err
		}
	}
	return im.onTables(ctx, stateapi.Unmark)
}

func (im *importer) overwrites() bool { return im.o.Overwrite || im.o.Replace }

// changes reports whether the import may write to a target. The actor store gets the mark even without rows.
func (im *importer) changes(t *target) bool {
	return t.source.rows() > 0 || im.o.Replace || t.Actors && im.movesWork()
}

// restores reports whether the sidecar can find leftovers. An app without stores does not show that, so only a
// replacement tries it there.
func (im *importer) restores() bool {
	if len(im.stores) == 0 {
		return im.o.Replace
	}
	return im.stores[0].Restores
}

// target returns nil if no store of the export goes into the store with the name.
func (im *importer) target(name string) *target {
	if i := slices.IndexFunc(im.targets, func(t *target) bool { return t.Name == name }); i >= 0 {
		return im.targets[i]
	}
	return nil
}

// movesWork reports whether the import has the scheduler's entries and the actor store, rather than only values. An
// empty export, which is probably that of a wrong store, must not count as the app's move.
func (im *importer) movesWork() bool {
	return im.result.Scheduler != nil && im.result.Rows()+im.result.Scheduler.total() > 0
}

func (im *importer) chooseTargets() error {
	im.result.Summary = im.file.summary
	im.result.Namespace = im.Namespace
	im.result.Origin = stateapi.Origin{}
	im.result.SchedulerID = ""
	im.result.DryRun = im.o.DryRun
	im.result.Stores = []StoreSummary{}
	for i, source := range im.file.summary.Stores {
		if source.Actors && !im.selects(source.Name) {
			im.result.Scheduler = nil
			im.warnOfEntries(source.Name)
		}
		if !im.selects(source.Name) || source.rows() == 0 {
			continue
		}
		store, err := im.store(cmp.Or(im.o.Rename[source.Name], source.Name))
		switch {
		case err != nil:
			return fmt.Errorf("%w: choose one with --rename-store %s=NAME, or name the stores to import with --store", err, source.Name)
		case store.Volatile:
			return fmt.Errorf("the store %s (%s) would lose the data when the import ends: use a store of another type", store.Name, store.Type)
		case im.target(store.Name) != nil:
			return fmt.Errorf("two stores of the export would go into %s, where their keys may collide: import one after the other with --store", store.Name)
		}
		im.targets = append(im.targets, &target{Store: store, source: source, rows: im.file.sections[i+1]})
		source.Name, source.Type, source.Actors = store.Name, store.Type, store.Actors
		source.TableID = ""
		im.result.Stores = append(im.result.Stores, source)
	}
	// A store that was exported without rows needs no target, but one that exists can have leftovers.
	for _, source := range im.file.summary.Stores {
		store, err := im.store(cmp.Or(im.o.Rename[source.Name], source.Name))
		if err == nil && im.selects(source.Name) && !store.Volatile && im.target(store.Name) == nil {
			im.targets = append(im.targets, &target{Store: store, source: source})
		}
	}
	if im.o.Replace {
		return im.checkReplace()
	}
	return nil
}

func (im *importer) write(ctx context.Context) error {
	// The app may have started while the user read the question. A mark would lock its stores at its next start.
	if err := im.checkWriters(ctx, nil); err != nil {
		return err
	}
	im.begun = true
	if im.movesWork() {
		if err := im.post(ctx, stateapi.BeginImportPath, nil, nil); err != nil {
			return err
		}
	}
	if err := im.onTables(ctx, stateapi.Mark); err != nil {
		return err
	}
	// A sidecar sees the mark of an import only when it opens the store, so one that has just started has missed it.
	if err := im.checkWriters(ctx, nil); err != nil {
		return err
	}
	// Deleting comes first: it makes room, and a store that ignores case may take a leftover's key for an imported one.
	if im.o.Replace {
		if _, err := im.leftovers(ctx, "Deleting", stateapi.DeleteLeftovers); err != nil {
			return err
		}
	}
	writing := pass{"Writing", stateapi.WriteRows, stateapi.WriteEntriesPath}
	if im.overwrites() {
		writing.rows = stateapi.OverwriteRows
	}
	_, err := im.send(ctx, writing) // compare finds what was not written
	if im.wroteOverdue {
		im.Warn("The export has overdue jobs or delayed events. They fire when the app starts in this namespace, with any store, even if they have fired since the export")
	}
	return err
}

func (im *importer) compare(ctx context.Context) error {
	found, err := im.send(ctx, pass{"Comparing", stateapi.CompareRows, stateapi.CompareEntriesPath})
	switch wrong := found.Missing + found.Different; {
	case err != nil:
		return err
	case found.Refused > 0:
		return refusal(found)
	case wrong > 0:
		return errors.New("after writing, the target differs from the export in " + examples(slices.Concat(found.MissingKeys, found.DifferentKeys), wrong, ", ") +
			": check whether something else writes to the store, or whether the store evicts keys")
	}
	im.result.Reformatted = found.Reformatted
	if found.Unqueryable > 0 && !im.o.AsJSON {
		im.Warn("Queries do not find %s whose JSON is stored as bytes, to keep its exact form. If the app queries such values, "+
			"repeat the import with --as-json --overwrite before you start it", quantity.Count(found.Unqueryable, "value"))
	}
	if !im.o.Replace {
		return nil
	}
	if err := im.listTargets(ctx); err != nil {
		return err
	}
	if found, err = im.leftovers(ctx, "Looking for", stateapi.CountLeftovers); err != nil || found.Leftovers == 0 {
		return err
	}
	return errors.New("after deleting, the target still has " + describeLeftovers(found) + ": check whether something else writes to the store")
}

func refusal(found stateapi.RowsResult) error {
	return fmt.Errorf("the target cannot take %s: %s", quantity.Count(found.Refused, "row"), examples(found.Refusals, found.Refused, "; "))
}
