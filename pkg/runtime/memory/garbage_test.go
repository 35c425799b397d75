package memory_test

import (
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestALargeHeapAndRecordsLowerThePercentage(t *testing.T) {
	var percent atomic.Int64
	pacer := memory.PacerOf(memory.Pace(t.Context(), func(p int) int { return int(percent.Swap(int64(p))) }))
	require.EqualValues(t, 200, percent.Load())
	becomes := func(want int64) {
		t.Helper()
		eventually.True(t, func() bool {
			runtime.GC()
			return percent.Load() == want
		}, "the percentage is %d", want)
	}
	heap := make([]byte, 100<<20)
	becomes(50)
	pacer.Add(60 << 20)
	becomes(20)
	pacer.Add(-60 << 20)
	becomes(50)
	runtime.KeepAlive(heap)
	becomes(200)
}
