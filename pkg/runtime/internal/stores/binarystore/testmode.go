package binarystore

import (
	"context"
	"errors"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/daprtest/testhooks"
)

var _ testhooks.Drainer = (*Block)(nil)

// Drain implements testhooks.Drainer. It empties the stores that the test run has made. Their files start no work, so
// they do not count as found.
func (b *Block) Drain(context.Context) (found int, err error) {
	for _, name := range b.stores.Names() {
		open, missing := b.stores.Get(name)
		if missing != nil {
			continue
		}
		if driver, ok := open.Component.Driver.(interface{ Empty() error }); ok && open.Component.disposable {
			err = errors.Join(err, driver.Empty())
		}
		open.Release()
	}
	return 0, err
}
