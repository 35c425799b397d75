package statemove

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
	"github.com/hyperdapr/dapr/pkg/quantity"
)

// Export writes the state of an app, and closes the site. After an error, the output lacks its last frame, so an
// import at the other end of a pipe writes nothing.
func Export(ctx context.Context, site Site, to io.Writer, now time.Time, o Options) (Summary, error) {
	e := &exporter{summary: Summary{AppID: o.AppID, Namespace: o.Namespace, Exported: now.UTC().Truncate(time.Second), Scheduler: new(EntryCounts)}}
	err := withSession(ctx, site, o, func(ctx context.Context, s *session) (err error) {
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
		return e.out.writeJSON(summaryFrame, e.summary)
	})
	return e.summary, err
}

type exporter struct {
	*session
	chosen  []statetransfer.Store
	out     *frameWriter
	summary Summary
	// skippedActorRows counts the rows of actors in stores other than the actor store.
	skippedActorRows int
}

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
	if e.summary.Scheduler != nil {
		if err := e.exportEntries(ctx); err != nil {
			return err
		}
	}
	for _, store := range e.chosen {
		if err := e.exportRows(ctx, store); err != nil {
			return fmt.Errorf("store %s: %w", store.Name, err)
		}
	}
	// Two components can share a table, so the actor store may have exported the rows that the other has skipped.
	hasActors := slices.ContainsFunc(e.summary.Stores, func(s StoreSummary) bool { return s.ActorRows > 0 })
	if e.skippedActorRows > 0 && !hasActors {
		e.Warn("The export leaves out %s of actors and workflows, whose store lacks the setting actorStateStore", quantity.Count(e.skippedActorRows, "row"))
	}
	return nil
}

func (e *exporter) exportEntries(ctx context.Context) error {
	e.Progress.begin("Exporting the scheduler", entryUnit, 0)
	var query statetransfer.EntriesQuery
	for {
		var page statetransfer.EntriesPage
		if err := e.postJSON(ctx, statetransfer.ReadEntriesPath, query, &page); err != nil {
			return err
		}
		for _, warning := range page.Warnings {
			e.warnOnce(warning)
		}
		for i := range page.Entries {
			e.summary.Scheduler.add(&page.Entries[i])
		}
		if len(page.Entries) > 0 {
			if err := e.out.writeJSON(entriesFrame, statetransfer.EntriesBatch{Entries: page.Entries}); err != nil {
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

func (e *exporter) exportRows(ctx context.Context, store statetransfer.Store) error {
	e.Progress.begin("Exporting "+store.Name, rowUnit, 0)
	if err := e.out.write(storeFrame, nil); err != nil {
		return err
	}
	stream, err := e.open(ctx, http.MethodGet, statetransfer.RowsPath(store.Name, statetransfer.ReadRows), nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	counts, err := statetransfer.ReadStream(stream, func(batch []byte, rows int) error {
		e.Progress.advance(rows)
		return e.out.write(rowsFrame, batch)
	})
	if err != nil {
		return err
	}
	e.summary.Stores = append(e.summary.Stores, StoreSummary{
		Name: store.Name, Type: store.Type, Actors: store.Actors, Values: counts.Values, ActorRows: counts.ActorRows, Workflows: counts.Instances,
	})
	e.skippedActorRows += counts.SkippedActorRows
	if counts.OtherNamespaceRows > 0 {
		e.Warn("The export leaves out %s of workflows in other namespaces than %s", quantity.Count(counts.OtherNamespaceRows, "row"), e.Namespace)
	}
	if counts.PendingOutbox > 0 {
		return e.refuse("the outbox has not published the events of "+quantity.Count(counts.PendingOutbox, "transaction"),
			"run the app on this store until they are published")
	}
	return nil
}
