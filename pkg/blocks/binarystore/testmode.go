package binarystore

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

var _ testapi.Drainer = (*Block)(nil)

// Drain implements testapi.Drainer. It empties the stores that the test run has made.
func (b *Block) Drain(context.Context) (int, error) {
	return testhooks.DrainStores(b.stores, func(s *store) error {
		if driver, ok := s.Driver.(interface{ Empty() error }); ok && s.disposable {
			return driver.Empty()
		}
		return nil
	})
}
