package process

import (
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

func TestNamesOfEventsAndJobs(t *testing.T) {
	require.Equal(t, "dapr_cli_42", stopEvent(42))
	require.Equal(t, "42-dapr-app-process-job", jobName(42))
}

func TestOnlyStaleSocketsAreSwept(t *testing.T) {
	dir, err := os.MkdirTemp("", "sock") //nolint:usetesting // t.TempDir is too long a path for a socket on some systems
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	path := sidecarapi.HTTPSocket(dir, "shop")
	running, err := net.Listen("unix", path)
	require.NoError(t, err)
	f := Footprint{Registry: t.TempDir(), Sockets: sidecarapi.Sockets(dir, "shop")}
	require.NoError(t, f.sweep())
	require.FileExists(t, path, "another run needs it")

	running.(*net.UnixListener).SetUnlinkOnClose(false) // as after kill -9
	require.NoError(t, running.Close())
	require.NoError(t, f.sweep())
	require.NoFileExists(t, path)
}
