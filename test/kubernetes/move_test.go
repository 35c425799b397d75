//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const (
	// moveNamespace is the namespace in the admin's context. The pilot has the namespace default.
	moveNamespace = "checkout"
	// fillers is a number of values that an import needs several batches for.
	fillers = 30_000
	// secondDatabase holds the state once the store has been changed.
	secondDatabase = "host=postgres.default user=postgres sslmode=disable dbname=bigger"
)

// movedOrders are named for what they wait for when the pilot stops.
var movedOrders = []string{"event", "suspended", "child", "retry", "timer", "start"}

// moving is the state of the steps of TestMovingState and TestDisasterRecovery.
type moving struct {
	// admin has permissions only in moveNamespace, and pilot runs the self-hosted commands.
	admin, pilot cluster
	// pilotLog is the output of the self-hosted shop.
	pilotLog string
}

// TestMovingState follows docs/guide/backups.md with the checkout sample.
func TestMovingState(t *testing.T) {
	m := &moving{}
	m.run(t, []step{
		{name: "the apps are deployed with encryption, signing and a token", do: m.deploy},
		{name: "the pilot is exported with an order at every kind of wait", do: m.runPilot},
		{name: "an import is killed", do: m.killImport, optional: true},
		{name: "the import is repeated", do: m.repeatImport},
		{name: "the store is changed within the cluster", do: m.changeStore, optional: true},
		{name: "all orders complete, and no activity runs twice", do: m.complete, optional: true},
		{name: "a nightly backup is restored in place", do: m.restoreNightlyBackup, optional: true},
		{name: "a running app is refused", do: m.refused},
		{name: "the cluster trusts the root of a pilot that signs", do: m.trustPilot, optional: true},
		{name: "a pipe leads to another machine", do: m.pipe, optional: true},
		{name: "no Job or pod of a transfer stays", do: m.cleanedUp},
		{name: "a lost cluster is restored with the jobs of the file", do: m.recoverWithEtcd},
		{name: "a lost cluster is restored with the jobs of the database", do: m.recoverWithPostgreSQL},
	})
}

// run prepares the cluster for the checkout sample, runs the steps, and removes all that they have installed.
func (m *moving) run(t *testing.T, steps []step) {
	t.Helper()
	c := startedCluster(t)
	c.loadRuntime(t)
	c.load(t, postgresImage(t))
	c.load(t, checkoutImage(t))
	c.loadRedis(t)
	c.kubectl(t, "apply", "-f", "testdata/move/postgres.yaml")
	c.createStrictNamespace(t, moveNamespace)
	defer func() {
		if t.Failed() {
			logs, _ := c.tryKubectl(t, "logs", "-n", moveNamespace, "-l", "dapr.io/sidecar-injected", "--all-containers", "--tail=30", "--prefix")
			t.Log(logs)
		}
		c.kubectl(t, "delete", "namespace", moveNamespace, "--ignore-not-found", "--timeout=120s")
		c.kubectl(t, "delete", "--ignore-not-found", "-f", "testdata/move/postgres.yaml", "-f", sample("redis"))
		c.dapr(t, "uninstall", "-k", "--all", "--yes")
		// A local service that still runs would write its authority back into the deleted home.
		c.shell(t, `"$dapr" uninstall --all && HOME=~/other "$dapr" uninstall --all`)
	}()
	m.admin, m.pilot = c, c
	m.admin.env = slices.Concat(c.env, guideVariables, []string{"KUBECONFIG=" + c.adminOf(t, moveNamespace)})
	c.runSteps(t, steps)
}

func ofShop(args ...string) []string { return append(args, "-a", "shop", "-n", moveNamespace) }

// awaitOutput repeats a dapr command for the shop until its output matches.
func (c cluster) awaitOutput(t *testing.T, pattern string, args ...string) {
	t.Helper()
	c.awaitMatch(t, pattern, ofShop(args...)...)
}

