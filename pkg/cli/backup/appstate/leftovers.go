package appstate

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// Leftovers are the rows and the entries that only the target has. Their keys stay on disk.

// listTargets saves the keys that the targets have. Deleting during a scan would make some stores skip rows.
func (im *importer) listTargets(ctx context.Context) error {
	for _, t := range im.targets {
		t.listing.discard()
		t.listing = nil
		if !t.Restores || !t.Lists {
			im.result.Unlisted = append(im.result.Unlisted, t.Name)
			continue
		}
		switch err := im.list(ctx, t); {
		case err == nil:
		case im.o.Replace || ctx.Err() != nil:
			return fmt.Errorf("store %s: %w", t.Name, err)
		default: // An import that only adds needs no permission to scan.
			im.Warn("Cannot list the keys of %s: %v", t.Name, err)
			im.result.Unlisted = append(im.result.Unlisted, t.Name)
		}
	}
	return nil
}

// list creates no file for an empty store.
func (im *importer) list(ctx context.Context, t *target) error {
	im.Progress.begin("Listing "+t.Name, rowUnit, 0)
	stream, err := im.open(ctx, http.MethodGet, stateapi.RowsPath(t.Name, stateapi.ListKeys), nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	var out frameWriter
	var listing *scratch
	counts, err := stateapi.ReadStream(stream, func(batch []byte, rows int) (err error) {
		if listing == nil {
			if listing, err = newScratch(); err != nil {
				return err
			}
			out.to = listing
		}
		im.Progress.advance(rows)
		return out.write(rowsFrame, batch)
	})
	if err != nil || listing == nil {
		listing.discard()
		return err
	}
	t.otherNamespaces = counts.OtherNamespaces
	t.listing = listing
	t.listed.end.checksum = out.checksum
	t.listed.end.offset, err = listing.Seek(0, io.SeekCurrent)
	return err
}

func (im *importer) targetHasRows() bool {
	return slices.ContainsFunc(im.targets, func(t *target) bool { return t.listing != nil })
}

// resetKeys prepares the sets that the check fills. An import that adds to empty stores needs none.
func (im *importer) resetKeys() (err error) {
	if !im.o.Replace && !im.targetHasRows() {
		return nil
	}
	for _, t := range im.targets {
		t.imported.discard()
		if t.imported, err = newKeySet(t.source.rows()); err != nil {
			return err
		}
	}
	return nil
}

// leftovers executes stateapi.CountLeftovers or DeleteLeftovers. The result counts entries as if they were rows.
func (im *importer) leftovers(ctx context.Context, verb, operation string) (found stateapi.RowsResult, _ error) {
	if im.movesWork() && im.restores() {
		im.Progress.begin(verb+" what only the scheduler has", noUnit, 0)
		if err := im.leftoverEntries(ctx, operation == stateapi.DeleteLeftovers, &found); err != nil {
			return found, err
		}
	}
	var rows stateapi.RowsResult
	for _, t := range im.targets {
		if t.listing == nil {
			continue
		}
		im.Progress.begin(verb+" what only "+t.Name+" has", rowUnit, 0)
		err := (&file{data: t.listing}).each(ctx, t.listed, 1, func(ctx context.Context, batch []byte) error {
			batch, err := im.withoutImported(t, batch)
			if err != nil || len(batch) == 0 {
				return err
			}
			var result stateapi.RowsResult
			err = im.post(ctx, stateapi.RowsPath(t.Name, operation), batch, &result)
			rows.Add(result)
			if im.o.Replace && result.Unscoped > 0 {
				t.changesUnscoped = true
			}
			return err
		})
		if err != nil {
			return found, fmt.Errorf("store %s: %w", t.Name, err)
		}
	}
	rows.Add(found) // Rows are better examples than the timers of workflows.
	return rows, nil
}

// withoutImported returns the rows of a listing that no store of the export puts into the table, and that are not skipped.
func (im *importer) withoutImported(t *target, batch []byte) (rest []byte, _ error) {
	rows, err := stateapi.DecodeBatch(batch)
	if err != nil {
		return nil, err
	}
	im.Progress.advance(len(rows))
	// Components with the same values would each count them.
	valuesCounted := slices.ContainsFunc(im.targets[:slices.Index(im.targets, t)], func(earlier *target) bool {
		return t.TableID != "" && sharesValues(earlier.Store, t.Store) && !im.begun
	})
	for i := range rows {
		counted := valuesCounted && rows[i].Actor == ""
		known := counted || im.skip.skips(t.Name, rows[i].Unit())
		for _, other := range im.targets {
			if known || other.TableID != t.TableID {
				continue
			}
			if known, err = other.imported.has(rows[i].Value); err != nil {
				return nil, err
			}
		}
		if !known {
			rest = stateapi.AppendRow(rest, &rows[i])
		}
	}
	return rest, nil
}

func (im *importer) leftoverEntries(ctx context.Context, remove bool, found *stateapi.RowsResult) error {
	// Without their actors, reminders are not a part of this import.
	hasActors := slices.ContainsFunc(im.targets, func(t *target) bool { return t.Actors })
	var query stateapi.EntriesQuery
	for more := true; more; more = query.After != "" {
		var page stateapi.EntriesPage
		if err := im.postJSON(ctx, stateapi.TargetEntriesPath, query, &page); err != nil {
			return err
		}
		var leftovers stateapi.EntriesBatch
		for _, e := range page.Entries {
			imported, err := im.importsEntry(ctx, &e)
			if err != nil {
				return err
			}
			lacksActors := !hasActors && !isStateless(&e)
			if imported || lacksActors || im.skip.skipsEntry(&im.result.Summary, &e) {
				continue
			}
			leftovers.Entries = append(leftovers.Entries, e)
			found.Add(stateapi.RowsResult{Leftovers: 1, LeftoverKeys: []string{stateapi.DescribeEntry(e.Key)}})
		}
		if im.o.Replace && len(leftovers.Entries) > 0 {
			if !remove { // An empty batch finds a scheduler that is too old before anything is written.
				leftovers.Entries = nil
			}
			if err := im.postJSON(ctx, stateapi.DeleteEntriesPath, leftovers, nil); err != nil {
				return err
			}
		}
		query.After = page.Next
	}
	return nil
}

// importsEntry reports whether the import has an entry with the same key. The first call reads all keys.
func (im *importer) importsEntry(ctx context.Context, e *stateapi.Entry) (_ bool, err error) {
	if im.entries == nil {
		if im.entries, err = newKeySet(im.result.Scheduler.total()); err != nil {
			return false, err
		}
		err = im.eachEntries(ctx, func(_ context.Context, batch stateapi.EntriesBatch, _ int) error {
			var keys []byte
			for i := range batch.Entries {
				keys = append(keys, entryFingerprint(&batch.Entries[i])...)
			}
			return im.entries.add(keys)
		})
		if err != nil {
			return false, err
		}
	}
	return im.entries.has(entryFingerprint(e))
}

func entryFingerprint(e *stateapi.Entry) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q%q%q", e.Key.ActorType, e.Key.ActorID, e.Key.Name))
	return sum[:stateapi.FingerprintBytes]
}
