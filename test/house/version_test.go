package house

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/programs"
)

// TestOneVersion sets the version with the linker flags of the Makefile, and runs a test that
// looks for it in the chart, the image and the programs.
func TestOneVersion(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: links a program")
	}
	const version = "7.8.9"
	makefile, err := os.ReadFile("../../Makefile")
	require.NoError(t, err)
	require.Contains(t, string(makefile), "-X $(VERSION_PACKAGE).version=$(VERSION)", "the test must use the same flags as the Makefile")

	cmd := exec.Command("go", "test", "-vet=off", "-ldflags=-X "+modulePath()+"/pkg/system/version.version="+version,
		"-count=1", "-v", "-run=^TestEverythingHasTheBuildsVersion$", "./pkg/cli/installer")
	cmd.Dir = root
	cmd.Env = append(os.Environ(), programs.Settings()...)
	cmd.Env = append(cmd.Env, "WANT_VERSION="+version)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS: TestEverythingHasTheBuildsVersion")
}
