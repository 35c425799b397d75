//go:build kubernetes

package kubernetes

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// schedulerBackup is the name of the backup's Deployment and claim.
const schedulerBackup = "dapr-scheduler-backup"

// forProduction are the flags that turn on the backup, the NetworkPolicies and the objects for Prometheus.
var forProduction = []string{
	"--set", "networkPolicy.enabled=true,podMonitor.enabled=true,alerts.enabled=true",
	"--set", "schedulerBackup.enabled=true,schedulerBackup.keep=1000,schedulerBackup.schedule=@every 3s",
}

// backupCommand returns the arguments of kubectl for a command of the backup.
func backupCommand(args ...string) []string {
	return append([]string{"exec", "-n", controlPlane, "deployment/" + schedulerBackup, "--", "/scheduler", "backup"}, args...)
}

// savedBackup has a backup outside the cluster.
type savedBackup struct{ name, content string }

// made schedules a job, and waits until a backup has it.
func (b *savedBackup) made(t *testing.T, c cluster) {
	const schedule = `fetch("http://127.0.0.1:3500/v1.0/jobs/invoice", {method: "POST", body: '{"dueTime": "48h", "data": "order 7", "overwrite": true}'})
		.then(async answer => { console.log(await answer.text()); process.exit(answer.ok ? 0 : 1) })`
	eventually.NoError(t, 2*time.Minute, func() error {
		if out, err := c.tryKubectl(t, "exec", "deployment/nodeapp", "-c", "node", "--", "node", "-e", schedule); err != nil {
			return errors.New(out)
		}
		return nil
	})
	withTheJob := regexp.MustCompile(`(?m)^(\S+) +\S+ +1$`)
	eventually.NoError(t, 2*time.Minute, func() error {
		out, _ := c.tryKubectl(t, backupCommand("list")...)
		found := withTheJob.FindStringSubmatch(out)
		if found == nil {
			return fmt.Errorf("no backup has one job: %s", out)
		}
		b.name = found[1]
		return nil
	})
}

// fetch copies the backup out of the cluster.
func (b *savedBackup) fetch(t *testing.T, c cluster) {
	eventually.NoError(t, time.Minute, func() error {
		cmd := exec.CommandContext(t.Context(), filepath.Join(c.bin, "kubectl"), backupCommand("print", b.name)...)
		var errOut strings.Builder
		cmd.Env, cmd.Stderr = c.env, &errOut
		out, err := cmd.Output()
		if b.content = string(out); err != nil || len(out) == 0 {
			return fmt.Errorf("%d bytes: %s", len(out), errOut.String())
		}
		return nil
	})
}

func (b *savedBackup) restore(t *testing.T, c cluster) {
	require.NotContains(t, c.dapr(t, "scheduler", "list", "-k"), "invoice")
	cmd := exec.CommandContext(t.Context(), c.cli, "scheduler", "import", "-k", "--keep-existing", "-f", "-")
	cmd.Env, cmd.Stdin = c.env, strings.NewReader(b.content)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
	require.Contains(t, c.dapr(t, "scheduler", "get", "-k", "app/nodeapp/invoice", "-o", "json"), `"dueTime": "48h"`)
	encoded := regexp.MustCompile(`"job":"([^"]+)"`).FindStringSubmatch(c.dapr(t, "scheduler", "export", "-k", "-o", "-"))
	require.NotNil(t, encoded)
	job, err := base64.StdEncoding.DecodeString(encoded[1])
	require.NoError(t, err)
	require.Contains(t, string(job), "order 7", "only an export shows the data")
}

func productionChecks(t *testing.T, c cluster) {
	c.policiesAllowAllConnections(t, controlPlane,
		"node > dapr-operator:api", "node > dapr-scheduler-server:api", "dapr-scheduler-backup > dapr-scheduler-server:api")
	eventually.NoError(t, time.Minute, func() error {
		levels := make(map[string]string)
		all := c.doctor(t, "--production")
		for _, f := range all {
			levels[f.Check] = f.Level
		}
		for check, want := range map[string]string{"sizes": "warning", "replicas": "warning", "network-policies": "ok", "monitoring": "ok", "backup": "ok"} {
			if levels[check] != want {
				return fmt.Errorf("the check %s is not %s: %+v", check, want, all)
			}
		}
		return nil
	})
}
