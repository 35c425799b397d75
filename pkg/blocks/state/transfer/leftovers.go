package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"net/http"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// This file lists the keys of a target, and counts or deletes those that the CLI has not found in the export.

// appendFingerprint appends the stateapi.Fingerprint of a row.
func appendFingerprint(to []byte, s *store.Store, row *store.AppRow) []byte {
	place := append(binary.AppendUvarint(nil, uint64(len(row.Key))), row.Key...)
	// The partition of an actor follows from its key, and the default partition of a value is its key.
	if s.Can.HasPartitions && row.ActorType == "" && row.Partition != row.Key {
		place = append(place, row.Partition...)
	}
	sum := sha256.Sum256(place)
	return append(to, sum[:stateapi.FingerprintBytes]...)
}

func serveKeys(w http.ResponseWriter, r *http.Request, s *store.Store) error {
	w.Header().Set("Content-Type", "application/octet-stream")
	stream := stateapi.StreamWriter{To: w}
	scan := s.NewScan()
	err := scan.Keys(r.Context(), func(rows []store.AppRow) error {
		for i := range rows {
			if rows[i].ActorType == store.IdentityType {
				continue
			}
			row := portable(&rows[i])
			row.Value = appendFingerprint(nil, s, &rows[i])
			if err := stream.Add(row); err != nil {
				return err
			}
		}
		return nil
	})
	_ = stream.End(stateapi.RowCounts{OtherNamespaces: scan.OtherNamespaces}, err) // It fails only if the client has gone.
	return nil
}

// placeListed reverses portable. Whatever the row says, the result is below the app's own prefixes.
func placeListed(s *store.Store, listed *stateapi.Row) (store.AppRow, error) {
	row := importedRow{source: listed}
	row.Name = listed.Key
	if listed.Actor != "" && s.ForActors {
		err := placeActorRow(s, &row)
		return row.AppRow, err
	}
	if listed.Actor != "" || strings.Contains(listed.Key, store.Separator) {
		return row.AppRow, errNoRow
	}
	row.Key, row.Partition = s.Prefix+listed.Key, listed.Partition
	return row.AppRow, nil
}

// leftovers executes stateapi.CountLeftovers or DeleteLeftovers.
func (t *transfer) leftovers(ctx context.Context, s *store.Store, step string, batch []stateapi.Row) (result stateapi.RowsResult, err error) {
	keys := make([]store.AppRow, len(batch))
	for i := range batch {
		if keys[i], err = placeListed(s, &batch[i]); err != nil {
			return result, errBatch(err)
		}
	}
	var doomed []store.AppRow
	for part := range slices.Chunk(keys, store.ScanReads) {
		rows, _, err := s.NewScan().WithValues(ctx, part) // A list can have expired keys, and Redis keys that hold no state.
		if err != nil {
			return result, err
		}
		for _, row := range rows {
			if countLeftover(s, &row, &result) {
				row.Value = nil
				doomed = append(doomed, row)
			}
		}
	}
	for i := range doomed {
		if !s.IsScoped(&doomed[i]) {
			result.Unscoped++
		}
	}
	if step == stateapi.DeleteLeftovers {
		_, err = inParts(ctx, s, &t.writes, doomed, func(s *store.Store, part []store.AppRow) error { return deleteRows(ctx, s, part) })
	}
	return result, err
}

// countLeftover reports whether a replacement deletes a row that the export lacks.
func countLeftover(s *store.Store, row *store.AppRow, result *stateapi.RowsResult) bool {
	isValue := row.ActorType == ""
	switch {
	case !isValue && row.BelongsToStore(): // An actor's owner is no data of the app, but may name a journal that is deleted.
		return true
	case isValue && stopsLateTransaction(s, row):
		return false
	case isValue && s.Shared:
		result.SharedLeftovers++
		return false
	case isValue:
		result.LeftoverValues++
	case store.IsInstanceRow(row.ActorType, row.Name):
		result.LeftoverWorkflows++
	}
	result.Leftovers++
	result.AddLeftoverKey(portable(row).DescribeUnit())
	return true
}

// stopsLateTransaction reports whether a value is the kind of an outbox's marker that no export has.
func stopsLateTransaction(s *store.Store, row *store.AppRow) bool {
	if !store.LooksLikeMarker(row.Name) {
		return false
	}
	plain, err := s.Decrypt(row.Value)
	return err == nil && string(plain) == store.MarkerRefused
}

// deleteRows also removes workflow instances from an index that no trigger keeps, which only a transaction can do.
func deleteRows(ctx context.Context, s *store.Store, rows []store.AppRow) error {
	var indexed map[string]string
	if keeper := s.Can.IndexKeeper; keeper != nil {
		indexed = keeper.Indexed()
	}
	var plain []driver.Row
	var instances contrib.TransactionalStateRequest
	for i := range rows {
		if row := &rows[i]; indexed != nil && store.IsInstanceRow(row.ActorType, row.Name) {
			instances.Operations = append(instances.Operations, contrib.DeleteRequest{Key: row.Key, Metadata: indexed})
		} else {
			plain = append(plain, row.Row)
		}
	}
	if len(instances.Operations) > 0 {
		err := store.DoWrite(ctx, s.Target, store.OpBulkDelete, func(ctx context.Context) error { return s.Can.Transactional.Multi(ctx, &instances) })
		if err != nil {
			return stateerr.DeleteBulk(s.Name, err)
		}
	}
	return s.DeleteRaw(ctx, plain)
}
