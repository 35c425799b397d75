package runner

import (
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

func TestPortsAreForThisMachineOnly(t *testing.T) {
	o := RunOptions{ListenAddresses: loopback(), Sidecar: sidecaroption.Texts{sidecaroption.EnableProfiling: "true"}}
	all, err := reservePorts([]RunOptions{o})
	require.NoError(t, err)
	p := all[0]
	defer p.close()
	require.Len(t, p.listeners, 5)
	for name, l := range p.listeners {
		require.True(t, l.Addr().(*net.TCPAddr).IP.IsLoopback(), "%s listens on %s", name, l.Addr())
	}
	args := strings.Join(o.sidecarArgs(p), " ")
	require.Contains(t, args, "--dapr-listen-addresses 127.0.0.1")
	require.Contains(t, args, "--dapr-internal-grpc-listen-address 127.0.0.1")
	require.Contains(t, args, "--metrics-listen-address 127.0.0.1")
}

func TestSocketsOfARunningApp(t *testing.T) {
	dir, err := os.MkdirTemp("", "sock") //nolint:usetesting // t.TempDir is too long a path for a socket on some systems
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	path := sidecarapi.HTTPSocket(dir, "shop")
	running, err := net.Listen("unix", path)
	require.NoError(t, err)
	defer running.Close()

	_, err = reservePorts([]RunOptions{{ListenAddresses: loopback(), AppID: "shop", UnixDomainSocket: dir}})
	require.ErrorContains(t, err, "the app shop already runs with the socket "+path+": stop it, or choose another directory with --unix-domain-socket")
}

func TestPeerHost(t *testing.T) {
	for addresses, want := range map[string]string{
		"127.0.0.1":           "127.0.0.1",
		"[::1],127.0.0.1":     "127.0.0.1",
		"localhost":           "127.0.0.1",
		"0.0.0.0":             "0.0.0.0",
		"127.0.0.1, 10.0.0.5": "10.0.0.5",
		"[fd00::1]":           "fd00::1",
	} {
		o := RunOptions{ListenAddresses: addresses}
		require.Equal(t, want, o.peerHost(), addresses)
	}
}
