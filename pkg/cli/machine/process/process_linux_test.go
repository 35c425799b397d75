package process

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

// The system first shows a new process without an environment. This lasts for microseconds, or longer on a
// busy machine.
func TestNewProcessHasTheMarker(t *testing.T) {
	f := Footprint{Run: "a-run"}
	for range 500 {
		cmd := exec.Command("cat")
		cmd.Env = f.Mark(nil)
		stdin, err := cmd.StdinPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		marked := f.marks(cmd.Process.Pid)
		require.NoError(t, stdin.Close())
		require.NoError(t, cmd.Wait())
		require.True(t, marked)
	}
}
