package appstate

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// pass is one of the three times that an import sends the whole export to the sidecar.
type pass struct {
	// verb begins the lines of progress.
	verb string
	// rows is the operation for the rows, and entries the path for the scheduler's entries.
	rows, entries string
}

// send makes a pass. The result counts entries as if they were rows.
func (im *importer) send(ctx context.Context, p pass) (stateapi.RowsResult, error) {
	var found stateapi.RowsResult
	im.result.Skipped = 0
	for _, t := range im.targets {
		if t.source.rows() == 0 {
			continue
		}
		if err := im.sendRows(ctx, p, t, &found); err != nil {
			return found, fmt.Errorf("store %s: %w", t.Name, err)
		}
	}
	im.skippedRows = im.result.Skipped
	if !im.movesWork() {
		return found, nil
	}
	err := im.sendEntries(ctx, p, &found)
	return found, err
}

func (im *importer) sendRows(ctx context.Context, p pass, t *target, found *stateapi.RowsResult) error {
	im.Progress.begin(p.verb+" "+t.Name, rowUnit, int64(t.source.rows()))
	checks := p.rows == stateapi.CheckRows
	path := stateapi.RowsPath(t.Name, p.rows)
	if checks && t.imported != nil {
		path += "?" + stateapi.WithFingerprints
		if im.o.Replace {
			path += "&" + stateapi.Replacing
		}
	}
	t.changesUnscoped = false // An earlier pass has seen rows that are skipped by now.
	var mu sync.Mutex
	err := im.file.each(ctx, t.rows, batchesInFlight, func(ctx context.Context, batch []byte) error {
		var result stateapi.RowsResult
		batch, skipped, err := im.skip.filter(t.Name, batch)
		if err == nil && len(batch) > 0 && im.o.AsJSON {
			batch, err = stateapi.DocumentsAsJSON(batch)
		}
		if err == nil && len(batch) > 0 {
			err = im.post(ctx, path, batch, &result)
		}
		if err == nil && t.imported != nil {
			err = t.imported.add(result.Fingerprints)
		}
		im.Progress.advance(skipped + result.Missing + result.Equal + result.Different + result.Expired + result.Refused)
		mu.Lock()
		defer mu.Unlock()
		found.Add(result)
		mayUndoDeletion := result.MissingUnscoped > 0 && len(t.otherNamespaces) > 0
		if result.Unscoped > 0 || mayUndoDeletion {
			t.changesUnscoped = true
		}
		im.result.Skipped += skipped
		if found.Refused <= maxSkipped {
			t.refused = append(t.refused, result.RefusedUnits...)
		}
		return err
	})
	if err != nil || !checks {
		return err
	}
	im.Progress.begin("Checking the actors and workflows that "+t.Name+" has already", noUnit, 0)
	var result stateapi.RowsResult
	err = im.call(ctx, http.MethodPost, stateapi.RowsPath(t.Name, stateapi.CheckActors), nil, &result)
	found.Add(result)
	return err
}

// isStateless reports whether an entry is a job or a delayed event, which belong to no store.
func isStateless(e *stateapi.Entry) bool {
	return e.Key.ActorType == "" || reservedactor.IsKind(e.Key.ActorType, reservedactor.Delayed)
}

// isOverdue reports whether a job or a delayed event would fire at once. No row shows whether it has fired before.
func isOverdue(e stateapi.Entry) bool { return isStateless(&e) && e.Next.Before(time.Now()) }

// eachEntries calls visit for each batch of the export's entries, without those of skipped actors.
func (im *importer) eachEntries(ctx context.Context, visit func(ctx context.Context, batch stateapi.EntriesBatch, skipped int) error) error {
	return im.file.eachEntries(ctx, func(ctx context.Context, batch stateapi.EntriesBatch) error {
		all := len(batch.Entries)
		batch.Entries = slices.DeleteFunc(batch.Entries, func(e stateapi.Entry) bool { return im.skip.skipsEntry(&im.file.summary, &e) })
		return visit(ctx, batch, all-len(batch.Entries))
	})
}

func (im *importer) sendEntries(ctx context.Context, p pass, found *stateapi.RowsResult) error {
	im.Progress.begin(p.verb+" the scheduler", entryUnit, int64(im.result.Scheduler.total()))
	return im.eachEntries(ctx, func(ctx context.Context, batch stateapi.EntriesBatch, skipped int) error {
		im.result.Skipped += skipped
		batch.Overwrite = im.overwrites()
		var result stateapi.EntriesResult
		if err := im.postJSON(ctx, p.entries, batch, &result); err != nil {
			return err
		}
		im.Progress.advance(len(batch.Entries))
		if result.Written > 0 && slices.ContainsFunc(batch.Entries, isOverdue) {
			im.wroteOverdue = true
		}
		found.Add(stateapi.RowsResult{
			Equal: result.Equal, Missing: len(result.Missing), MissingKeys: result.Missing, Different: len(result.Differing), DifferentKeys: result.Differing,
		})
		return nil
	})
}
