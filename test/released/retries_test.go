//go:build linux

package released

import (
	"crypto/x509"
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/task"
	kitpem "github.com/dapr/kit/crypto/pem"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// retriesFixture has these instances in each store with an index:
//
//   - "retried" has failed, was retried, and waits for an event.
//   - "failed" has failed, and was never retried.
//
// It also has the job of a cron binding, and a certificate authority whose first key was revoked.
const retriesFixture = "retries.tar.gz"

const (
	// revokedIssuer is the issuer's certificate from before the revocation.
	revokedIssuer = "revoked-issuer.crt"
	issuerFile    = ".dapr/data/local/authority/issuer.crt"
	// cronStopped has a time at which the cron binding's job existed, and had not fired.
	cronStopped = "cron-stopped.txt"
	cronPeriod  = 30 * time.Second
)

// pay calls two activities, of which the second fails until the app is mended, and then waits for an event.
func pay(ctx *task.WorkflowContext) (any, error) {
	var first, second, event string
	ctx.SetCustomStatus("waiting")
	if err := ctx.CallActivity("fast").Await(&first); err != nil {
		return nil, err
	}
	if err := ctx.CallActivity("debit").Await(&second); err != nil {
		return nil, err
	}
	err := ctx.WaitForSingleEvent("go", -1).Await(&event)
	return first + "," + second + "," + event, err
}

// debit fails in the version before, until the app is mended.
func (a *durableApp) debit(task.ActivityContext) (any, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.version == before && !a.mended {
		return nil, errors.New(outage)
	}
	return "charged " + a.version, nil
}

func (m *machine) runWithPayments(version string) (apps []*durableApp, stop func()) {
	return m.runEach(appsWithIndex, version, ".dapr/config.yaml", map[string]task.Workflow{"pay": pay})
}

func (a *durableApp) failAndRetry() {
	for _, id := range []string{"retried", "failed"} {
		a.call(http.MethodPost, "/v1.0/workflows/dapr/pay/start?instanceID="+id, "")
		a.awaitFailed(id)
	}
	a.mu.Lock()
	a.mended = true
	a.mu.Unlock()
	a.call(http.MethodPost, instances+"/retried/retry", "")
	a.awaitBody(instances+"/retried/history", "charged before")
}

func (m *machine) runWithCron(version string) *durableApp {
	m.write("cron/report.yaml", `apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: report}
spec: {type: bindings.cron, version: v1, metadata: [{name: schedule, value: "@every `+cronPeriod.String()+`"}, {name: oncePerApp, value: "true"}]}
`)
	return m.runWithoutWorker("timer", version, "--resources-path", "cron")
}

func (m *machine) writeCronJob() {
	a := m.runWithCron(before)
	eventually.True(m.t, func() bool {
		return strings.Contains(m.output("dapr", "scheduler", "list", "--output", "json"), "dapr.internal.cron.report")
	}, "the scheduler has the binding's job")
	a.stop()
	require.Empty(m.t, a.calls(), "the job has fired: record on a machine that is less busy")
	m.write(cronStopped, time.Now().Format(time.RFC3339Nano))
}

func (m *machine) revokeAuthority() {
	m.writeMTLSConfig()
	till := m.run("till", "--config", mtlsConfig)
	m.write(revokedIssuer, m.read(issuerFile))
	m.output("dapr", "mtls", "renew-certificate", "--revoke")
	till.stop()
}

func writeRetries(t *testing.T) {
	t.Helper()
	m := newMachine(t)
	m.initialise()
	m.revokeAuthority()
	m.writeCronJob()
	m.writeActorStore(onRedis, "state.redis", `{name: redisHost, value: "localhost:`+m.redisPort+`"}`)
	database := m.startPostgres()
	apps, stop := m.runWithPayments(before)
	for _, a := range apps {
		a.failAndRetry()
	}
	stop()
	m.dumpPostgres(database, postgresDump, "||retried||history")
	require.NoError(t, os.RemoveAll(m.path(onPostgres))) // it names a port of this machine
	m.pack(retriesFixture)
}

func TestRetriesCronJobsAndRevokedRootsOpenWhole(t *testing.T) {
	t.Parallel()
	if *record != "" {
		writeRetries(t)
	}
	for name, check := range map[string]func(*machine){"retries": checkRetries, "cron": checkCronJob, "roots": checkRevokedRoot} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachFixture(t, retriesFixture, check)
		})
	}
}

func checkRetries(m *machine) {
	m.restorePostgres(m.startPostgres(), postgresDump)
	apps, stop := m.runWithPayments(after)
	for _, a := range apps {
		a.raise("retried", "1")
		a.call(http.MethodPost, instances+"/failed/retry", "")
		a.awaitBody(instances+"/failed/history", "charged after")
	}
	stop()

	apps, stop = m.runWithPayments(after)
	defer stop()
	for _, a := range apps {
		a.raise("failed", "2")
		a.awaitInstance("retried", "COMPLETED", `"before,charged before,1"`)
		a.awaitInstance("failed", "COMPLETED", `"before,charged after,2"`)
	}
}

// checkCronJob expects the first tick that the app has missed. A new job would begin with a later one.
func checkCronJob(m *machine) {
	stopped, err := time.Parse(time.RFC3339Nano, m.read(cronStopped))
	require.NoError(m.t, err)
	a := m.runWithCron(after)
	eventually.True(m.t, func() bool { return len(a.calls()) > 0 }, "a tick arrives")
	a.stop()
	first, err := time.Parse(time.RFC3339, strings.TrimPrefix(a.calls()[0], "tick "))
	require.NoError(m.t, err)
	assert.WithinDuration(m.t, stopped, first, cronPeriod)
}

func checkRevokedRoot(m *machine) {
	stored := m.certificates(m.read(".dapr/data/local/authority/ca.crt"))
	for range 2 {
		var served localservice.Authority
		till := m.run("till", "--config", mtlsConfig)
		require.NoError(m.t, m.service().Call(m.t.Context(), http.MethodPut, "/authority", &served))
		till.stop()
		m.stopService()

		anchors := m.certificates(served.Anchors)
		for _, root := range stored { // A revoked root stays, because it verifies the histories that were signed before.
			assert.True(m.t, slices.ContainsFunc(anchors, root.Equal), "the root that expires at %s is kept", root.NotAfter)
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(served.Anchors))
		_, err := m.certificates(m.read(issuerFile))[0].Verify(x509.VerifyOptions{Roots: roots})
		require.NoError(m.t, err)
		_, err = m.certificates(m.read(revokedIssuer))[0].Verify(x509.VerifyOptions{Roots: roots})
		require.Error(m.t, err)
	}
}

func (m *machine) certificates(text string) []*x509.Certificate {
	all, err := kitpem.DecodePEMCertificates([]byte(text))
	require.NoError(m.t, err)
	return all
}
