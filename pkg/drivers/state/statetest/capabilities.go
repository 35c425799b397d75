package statetest

import (
	"reflect"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// Capabilities returns whether a driver has each capability that the block looks for, by its name. The driver's features
// are among the names too.
func Capabilities(d contrib.Store) map[string]bool {
	found := driver.Inspect(d)
	has := make(map[string]bool)
	for field, value := range reflect.ValueOf(*found).Fields() {
		has[field.Name] = !value.IsZero()
	}
	// The values of these limits can depend on the settings, so it only counts that the driver declares them.
	_, has["Batches"] = d.(driver.BatchLimiter)
	_, has["MaxOperations"] = d.(contrib.TransactionalStoreMultiMaxSize)
	delete(has, "Features")
	for _, feature := range found.Features {
		has[string(feature)] = true
	}
	return has
}
