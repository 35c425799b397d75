//go:build !windows

package runner

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheAppWaitsForTheFirstAttemptOfAComponent(t *testing.T) {
	t.Parallel()
	screen, _, done := begin(testOptions(t.TempDir(), "slow-store", "exit", "0"))
	require.Equal(t, finished{}, <-done)
	require.Contains(t, screen.String(), "Dapr sidecar is up and running")
}
