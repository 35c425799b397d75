//go:build kubernetes

package kubernetes

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// wrongServers gives each bundled server an image that does not exist. Kubernetes never replaces such a pod by itself.
func (s *yearStory) wrongServers(t *testing.T, _ cluster) {
	sales := s.report(t, "production").Sales
	for server, want := range map[string]string{"postgres": "✅  Returning PostgreSQL", "redis": "was rolled back"} {
		image := server + ".image=" + s.registry + "/none:1"
		require.Contains(t, s.daprFails(t, "deploy", "-e", "production", "--yes", "--skip-check", "--set", image), want)
		require.Subset(t, s.report(t, "production").Sales, sales)
	}
}

func (s *yearStory) damagedDatabase(t *testing.T, _ cluster) {
	sales := s.report(t, "production").Sales
	s.dapr(t, "backup", "-e", "production")
	s.kubectl(t, "exec", "-n", productionSpace, "store-postgres-0", "--", "sh", "-c", `echo damaged >"$PGDATA/PG_VERSION"`)
	s.kubectl(t, "delete", "pod", "-n", productionSpace, "store-postgres-0")
	eventually.Within(t, 2*time.Minute, func() bool {
		return strings.Contains(s.kubectl(t, "get", "pods", "-n", productionSpace, "-l", "app.kubernetes.io/name=postgres"), "CrashLoopBackOff")
	}, "the server keeps crashing")

	require.Contains(t, s.dapr(t, "restore", "-e", "production", "--backup", "latest", "--yes"), "Deleting the volume of postgres")
	require.ElementsMatch(t, sales, s.report(t, "production").Sales)
	s.dapr(t, "doctor", "-e", "production")
}

// setLogin stores the URL of a database on the server of startManagedServers.
func (s *yearStory) setLogin(t *testing.T, key, database string) {
	t.Helper()
	s.setValue(t, "postgresql://postgres:any@postgres.default:5432/"+database, "-e", "production", key, "--secret", "database")
}

func (s *yearStory) moveToManagedServers(t *testing.T, _ cluster) {
	s.startManagedServers(t)
	defer s.removeManagedServers(t)
	s.invoke(t, "orders", "-m", "orders", "-d", `{"id": "piano-2", "item": "piano", "total": 5000}`)
	sales := s.report(t, "production").Sales
	s.setValue(t, "open sesame", "-e", "production", "password", "--secret", "broker")
	s.setLogin(t, "connectionString", "sidecars")
	s.setLogin(t, "database-billing", "typo")
	s.dapr(t, "backup", "-e", "production", "-o", "../moving.backup")
	s.files.edit(t, "environments/production/environment.yaml", "values:\n",
		"values:\n  postgres: {connectionSecret: database}\n  redis: {host: 'redis-master.default:6379', passwordSecret: broker}\n")
	restore := []string{"restore", "-e", "production", "-f", "../moving.backup", "--yes"}

	before := s.ofApps(t, productionSpace, "", podName)
	require.Contains(t, s.daprFails(t, restore...), `database "typo" does not exist`)
	require.Equal(t, before, s.ofApps(t, productionSpace, "", podName), "the apps keep running")

	s.setLogin(t, "database-billing", "billing")
	s.killAt(t, "Restoring the state stores", restore...)
	require.Empty(t, s.ofApps(t, productionSpace, "", podName), "no app starts with half of its data")
	s.dapr(t, restore...)
	require.NotContains(t, s.kubectl(t, "get", "statefulsets", "-n", productionSpace, "-o", "name"), "store-")

	require.ElementsMatch(t, sales, s.report(t, "production").Sales)
	s.invoke(t, "orders", "-m", "orders/piano-2/approve")
	s.await(t, "piano-2", "invoke", "-e", "production", "-a", "billing", "-v", "GET", "-m", "report")
}
