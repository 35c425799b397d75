//go:build linux

package released

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// schedulerFixture has the work of the app shop of durableFixture, with the scheduler's tables in PostgreSQL. The app's
// actor store remembers that scheduler.
const schedulerFixture = "scheduler.tar.gz"

// runOnTables is runBoth for the app of schedulerFixture.
func (m *machine) runOnTables(database, version string, beforeApp func(appID string, scheduler *grpc.ClientConn)) (a *durableApp, stop func()) {
	m.env = []string{"DAPR_SCHEDULER_POSTGRESQL_CONNECTION_STRING=" + database}
	port, stopScheduler := m.startScheduler()
	m.env = nil
	beforeApp("shop", m.dialScheduler(port))
	a = m.runDurable("shop", version, "--scheduler-host-address", "127.0.0.1:"+port)
	return a, func() {
		a.stop()
		stopScheduler()
		m.stopService()
	}
}

func writeSchedulerTables(t *testing.T) {
	t.Helper()
	m := newMachine(t)
	m.initialise()
	database := servers.Postgres(t)
	schedulers := make(map[string]*grpc.ClientConn)
	a, stop := m.runOnTables(database, before, func(appID string, scheduler *grpc.ClientConn) { schedulers[appID] = scheduler })
	began := time.Now()
	a.begin()
	m.writeNotes(schedulers)
	stop()
	require.Less(t, time.Since(began), delay(), "timers may have fired: record on a machine that is less busy")
	m.dumpPostgres(database, postgresDump, "dapr_scheduler_jobs")
	m.pack(schedulerFixture)
}

func TestSchedulerTablesOpenWhole(t *testing.T) {
	t.Parallel()
	if *record != "" {
		writeSchedulerTables(t)
	}
	const lossAdvice = "DAPR_ACCEPT_SCHEDULER"
	t.Run("another scheduler is noticed", func(t *testing.T) {
		t.Parallel()
		eachFixture(t, schedulerFixture, func(m *machine) { m.runDurable("shop", after).awaitBody(symptoms, lossAdvice) })
	})
	eachFixture(t, schedulerFixture, func(m *machine) {
		database := servers.Postgres(m.t)
		m.restorePostgres(database, postgresDump)
		for _, check := range []func(*durableApp) []string{checkFirstStart, checkSecondStart} {
			a, stop := m.runOnTables(database, after, m.checkNotes)
			want := check(a)
			assert.Contains(m.t, a.call(http.MethodGet, "/v1.0/jobs/later", "").body, "ü €")
			assert.NotContains(m.t, a.call(http.MethodGet, symptoms, "").body, lossAdvice)
			stop()
			assert.ElementsMatch(m.t, want, a.calls())
		}
	})
}
