// Package release tests the files of a release. The tests with the build tag "release"
// check the files that "make release-snapshot" has written to dist/.
package release

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/test/helpers/programs"
)

const root = "../.."

var programNames = []string{"dapr", "daprd", "daprd-all", "controlplane"}

// forbidden lists modules that must not be in the SBOM of a program, because scanners would
// report their vulnerabilities. See also neverLinks in test/house.
var forbidden = map[string][]string{
	"dapr":         {"github.com/dapr/components-contrib"},
	"daprd":        {"helm.sh/helm", "github.com/spf13/cobra", "github.com/spf13/viper", "k8s.io/client-go", "k8s.io/api"},
	"daprd-all":    {"helm.sh/helm", "github.com/spf13/cobra", "github.com/spf13/viper"}, // the client for Pulsar uses types of k8s.io/client-go
	"controlplane": {"helm.sh/helm", "github.com/spf13/cobra", "github.com/dapr/components-contrib"},
}

// sbom is a part of a CycloneDX document.
type sbom struct {
	SerialNumber string
	Metadata     struct {
		Timestamp string
		Component component
	}
	Components []component
}

type component struct{ Name, Version string }

func TestSBOM(t *testing.T) {
	write := sbomCommand(t)
	directory, err := programs.BuildPlain(root, "./cmd/dapr", "./cmd/daprd", "./cmd/daprd-all", "./cmd/controlplane")
	require.NoError(t, err)
	for _, program := range programNames {
		t.Run(program, func(t *testing.T) {
			dir, built := t.TempDir(), filepath.Join(directory, program)
			document := filepath.Join(dir, "sbom.json")
			write(t, built, document)
			checkSBOM(t, document, program, nil)

			if program != "controlplane" { // one of the smaller programs is enough for a property of the command
				return
			}
			again := filepath.Join(dir, "again.json")
			write(t, built, again)
			require.Equal(t, read(t, document), read(t, again), "the SBOM must always be the same")
		})
	}
}

// sbomCommand returns a function that writes an SBOM with the command of .goreleaser.yaml.
func sbomCommand(t *testing.T) func(t *testing.T, program, document string) {
	t.Helper()
	var config struct {
		SBOMs []struct{ Args []string }
	}
	require.NoError(t, yaml.Unmarshal([]byte(read(t, filepath.Join(root, ".goreleaser.yaml"))), &config))
	require.Len(t, config.SBOMs, 1)
	tool, err := filepath.Abs(filepath.Join(root, ".cache", "bin", "cyclonedx-gomod"))
	require.NoError(t, err)
	require.FileExists(t, tool, `run ".ci/deps sbom"`)
	return func(t *testing.T, program, document string) {
		t.Helper()
		replace := strings.NewReplacer("$artifact", program, "$document", document, "{{ .Version }}", "1.2.3")
		args := slices.Clone(config.SBOMs[0].Args)
		for i := range args {
			args[i] = replace.Replace(args[i])
		}
		out, err := exec.Command(tool, args...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}

// checkSBOM checks that the SBOM contains exactly the modules that the program links. The
// environment env selects the platform.
func checkSBOM(t *testing.T, document, program string, env []string) {
	t.Helper()
	var doc sbom
	require.NoError(t, json.Unmarshal([]byte(read(t, document)), &doc))
	assert.Equal(t, modulePath(t), doc.Metadata.Component.Name)
	assert.NotEmpty(t, doc.Metadata.Component.Version)
	assert.Empty(t, doc.Metadata.Timestamp, "two builds of one commit must be equal")
	assert.Empty(t, doc.SerialNumber, "two builds of one commit must be equal")

	banned := forbidden[program]
	if program == "daprd" && slices.Contains(env, "GOOS=windows") { // there it has every driver
		banned = forbidden["daprd-all"]
	}
	var named []string
	for _, c := range doc.Components {
		require.NotEmpty(t, c.Version, c.Name)
		if c.Name != "std" {
			named = append(named, c.Name+" "+c.Version)
		}
		for _, module := range banned {
			assert.False(t, c.Name == module || strings.HasPrefix(c.Name, module+"/"), "%s links %s", program, c.Name)
		}
	}
	slices.Sort(named)
	linked := linkedModules(t, program, env)
	require.Greater(t, len(linked), 10)
	assert.Equal(t, linked, named, "%s: linked modules and SBOM", program)
	assert.True(t, slices.ContainsFunc(doc.Components, func(c component) bool { return c.Name == "std" }), "the standard library")
}

// linkedModules returns the sorted modules of a program, each with its version.
func linkedModules(t *testing.T, program string, env []string) []string {
	t.Helper()
	const format = `{{with .Module}}{{if not .Main}}{{with .Replace}}{{.Path}} {{.Version}}{{else}}{{.Path}} {{.Version}}{{end}}{{end}}{{end}}`
	list := exec.Command("go", "list", "-deps", "-f", format, "./cmd/"+program)
	list.Dir, list.Env = root, append(append(os.Environ(), "CGO_ENABLED=0"), env...)
	out, err := list.Output()
	require.NoError(t, err)
	modules := strings.Split(strings.TrimSpace(string(out)), "\n")
	slices.Sort(modules)
	return slices.Compact(modules)
}

func modulePath(t *testing.T) string {
	t.Helper()
	first, _, _ := strings.Cut(read(t, filepath.Join(root, "go.mod")), "\n")
	return strings.TrimPrefix(first, "module ")
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(data)
}
