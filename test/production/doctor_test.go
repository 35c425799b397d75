//go:build linux

package production

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestDoctorWithoutAToken(t *testing.T) {
	t.Parallel()
	m := newDeployment(t)
	m.start("dapr run --app-id shop --config production/config.yaml --resources-path production/resources", "up and running")
	m.await("dapr doctor", "writes with the key")
	require.NotRegexp(t, "not checked:|started before", m.sh("dapr doctor"))

	out := m.sh("DAPR_API_TOKEN= dapr doctor")
	require.Regexp(t, `; not checked: encryption, .*shop.*\n$`, out)
	require.NotRegexp(t, `(?m)^(attention|encryption) +warning`, m.sh("DAPR_API_TOKEN= dapr doctor -o table"))

	require.Contains(t, m.sh("touch .dapr/bin/daprd; dapr doctor"), "started before the current build was installed")
}

// The app has no actor store, and loses its only job.
func TestDoctorReportsARestoredSchedulerDatabase(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.database = servers.Postgres(t)
	port, admin, api := servers.FreePort(t), servers.FreePort(t), servers.FreePort(t)
	m.env = append(m.env, "DAPR_SCHEDULER_POSTGRESQL_CONNECTION_STRING="+m.database)
	m.sh("rm .dapr/components/*; echo '{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: plain}}' > .dapr/config.yaml")
	m.start("controlplane scheduler --listen-address=127.0.0.1 --healthz-port=0 --metrics-port=0 --port="+port+" --admin-port="+admin, "uses PostgreSQL")
	m.start("dapr run --app-id shop --dapr-http-port "+api+" --scheduler-host-address 127.0.0.1:"+port, "up and running")
	schedule := func(name string) {
		m.await(`curl -s -w '%{http_code}' -H "dapr-api-token: $DAPR_API_TOKEN" -d '{"dueTime": "720h", "overwrite": true}' 127.0.0.1:`+api+"/v1.0/jobs/"+name, "^204")
	}
	schedule("bill")
	export := "dapr scheduler export -o jobs.backup --admin-port " + admin
	m.sh(export)

	const loss = "Reminders and jobs of shop may be missing"
	require.NotContains(t, m.sh("dapr doctor"), loss)
	for _, hasBackup := range []bool{true, false} {
		m.query("DELETE FROM dapr_scheduler_jobs; UPDATE dapr_scheduler_lease SET revision = 0")
		m.await("dapr doctor", loss)
		advice := regexp.MustCompile(`"(dapr scheduler import .*) PORT".*(DELETE FROM .*')`).FindStringSubmatch(m.sh("dapr doctor"))
		require.NotNil(t, advice)
		if hasBackup {
			m.sh(advice[1] + " " + admin + " -f jobs.backup")
		} else {
			m.query(advice[2])
			// Backups notice a loss that is dismissed, also if the scheduler has jobs again.
			schedule("other")
			require.Contains(t, m.sh(export+" 2>&1"), "kept as jobs.backup.previous")
		}
		m.await("dapr doctor", "nothing that was read of the running apps needs attention")
	}
}
