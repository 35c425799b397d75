package runner

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJavaOnWindowsEndsWith130WhenAsked(t *testing.T) {
	require.True(t, exitedOnRequest("windows", 130))
	require.False(t, exitedOnRequest("windows", 1))
	require.False(t, exitedOnRequest("linux", 130), "a run sends no SIGINT")
}
