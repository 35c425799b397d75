//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// dataStory follows the data of a project that the previous release has created and deployed. The control plane stays
// that release's, as in a cluster that another team runs.
type dataStory struct{ *project }

func TestDeployKeepsData(t *testing.T) {
	c, e := startedCluster(t).withEngine(t)
	c.loadServers(t)
	defer c.removeImages(t, "/dapr:"+previousVersion)
	defer c.removeProjects(t, "shop")
	initialisePrevious(t, c)
	s := dataStory{c.previous(t).newProject(t, e, "shop", "python")}
	s.flags = []string{"--image-registry", c.startRegistry(t, e, "").Host + "/team", "--yes", "--set", "defaults.minReadySeconds=3,defaults.drainSeconds=0"}
	s.dapr(t, s.args()...)
	s.cluster = c
	for _, id := range []string{"piano-1", "piano-2", "piano-3"} {
		s.order(t, id, 5000)
	}
	s.order(t, "hat-1", 20)
	s.awaitGet(t, "billing", "invoices/hat-1", `"total":20`)

	c.runSteps(t, []step{
		{name: "it is upgraded in place, while orders wait", do: s.upgrade},
		{name: "an app and the project keep their names", do: s.names, optional: true},
		{name: "a renamed store keeps its tables", do: s.renamedStore},
		{name: "stopped apps are not deployed unchecked", do: s.stopped},
		{name: "the data moves as the error says", do: s.move},
		{name: "a vanished volume is noticed", do: s.vanishedVolume},
		{name: "an app without its store is rolled back", do: s.withoutStore},
	})
}

// finish approves an order that waits, and looks for an earlier one.
func (s dataStory) finish(t *testing.T, id string) {
	t.Helper()
	s.invoke(t, "orders", "-m", "orders/"+id+"/approve")
	s.awaitGet(t, "billing", "invoices/"+id, `"total":5000`)
	s.awaitGet(t, "billing", "invoices/hat-1", `"total":20`)
	require.Contains(t, s.order(t, "hat-1", 20), "exists already")
}

func (s dataStory) upgrade(t *testing.T, c cluster) {
	require.Regexp(t, `(?s)✅  Replaying \d workflows of orders.*Deployed shop`, c.dapr(t, s.args()...))
	s.finish(t, "piano-1")
	eventually.NoError(t, time.Minute, func() error {
		users := c.kubectl(t, "exec", "-n", s.name, "shop-postgres-0", "--", "sh", "-c", `PGPASSWORD=$POSTGRES_PASSWORD psql -h 127.0.0.1 -U postgres -Atc `+
			`"select distinct usename, usesuper from pg_stat_activity join pg_user using (usename) where host(client_addr) <> '127.0.0.1'"`)
		if users != "dapr|f" {
			return fmt.Errorf("the sidecars connect as %s", users)
		}
		return nil
	})
	require.NotEqual(t, "maxmemory\n0", c.kubectl(t, "exec", "-n", s.name, "shop-redis-0", "--", "redis-cli", "config", "get", "maxmemory"), "Redis must not fill its volume")
}

func (s dataStory) names(t *testing.T, c cluster) {
	before := s.revisions(t)
	undo := s.edit(t, "dapr.yaml", "appID: billing", "appID: bills")
	require.Contains(t, c.daprFails(t, s.args()...), "the app billing would be removed")
	undo()
	defer s.edit(t, "dapr.yaml", "name: shop", "name: store")()
	require.Contains(t, c.daprFails(t, s.args()...), "was deployed as shop")
	require.Contains(t, c.daprFails(t, s.args("--namespace", "shop")...), "holds only one")
	require.Equal(t, before, s.revisions(t))
	require.Empty(t, c.kubectl(t, "get", "leases,namespaces", "-n", s.name, "--ignore-not-found", "--field-selector=metadata.name=store", "-o", "name"))
}

func (s dataStory) renamedStore(t *testing.T, c cluster) {
	const keep = "--set postgres.tablePrefixes.ledger=dapr_statestore_"
	s.edit(t, "resources/statestore.yaml", "name: statestore", "name: ledger")
	s.edit(t, "billing.py", `"statestore"`, `"ledger"`)
	require.Contains(t, c.daprFails(t, s.args()...), keep)
	c.dapr(t, s.args(strings.Fields(keep)...)...)
	s.finish(t, "piano-2")
	require.Contains(t, c.dapr(t, s.args()...), "up to date")
}

func (s dataStory) stopped(t *testing.T, c cluster) {
	c.kubectl(t, "scale", "-n", s.name, "deployment", "--all", "--replicas=0")
	c.kubectl(t, "wait", "-n", s.name, "--for=delete", "pod", "-l", "dapr.io/app-id", "--timeout=2m")
	defer s.edit(t, "checkout.py", "APPROVAL_LIMIT = 1000", "APPROVAL_LIMIT = 9000")()
	require.Contains(t, c.daprFails(t, s.args()...), "--allow-unchecked")
}

// move takes other tables for another server.
func (s dataStory) move(t *testing.T, c cluster) {
	s.flags = append(s.flags, "--set", "postgres.tablePrefixes.ledger=moved_")
	require.Contains(t, c.daprFails(t, s.args()...), "Deploy with --leave-data --no-start")
	for _, app := range []string{"orders", "billing"} {
		c.dapr(t, "state", "export", "-k", "-n", s.name, "-a", app, "-o", app+".state")
	}
	c.dapr(t, s.args("--leave-data", "--no-start")...)
	for _, app := range []string{"orders", "billing"} {
		c.dapr(t, "state", "import", "-k", "-n", s.name, "-a", app, "-f", app+".state", "--replace", "--yes")
	}
	c.dapr(t, s.args()...)
	s.finish(t, "piano-3")
}

func (s dataStory) vanishedVolume(t *testing.T, c cluster) {
	const lost = "the volume data-shop-postgres-0"
	c.kubectl(t, "delete", "-n", s.name, "--wait=false", "persistentvolumeclaim/data-shop-postgres-0", "pod/shop-postgres-0")
	eventually.NoError(t, 2*time.Minute, func() error {
		if out, _ := c.run(t, c.cli, s.args("--dry-run")...); !strings.Contains(out, lost) {
			return fmt.Errorf("the dry run says: %s", out)
		}
		return nil
	})
	require.Contains(t, c.daprFails(t, s.args()...), lost)
	require.Contains(t, c.daprFails(t, "doctor", "-k", "-n", s.name, "--no-wait"), lost)
	c.dapr(t, s.args("--leave-data", "--allow-unchecked")...)
	require.NotContains(t, s.order(t, "hat-1", 30), "exists already")
	s.awaitGet(t, "billing", "invoices/hat-1", `"total":30`)
}

func (s dataStory) withoutStore(t *testing.T, c cluster) {
	require.NoError(t, os.Remove(s.path("resources/statestore.yaml")))
	s.flags = s.flags[:len(s.flags)-2]
	require.Regexp(t, "(?s)orders has a workflow worker, but no state store.*was rolled back", c.daprFails(t, s.args("--leave-data")...))
	s.awaitGet(t, "billing", "invoices/hat-1", `"total":30`)
}
