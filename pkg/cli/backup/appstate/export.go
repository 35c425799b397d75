package appstate

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/backup/formerbackup"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// ExportOptions are the options of Export.
type ExportOptions struct {
	Options
	// Live reads a snapshot of each store, so that the app may run.
	Live bool
	// Replaces is the path of the file that the output will replace, or "". The file need not exist.
	Replaces string
}

// Export writes the state of an app, and closes the site. After an error, the output lacks its last frame, so an
// import at the other end of a pipe writes nothing.
func Export(ctx context.Context, site Site, to io.Writer, now time.Time, o ExportOptions) (Summary, error) {
	e := &exporter{summary: Summary{AppID: o.AppID, Namespace: o.Namespace, Exported: now.UTC().Truncate(time.Second), Scheduler: new(EntryCounts)}}
	e.contents = formerbackup.NewContents(now)
	e.summary.Live = o.Live
	e.summary.Torn = o.Force && !o.Live
	o.isExport = true
	if o.Live {
		site = liveSite{site}
		e.entries = make(entrySet)
	}
	err := withSession(ctx, site, o.Options, func(ctx context.Context, s *session) (err error) {
		e.session = s
		if err := e.chooseStores(); err != nil {
			return err
		}
		if e.out, err = newFrameWriter(to); err != nil {
			return err
		}
		if err := s.withoutWriters(ctx, e.chosen, e.export); err != nil {
			return err
		}
		e.summary.Warnings = s.warned
		s.recordTables(ctx, &e.summary)
		if err := e.keepFormer(ctx, o.Replaces); err != nil {
			return err
		}
		return e.out.writeJSON(summaryFrame, e.summary)
	})
	return e.summary, err
}

type exporter struct {
	*session
	chosen  []stateapi.Store
	out     *frameWriter
	summary Summary
	// skippedActorRows counts the rows of actors in stores other than the actor store.
	skippedActorRows int
	// entries has the entries that a live export has written.
	entries entrySet
	// contents is for the comparison with the former file.
	contents *formerbackup.Contents
	// unknownStore is true if the scheduler keeps the reminders of another actor store.
	unknownStore bool
	// relation compares the scheduler with the one that the actor store remembers.
	relation stateapi.Relation
}

// note prints a warning that the file records too.
func (e *exporter) note(format string, args ...any) { e.warnOnce(fmt.Sprintf(format, args...)) }

func (e *exporter) chooseStores() error {
	for _, name := range e.Stores {
		if _, err := e.store(name); err != nil {
			return err
		}
	}
	for _, store := range e.stores {
		optional := len(e.Stores) == 0 && len(e.stores) > 1 && !store.Actors
		switch {
		case !e.selects(store.Name):
			if store.Actors {
				e.summary.Scheduler = nil
				e.warnOfEntries(store.Name)
			}
		case store.Volatile && optional:
			e.Warn("The store %s is left out, because %s keeps no data after its sidecar has ended", store.Name, store.Type)
		case store.Volatile:
			return fmt.Errorf(`the store %s (%s) has its data only in the memory of the app's sidecar: read it with "dapr state list" and "get" while the app runs`,
				store.Name, store.Type)
		case e.summary.Live && !store.Snapshots:
			return errNoSnapshot(store)
		case store.Importing:
			return fmt.Errorf("an import into the store %s is not finished, so it has only a part of the data: repeat \"dapr state import\" first", store.Name)
		case !store.Lists:
			return fmt.Errorf("the store %s (%s) cannot list its keys: name the other stores with --store", store.Name, store.Type)
		default:
			e.chosen = append(e.chosen, store)
		}
	}
	if len(e.chosen) > maxStores {
		return fmt.Errorf("an export can have at most %d stores: name some of them with --store", maxStores)
	}
	return nil
}

