package sidecar

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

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
