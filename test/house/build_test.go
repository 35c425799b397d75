package house

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/mod/modfile"
	"golang.org/x/mod/semver"

	"github.com/hyperdapr/dapr/test/helpers/programs"
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	require.NoError(t, err)
	return string(text)
}

// With other flags, Go compiles all dependencies a second time, which takes minutes and fails no test.
func TestBuildsShareTheirFlags(t *testing.T) {
	tags := regexp.MustCompile(`(?m)^TAG +:= (\S+)$`).FindStringSubmatch(readFile(t, "Makefile"))
	require.NotNil(t, tags)
	for _, name := range []string{".golangci.yml", ".goreleaser.yaml"} {
		assert.Contains(t, readFile(t, name), strings.ReplaceAll(tags[1], ",", ", "), "%s must have the tags of the Makefile", name)
	}
	for name, prefix := range map[string]string{
		"Makefile":                   "GO_FLAGS := ",
		".ci/deps":                   "GOFLAGS='",
		".github/workflows/test.yml": "GOFLAGS: ",
	} {
		text := strings.ReplaceAll(readFile(t, name), "$(TAG)", tags[1])
		found := strings.Contains(text, prefix+programs.GoFlags)
		assert.True(t, found, "%s must set GOFLAGS to %s", name, programs.GoFlags)
	}
}

// With other versions, Go compiles gRPC and Dapr's protocol a second time for the programs in docs/.
func TestGoSDKSharesOurModules(t *testing.T) {
	ours := requiredModules(t, "go.mod")
	shared := 0
	for module, version := range requiredModules(t, "test/docs/gosdk/go.mod") {
		if ours[module] == "" {
			continue
		}
		shared++
		assert.Equal(t, ours[module], version, "run: go get -C test/docs/gosdk %s@%s", module, ours[module])
	}
	require.NotZero(t, shared)
}

// requiredModules returns the version of each module that a go.mod file requires.
func requiredModules(t *testing.T, name string) map[string]string {
	t.Helper()
	file, err := modfile.ParseLax(name, []byte(readFile(t, name)), nil)
	require.NoError(t, err)
	versions := make(map[string]string)
	for _, required := range file.Require {
		versions[required.Mod.Path] = required.Mod.Version
	}
	return versions
}

// Older versions of go-jose crash or hang on a crafted key set or token, such as those of a trust bundle.
func TestGoJoseHasItsSecurityFixes(t *testing.T) {
	require.GreaterOrEqual(t, semver.Compare(requiredModules(t, "go.mod")["github.com/go-jose/go-jose/v4"], "v4.1.6"), 0)
}

// On macOS, older versions of fsnotify cannot watch a directory that has a dangling link.
func TestFsnotifySkipsDanglingLinks(t *testing.T) {
	require.GreaterOrEqual(t, semver.Compare(requiredModules(t, "go.mod")["github.com/fsnotify/fsnotify"], "v1.10.0"), 0)
}
