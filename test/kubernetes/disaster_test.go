//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const (
	recoveryGuide = "backups.md"
	backupFile    = "cluster.backup"
	// jobsInPostgreSQL is a value of the chart.
	jobsInPostgreSQL = "dapr_scheduler.postgresql.secretName=scheduler-database"
)

// TestDisasterRecovery loses an installation with the production values, whose jobs are in PostgreSQL, in both orders.
func TestDisasterRecovery(t *testing.T) {
	m := &moving{}
	m.run(t, []step{
		{name: "one command installs the production values", do: m.installForProduction},
		{name: "the key is revoked under traffic", do: m.revokeKeyUnderTraffic, optional: true},
		{name: "a sidecar restarts in a pod from before a renewal", do: m.restartSidecarInOldPod, optional: true},
		{name: "the apps are deleted before the control plane", do: m.loseAppsFirst},
		{name: "a restore beside the old scheduler stops", do: restoreBesideOldScheduler, optional: true},
		{name: "the jobs of the database go on", do: m.restoreOntoDatabase},
		{name: "the apps are deleted after the control plane and its tables", do: m.loseAppsLast},
		{name: "backups after lost writes keep the former files", do: m.backUpAfterLostWrites, optional: true},
		{name: "the command of the doctor deletes jobs without a namespace", do: deleteOrphanedJobs},
	})
}

// installForProduction also completes the workflow "event", which requireWorkGoesOn must still be able to read.
func (m *moving) installForProduction(t *testing.T, c cluster) {
	c.waitForPod(t, "app=postgres", "1/1")
	c.sql(t, "CREATE DATABASE bigger")
	m.admin.env = append(m.admin.env, "DATABASE_URL="+secondDatabase)
	c.lose(t, controlPlane) // An earlier test may have left the namespace.
	c.kubectl(t, "create", "namespace", controlPlane)
	c.kubectl(t, "create", "secret", "generic", "scheduler-database", "-n", controlPlane, "--from-literal=connectionString=host=postgres.default user=postgres sslmode=disable")
	values, err := filepath.Abs("../../samples/production/control-plane.yaml")
	require.NoError(t, err)
	c.dapr(t, "init", "-k", "-n", controlPlane, "--values", values, "--set", "global.ha.enabled=false", "--set", jobsInPostgreSQL, "--wait")
	m.deployWithServers(t, c)
	m.startReceiver(t)
	m.admin.dapr(t, ofShop("workflow", "run", "-k", "order", "-i", "event", `--input={"data": {"id": "event", "item": "hat", "count": 1}}`)...)
	m.admin.awaitOutput(t, "(?m)^event$", "workflow", "list", "-k", "--filter-status", "COMPLETED", "-o", "ids")
}

const orphanedJobs = `jobs or reminders of the namespace "` + moveNamespace + `"`

// loseAppsFirst leaves work that only the database has.
func (m *moving) loseAppsFirst(t *testing.T, c cluster) {
	c.followPage(t, recoveryGuide, "Back up the control plane")
	m.leaveWork(t, "database")
	c.lose(t, moveNamespace)
	c.waitForFinding(t, "orphaned-jobs", "warning", orphanedJobs)
	c.lose(t, controlPlane)
}