func (e *exporter) export(ctx context.Context) error {
	// The entries come first, because reading them fails at once if the source has an unfinished import.
	if err := e.exportEntries(ctx); err != nil {
		return err
	}
	if e.summary.Live {
		if err := e.takeSnapshots(ctx); err != nil {
			return err
		}
		// The second read adds what the app has scheduled meanwhile. Of an entry in both, the earlier progress stays, so
		// that a restore repeats a firing rather than skips it.
		if err := e.exportEntries(ctx); err != nil {
			return err
		}
	}
	if err := e.checkScheduler(ctx); err != nil {
		return err
	}
	for _, store := range e.chosen {
		if err := e.exportRows(ctx, store); err != nil {
			return fmt.Errorf("store %s: %w", store.Name, err)
		}
	}
	// Two components can share a table, so the actor store may have exported the rows that the other has skipped.
	hasActors := slices.ContainsFunc(e.summary.Stores, func(s StoreSummary) bool { return s.ActorRows > 0 })
	if e.skippedActorRows > 0 && !hasActors {
		e.note("The export leaves out %s of actors and workflows, whose store lacks the setting actorStateStore", quantity.Count(e.skippedActorRows, "row"))
	}
	if hasActors && e.unknownStore && !e.relation.LacksEntries() {
		return e.refuse("the scheduler does not know the app's actor store, so the export may lack its reminders and jobs",
			"export "+whereTheAppRuns)
	}
	return nil
}

func (e *exporter) exportEntries(ctx context.Context) error {
	if e.summary.Scheduler == nil {
		return nil
	}
	e.Progress.begin("Exporting the scheduler", entryUnit, 0)
	query := stateapi.EntriesQuery{Export: true}
	for {
		var page stateapi.EntriesPage
		if err := e.postJSON(ctx, stateapi.ReadEntriesPath, query, &page); err != nil {
			return err
		}
		for _, warning := range page.Warnings {
			e.warnOnce(warning)
		}
		if query.After == "" {
			e.unknownStore = page.UnknownStore
			e.summary.SchedulerID = page.SchedulerID
		}
		if e.summary.Live {
			page.Entries = slices.DeleteFunc(page.Entries, e.entries.repeats)
		}
		for i := range page.Entries {
			e.summary.Scheduler.add(&page.Entries[i])
			e.contents.AddJob(&page.Entries[i])
		}
		if len(page.Entries) > 0 {
			if err := e.out.writeJSON(entriesFrame, stateapi.EntriesBatch{Entries: page.Entries}); err != nil {
				return err
			}
		}
		e.Progress.advance(len(page.Entries))
		if page.Next == "" {
			return nil
		}
		query.After = page.Next
	}
}

func (e *exporter) exportRows(ctx context.Context, store stateapi.Store) error {
	e.Progress.begin("Exporting "+store.Name, rowUnit, 0)
	if err := e.out.write(storeFrame, nil); err != nil {
		return err
	}
	stream, err := e.open(ctx, http.MethodGet, e.rowsPath(store.Name), nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	counts, err := stateapi.ReadStream(stream, func(batch []byte, rows int) error {
		e.Progress.advance(rows)
		return e.out.write(rowsFrame, batch)
	})
	if err != nil {
		return err
	}
	e.summary.Stores = append(e.summary.Stores, StoreSummary{
		Name: store.Name, Type: store.Type, Actors: store.Actors, Values: counts.Values, ActorRows: counts.ActorRows, Workflows: counts.Instances,
	})
	return e.review(store.Name, counts)
}

func (e *exporter) rowsPath(store string) string {
	operation := stateapi.ReadRows
	if e.summary.Live {
		operation = stateapi.ReadSnapshot
	}
	return stateapi.RowsPath(store, operation) + "?" + url.Values{stateapi.ExportedParameter: e.Stores}.Encode()
}

// review reports what the sidecar has found among the rows of a store.
func (e *exporter) review(store string, counts stateapi.RowCounts) error {
	e.skippedActorRows += counts.SkippedActorRows
	if counts.Refused > 0 {
		e.note("An import with the same settings will refuse %s of the store %s, unless it has --skip-refused: %s",
			quantity.Count(counts.Refused, "row"), store, examples(counts.Refusals, counts.Refused, "; "))
	}
	if counts.OtherStoreValues > 0 {
		e.note("The export leaves out %s of another component on the table of %s, which --store does not name", quantity.Count(counts.OtherStoreValues, "value"), store)
	}
	if counts.OtherNamespaceRows > 0 {
		e.note("The export leaves out %s of workflows in other namespaces than %s", quantity.Count(counts.OtherNamespaceRows, "row"), e.Namespace)
	}
	if counts.PendingOutbox > 0 && e.summary.Live {
		e.note("The outbox of %s had yet to publish the events of %s. The running app publishes them, and a restored one does not",
			store, quantity.Count(counts.PendingOutbox, "transaction"))
	} else if counts.PendingOutbox > 0 {
		return e.refuse("the outbox has not published the events of "+quantity.Count(counts.PendingOutbox, "transaction"),
			"run the app on this store until they are published")
	}
	return nil
}
