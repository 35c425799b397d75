package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// importRows executes one step of an import, such as stateapi.CheckRows, for a batch.
func (t *transfer) importRows(ctx context.Context, s *store.Store, step string, query url.Values, batch []stateapi.Row) (result stateapi.RowsResult, err error) {
	rows := t.acceptedRows(s, step, batch, &result)
	if step == stateapi.CheckRows {
		if rows, err = writableRows(ctx, s, rows, &result); err != nil {
			return result, err
		}
		if rows, err = t.overlapOf(s).add(ctx, s.NewScan(), query.Has(stateapi.Replacing), rows, &result); err != nil {
			return result, err
		}
	}
	if query.Has(stateapi.WithFingerprints) {
		for i := range rows {
			result.Fingerprints = appendFingerprint(result.Fingerprints, s, &rows[i].AppRow)
		}
	}
	missing, different, err := t.compareRows(ctx, s, step, rows, &result)
	switch {
	case err != nil:
	case step == stateapi.WriteRows:
		err = t.writeRows(ctx, s, missing, rows)
	case step == stateapi.OverwriteRows:
		err = t.writeRows(ctx, s, append(missing, different...), rows)
	}
	return result, err
}

// acceptedRows translates the rows that the store can hold, and counts the others.
func (t *transfer) acceptedRows(s *store.Store, step string, batch []stateapi.Row, result *stateapi.RowsResult) []importedRow {
	now := time.Now()
	rows := make([]importedRow, 0, len(batch))
	for i := range batch {
		source := &batch[i]
		if expiresBy(source, now) {
			result.Expired++
			continue
		}
		row, err := translate(s, source)
		if err == nil && step == stateapi.CheckRows {
			err = t.checkWorkflowRow(&row)
		}
		if err != nil {
			refuseRow(result, source, err)
			continue
		}
		rows = append(rows, row)
	}
	return rows
}

func expiresBy(row *stateapi.Row, at time.Time) bool {
	return !row.Expires.IsZero() && !row.Expires.After(at)
}

func (t *transfer) checkWorkflowRow(row *importedRow) error {
	if t.checkWorkflow == nil || !reservedactor.IsKind(row.ActorType, reservedactor.Workflow) {
		return nil
	}
	key, _, _ := strings.Cut(row.Name, "{")
	return t.checkWorkflow(row.ActorID, key, row.plain)
}

func refuseRow(result *stateapi.RowsResult, row *stateapi.Row, why error) {
	result.Refused++
	if len(result.RefusedUnits) < stateapi.MaxBatchRows {
		result.RefusedUnits = append(result.RefusedUnits, []byte(row.Unit()))
	}
	if len(result.Refusals) < stateapi.MaxExamples {
		result.Refusals = append(result.Refusals, fmt.Sprintf("%s: %v", row, why))
	}
}

func withExample(examples []string, row *stateapi.Row) []string {
	if len(examples) == stateapi.MaxExamples {
		return examples
	}
	return append(examples, row.String())
}