// restoreBesideOldScheduler renews the old installation's lease, as its scheduler would from another cluster.
func restoreBesideOldScheduler(t *testing.T, c cluster) {
	const owner = "SELECT installation FROM dapr_scheduler_lease"
	old := c.sql(t, owner)
	c.start(t, filepath.Join(c.bin, "kubectl"), "exec", "postgres", "--", "psql", "-h", "127.0.0.1", "-c",
		"DO $$ BEGIN LOOP UPDATE dapr_scheduler_lease SET expires = now() + interval '5s'; COMMIT; PERFORM pg_sleep(1); END LOOP; END $$")
	defer c.sql(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE 'DO %'")
	require.Contains(t, c.daprFails(t, "init", "-k", "--from-backup", backupFile), "another installation still runs on the same PostgreSQL")
	require.Empty(t, c.kubectl(t, "get", "statefulsets", "-n", controlPlane, "-o", "name"))
	require.Equal(t, old, c.sql(t, owner))
}

func (m *moving) restoreOntoDatabase(t *testing.T, c cluster) {
	require.Contains(t, c.followPage(t, recoveryGuide, "Restore a lost cluster"), "The scheduler's data has survived")
	m.requireWorkGoesOn(t, c, "database")
}

// loseAppsLast leaves work that only the file has.
func (m *moving) loseAppsLast(t *testing.T, c cluster) {
	m.leaveWork(t, "file")
	c.followPage(t, recoveryGuide, "Back up the control plane")
	c.lose(t, controlPlane)
	c.sql(t, "DROP TABLE dapr_scheduler_jobs, dapr_scheduler_notes, dapr_scheduler_lease, dapr_scheduler_replicas")
	c.lose(t, moveNamespace)
	require.Regexp(t, `(?s)[1-9]\d* imported.*created after \S+ may be missing`, c.followPage(t, recoveryGuide, "Restore a lost cluster"))
	m.requireWorkGoesOn(t, c, "file")
}

// backUpAfterLostWrites loses one of the shop's jobs, as a failover to a standby would.
func (m *moving) backUpAfterLostWrites(t *testing.T, c cluster) {
	backUp := func(keeps bool) {
		for file, command := range map[string][]string{
			"nightly.state": ofShop("state", "export", "--live"), "nightly.jobs": {"scheduler", "export"}, "nightly.backup": {"backup"},
		} {
			out := c.dapr(t, append(command, "-k", "-o", file)...)
			require.Equal(t, keeps, strings.Contains(out, "kept as "+file+".previous"))
		}
	}
	m.admin.kubectl(t, inShop("deployment/shop", `await post("jobs/latest", { dueTime: "1h" });`)...)
	backUp(false)
	c.sql(t, "DELETE FROM dapr_scheduler_jobs WHERE key LIKE '%latest'; UPDATE dapr_scheduler_lease SET revision = 0")
	c.waitForFinding(t, "scheduler", "warning", "has lost writes")
	backUp(true)
}

func deleteOrphanedJobs(t *testing.T, c cluster) {
	c.lose(t, moveNamespace)
	_, command, _ := strings.Cut(c.waitForFinding(t, "orphaned-jobs", "warning", orphanedJobs).Fix, ": dapr ")
	c.dapr(t, strings.Fields(command)...)
	require.Empty(t, c.doctor(t).of("orphaned-jobs"))
	require.Equal(t, "0", c.sql(t, "SELECT count(*) FROM dapr_scheduler_jobs"))
	c.kubectl(t, "delete", "secret", "scheduler-database", "-n", controlPlane)
}

// recoverWithEtcd loses all that a cluster has of Dapr and the apps, and takes the jobs from the file.
func (m *moving) recoverWithEtcd(t *testing.T, c cluster) {
	m.startReceiver(t)
	m.leaveWork(t, "etcd")
	require.Contains(t, c.followPage(t, recoveryGuide, "Back up the control plane"), "holds private keys, so only its owner can read it")
	file, err := os.Stat(filepath.Join(c.home, backupFile))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), file.Mode())

	c.lose(t, moveNamespace)
	c.dapr(t, "uninstall", "-k", "--all", "--yes")
	c.lose(t, controlPlane)

	killed := c.start(t, c.cli, "init", "-k", "--from-backup", backupFile)
	killed.await(t, "Waiting for")
	require.NoError(t, killed.cmd.Process.Kill())
	require.Equal(t, -1, killed.exitCode(t))
	require.Contains(t, c.daprFails(t, "backup", "-k", "-n", controlPlane, "-o", backupFile), "a restore is not finished")
	require.Regexp(t, `Jobs and reminders: [1-9]\d* imported`, c.followPage(t, recoveryGuide, "Restore a lost cluster"))
	m.requireWorkGoesOn(t, c, "etcd")
}

// recoverWithPostgreSQL takes the jobs from the database, including those that are newer than the file. Its user first
// installs without the file by mistake.
func (m *moving) recoverWithPostgreSQL(t *testing.T, c cluster) {
	c.kubectl(t, "create", "secret", "generic", "jobs", "-n", controlPlane, "--from-literal=connectionString=host=postgres.default user=postgres sslmode=disable")
	c.dapr(t, "upgrade", "-k", "--set", "dapr_scheduler.postgresql.secretName=jobs")
	c.waitForFinding(t, "backup-file", "warning", "is out of date")
	require.Regexp(t, `(?s)the Secret jobs.*Jobs and reminders in the backup: [1-9]`, c.followPage(t, recoveryGuide, "Back up the control plane"))
	m.leaveWork(t, "postgresql")

	c.lose(t, controlPlane)
	require.Contains(t, c.dapr(t, "init", "-k", "-n", controlPlane), "lacks the root certificate of 2 running sidecars")
	require.Contains(t, c.daprFails(t, "init", "-k", "--from-backup", backupFile), "already installed")
	c.lose(t, moveNamespace, controlPlane)

	require.Contains(t, c.followPage(t, recoveryGuide, "Restore a lost cluster"), "Restored the Secret jobs")
	m.requireWorkGoesOn(t, c, "postgresql")
	m.awaitReceived(t, "remind/etcd-often ", "job/etcd-often ")
	require.NotContains(t, m.shopLog(t), "etcd-once")
}

// lose deletes namespaces with all their volumes.
func (c cluster) lose(t *testing.T, namespaces ...string) {
	t.Helper()
	// The pods go first, because the namespace controller would pause for half of their longest grace period.
	for _, namespace := range namespaces {
		c.kubectl(t, "delete", "deployments,replicasets,statefulsets", "--all", "-n", namespace)
		c.kubectl(t, "delete", "pods", "--all", "-n", namespace, "--now", "--timeout=120s")
	}
	c.kubectl(t, append([]string{"delete", "namespace", "--ignore-not-found", "--timeout=180s"}, namespaces...)...)
	eventually.NoError(t, time.Minute, func() error {
		for owner := range strings.FieldsSeq(c.kubectl(t, "get", "persistentvolumes", "-o", "jsonpath={.items[*].spec.claimRef.namespace}")) {
			if slices.Contains(namespaces, owner) {
				return fmt.Errorf("a volume of %s is left", owner)
			}
		}
		return nil
	})
}

