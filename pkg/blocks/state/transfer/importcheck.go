package transfer

import (
	"context"
	"errors"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// writableRows returns the rows whose writes the driver would accept, and counts the others as refused.
func writableRows(ctx context.Context, s *store.Store, rows []importedRow, result *stateapi.RowsResult) ([]importedRow, error) {
	checker := s.Can.WriteChecker
	if checker == nil {
		return rows, nil
	}
	writable := rows[:0]
	for _, row := range rows {
		set := s.RawSet(new(toWrite(s, row.Row)))
		broken, err := outbound.Call(ctx, s.Target, store.OpGet, func(ctx context.Context) (*driver.KeyError, error) {
			err := checker.CheckWrite(ctx, &set)
			if rule, ok := errors.AsType[*driver.KeyError](err); ok {
				return rule, nil
			}
			return nil, err
		})
		switch {
		case err != nil:
			return nil, stateerr.Get(s.Name, row.Name, err)
		case broken != nil:
			refuseRow(result, row.source, errUnfit(broken))
		default:
			writable = append(writable, row)
		}
	}
	return writable, nil
}

// errUnfit adds the fix to a rule of the target that a row breaks.
func errUnfit(rule error) error {
	return fmt.Errorf("%w: use another store, or change the row in the source", rule)
}
