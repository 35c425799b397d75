package mapping_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAMigrationLeavesTheImageAndItsCommandToItsApp(t *testing.T) {
	for _, command := range []string{"[serve]", "[]"} {
		p, err := project(t, files{
			"billing/Dockerfile": "FROM base\nWORKDIR /app\nCOPY . .\nCMD [\"serve\", \"--production\"]\n", ".dockerignore": "",
			"dapr.yaml": "version: 1\napps:\n- {appID: migrate, appDirPath: billing, command: [migrate], database: billing}\n" +
				"- {appID: billing, appDirPath: billing, appPort: 0, command: " + command + ", database: true, dependsOn: {migrate: completed}}\n",
		})
		require.NoError(t, err)
		assert.Empty(t, p.Values.Apps["billing"].Command)
		assert.Equal(t, []string{"migrate"}, p.Values.Apps["migrate"].Command)
		assert.Equal(t, "shop-billing", p.Values.Apps["migrate"].Build)
		assert.NotContains(t, strings.Join(p.Warnings, "\n"), "migrate")
	}
}

func TestAMigrationWithoutADatabaseIsToldThatItHasNoSidecar(t *testing.T) {
	p, err := project(t, withApps("appID: seed", "appID: b, dependsOn: {seed: completed}"))
	require.NoError(t, err)
	assert.Contains(t, strings.Join(p.Warnings, "\n"), "without a sidecar")
}

func TestASidecarCannotReadTheURLOfADatabase(t *testing.T) {
	given := plus(withApps("appID: a, database: true, env: {DATABASE_URL: here}"), "resources/a.yaml", component("c", "bindings.postgresql", "{name: connectionString, envRef: DATABASE_URL}"))
	_, err := project(t, given)
	assert.ErrorContains(t, err, "only the app itself gets the URL")
}

func TestSearchAndVectorStoresMoveToPostgres(t *testing.T) {
	given := withResources(postgresAt("docs", "search.sqlite", "a.db"), postgresAt("similar", "vector.sqlite", "a.db"))
	p, err := project(t, given, "postgres.connectionSecret=mine")
	require.NoError(t, err)
	assert.Equal(t, []string{"docs", "similar"}, p.Values.Postgres.ComponentNames())
	manifest := render(t, p)
	for _, want := range []string{"type: search.postgresql", "value: dapr_docs_", "type: vector.postgresql", "value: dapr_similar_"} {
		assert.Contains(t, manifest, want)
	}
}
