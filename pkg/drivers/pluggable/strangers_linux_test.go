package pluggable_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pluggable/pluggabletest"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// serveOn is the environment variable that makes the test program a pluggable component. It has the path of the socket.
const serveOn = "TEST_SERVE_ON"

func TestMain(m *testing.M) {
	if socket := os.Getenv(serveOn); socket != "" {
		fmt.Fprintln(os.Stderr, pluggabletest.Serve(filepath.Dir(socket), socket))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// Anybody can put a socket into the default directory, which is in /tmp.
func TestProgramOfAnotherUser(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can be another user")
	}
	dir, err := os.MkdirTemp("", "plug") //nolint:usetesting // others cannot read t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	require.NoError(t, os.Chmod(dir, 0o777)) // as /tmp
	stranger := exec.Command("/proc/self/exe")
	stranger.Env = []string{serveOn + "=" + filepath.Join(dir, "theirs.sock")}
	stranger.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	require.NoError(t, stranger.Start())
	t.Cleanup(func() {
		_ = stranger.Process.Kill()
		_ = stranger.Wait() // it was killed
	})

	b := newState()
	s := component.Spec{
		Name: "mine", Type: "state.theirs", Version: "v1", InitTimeout: time.Minute,
		Sockets: &resource.Sockets{Folder: dir, MaxMessage: 4 << 20},
	}
	ctx, cancel := context.WithTimeout(t.Context(), s.InitTimeout)
	defer cancel()
	require.ErrorContains(t, b.Components().Open(ctx, s), "theirs.sock is not used: the program that listens there belongs to user 65534, and this one to user 0")
	s.Sockets.Chosen = true
	open(t, b.Components(), s)
}
