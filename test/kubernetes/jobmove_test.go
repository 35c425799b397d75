//go:build kubernetes

package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const jobsSecret = "dapr_scheduler.postgresql.secretName="

// TestMovingJobs follows docs/guide/scheduler-postgresql.md with three members of etcd, under a reminder and workflows.
func TestMovingJobs(t *testing.T) {
	c := startedCluster(t)
	c.loadRuntime(t)
	c.loadRedis(t)
	c.loadProbe(t)
	c.load(t, postgresImage(t))
	c.kubectl(t, "apply", "-f", sample("redis"), "-f", "testdata/move/postgres.yaml")
	defer func() {
		c.kubectl(t, "delete", "--ignore-not-found", "-f", "testdata/counters.yaml", "-f", sample("redis"), "-f", "testdata/move/postgres.yaml")
		c.kubectl(t, "delete", "--ignore-not-found", "secret", "-n", controlPlane, "jobs", "wrong")
		c.dapr(t, "uninstall", "-k", "--all", "--yes")
	}()
	c.dapr(t, "init", "-k", "--wait", "--set", "dapr_scheduler.replicaCount=3,networkPolicy.enabled=true")
	for name, user := range map[string]string{"jobs": "postgres", "wrong": "nobody:hunter2"} {
		c.kubectl(t, "create", "secret", "generic", name, "-n", controlPlane, "--from-literal=connectionString=postgres://"+user+"@postgres.default/postgres")
	}
	c.waitForInjector(t)
	c.kubectl(t, "rollout", "status", "deployment/redis", "--timeout=90s")
	c.kubectl(t, "apply", "-f", "testdata/counters.yaml")
	c.kubectl(t, "rollout", "status", "deployment/counters", "--timeout=120s")
	c.waitForPod(t, "app=postgres", "1/1")
	l := load{c, c.waitForPod(t, "app=load", "2/2").Metadata.Name}
	l.clock(t, "start")
	c.dapr(t, "actor", "invoke", "-k", "-a", "counters", "counter", "old", "start")
	c.runSteps(t, []step{
		{name: "a wrong connection string and Helm alone change nothing", do: movesAreRefused, optional: true},
		{name: "a killed move is repeated", do: l.reminded(underWorkflows(jobsMoveToPostgreSQL))},
		{name: "the jobs return to the old volumes", do: l.reminded(jobsReturnToEtcd)},
		{name: "plain manifests do not start on an empty database", do: emptyDatabaseIsRefused},
	})
}

func movesAreRefused(t *testing.T, c cluster) {
	before := c.helm(t, "history", "dapr", "-n", controlPlane)
	require.Regexp(t, `nothing was changed.*"missing" not found`, c.daprFails(t, "upgrade", "-k", "--set", jobsSecret+"missing"))
	out := c.daprFails(t, "upgrade", "-k", "--set", jobsSecret+"wrong")
	require.Regexp(t, `nothing was changed.*"nobody" does not exist`, out)
	require.NotContains(t, out, "hunter2")
	out, err := c.run(t, filepath.Join(c.bin, "helm"), "upgrade", "dapr", "../../embed/chart", "-n", controlPlane, "--reuse-values", "--set", jobsSecret+"jobs")
	require.Error(t, err, out)
	require.Contains(t, out, "the scheduler's jobs are in etcd")
	require.Equal(t, before, c.helm(t, "history", "dapr", "-n", controlPlane))
}

func jobsMoveToPostgreSQL(t *testing.T, c cluster) {
	command := []string{"upgrade", "-k", "--set", jobsSecret + "jobs,dapr_scheduler.replicaCount=2"}
	first := c.start(t, c.cli, command...)
	first.await(t, "Waiting for")
	require.NoError(t, first.cmd.Process.Kill())
	require.Equal(t, -1, first.exitCode(t))
	c.waitForFinding(t, "scheduler", "warning", "jobs to PostgreSQL is not finished")

	c.dapr(t, command...)
	require.Len(t, c.replicas(t, scheduler), 2)
	require.NotContains(t, c.kubectl(t, "get", "pods", "-n", controlPlane, "-l", "app="+scheduler, "-o", "yaml"), "persistentVolumeClaim")
	require.Contains(t, fmt.Sprint(c.doctor(t)), "keeps its jobs in your PostgreSQL")
	require.Contains(t, c.dapr(t, command...), "Nothing to do")
	c.dapr(t, "scheduler", "export", "-k", "-o", "jobs.backup")
}

func jobsReturnToEtcd(t *testing.T, c cluster) {
	c.dapr(t, "scheduler", "delete", "-k", "actor/counter/old/tick")
	c.dapr(t, "actor", "invoke", "-k", "-a", "counters", "counter", "new", "start")
	require.Contains(t, c.dapr(t, "upgrade", "-k", "--set", jobsSecret, "--unset", "dapr_scheduler.replicaCount"), "The scheduler's jobs are in etcd")
	jobs := c.dapr(t, "scheduler", "list", "-k")
	require.Contains(t, jobs, "actor/counter/new/tick")
	require.NotContains(t, jobs, "actor/counter/old/tick")
	require.Contains(t, fmt.Sprint(c.doctor(t)), "keeps its jobs on 1 volume")
}

// emptyDatabaseIsRefused does what a GitOps tool does that may replace objects.
func emptyDatabaseIsRefused(t *testing.T, c cluster) {
	c.sql(t, "DROP TABLE dapr_scheduler_jobs, dapr_scheduler_notes, dapr_scheduler_lease, dapr_scheduler_replicas")
	_, tag, _ := strings.Cut(c.kubectl(t, "get", "statefulset", scheduler, "-n", controlPlane, "-o", "jsonpath={..image}"), ":")
	manifest := c.helm(t, "template", "dapr", "../../embed/chart", "-n", controlPlane, "--set-string", "global.tag="+tag+","+jobsSecret+"jobs",
		"--show-only", "charts/dapr_scheduler/templates/statefulset.yaml")
	file := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.WriteFile(file, []byte(manifest), 0o600))
	c.kubectl(t, "replace", "--force", "-f", file)
	defer c.kubectl(t, "delete", "--cascade=foreground", "-f", file) // Helm no longer owns it
	eventually.NoError(t, 2*time.Minute, func() error {
		if log, _ := c.tryKubectl(t, "logs", "-n", controlPlane, scheduler+"-0"); !strings.Contains(log, "says that its jobs are in etcd") {
			return errors.New(log)
		}
		return nil
	})
	c.waitForFinding(t, "scheduler", "error", "is set up for PostgreSQL, but its jobs are in etcd")
}
