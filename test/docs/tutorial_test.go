//go:build linux

package docs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const tutorialPage = "docs/guide/getting-started.md"

// TestGettingStarted runs the tutorial. Its project must not use the network or the default port for traces.
func TestGettingStarted(t *testing.T) {
	tier.Second(t, "runs examples")
	t.Parallel()
	path := filepath.Join(root, tutorialPage)
	venv, err := filepath.Abs(filepath.Join(root, ".cache", "python", "starter"))
	require.NoError(t, err)
	packages, err := filepath.Glob(filepath.Join(venv, "lib", "*", "site-packages"))
	require.NoError(t, err)
	require.Len(t, packages, 1, "run make deps")
	p := newPage(t, path)
	p.env = append(p.env, "PIP_NO_INDEX=1", "PYTHONPATH="+packages[0])
	p.ports["9411"] = servers.FreePort(t)

	blocks := readPage(t, path)
	p.run(t, blocks[:1])
	config, err := os.ReadFile(filepath.Join(p.dir, "shop", "config.yaml"))
	require.NoError(t, err, "the first block must create the project")
	p.write(t, "shop/config.yaml", string(config)) // replaces the port
	p.run(t, blocks[1:])
}
