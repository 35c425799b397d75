package runfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

func readApps(t *testing.T, entries ...string) (*runfile.File, error) {
	t.Helper()
	dir := t.TempDir()
	text := "version: 1\napps:\n- {appDirPath: ., " + strings.Join(entries, "}\n- {appDirPath: ., ") + "}\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, runfile.Name), []byte(text), 0o600))
	return runfile.Source{Path: dir}.Read(nil)
}

func TestAppsShareADatabaseByItsOwner(t *testing.T) {
	file, err := readApps(t, "appID: migrate, database: billing", "appID: billing, database: true, env: {DATABASE_URL: mine}", "appID: web, database: false")
	require.NoError(t, err)
	for _, app := range file.Apps[:2] {
		assert.Equal(t, "billing", app.Database)
		assert.Equal(t, []string{"DATABASE_URL=mine"}, app.Env)
		assert.Equal(t, filepath.Join(filepath.Dir(file.Path), ".dapr", "project", "postgres"), app.DatabaseDir)
	}
	assert.Empty(t, file.Apps[2].Database)
	assert.Empty(t, file.Apps[2].Env)
}

func TestTheCommonHealthCheckIsForAppsWithAPort(t *testing.T) {
	dir := t.TempDir()
	const text = `{version: 1, common: {enableAppHealthCheck: true}, apps: [{appID: migrate, appDirPath: .}, {appID: web, appDirPath: ., appPort: 0},
  {appID: own, appDirPath: ., enableAppHealthCheck: true}]}`
	require.NoError(t, os.WriteFile(filepath.Join(dir, runfile.Name), []byte(text), 0o600))
	file, err := runfile.Source{Path: dir}.Read(func(*runfile.App) error { return nil })
	require.NoError(t, err)
	for _, app := range file.Apps {
		assert.Equal(t, app.AppID != "migrate", app.Sidecar.IsOn(sidecaroption.AppHealthCheck), app.AppID)
	}
}

func TestADatabaseNeedsAnOwner(t *testing.T) {
	for want, entries := range map[string][]string{
		"apps[0].database: there is no app postgres": {"appID: a, database: postgres"},
		"the app b has no database of its own":       {"appID: a, database: b", "appID: b"},
		"the replicas of a share their data":         {"appID: a, database: true", "appID: a"},
		"must be true, or the ID of an app":          {"appID: a, database: {name: x}"},
	} {
		_, err := readApps(t, entries...)
		assert.ErrorContains(t, err, want)
	}
}