// compareRows counts how the rows relate to those of the store.
func (t *transfer) compareRows(ctx context.Context, s *store.Store, step string, rows []importedRow, result *stateapi.RowsResult) (missing, different []*importedRow, err error) {
	keys := make([]driver.Row, len(rows))
	for i := range rows {
		keys[i] = rows[i].Row
	}
	var found []*driver.Row
	_, err = inParts(ctx, s, &t.reads, keys, func(s *store.Store, part []driver.Row) error {
		stored, err := s.ReadRaw(ctx, part)
		if err == nil {
			found = append(found, stored...)
		}
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	written := step == stateapi.CompareRows
	soon := time.Now().Add(expiryTolerance)
	hidesEmpty := !s.Can.Has(contrib.FeatureETag) // Only an ETag tells an empty value from none.
	for i, stored := range found {
		row := &rows[i]
		var equal, reformatted bool
		if stored != nil {
			equal, reformatted = matches(s, row, stored)
		}
		if equal && isHiddenFromQueries(s, row, stored) {
			result.Unqueryable++
			if row.JSON && !written { // An earlier import has stored it as bytes, and this one may convert it.
				equal, reformatted = false, false
			}
		}
		switch {
		case reformatted:
			result.Equal++
			result.Reformatted++
		case equal:
			result.Equal++
		case stored != nil && row.ActorType != "" && !s.CanList():
			refuseRow(result, row.source, errors.New("the store has another version of this actor, and cannot list its other keys: import into an empty store"))
		case stored != nil:
			different = append(different, row)
			if s.Shared && row.ActorType == "" {
				result.DifferentShared++
			}
			result.DifferentKeys = withExample(result.DifferentKeys, row.source)
		case written && expiresBy(row.source, soon): // The database's clock may be ahead.
			result.Expired++
		case written && hidesEmpty && len(row.Value) == 0:
			result.Equal++
		default:
			missing = append(missing, row)
			result.MissingKeys = withExample(result.MissingKeys, row.source)
		}
	}
	result.Missing = len(missing)
	result.Different = len(different)
	result.MissingUnscoped = countUnscoped(s, missing)
	result.Unscoped = countUnscoped(s, different)
	return missing, different, nil
}

func countUnscoped(s *store.Store, rows []*importedRow) (n int) {
	for _, row := range rows {
		if !s.IsScoped(&row.AppRow) {
			n++
		}
	}
	return n
}

// writeRows writes the changed rows of a batch, and has the index of instances rebuilt where no trigger does that.
func (t *transfer) writeRows(ctx context.Context, s *store.Store, changed []*importedRow, batch []importedRow) error {
	failed, err := inParts(ctx, s, &t.writes, changed, func(s *store.Store, part []*importedRow) error { return writeImported(ctx, s, part) })
	if err != nil {
		return stateerr.Save(s.Name, fmt.Errorf("the %s: %w. If the store refuses only this row, leave it out with --skip %q", failed.source, err, failed.source.Unit()))
	}
	// Unchanged rows count too, because an earlier import may have been killed at this point.
	i := slices.IndexFunc(batch, func(row importedRow) bool { return store.IsInstanceRow(row.ActorType, row.Name) })
	keeper := s.Can.IndexKeeper
	if i < 0 || keeper == nil {
		return nil
	}
	err = outbound.Do(ctx, s.Target, store.OpKeys, func(ctx context.Context) error {
		return keeper.Outdate(ctx, s.AppID+store.Separator+batch[i].ActorType+store.Separator, instanceindex.Suffix)
	})
	if err != nil {
		return stateerr.Keys(s.Name, err)
	}
	return nil
}

func writeImported(ctx context.Context, s *store.Store, rows []*importedRow) error {
	raw := make([]driver.Row, len(rows))
	for i, row := range rows {
		raw[i] = toWrite(s, row.Row)
	}
	if writer := s.Can.RowWriter; writer != nil {
		return store.DoWrite(ctx, s.Target, store.OpSet, func(ctx context.Context) error { return writer.WriteRows(ctx, raw) })
	}
	var forQueries map[string]string
	if documents := s.Can.DocumentWriter; documents != nil {
		forQueries = documents.DocumentMetadata()
	}
	sets := make([]contrib.SetRequest, len(raw))
	for i := range raw {
		sets[i] = s.RawSet(&raw[i])
		if unique := s.Can.UniqueETagger; unique != nil { // A client may still hold an ETag of the source.
			maps.Copy(sets[i].Metadata, unique.UniqueETags())
		}
		if raw[i].JSON && rows[i].ActorType == "" {
			maps.Copy(sets[i].Metadata, forQueries)
		}
	}
	_, err := store.WriteAll(ctx, s, store.OpSet, sets, keepingExpiry(s, raw))
	return err
}

// toWrite returns an imported row as the driver gets it.
func toWrite(s *store.Store, row driver.Row) driver.Row {
	// JSON that the database would refuse or damage is stored as bytes. MySQL, for example, rounds long numbers.
	if row.JSON {
		_, row.JSON = jsonDigest(row.Value)
	}
	if row.JSON && s.Can.RowWriter == nil && s.Can.Querier == nil {
		_, row.JSON = driver.DecodableJSON(row.Value)
	}
	return row
}
