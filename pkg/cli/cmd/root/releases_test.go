package root

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubetest"
)

// emptyEnvironment returns the flags that choose an environment to which nothing is deployed.
func emptyEnvironment(t *testing.T) []string {
	t.Helper()
	cluster, dir := kubetest.New(t), t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "environments", "staging"), 0o700))
	for name, text := range map[string]string{
		"dapr.yaml":                             "version: 1\nname: shop\napps:\n- {appID: orders, appDirPath: ., containerImage: 'shop:1'}\n",
		"environments/staging/environment.yaml": "cluster: " + cluster.URL + "\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return []string{"-e", "staging", "-f", dir, "--kubeconfig", cluster.Kubeconfig}
}

func TestTheSecondArgumentOfAPromotionIsItsEnvironment(t *testing.T) {
	m := newTeam(t)
	m.writes("environments/production/environment.yaml", "cluster: "+m.other.URL+"\nclusterID: other-id\n")
	cmd, f := m.resolve("promote staging production")
	require.Equal(t, "production", f.Environment.Name)
	require.Equal(t, "shop-production", flagText(cmd, "namespace"))

	for line, want := range map[string]string{
		"promote staging staging":               "name two environments",
		"promote staging production -e staging": "leave out --environment",
		"promote staging productoin":            "So would this command with --context",
		"promote stagign production":            "has no environment stagign",
		"promote staging production":            "staging cannot be promoted: ",
	} {
		assert.Contains(t, m.says(line), want)
	}
}

func TestASecretNeedsAnEnvironmentWithACluster(t *testing.T) {
	m := newTeam(t)
	m.in = "hunter2"
	m.writes("environments/planned/environment.yaml", "values: {}\n")
	m.writes("key.txt", "hunter2")
	for line, want := range map[string]string{
		"secrets set KEY -a orders":                       "name the environment with -e",
		"secrets set KEY -a orders -e production":         "has no environment production",
		"secrets set KEY -a orders -e planned":            "has no cluster yet",
		"secrets set KEY -a orders -e staging -f key.txt": "key.txt",
		"secrets set key -e staging":                      "the project has no store",
	} {
		said := m.says(line)
		assert.Contains(t, said, want)
		assert.NotContains(t, said, "hunter2")
	}
	m.says("secrets set KEY -a orders -e production --context other")
	require.Contains(t, m.reads("environments/production/environment.yaml"), "other-id")
}