func (c cluster) awaitMatch(t *testing.T, pattern string, args ...string) {
	t.Helper()
	eventually.NoError(t, 3*time.Minute, func() error {
		if out, err := c.run(t, c.cli, args...); err != nil || !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("no %s in:\n%s", pattern, out)
		}
		return nil
	})
}

func (m *moving) runPilot(t *testing.T, c cluster) {
	p, port := m.pilot, servers.FreePort(t)
	require.NoError(t, os.CopyFS(p.home, os.DirFS("testdata/move")))
	for _, name := range []string{checkoutSample + "/shop/order.mjs", checkoutSample + "/shop/sidecar.mjs", nodeModules} {
		target, err := filepath.Abs(name)
		require.NoError(t, err)
		require.NoError(t, os.Symlink(target, filepath.Join(p.home, filepath.Base(name))))
	}
	shop := p.start(t, p.cli, "run", "--app-id", "shop", "--dapr-http-port", port, "--config", "pilot.yaml", "--", "node", "worker.mjs", "--pilot")
	shop.await(t, "up and running")

	var values []string
	for i := range fillers {
		values = append(values, fmt.Sprintf(`{"key": "filler-%05d", "value": %[1]d}`, i))
	}
	for some := range slices.Chunk(values, 1000) {
		_, err := request(t.Context(), "http://127.0.0.1:"+port+"/v1.0/state/statestore", "", "["+strings.Join(some, ",")+"]")
		require.NoError(t, err)
	}

	// An order of more than 10 items waits for its approval.
	input := func(id string, count int) string {
		return fmt.Sprintf(`--input={"data": {"id": %q, "item": "hat", "count": %d, "tenant": "acme"}}`, id, count)
	}
	workflow := func(args ...string) { p.dapr(t, append([]string{"workflow"}, args...)...) }
	workflow("run", "order", "-i", "event", input("event", 20))
	p.awaitMatch(t, "TimerCreated", "workflow", "history", "event")
	require.Contains(t, m.follow(t, "Rehearse the move"), "Using the namespace "+moveNamespace)
	require.Zero(t, c.storedFillers(t))

	workflow("run", "order", "-i", "suspended", input("suspended", 20))
	workflow("run", "parent", "-i", "parent", input("child", 20))
	workflow("run", "order", "-i", "retry", input("retry", 1))
	for _, id := range []string{"event", "suspended", "child", "retry"} {
		p.awaitMatch(t, "TimerCreated", "workflow", "history", id)
	}
	workflow("suspend", "suspended")
	workflow("raise-event", "suspended/approval", "--input", "true")
	workflow("run", "preorder", "-i", "timer", input("timer", 1))
	workflow("run", "order", "-i", "start", "--start-time", "90s", input("start", 1))
	m.follow(t, "Export the app")
	require.Zero(t, shop.exitCode(t))
	m.pilotLog = shop.text()
	require.Len(t, completedActivities(m.pilotLog), 4, "the timer and the start time have yet to come")
}

func completedActivities(log string) []string {
	return regexp.MustCompile(`Completed \w+ of \w+`).FindAllString(log, -1)
}

func (m *moving) deploy(t *testing.T, c cluster) {
	c.dapr(t, "init", "-k", "--wait", "--timeout", "240")
	m.deployWithServers(t, c)
}

func (m *moving) deployWithServers(t *testing.T, c cluster) {
	c.waitForInjector(t)
	c.kubectl(t, "apply", "-f", sample("redis"))
	c.waitForPod(t, "app=postgres", "1/1")
	c.kubectl(t, "rollout", "status", "deployment/redis", "--timeout=90s")
	m.deployApps(t)
}

func importShop() []string { return ofShop("state", "import", "-k", "--input-file", "shop.state") }

