package root

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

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
