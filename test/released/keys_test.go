//go:build linux

package released

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// keysFixture has the same instances and the same actor in each store with an index. In Redis and PostgreSQL, their
// rows are encrypted.
//
//   - "first", "second", "done" and "parent" have their input as their key, and "child" has its parent's.
//   - "claims" has no key. It is suspended, with two events that start an instance if it has ended.
const keysFixture = "keys.tar.gz"

const basket = `{"items":["tea","größe"],"total":12345678901234567890}`

func (m *machine) runWithKeys(version, config string) (apps []*durableApp, stop func()) {
	return m.runEach(appsWithIndex, version, config, map[string]task.Workflow{"warranty": warranty})
}

func (m *machine) writeEncryptionKey() {
	m.write("secrets.json", `{"key": "000102030405060708090a0b0c0d0e0f"}`)
}

// encrypt changes the resources that writeActorStore has written, so that the store encrypts actors and workflows.
func (m *machine) encrypt(appID string) {
	const settings = `{name: encryptActorState, value: "true"}, {name: primaryEncryptionKey, secretKeyRef: {name: key}}, `
	m.write(appID+"/all.yaml", strings.Replace(m.read(appID+"/all.yaml"), "metadata: [", "metadata: ["+settings, 1))
	m.write(appID+"/all.yaml", strings.Replace(m.read(appID+"/all.yaml"), "spec:", "auth: {secretStore: secrets}\nspec:", 1))
	m.write(appID+"/secrets.yaml", fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: secrets}\n"+
		"spec: {type: secretstores.local.file, version: v1, metadata: [{name: secretsFile, value: %q}]}\n", m.path("secrets.json")))
}

func writeKeys(t *testing.T) {
	t.Helper()
	m := newMachine(t)
	m.initialise()
	m.writeEncryptionKey()
	m.write("keys.yaml", m.read(".dapr/config.yaml")+"  workflow: {keys: [{name: order, key: input}]}\n")
	m.writeActorStore(onRedis, "state.redis", fmt.Sprintf(`{name: redisHost, value: "localhost:%s"}`, m.redisPort))
	database := m.startPostgres()
	m.encrypt(onRedis)
	m.encrypt(onPostgres)
	apps, stop := m.runWithKeys(before, "keys.yaml")
	for _, a := range apps {
		start := func(id, input string) {
			a.call(http.MethodPost, "/v1.0/workflows/dapr/order/start?instanceID="+id, fmt.Sprintf("%q", input))
		}
		for _, id := range []string{"first", "second"} {
			start(id, "event")
			a.awaitInstance(id, "RUNNING", "")
		}
		start("done", "größe €")
		a.awaitInstance("done", "COMPLETED", `"before,"`)
		start("parent", "child")
		a.awaitInstance("child", "RUNNING", "")

		a.call(http.MethodPost, "/v1.0/workflows/dapr/warranty/start?instanceID=claims", "")
		a.awaitInstance("claims", "RUNNING", "")
		a.call(http.MethodPost, "/v1.0/workflows/dapr/claims/pause", "")
		a.awaitInstance("claims", "SUSPENDED", "")
		for _, claim := range []string{`"torn"`, `"broken"`} {
			a.call(http.MethodPost, "/v1.0/workflows/dapr/claims/raiseEvent/go/orStart/warranty", claim)
		}

		a.call(http.MethodPut, a.actor()+"/method/add", "")
		a.call(http.MethodPut, a.actor()+"/state", `[{"operation":"upsert","request":{"key":"basket","value":`+basket+`}}]`)
	}
	stop()
	m.dumpPostgres(database, postgresDump, base64.StdEncoding.EncodeToString([]byte("\x00\xffseal"))) // the start of an envelope
	require.NotContains(t, m.read(postgresDump), "größe\"")
	require.NoError(t, os.RemoveAll(m.path(onPostgres))) // it names a port of this machine
	m.pack(keysFixture)
}

func (a *durableApp) actor() string { return "/v1.0/actors/" + a.id + "/1" }

// The apps start without the rule for keys, so that each key that a list finds is a stored one.
func TestKeysAndEncryptedRowsOpenWhole(t *testing.T) {
	t.Parallel()
	if *record != "" {
		writeKeys(t)
	}
	eachFixture(t, keysFixture, func(m *machine) {
		m.restorePostgres(m.startPostgres(), postgresDump)
		m.encrypt(onPostgres)
		for _, check := range []func(*durableApp){checkAndEndKeyedInstances, checkEndedKeyedInstances} {
			apps, stop := m.runWithKeys(after, ".dapr/config.yaml")
			for _, a := range apps {
				check(a)
				a.call(http.MethodPut, a.actor()+"/method/list", "")
				assert.Equal(a.t, basket, a.call(http.MethodGet, a.actor()+"/state/basket", "").body, a.id) //nolint:testifylint // JSONEq would round the number
			}
			stop()
		}
	})
}

func checkAndEndKeyedInstances(a *durableApp) {
	a.awaitList("key=event", "second", "first")
	a.awaitList("key=child&name=order&status=RUNNING", "child", "parent")
	a.awaitList("key=gr%C3%B6%C3%9Fe+%E2%82%AC", "done")
	a.awaitInstance("done", "COMPLETED", `"before,"`)
	a.raise("first", "paid")
	a.raise("child", "sent")
	a.call(http.MethodPost, "/v1.0/workflows/dapr/claims/resume", "")
	checkEndedKeyedInstances(a)
}

func checkEndedKeyedInstances(a *durableApp) {
	a.awaitInstance("first", "COMPLETED", `"before,paid"`)
	a.awaitInstance("parent", "COMPLETED", `"before,before,sent"`)
	a.awaitInstance("claims", "COMPLETED", `"broken"`)
	a.awaitList("key=event&status=RUNNING", "second")
	a.awaitList("key=event&status=COMPLETED", "first")
	a.awaitList("key=child&status=COMPLETED", "child", "parent")
}

// keyOutput is output for the keys of instances, and for raise-or-start.
func keyOutput(m *machine) (all []string) {
	m.initialise()
	m.write("keys.yaml", m.read(".dapr/config.yaml")+"  workflow: {keys: [{name: order, key: input}]}\n")
	apps, _ := m.runEach([]string{onSQLite}, after, "keys.yaml", map[string]task.Workflow{"warranty": warranty})
	a := apps[0]
	a.call(http.MethodPost, "/v1.0/workflows/dapr/order/start?instanceID=a", `"event"`)
	a.awaitInstance("a", "RUNNING", "")
	for _, r := range [][3]string{
		{http.MethodGet, instances + "?key=event&idPrefix=a"},
		{http.MethodGet, instances + "/a"},
		{http.MethodPost, "/v1.0/workflows/dapr/b/raiseEvent/go/orStart/warranty", `"torn"`},
	} {
		all = append(all, m.fieldsOf(r[0]+" "+r[1], a.call(r[0], r[1], r[2]).body)...)
	}
	return append(all, m.outputsOf("workflow list --filter-key event", "workflow explain a")...)
}