// shell runs a script in the home directory, with the dapr command in $dapr.
func (c cluster) shell(t *testing.T, script string) string {
	t.Helper()
	out, err := c.run(t, "bash", "-eo", "pipefail", "-c", "cd; dapr=$0; "+script, c.cli)
	t.Logf("$ %s\n%s", script, out)
	require.NoError(t, err)
	return out
}

// trustPilot rehearses the move of a second pilot, which signs its histories and therefore has the cluster's namespace.
func (m *moving) trustPilot(t *testing.T, c cluster) {
	p := m.pilot
	p.env = slices.Concat(p.env, guideVariables, []string{"NAMESPACE=" + moveNamespace, "DATABASE_FILE=signed.db"})
	shop := p.start(t, p.cli, "run", "--app-id", "shop", "--config", "config.yaml", "--resources-path", "encrypted", "--", "node", "worker.mjs", "--pilot")
	shop.await(t, "up and running")
	p.dapr(t, ofShop("workflow", "run", "preorder", "-i", "signed", `--input={"data": {"tenant": "acme"}}`)...)
	p.awaitOutput(t, "TimerCreated", "workflow", "history", "signed")
	shop.interrupt(t)
	p.dapr(t, ofShop("state", "export", "--config", "config.yaml", "--resources-path", "encrypted", "--output-file", "signed.state")...)

	rehearsal := ofShop("state", "import", "-k", "--input-file", "signed.state", "--sign-histories", "--overwrite", "--dry-run")
	require.Contains(t, m.admin.daprFails(t, rehearsal...), "signed under a root certificate that the target does not trust")
	c.shell(t, `"$dapr" mtls export --out certs
		cat ~/.dapr/data/local/authority/ca.crt >> certs/ca.crt
		"$dapr" mtls renew-certificate -k --ca-root-certificate certs/ca.crt --issuer-public-certificate certs/issuer.crt --issuer-private-key certs/issuer.key`)
	m.admin.dapr(t, rehearsal...)
}

func (c cluster) sql(t *testing.T, statement string) string {
	t.Helper()
	return c.kubectl(t, "exec", "postgres", "--", "psql", "-h", "127.0.0.1", "-Atc", statement)
}

func (c cluster) storedFillers(t *testing.T) int {
	t.Helper()
	n, err := strconv.Atoi(c.sql(t, "SELECT count(*) FROM state WHERE key LIKE '%filler-%'"))
	require.NoError(t, err)
	return n
}

