package statemove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
	"github.com/hyperdapr/dapr/pkg/quantity"
)

// ImportOptions are the options of Import.
type ImportOptions struct {
	Options
	// Rename maps the names of stores in the export to those in the target.
	Rename map[string]string
	// Overwrite replaces what differs in the target, and restores what the app has removed since an earlier import.
	Overwrite bool
}

// Import adds an export to the state of an app. It writes only after it has verified the whole input, and checked it
// against the target. It closes the site if it has used it.
func Import(ctx context.Context, site Site, from io.Reader, o ImportOptions) (Result, error) {
	im := &importer{rename: o.Rename, overwrite: o.Overwrite}
	err := withFile(ctx, from, o.Progress, func(f *file) error {
		im.file = f
		if err := o.accept(f.summary); err != nil {
			return err
		}
		return withSession(ctx, site, o.Options, im.run)
	})
	switch {
	case err == nil:
		return im.result, nil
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

type importer struct {
	*session
	file      *file
	rename    map[string]string
	overwrite bool

	// targets has the target of each store of result, and sections its rows in the file.
	targets  []statetransfer.Store
	sections []section
	// begun is true once the target may have changed.
	begun bool
	// wroteOverdue is true if a batch that had entries to write has a job or a delayed event whose time has passed.
	wroteOverdue bool
	result       Result
}

func (im *importer) run(ctx context.Context, s *session) error {
	im.session = s
	if err := im.chooseTargets(); err != nil {
		return err
	}
	err := s.withoutWriters(ctx, im.targets, func(ctx context.Context) error {
		if err := im.check(ctx); err != nil {
			return err
		}
		if err := im.write(ctx); err != nil {
			return err
		}
		return im.compare(ctx)
	})
	if err != nil || !im.movesWork() {
		return err
	}
	// Finishing may wake the app, which must not count as a writer.
	im.Progress.begin("Finishing the import", noUnit, 0)
	return im.post(ctx, statetransfer.FinishImportPath, nil, nil)
}

// movesWork reports whether the import has the scheduler's entries and the actor store, rather than only values. An
// empty export, which is probably that of a wrong store, must not count as the app's move.
func (im *importer) movesWork() bool {
	return im.result.Scheduler != nil && im.result.Rows()+im.result.Scheduler.total() > 0
}

func (im *importer) chooseTargets() error {
	im.result.Summary = im.file.summary
	im.result.Namespace = im.Namespace
	im.result.Stores = []StoreSummary{}
	for i, source := range im.file.summary.Stores {
		if source.Actors && !im.selects(source.Name) {
			im.result.Scheduler = nil
			im.warnOfEntries(source.Name)
		}
		if !im.selects(source.Name) || source.rows() == 0 {
			continue
		}
		target, err := im.store(cmp.Or(im.rename[source.Name], source.Name))
		switch {
		case err != nil:
			return fmt.Errorf("%w: choose one with --rename-store %s=NAME, or name the stores to import with --store", err, source.Name)
		case target.Volatile:
			return fmt.Errorf("the store %s (%s) would lose the data when the import ends: use a store of another type", target.Name, target.Type)
		case slices.Contains(im.targets, target):
			return fmt.Errorf("two stores of the export would go into %s, where their keys may collide: import one after the other with --store", target.Name)
		}
		im.targets = append(im.targets, target)
		im.sections = append(im.sections, im.file.sections[i+1])
		source.Name, source.Type, source.Actors = target.Name, target.Type, target.Actors
		im.result.Stores = append(im.result.Stores, source)
	}
	return nil
}

// check finds all that would stop the import, and writes nothing.
func (im *importer) check(ctx context.Context) error {
	found, err := im.send(ctx, pass{"Checking", statetransfer.CheckRows, statetransfer.CompareEntriesPath})
	switch {
	case err != nil:
		return err
	case found.Refused > 0:
		return refusal(found)
	case found.Different > 0 && !im.overwrite:
		return fmt.Errorf("the target has other content for %s. --overwrite replaces that content, and the app may then repeat work that it has done since the export",
			examples(found.DifferentKeys, found.Different, ", "))
	}
	im.result.Imported, im.result.Overwritten = found.Missing+found.Different, found.Different
	im.result.Existing, im.result.Expired = found.Equal, found.Expired
	if found.Missing == 0 || im.overwrite || !im.movesWork() {
		return nil
	}
	// A job that has fired and a workflow that was purged leave nothing behind that could differ.
	var status statetransfer.ImportStatus
	if err := im.post(ctx, statetransfer.ImportStatusPath, nil, &status); err != nil || status.Finished.IsZero() {
		return err
	}
	return fmt.Errorf("an import into this target finished at %s, so the app may have completed or deleted what the target lacks: %s. "+
		"--overwrite imports that anyway, and the app may then repeat work", status.Finished.UTC().Format(time.RFC3339), examples(found.MissingKeys, found.Missing, ", "))
}

func (im *importer) write(ctx context.Context) error {
	im.begun = true
	if im.movesWork() {
		if err := im.post(ctx, statetransfer.BeginImportPath, nil, nil); err != nil {
			return err
		}
		// A sidecar sees the mark of an import only when it opens the store, so one that has just started has missed it.
		if err := im.checkWriters(ctx, nil); err != nil {
			return err
		}
	}
	writing := pass{"Writing", statetransfer.WriteRows, statetransfer.WriteEntriesPath}
	if im.overwrite {
		writing.rows = statetransfer.OverwriteRows
	}
	_, err := im.send(ctx, writing) // compare finds what was not written
	if im.wroteOverdue {
		im.Warn("The export has overdue jobs or delayed events. They fire when the app starts in this namespace, with any store, even if they have fired since the export")
	}
	return err
}

func (im *importer) compare(ctx context.Context) error {
	found, err := im.send(ctx, pass{"Comparing", statetransfer.CompareRows, statetransfer.CompareEntriesPath})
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
	return nil
}

func refusal(found statetransfer.RowsResult) error {
	return fmt.Errorf("the target cannot take %s: %s", quantity.Count(found.Refused, "row"), examples(found.Refusals, found.Refused, "; "))
}
