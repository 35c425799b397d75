package sidecar

import (
	"context"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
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
	watchLoad(ctx, time.Millisecond, func(load float64) {
		loads = append(loads, load)
		if len(loads) == 3 {
			cancel()
		}
	})
	require.GreaterOrEqual(t, len(loads), 3)
	assert.Positive(t, loads[0])
}

// The timer would outlive the replacement of daprd by daprd-all, which its signal would then kill.
func TestAStoppedGovernorLeavesNoTimer(t *testing.T) {
	runtime.SetDefaultGOMAXPROCS()
	before := runtime.GOMAXPROCS(0)
	g, stop := governProcessors(t.Context(), func(string) (string, bool) { return "", false })
	g.observe(0.1)
	assert.Equal(t, 1, runtime.GOMAXPROCS(0))
	stop()
	timer, err := unix.Getitimer(unix.ItimerVirtual)
	require.NoError(t, err)
	assert.Zero(t, timer)
	assert.Equal(t, before, runtime.GOMAXPROCS(0))
}
