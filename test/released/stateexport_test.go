//go:build linux

package released

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// stateExport is the file in queuesFixture that "dapr state export" has written for the app on PostgreSQL.
const stateExport = "app.state"

// saveForExport stores what an export has besides workflows.
func (a *durableApp) saveForExport() {
	const distant = `{"dueTime":"2100-01-01T00:00:00Z","data":"größe"}`
	a.call(http.MethodPost, "/v1.0/state/statestore", `[{"key":"basket","value":`+basket+`,"metadata":{"ttlInSeconds":"2000000000"}}]`)
	a.call(http.MethodPut, a.actor()+"/method/add", "")
	a.call(http.MethodPut, a.actor()+"/state", `[{"operation":"upsert","request":{"key":"basket","value":`+basket+`}}]`)
	a.call(http.MethodPost, a.actor()+"/reminders/later", distant)
	a.call(http.MethodPost, "/v1.0/jobs/later", distant)
}

// writeStateExport also imports the file into its source, so that a store and the scheduler have the marks of an import.
func (m *machine) writeStateExport() {
	m.transferState("export", "--output-file", stateExport)
	m.transferState("import", "--input-file", stateExport)
}

func (m *machine) transferState(args ...string) {
	m.output(slices.Concat([]string{"dapr", "state"}, args, []string{"--app-id", onPostgres, "--resources-path", onPostgres, "--config", queuesConfig})...)
}

// testStateExport imports the export into SQLite on another machine, which must then pass the checks of the fixture's own.
func testStateExport(t *testing.T) {
	t.Parallel()
	eachFixture(t, queuesFixture, func(released *machine) {
		m := newMachine(released.t)
		m.initialise()
		m.writeQueuesConfig()
		m.writeSQLiteStore(onPostgres)
		m.transferState("import", "--input-file", released.path(stateExport))
		apps, stop := m.runWithQueues(after, onPostgres)
		a := apps[0]
		checkAndAdvanceQueues(a)
		checkAndEmptyQueues(a)

		a.call(http.MethodPut, a.actor()+"/method/list", "")
		const value = "/v1.0/state/statestore/basket"
		for _, path := range []string{value, a.actor() + "/state/basket"} {
			assert.JSONEq(a.t, basket, a.call(http.MethodGet, path, "").body, path)
		}
		assert.NotEmpty(a.t, a.call(http.MethodGet, value, "").header.Get("Metadata.ttlExpireTime"))
		for _, path := range []string{"/v1.0/jobs/later", a.actor() + "/reminders/later"} {
			assert.Contains(a.t, a.call(http.MethodGet, path, "").body, "größe", path)
		}

		// The same file also takes the app back, after all its work has finished.
		m.transferState("import", "--input-file", released.path(stateExport), "--replace", "--dry-run")
		stop()
		m.transferState("import", "--input-file", released.path(stateExport), "--replace", "--yes")
		apps, _ = m.runWithQueues(after, onPostgres)
		checkAndAdvanceQueues(apps[0])
	})
}

func (m *machine) writeSQLiteStore(appID string) {
	m.writeActorStore(appID, "state.sqlite", fmt.Sprintf("{name: connectionString, value: %q}", m.path(appID+".db")))
}

// stateOutput is output for the commands that re-encrypt and import state.
func stateOutput(m *machine) []string {
	m.initialise()
	m.writeEncryptionKey()
	m.writeSQLiteStore("vault")
	m.encrypt("vault")
	a := m.runWithoutWorker("vault", after, "--resources-path", "vault")
	a.saveForExport()
	const keys = "/v1.0-alpha1/encryption-keys?count=true"
	all := m.fieldsOf("GET "+keys, a.call(http.MethodGet, keys, "").body)
	all = append(all, m.outputsOf("state reencrypt --app-id vault")...)
	a.stop()
	m.output("dapr", "state", "export", "--app-id", "vault", "--resources-path", "vault", "--output-file", stateExport)
	const importFile = "state import --app-id vault --resources-path vault --input-file " + stateExport
	all = append(all, m.outputsOf(importFile+" --replace --dry-run --skip basket")...)
	return append(all, m.outputsOf(importFile)...)
}
