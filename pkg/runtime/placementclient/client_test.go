package placementclient

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

func TestRequestsThatWaitForPlacementAreLimitedByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := New(Options{})
		load := admission.NewLoad(80<<20, nil)
		load.Memory().Measure = func() memory.Usage { return memory.Usage{Live: 50 << 20} }
		results := make(chan error, 5)
		for range cap(results) {
			request := load.NewRequest(t.Context())
			admission.AddBody(request, 1e6)
			go func() {
				_, err := client.Lookup(request, "Cart", "1")
				results <- err
			}()
		}
		synctest.Wait()
		require.Len(t, results, 1)
		require.ErrorIs(t, <-results, admission.ErrBusy)
	})
}
