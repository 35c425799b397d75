// Package daprd tests the sidecar as a process, with flags, files, signals and
// ports. Each test has its own home directory.
package daprd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// sidecar has the methods that only these tests need.
type sidecar struct{ *rig.Sidecar }

// daprdFor returns the name of a daprd that has the drivers for the resources.
func daprdFor(resources string) string {
	if slices.ContainsFunc(catalog.All(), func(c catalog.Component) bool { return c.OnlyInAll && strings.Contains(resources, c.Type) }) {
		return rig.DaprdWithAll
	}
	return "daprd"
}

// finished runs daprd until it ends by itself.
func finished(t *testing.T, home string, args, env []string) (code int, text string) {
	t.Helper()
	if home == "" {
		home = t.TempDir()
	}
	p := rig.Spawn(t, home, "daprd", args, env)
	return p.Wait(), p.Log()
}

// start starts a sidecar and waits until its app could call it.
func start(t *testing.T, id string, g rig.Given) *sidecar {
	t.Helper()
	s := begin(t, id, g)
	s.WaitFor("/v1.0/healthz/outbound")
	return s
}

// begin starts a sidecar and waits until its ports are open. At the end of the
// test it stops the sidecar.
func begin(t *testing.T, id string, g rig.Given) *sidecar {
	t.Helper()
	return launch(t, id, g).meet()
}

// launch starts a sidecar and does not wait.
func launch(t *testing.T, id string, g rig.Given) *sidecar {
	t.Helper()
	if g.Program == "" {
		g.Program = daprdFor(g.Resources)
	}
	return &sidecar{rig.Launch(t, id, g)}
}

// meet waits until the ports of the sidecar are open.
func (s *sidecar) meet() *sidecar {
	s.T.Helper()
	s.Connect()
	s.T.Cleanup(func() {
		if s.Running() {
			s.stop()
		}
	})
	return s
}

// stop ends the sidecar gracefully.
func (s *sidecar) stop() {
	s.T.Helper()
	s.Stop()
	s.leftNothing()
}

// leftNothing checks that the ended sidecar has left no entry in the registry
// and no socket.
func (s *sidecar) leftNothing() {
	s.T.Helper()
	require.False(s.T, s.Running())
	entries, err := os.ReadDir(rig.Registry(s.Home))
	require.True(s.T, err == nil || errors.Is(err, os.ErrNotExist), err)
	mark := fmt.Sprintf("@%d.", s.Cmd.Process.Pid)
	for _, e := range entries {
		require.NotContains(s.T, e.Name(), mark, "left in the registry")
	}
	if s.SocketDir != "" {
		left, err := os.ReadDir(s.SocketDir)
		require.NoError(s.T, err)
		require.Empty(s.T, left)
	}
}

// open reports whether a program listens on the port.
func open(port int) bool {
	conn, err := net.DialTimeout("tcp", fmt.Sprintf("127.0.0.1:%d", port), time.Second)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

func portOf(address string) string { return address[strings.LastIndex(address, ":")+1:] }

// store returns the YAML of a component that keeps state in memory.
func store(name string, metadata ...string) string {
	return component(name, "state.in-memory", metadata...)
}

// component returns the YAML of a component. Each metadata item has the form
// "name=value".
func component(name, typ string, metadata ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata:\n  name: %s\nspec:\n  type: %s\n  version: v1\n", name, typ)
	if len(metadata) > 0 {
		b.WriteString("  metadata:\n")
	}
	for _, m := range metadata {
		k, v, _ := strings.Cut(m, "=")
		fmt.Fprintf(&b, "  - name: %s\n    value: %q\n", k, v)
	}
	return b.String()
}

// configuration returns the YAML of a Configuration with the spec, which must
// be indented.
func configuration(spec string) string {
	return "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata:\n  name: test\nspec:\n" + spec
}
