package state

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/workflow/instanceindex"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/state/exactjson"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/jsondigest"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/rawrow"
)

// importRows executes one step of an import, such as statetransfer.CheckRows, for a batch.
func (t *transfer) importRows(ctx context.Context, s *store, step string, batch []statetransfer.Row) (result statetransfer.RowsResult, err error) {
	rows := t.acceptedRows(s, step, batch, &result)
	if step == statetransfer.CheckRows {
		if rows, err = s.writableRows(ctx, rows, &result); err != nil {
			return result, err
		}
		if rows, err = t.overlapOf(s).add(ctx, t.block.newScan(s), rows, &result); err != nil {
			return result, err
		}
	}
	missing, different, err := s.compareRows(ctx, step, rows, &result)
	switch {
	case err != nil:
	case step == statetransfer.WriteRows:
		err = t.writeRows(ctx, s, missing, rows)
	case step == statetransfer.OverwriteRows:
		err = t.writeRows(ctx, s, append(missing, different...), rows)
	}
	return result, err
}

// acceptedRows translates the rows that the store can hold, and counts the others.
func (t *transfer) acceptedRows(s *store, step string, batch []statetransfer.Row, result *statetransfer.RowsResult) []importedRow {
	now := time.Now()
	rows := make([]importedRow, 0, len(batch))
	for i := range batch {
		source := &batch[i]
		if expiresBy(source, now) {
			result.Expired++
			continue
		}
		row, err := t.block.translate(s, source)
		if err == nil && step == statetransfer.CheckRows {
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

func expiresBy(row *statetransfer.Row, at time.Time) bool {
	return !row.Expires.IsZero() && !row.Expires.After(at)
}

func (t *transfer) checkWorkflowRow(row *importedRow) error {
	if t.checkWorkflow == nil || !reservedactor.IsKind(row.actorType, reservedactor.Workflow) {
		return nil
	}
	key, _, _ := strings.Cut(row.name, "{")
	if key != instanceRow && !strings.HasPrefix(key, "sigcert-") {
		return nil
	}
	return t.checkWorkflow(row.actorID, key, row.plain)
}

func refuseRow(result *statetransfer.RowsResult, row *statetransfer.Row, why error) {
	result.Refused++
	if len(result.Refusals) < statetransfer.MaxExamples {
		result.Refusals = append(result.Refusals, fmt.Sprintf("%s: %v", row, why))
	}
}

func withExample(examples []string, row *statetransfer.Row) []string {
	if len(examples) == statetransfer.MaxExamples {
		return examples
	}
	return append(examples, row.String())
}

// compareRows counts how the rows relate to those of the store.
func (s *store) compareRows(ctx context.Context, step string, rows []importedRow, result *statetransfer.RowsResult) (missing, different []*importedRow, err error) {
	keys := make([]rawrow.Row, len(rows))
	for i := range rows {
		keys[i] = rows[i].Row
	}
	found, err := s.readRaw(ctx, keys)
	if err != nil {
		return nil, nil, err
	}
	written := step == statetransfer.CompareRows
	soon := time.Now().Add(expiryTolerance)
	hidesEmpty := !slices.Contains(s.features, contrib.FeatureETag) // Only an ETag tells an empty value from none.
	for i, stored := range found {
		row := &rows[i]
		var equal, reformatted bool
		if stored != nil {
			equal, reformatted = s.matches(row, stored)
		}
		switch {
		case reformatted:
			result.Equal++
			result.Reformatted++
		case equal:
			result.Equal++
		case stored != nil && row.actorType != "" && !s.canList():
			refuseRow(result, row.source, errors.New("the store has another version of this actor, and cannot list its other keys: import into an empty store"))
		case stored != nil:
			different = append(different, row)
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
	return missing, different, nil
}

// writeRows writes the changed rows of a batch, and has the index of instances rebuilt where no trigger does that.
func (t *transfer) writeRows(ctx context.Context, s *store, changed []*importedRow, batch []importedRow) error {
	if err := s.writeImported(ctx, changed); err != nil {
		return errSave(s.name, err)
	}
	// Unchanged rows count too, because an earlier import may have been killed at this point.
	i := slices.IndexFunc(batch, func(row importedRow) bool { return isInstanceRow(row.actorType, row.name) })
	keeper, ok := s.driver.(IndexKeeper)
	if i < 0 || !ok {
		return nil
	}
	err := outbound.Do(ctx, s.target, opKeys, func(ctx context.Context) error {
		return keeper.Outdate(ctx, t.block.appID+separator+batch[i].actorType+separator, instanceindex.Suffix)
	})
	if err != nil {
		return errKeys(s.name, err)
	}
	return nil
}

func (s *store) writeImported(ctx context.Context, rows []*importedRow) error {
	if len(rows) == 0 {
		return nil
	}
	writer, writesRows := s.driver.(rawrow.Writer)
	raw := make([]rawrow.Row, len(rows))
	for i, row := range rows {
		raw[i] = s.toWrite(row.Row)
	}
	if writesRows {
		return doWrite(ctx, s.target, opSet, func(ctx context.Context) error { return writer.WriteRows(ctx, raw) })
	}
	var forQueries map[string]string
	if documents, ok := s.driver.(rawrow.DocumentWriter); ok {
		forQueries = documents.DocumentMetadata()
	}
	sets := make([]contrib.SetRequest, len(raw))
	for i := range raw {
		sets[i] = s.rawSet(&raw[i])
		if raw[i].JSON && rows[i].actorType == "" {
			maps.Copy(sets[i].Metadata, forQueries)
		}
	}
	_, err := writeAll(ctx, s, opSet, sets, s.setAll)
	return err
}

// toWrite returns an imported row as the driver gets it.
func (s *store) toWrite(row rawrow.Row) rawrow.Row {
	_, writesRows := s.driver.(rawrow.Writer)
	// JSON that the database would refuse or damage is stored as bytes. MySQL, for example, rounds long numbers.
	if row.JSON {
		_, row.JSON = jsondigest.Of(row.Value)
	}
	if row.JSON && !writesRows && s.querier == nil {
		_, row.JSON = exactjson.Decodable(row.Value)
	}
	return row
}
