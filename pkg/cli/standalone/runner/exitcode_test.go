package runner

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJavaOnWindowsEndsWith130WhenAsked(t *testing.T) {
	require.True(t, endedAsAsked("windows", 130))
	require.False(t, endedAsAsked("windows", 1))
	require.False(t, endedAsAsked("linux", 130), "a run sends no SIGINT")
}
