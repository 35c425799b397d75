package opener

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// BenchmarkOpen opens components until the report has all of them, and closes them. The run with
// 200 is the baseline: the time for a component must stay about the same with more of them.
func BenchmarkOpen(b *testing.B) {
	for _, n := range []int{200, 2000} {
		b.Run(fmt.Sprintf("components=%d", n), func(b *testing.B) {
			for b.Loop() {
				owner := &fakeOwner{category: "state"}
				all := make([]Resource, n)
				for i := range all {
					all[i] = declare(owner, strconv.Itoa(i), "v1")
				}
				ctx, cancel := context.WithCancel(b.Context())
				o := newOpener()
				o.ReportComponents = func([]instances.Component) { cancel() }
				require.NoError(b, o.Run(ctx, all, nil, func() {}))
				cancel()
				require.Len(b, o.Components(), n)
				require.NoError(b, o.Close(b.Context()))
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/component")
		})
	}
}