// startReceiver starts the shop with an actor type, a handler for jobs, and a subscription.
func (m *moving) startReceiver(t *testing.T) {
	t.Helper()
	m.admin.kubectl(t, "patch", "deployment/shop", "-p", `{"spec": {"replicas": 1, "template": {
		"metadata": {"annotations": {"dapr.io/app-port": "3000"}},
		"spec": {"containers": [{"name": "app", "command": ["node", "receiver.mjs"]}]}}}}`)
	m.admin.kubectl(t, "rollout", "status", "deployment/shop", "--timeout=180s")
}

// leaveWork creates reminders, jobs, a delayed event and two workflows, and stops the shop before they are due.
func (m *moving) leaveWork(t *testing.T, name string) {
	t.Helper()
	a := m.admin
	run := func(workflow string, count int) {
		id := name + workflow
		a.dapr(t, ofShop("workflow", "run", "-k", workflow, "-i", id, fmt.Sprintf(`--input={"data": {"id": %q, "item": "hat", "count": %d}}`, id, count))...)
		a.awaitOutput(t, "TimerCreated", "workflow", "history", "-k", id)
	}
	run("order", 20)
	run("preorder", 1)
	a.kubectl(t, "exec", "deployment/shop", "-c", "app", "--", "node", "schedule.mjs", name)
	a.kubectl(t, "scale", "deployment/shop", "--replicas=0")
	a.kubectl(t, "wait", "--for=delete", "pod", "-l", "app=shop", "--timeout=60s")
}

// requireWorkGoesOn deploys the apps into a new namespace, and awaits all that leaveWork has created.
func (m *moving) requireWorkGoesOn(t *testing.T, c cluster, name string) {
	t.Helper()
	c.waitForInjector(t)
	c.createStrictNamespace(t, moveNamespace)
	config := filepath.Join(c.home, "admin.kubeconfig") // It must outlast this step's temporary directory.
	require.NoError(t, os.Rename(c.adminOf(t, moveNamespace), config))
	m.admin.env = append(m.admin.env, "KUBECONFIG="+config, "DATABASE_URL="+secondDatabase)
	m.deployApps(t)
	m.startReceiver(t)

	m.admin.awaitOutput(t, name+"order", "workflow", "list", "-k", "--filter-status", "RUNNING")
	m.admin.dapr(t, ofShop("workflow", "raise-event", "-k", name+"order/approval", "--input", "true")...)
	for _, route := range []string{"remind/NAME-once", "remind/NAME-often", "job/NAME-once", "job/NAME-often", "/later"} {
		m.awaitReceived(t, strings.ReplaceAll(route+` .*"NAME"`, "NAME", name))
	}
	for _, id := range []string{name + "order", name + "preorder", "event"} {
		m.admin.awaitOutput(t, "(?m)^"+id+"$", "workflow", "list", "-k", "--filter-status", "COMPLETED", "-o", "ids")
		signatures := c.kubectl(t, "exec", "postgres", "--", "psql", "-h", "127.0.0.1", "-d", "bigger", "-Atc", "SELECT key FROM state WHERE key LIKE '%||"+id+"||signature-%'")
		require.NotEmpty(t, signatures, id)
	}
	once := []string{"Completed charge of " + name + "order", "Completed reserve of " + name + "preorder", "Completed charge of " + name + "preorder"}
	require.ElementsMatch(t, once, completedActivities(m.shopLog(t)))

	c.env = slices.Concat(c.env, guideVariables)
	require.Contains(t, c.dapr(t, "doctor", "-k"), "has the current values, Secrets and certificate authority")
	// The test's database has fsync off, and that warning shows that the doctor has read the shop's symptoms.
	eventually.NoError(t, time.Minute, func() error {
		symptoms := slices.DeleteFunc(c.doctor(t, "-n", moveNamespace), func(f finding) bool { return f.Check != "attention" || f.Level != "warning" })
		if len(symptoms) != 1 || !strings.Contains(symptoms[0].Found, "fsync") {
			return fmt.Errorf("the symptoms are %+v", symptoms)
		}
		return nil
	})
}

func (m *moving) shopLog(t *testing.T) string {
	t.Helper()
	return m.admin.kubectl(t, "logs", "deployment/shop", "-c", "app")
}

func (m *moving) awaitReceived(t *testing.T, patterns ...string) {
	t.Helper()
	eventually.NoError(t, 3*time.Minute, func() error {
		log := m.shopLog(t)
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(log) {
				return fmt.Errorf("no %s in:\n%s", pattern, log)
			}
		}
		return nil
	})
}
