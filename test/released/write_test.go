//go:build linux

package released

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// homeFixture has state, events, an outbox, traces, logs and a certificate authority.
const homeFixture = "home.tar.gz"

// The app shop subscribes to all of these topics, and the app Audit_2 to the first.
var topics = []topic{"pubsub/orders", "pubsub/Orders", "pubsub/eu.Orders.paid", "pubsub/a=2eb:c", "redisbus/orders", "redisbus/eu.Orders.paid"}

// outboxTopic gets the events of the store ledger.
const outboxTopic topic = "redisbus/booked"

// stores are the state stores that have values. statestore is created by "dapr init".
var stores = []string{"statestore", "byname", "noprefix", "encrypted", "redis", "redisencrypted"}

// values are what the app shop has in each store, as JSON.
var values = map[string]string{
	"cart": `{"items":["hat","coat"],"total":12.5}`, "Cart": `"upper case"`, "number": `12345678901234567890`, "größe.1": `"ü €"`, "expires": `true`,
}

// writeResources writes the components that the user has added.
func (m *machine) writeResources() {
	component := func(name, kind, more string, metadata ...string) {
		m.write(".dapr/components/"+name+".yaml", fmt.Sprintf(
			"apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\n%sspec:\n  type: %s\n  version: v1\n  metadata:\n  - {name: %s}\n",
			name, more, kind, strings.Join(metadata, "}\n  - {name: ")))
	}
	const secrets, key = "auth: {secretStore: secrets}\n", "primaryEncryptionKey, secretKeyRef: {name: key, key: key}"
	sqlite := fmt.Sprintf("connectionString, value: %q", m.path(".dapr/data/own.db"))
	redis := fmt.Sprintf(`redisHost, value: "localhost:%s"`, m.redisPort)
	m.write("secrets.json", `{"key": "000102030405060708090a0b0c0d0e0f"}`)
	component("secrets", "secretstores.local.file", "", fmt.Sprintf("secretsFile, value: %q", m.path("secrets.json")))
	component("byname", "state.sqlite", "", sqlite, "keyPrefix, value: name")
	component("noprefix", "state.sqlite", "", sqlite, "keyPrefix, value: none")
	component("encrypted", "state.sqlite", secrets, sqlite, key)
	const both = "scopes: [shop, till]\n"
	component("redis", "state.redis", both, redis)
	component("redisencrypted", "state.redis", secrets+"scopes: [shop]\n", redis, key, "keyPrefix, value: secret")
	component("redisplain", "state.redis", "scopes: [till]\n", redis, "keyPrefix, value: none")
	component("redisbus", "pubsub.redis", both, redis, "processingTimeout, value: 3s", "redeliverInterval, value: 200ms")
	component("ledger", "state.sqlite", "scopes: [shop]\n", sqlite, "keyPrefix, value: ledger",
		"outboxPubsub, value: pubsub", "outboxPublishPubsub, value: redisbus", "outboxPublishTopic, value: booked")
}

const mtlsConfig = "mtls.yaml"

func (m *machine) writeMTLSConfig() {
	m.write(mtlsConfig, "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: mtls}\nspec:\n  mtls: {enabled: true}\n")
}

// noted is what the released programs have responded about their data.
type noted struct {
	// State has the response for each store and key, with a slash between them.
	State map[string]stateResponse
	// Spans are the ids of the spans of all traces.
	Spans []string
}

type stateResponse struct{ ETag, Expires string }

// writeData uses the programs as a user would, and packs the home directory.
func writeData(t *testing.T) {
	t.Helper()
	m := newMachine(t)
	m.initialise()
	m.writeResources()
	n := noted{State: make(map[string]stateResponse)}

	till := m.run("till")
	shopApp, auditApp := newSubscriber(t, "3 fails", topics...), newSubscriber(t, "", topics[0])
	shop, audit := m.run("shop", "--app-port", shopApp.port), m.run("Audit_2", "--app-port", auditApp.port)
	for _, store := range stores {
		path := "/v1.0/state/" + store
		shop.call(http.MethodPost, path, `[{"key":"cart","value":"old"},{"key":"deleted","value":1},{"key":"expired","value":1,"metadata":{"ttlInSeconds":"1"}}]`)
		shop.call(http.MethodDelete, path+"/deleted", "")
		for key, value := range values {
			metadata := ""
			if key == "expires" {
				metadata = `"ttlInSeconds":"2000000000"`
			}
			shop.call(http.MethodPost, path, fmt.Sprintf(`[{"key":%q,"value":%s,"metadata":{%s}}]`, key, value, metadata))
			n.State[store+"/"+key] = stateOf(shop.call(http.MethodGet, path+"/"+key, ""))
		}
	}
	till.call(http.MethodPost, "/v1.0/state/statestore", `[{"key":"cart","value":"of the till"}]`)

	auditApp.await(t, till.publish(topics, "1")[0])
	audit.stop()
	shopApp.await(t, slices.Concat(events(topics, "1"), till.publish(topics, "2", "3 fails", "4"))...)

	// While a value has the name of the topic, Redis refuses the event of the outbox.
	till.call(http.MethodPost, "/v1.0/state/redisplain", `[{"key":"booked","value":1}]`)
	shop.call(http.MethodPost, "/v1.0/state/ledger/transaction", `{"operations":[{"operation":"upsert","request":{"key":"entry","value":"committed"}}]}`)
	eventually.True(t, func() bool {
		return !slices.ContainsFunc(stores, func(store string) bool {
			return shop.call(http.MethodGet, "/v1.0/state/"+store+"/expired", "").body != ""
		})
	}, "the values expire")
	shop.stop()
	till.call(http.MethodDelete, "/v1.0/state/redisplain/booked", "")
	till.stop()

	// After a second start, the embedded Redis has a snapshot and a journal.
	m.stopService()
	m.writeMTLSConfig()
	till = m.run("till", "--config", mtlsConfig)
	till.publish(topics, "5", "6")
	till.stop()
	m.output("dapr", "run", "--app-id", "greeter", "--log-level", "fatal", "--", "echo", "hello")
	n.Spans = m.spans()
	require.NotEmpty(t, n.Spans)
	m.stopService()

	text, err := json.MarshalIndent(n, "", " ")
	require.NoError(t, err)
	m.write("noted.json", string(text))
	m.pack(homeFixture)
}

func stateOf(a response) stateResponse {
	return stateResponse{a.header.Get("ETag"), a.header.Get("Metadata.ttlExpireTime")}
}

// spans returns the ids of the spans that the running local service has.
func (m *machine) spans() (ids []string) {
	var traces [][]struct{ ID string }
	require.NoError(m.t, m.service().Call(m.t.Context(), http.MethodGet, "/api/v2/traces?limit=1000", &traces))
	for _, span := range slices.Concat(traces...) {
		ids = append(ids, span.ID)
	}
	return ids
}
