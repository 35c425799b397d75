//go:build kubernetes

package kubernetes

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/baseimages"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// managedSpace has the servers that stand for a cloud's.
const managedSpace = "managed"

// wrongServers gives each bundled server an image that does not exist. Kubernetes never replaces such a pod by itself.
func (s *yearStory) wrongServers(t *testing.T, _ cluster) {
	sales := s.report(t, "production").Sales
	for server, want := range map[string]string{"postgres": "✅  Returning PostgreSQL", "redis": "was rolled back"} {
		image := server + ".image=" + s.registry + "/none:1"
		require.Contains(t, s.daprFails(t, "deploy", "-e", "production", "--yes", "--skip-check", "--set", image), want)
		require.Subset(t, s.report(t, "production").Sales, sales)
	}
}

func (s *yearStory) managedSQL(t *testing.T, statement string) (string, error) {
	t.Helper()
	return s.tryKubectl(t, "exec", "-n", managedSpace, "postgres", "--", "sh", "-c", `PGPASSWORD=root psql -h 127.0.0.1 -U postgres -Atc "$0"`, statement)
}

func (s *yearStory) startManagedServers(t *testing.T) {
	s.kubectl(t, "create", "namespace", managedSpace)
	s.kubectl(t, "run", "postgres", "-n", managedSpace, "--image", baseimages.Postgres, "--env", "POSTGRES_PASSWORD=root", "--port", "5432", "--expose")
	s.kubectl(t, "run", "redis", "-n", managedSpace, "--image", baseimages.Redis, "--port", "6379", "--expose", "--",
		"redis-server", "--protected-mode", "no", "--appendonly", "yes")
	eventually.NoError(t, 2*time.Minute, func() error {
		if out, err := s.managedSQL(t, "SELECT 1"); err != nil {
			return errors.New(out)
		}
		return nil
	})
	for _, user := range []string{"sidecars", "billing"} {
		for _, statement := range []string{"CREATE ROLE " + user + " LOGIN PASSWORD 'right'", "CREATE DATABASE " + user + " OWNER " + user} {
			out, err := s.managedSQL(t, statement)
			require.NoError(t, err, out)
		}
	}
}

func (s *yearStory) setManagedLogins(t *testing.T, password string) {
	url := func(user string) string {
		return "postgresql://" + user + ":" + password + "@postgres." + managedSpace + ":5432/" + user + "?sslmode=disable"
	}
	s.kubectl(t, "delete", "secret", "database", "-n", productionSpace, "--ignore-not-found")
	s.kubectl(t, "create", "secret", "generic", "database", "-n", productionSpace,
		"--from-literal=connectionString="+url("sidecars"), "--from-literal=database-billing="+url("billing"))
}

func (s *yearStory) moveToManagedServers(t *testing.T, _ cluster) {
	s.startManagedServers(t)
	s.invoke(t, "orders", "-m", "orders", "-d", `{"id": "piano-2", "item": "piano", "total": 5000}`)
	sales := s.report(t, "production").Sales
	s.dapr(t, "backup", "-e", "production", "-o", "../moving.backup")
	s.files.edit(t, "environments/production/environment.yaml", "values:\n",
		"values:\n  postgres: {connectionSecret: database}\n  redis: {host: 'redis."+managedSpace+":6379'}\n")
	restore := []string{"restore", "-e", "production", "-f", "../moving.backup", "--yes"}

	before := s.ofApps(t, productionSpace, "", podName)
	s.setManagedLogins(t, "wrong")
	require.Contains(t, s.daprFails(t, restore...), "password authentication failed")
	require.Equal(t, before, s.ofApps(t, productionSpace, "", podName), "the apps keep running")

	s.setManagedLogins(t, "right")
	s.killAt(t, "Restoring the state stores", restore...)
	require.Empty(t, s.ofApps(t, productionSpace, "", podName), "no app starts with half of its data")
	s.dapr(t, restore...)
	require.NotContains(t, s.kubectl(t, "get", "statefulsets", "-n", productionSpace), "store-")

	require.ElementsMatch(t, sales, s.report(t, "production").Sales)
	s.invoke(t, "orders", "-m", "orders/piano-2/approve")
	s.await(t, "piano-2", "invoke", "-e", "production", "-a", "billing", "-v", "GET", "-m", "report")
}
