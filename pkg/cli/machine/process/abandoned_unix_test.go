//go:build unix

package process_test

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// The second app of a run file can end, with the CLI, while "dapr stop" still deals with the first.
func TestASidecarThatHasJustEndedIsNoError(t *testing.T) {
	gone := exec.Command("true")
	require.NoError(t, gone.Run())
	ended, err := process.EndAbandoned(t.Context(), layout.Layout{}, instances.Instance{PID: gone.Process.Pid})
	require.NoError(t, err)
	require.False(t, ended)
}
