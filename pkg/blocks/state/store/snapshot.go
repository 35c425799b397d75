package store

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// SnapshotRows is Rows for a snapshot, in which each row comes once. visit must not keep the values.
//
// The store's policies do not apply, because the read takes as long as the whole export, and cannot be repeated.
func (c *RowScan) SnapshotRows(ctx context.Context, snapshot driver.Snapshot, visit func([]AppRow) error) error {
	for _, prefix := range c.prefixes() {
		// Each page has one row, which saves a copy of its value.
		err := snapshot.Rows(ctx, prefix, func(stored *driver.Row) error {
			rows, err := c.ownRows(ctx, []driver.Row{*stored})
			if err != nil || len(rows) == 0 {
				return err
			}
			return visit(rows)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
