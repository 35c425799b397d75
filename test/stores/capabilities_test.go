package stores

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/golden"
)

// A driver still compiles if a method of an optional interface gets another signature, or if a wrapper hides it. The
// table shows that loss.
func TestCapabilitiesOfStateDrivers(t *testing.T) {
	t.Parallel()
	drivers := make(map[string]string) // by capability
	for _, name := range state.Drivers.Types() {
		typ, version, _ := strings.Cut(name, "/")
		driver, err := state.Drivers.New(spec(typ, version, nil), telemetry.Discard())
		require.NoError(t, err)
		var capabilities map[string]bool
		assert.NotPanics(t, func() { capabilities = statetest.Capabilities(driver) }, "%s before Init", name)
		for capability, has := range capabilities {
			row := drivers[capability]
			if has {
				row += " " + strings.TrimSuffix(strings.TrimPrefix(name, "state."), "/v1")
			}
			drivers[capability] = row
		}
	}
	var table strings.Builder
	table.WriteString("| capability | drivers that have it before they connect |\n|---|---|\n")
	for _, capability := range slices.Sorted(maps.Keys(drivers)) {
		fmt.Fprintf(&table, "| %s |%s |\n", capability, drivers[capability])
	}
	golden.Equal(t, "capabilities.txt", table.String())
}
