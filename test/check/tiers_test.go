package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const repository = "../.."

func TestEveryPackageIsInATier(t *testing.T) {
	tree, err := readRepository(repository)
	require.NoError(t, err)
	require.NoError(t, tree.checkTiers())

	first, both := tree.testsOf(true), tree.testsOf(false)
	require.Equal(t, "test/daprd", first[0])
	require.Contains(t, first, "pkg/resource")
	require.Subset(t, both, first)
	require.Contains(t, both, "test/components")
	require.NotContains(t, first, "test/components")

	tree.packages["test/new"] = &goPackage{hasTests: true}
	require.EqualError(t, tree.checkTiers(), "the tests of test/new are in neither tier: add the package to test/check/suites.go")
}

func TestSuitesAreTrue(t *testing.T) {
	tree, err := readRepository(repository)
	require.NoError(t, err)
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(repository, name))
		require.NoError(t, err)
		return string(text)
	}
	deps, run := read(".ci/deps"), read(".ci/run")
	for _, s := range suites {
		if strings.HasSuffix(s.dir, "/...") {
			continue
		}
		p := tree.packages[s.dir]
		require.True(t, p != nil && p.hasTests, "%s has no tests", s.dir)
		assert.True(t, p.tested || s.target != "", "%s has only tests with a build tag, so it needs a target", s.dir)
		assert.True(t, s.target == "" || strings.Contains(run, s.target), "make test-all does not run %s", s.target)
		assert.True(t, !s.second && s.needs == "" || s.left != "", "%s must say what make test leaves out", s.dir)
		for group := range strings.FieldsSeq(s.needs) {
			assert.Contains(t, deps, "\n"+group+"() {", "%s needs a group that .ci/deps lacks", s.dir)
		}
	}
	for dir, p := range tree.packages {
		if dir != "test/helpers/tier" && dir != "test/check" && slices.Contains(p.testImports, "test/helpers/tier") {
			assert.NotEmpty(t, suites[suiteOf(dir)].left, "%s must say in suites.go what make test leaves out", dir)
		}
	}
}

func TestTheRaceDetectorFollowsTheImports(t *testing.T) {
	tree, err := readRepository(repository)
	require.NoError(t, err)
	dirs := []string{
		"pkg/sidecar", "cmd/controlplane", "pkg/cli/installer/migration", "pkg/drivers/secret/library", "pkg/network/socket", "test/stores/raced",
	}
	imported, err := listImports(repository, tree.module, dirs)
	require.NoError(t, err)
	raced, plain := splitByRace(imported, dirs)
	require.Equal(t, []string{"pkg/sidecar", "cmd/controlplane", "test/stores/raced"}, raced)
	require.Equal(t, []string{"pkg/cli/installer/migration", "pkg/drivers/secret/library", "pkg/network/socket"}, plain)
}

func TestTheCoreNeedsNothingOfDaprdAll(t *testing.T) {
	tree, err := readRepository(repository)
	require.NoError(t, err)
	dirs := []string{"pkg/sidecar", "pkg/cli/installer/migration", "test/daprd", "test/e2e", "pkg/drivers/secret/library", "test/stores", "test/released"}
	imported, err := listImports(repository, tree.module, dirs)
	require.NoError(t, err)
	core, others := splitByCore(imported, dirs)
	require.Equal(t, dirs[:4], core)
	require.Equal(t, dirs[4:], others)
	require.NotContains(t, corePrograms, "./cmd/daprd-all")
}
