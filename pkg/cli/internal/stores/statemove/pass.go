package statemove

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
)

// pass is one of the three times that an import sends the whole export to the sidecar.
type pass struct {
	// verb begins the lines of progress.
	verb string
	// rows is the operation for the rows, and entries the path for the scheduler's entries.
	rows, entries string
}

// send makes a pass. The result counts entries as if they were rows.
func (im *importer) send(ctx context.Context, p pass) (statetransfer.RowsResult, error) {
	var found statetransfer.RowsResult
	for i, store := range im.result.Stores {
		if err := im.sendRows(ctx, p, store, im.sections[i], &found); err != nil {
			return found, fmt.Errorf("store %s: %w", store.Name, err)
		}
	}
	if !im.movesWork() {
		return found, nil
	}
	err := im.sendEntries(ctx, p, &found)
	return found, err
}

func (im *importer) sendRows(ctx context.Context, p pass, store StoreSummary, rows section, found *statetransfer.RowsResult) error {
	im.Progress.begin(p.verb+" "+store.Name, rowUnit, int64(store.rows()))
	var mu sync.Mutex
	err := im.file.each(ctx, rows, batchesInFlight, func(ctx context.Context, batch []byte) error {
		var result statetransfer.RowsResult
		if err := im.post(ctx, statetransfer.RowsPath(store.Name, p.rows), batch, &result); err != nil {
			return err
		}
		im.Progress.advance(result.Missing + result.Equal + result.Different + result.Expired + result.Refused)
		mu.Lock()
		defer mu.Unlock()
		found.Add(result)
		return nil
	})
	if err != nil || p.rows != statetransfer.CheckRows {
		return err
	}
	im.Progress.begin("Checking the actors and workflows that "+store.Name+" has already", noUnit, 0)
	var result statetransfer.RowsResult
	err = im.call(ctx, http.MethodPost, statetransfer.RowsPath(store.Name, statetransfer.CheckActors), nil, &result)
	found.Add(result)
	return err
}

// isOverdue reports whether a job or a delayed event would fire at once. No row shows whether it has fired before.
func isOverdue(e statetransfer.Entry) bool {
	stateless := e.Key.ActorType == "" || reservedactor.IsKind(e.Key.ActorType, reservedactor.Delayed)
	return stateless && e.Next.Before(time.Now())
}

func (im *importer) sendEntries(ctx context.Context, p pass, found *statetransfer.RowsResult) error {
	im.Progress.begin(p.verb+" the scheduler", entryUnit, int64(im.result.Scheduler.total()))
	return im.file.each(ctx, im.file.sections[0], 1, func(ctx context.Context, payload []byte) error {
		var batch statetransfer.EntriesBatch
		if err := json.Unmarshal(payload, &batch); err != nil {
			return errDamaged
		}
		batch.Overwrite = im.overwrite
		var result statetransfer.EntriesResult
		if err := im.postJSON(ctx, p.entries, batch, &result); err != nil {
			return err
		}
		im.Progress.advance(len(batch.Entries))
		if result.Written > 0 && slices.ContainsFunc(batch.Entries, isOverdue) {
			im.wroteOverdue = true
		}
		found.Add(statetransfer.RowsResult{
			Equal: result.Equal, Missing: len(result.Missing), MissingKeys: result.Missing, Different: len(result.Differing), DifferentKeys: result.Differing,
		})
		return nil
	})
}
