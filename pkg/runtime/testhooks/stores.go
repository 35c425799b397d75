package testhooks

import (
	"errors"
	"io"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// Disposable reports whether a reset may empty a store. Outside "dapr test", where hooks is nil, none is.
func Disposable(hooks Hooks, spec component.Spec) bool {
	value, _ := spec.Property(testapi.DisposableSetting)
	return hooks != nil && value == "true"
}

// DrainStores is Drainer.Drain for a block whose stores start no work, so that nothing counts as found. It calls empty
// for each open store, which must spare those that are not Disposable.
func DrainStores[T io.Closer](stores *component.Set[T], empty func(T) error) (found int, err error) {
	for _, name := range stores.Names() {
		if open, missing := stores.Get(name); missing == nil {
			err = errors.Join(err, empty(open.Component))
			open.Release()
		}
	}
	return 0, err
}
