//go:build linux

package production

import (
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// writeProfile makes the machine's copy of samples/production fit for "dapr run", as a deployment does for a cluster.
func (m *machine) writeProfile() {
	m.t.Helper()
	sampleConfig := filepath.Join(m.home, "production/resources/config.yaml")
	sample, sampleWorkflow := m.readConfiguration(sampleConfig)
	profile, workflow := m.readConfiguration("testdata/config.yaml")
	specOf(profile)["features"] = specOf(sample)["features"]
	workflow["stateRetentionPolicy"] = sampleWorkflow["stateRetentionPolicy"]
	m.writeConfiguration("production/config.yaml", profile)
	require.NoError(m.t, os.Remove(sampleConfig))

	onPostgreSQL := strings.NewReplacer("state.sqlite", "state.postgresql", "version: v1", "version: v2", "value: statestore.db", "secretKeyRef: {name: database}")
	store, err := os.ReadFile(root + "/samples/production/resources/statestore.yaml")
	require.NoError(m.t, err)
	require.NoError(m.t, os.WriteFile(m.home+"/production/resources/statestore.yaml", []byte(onPostgreSQL.Replace(string(store))), 0o600))
	secrets, err := os.ReadFile("testdata/secrets.yaml")
	require.NoError(m.t, err)
	require.NoError(m.t, os.WriteFile(m.home+"/production/resources/secrets.yaml", secrets, 0o600))
}

// applyConfiguration replaces the Configuration of a sample with the profile's, and keeps its further workflow settings.
func (m *machine) applyConfiguration(file string) {
	m.t.Helper()
	_, own := m.readConfiguration(filepath.Join(m.home, file))
	profile, workflow := m.readConfiguration(filepath.Join(m.home, "production/config.yaml"))
	maps.Copy(own, workflow)
	maps.Copy(workflow, own)
	m.writeConfiguration(file, profile)
}

func specOf(configuration map[string]any) map[string]any {
	return configuration["spec"].(map[string]any)
}

func (m *machine) readConfiguration(path string) (whole, workflow map[string]any) {
	m.t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(m.t, err)
	require.NoError(m.t, yaml.Unmarshal(text, &whole))
	return whole, specOf(whole)["workflow"].(map[string]any)
}

// writeConfiguration writes a file of the home directory.
func (m *machine) writeConfiguration(file string, configuration map[string]any) {
	m.t.Helper()
	text, err := yaml.Marshal(configuration)
	require.NoError(m.t, err)
	require.NoError(m.t, os.WriteFile(filepath.Join(m.home, file), text, 0o600))
}
