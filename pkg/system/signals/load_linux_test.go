package signals

import (
	"context"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLoadIsObservedWhileTheProcessWorks(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go func() {
		for ctx.Err() == nil {
			runtime.Gosched()
		}
	}()
	var loads []float64
	WatchLoad(ctx, time.Millisecond, func(load float64) {
		loads = append(loads, load)
		if len(loads) == 3 {
			cancel()
		}
	})
	require.GreaterOrEqual(t, len(loads), 3)
	assert.Positive(t, loads[0])
}