// killImport lets a trigger hold the write of the last value, so that the import cannot end before the kill.
func (m *moving) killImport(t *testing.T, c cluster) {
	c.sql(t, fmt.Sprintf(`CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(3600); RETURN NEW; END';
		CREATE TRIGGER hold BEFORE INSERT ON state FOR EACH ROW WHEN (NEW.key LIKE '%%filler-%05d') EXECUTE FUNCTION hold()`, fillers-1))
	defer func() {
		c.sql(t, "CREATE OR REPLACE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'")
		c.sql(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
	}()
	importing := m.admin.start(t, c.cli, append(importShop(), "--sign-histories")...)
	eventually.NoError(t, 2*time.Minute, func() error {
		if c.sql(t, "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "" || c.storedFillers(t) == 0 {
			return fmt.Errorf("the import has not reached the last value:\n%s", importing.text())
		}
		return nil
	})
	require.NoError(t, importing.cmd.Process.Kill())
	require.Equal(t, -1, importing.exitCode(t))
	require.Less(t, c.storedFillers(t), fillers)

	left := c.podsIn(t, moveNamespace, "dapr.io/state-transfer=shop")
	require.Len(t, left, 1)
	require.NotContains(t, m.admin.kubectl(t, "get", "endpointslices", "-o", "yaml"), left[0].Metadata.Name)
	require.Regexp(t, `shop .*Asleep`, m.admin.dapr(t, "list", "-k"))
	_, err := c.get(t, "http://"+left[0].Status.PodIP+":3500/v1.0/healthz")
	require.ErrorContains(t, err, "connection refused")
}

func (m *moving) repeatImport(t *testing.T, c cluster) {
	require.Contains(t, m.follow(t, "Import its state"), "Signed the unsigned histories")
	require.Equal(t, fillers, c.storedFillers(t))
	require.NotEmpty(t, c.sql(t, "SELECT key FROM state WHERE key LIKE '%signature-000000'"))
}

// changeStore keeps the scheduler, whose timers belong to the first database.
func (m *moving) changeStore(t *testing.T, c cluster) {
	m.admin.dapr(t, ofShop("state", "export", "-k", "--output-file", "shop.state")...)
	m.admin.kubectl(t, "patch", "secret/shop", "-p", `{"stringData": {"database": "`+secondDatabase+`"}}`)
	failure := m.admin.daprFails(t, importShop()...)
	c.sql(t, "CREATE DATABASE bigger")
	require.Regexp(t, `30\d{3} new`, m.admin.dapr(t, importShop()...))
	require.Regexp(t, `bigger\S* does not exist`, failure)
}

func (m *moving) complete(t *testing.T, _ cluster) {
	a := m.admin
	m.follow(t, "Start the app")
	a.awaitOutput(t, `(?m)^suspended$`, "workflow", "list", "-k", "--filter-status", "SUSPENDED", "-o", "ids")
	a.dapr(t, ofShop("workflow", "resume", "-k", "suspended")...)
	a.dapr(t, ofShop("workflow", "raise-event", "-k", "child/approval", "--input", "true")...)
	a.dapr(t, ofShop("publish", "-k", "--pubsub", "pubsub", "--topic", "web-orders", "--data", `{"id": "event", "approved": true}`)...)
	withParent := len(movedOrders) + 1
	a.awaitOutput(t, fmt.Sprintf(`(?s)(COMPLETED.*){%d}`, withParent), "workflow", "list", "-k", "--filter-key", "acme")

	var once []string
	for _, id := range movedOrders {
		once = append(once, "Completed reserve of "+id, "Completed charge of "+id)
	}
	require.ElementsMatch(t, once, completedActivities(m.pilotLog+a.kubectl(t, "logs", "deployment/shop", "-c", "app")))
	require.Contains(t, a.dapr(t, ofShop("state", "get", "-k", "reserved-event")...), "hat")
}

// refused also runs the commands that the refusal names.
func (m *moving) refused(t *testing.T, c cluster) {
	refusal := m.admin.daprFails(t, ofShop("state", "export", "-k", "--output-file", "refused.state")...)
	require.Contains(t, refusal, "the Deployment checkout/shop")
	require.NoFileExists(t, filepath.Join(c.home, "refused.state"))
	commands := regexp.MustCompile(`kubectl ([-\w=/ ]+)`).FindAllStringSubmatch(refusal, -1)
	require.Len(t, commands, 2)
	for _, command := range commands {
		m.admin.kubectl(t, strings.Fields(command[1])...)
	}
}

// pipe lets the import's comparison check the copy. The other machine shares only the certificate authority and the key.
func (m *moving) pipe(t *testing.T, _ cluster) {
	out := m.admin.shell(t, `mkdir -p other/.dapr/data/local
		cp -r certs other/.dapr/data/local/authority
		"$dapr" state export -k -a shop -n checkout --output-file - |
		HOME=~/other DATABASE_FILE=other.db "$dapr" state import -a shop -n checkout --resources-path encrypted --config config.yaml --input-file -`)
	require.Regexp(t, `state.sqlite.*: 30,?006 values, 7 workflows`, out)
}

func (m *moving) cleanedUp(t *testing.T, _ cluster) {
	eventually.NoError(t, 3*time.Minute, func() error {
		if left := m.admin.kubectl(t, "get", "jobs,pods", "-l", "dapr.io/state-transfer", "-o", "name"); left != "" {
			return fmt.Errorf("still there: %s", left)
		}
		return nil
	})
}
