package runfile_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

func TestOnlyALocalRunNeedsTheOutputOfABuild(t *testing.T) {
	for _, tt := range []struct {
		manifest, appDir string
		isOutput         bool
	}{
		{"pom.xml", "target", true},
		{"build.gradle.kts", "build/libs", true},
		{"Shop.csproj", "bin/Debug/net8.0", true},
		{"pom.xml", "tagret", false},
		{"go.mod", "target", false},
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, tt.manifest), nil, 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(dir, runfile.Name), []byte("{version: 1, apps: [{appDirPath: "+tt.appDir+"}]}"), 0o600))

		_, err := runfile.Source{Path: dir}.Read(func(*runfile.App) error { return nil })
		assert.ErrorContains(t, err, "does not exist", tt.appDir)

		file, err := runfile.Source{Path: dir}.Read(nil)
		if !tt.isOutput {
			assert.ErrorContains(t, err, "does not exist", tt.appDir)
			continue
		}
		require.NoError(t, err, tt.appDir)
		assert.Equal(t, dir, runfile.SourceDir(file.Apps[0].Dir))
		require.Len(t, file.Warnings, 1)
		assert.False(t, file.Warnings[0].Harmless, "it still fails the lint")
	}
}

func TestProjectInTheOutputOfAnotherIsItsOwnSource(t *testing.T) {
	dir := t.TempDir()
	app := filepath.Join(dir, "build", "shop", "api")
	require.NoError(t, os.MkdirAll(app, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "package.json"), nil, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(app, "..", runfile.Name), nil, 0o600))
	assert.Equal(t, app, runfile.SourceDir(app))
}
