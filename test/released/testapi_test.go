//go:build linux

package released

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// mockedResources are the HTTPEndpoint and the binding that testOutput mocks, and a configuration store.
const mockedResources = `apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata: {name: bank}
spec: {baseUrl: "https://bank.invalid"}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: inbox}
spec: {type: bindings.cron, version: v1, metadata: [{name: schedule, value: "@every 1h"}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: settings}
spec: {type: configuration.redis, version: v1, metadata: [{name: redisHost, value: "settings.invalid:6379"}]}
`

// testOutput is output for "dapr test": the variables of an environment, its test API, and the subcommands that print JSON.
func testOutput(m *machine) (all []string) {
	m.initialise()
	m.write(".dapr/components/mocked.yaml", mockedResources)
	port := servers.FreePort(m.t)
	printed := m.output("dapr", "test", "up", "--app-id", "shop", "--app-port", port, "--mock", "bank", "--mock", "inbox")
	var variables map[string]string
	require.NoError(m.t, json.Unmarshal([]byte(printed), &variables))
	for name, value := range variables {
		if value != "" {
			m.env = append(m.env, name+"="+value)
			all = append(all, "dapr test up: "+name)
		}
	}
	defer m.output("dapr", "test", "down")
	m.serveInbox(port) // an environment refuses a port that is in use when it starts
	shop := &sidecar{t: m.t, url: variables["DAPR_TEST_HTTP_SHOP"]}
	eventually.True(m.t, func() bool { return shop.try(http.MethodGet, "/v1.0/healthz", "").status < 300 }, "the sidecar finds the app")

	api := &sidecar{t: m.t, url: variables["DAPR_TEST_URL"], token: variables["DAPR_TEST_TOKEN"]}
	request := func(method, path, body string) {
		all = append(all, m.fieldsOf(method+" "+path, api.call(method, path, body).body)...)
	}
	request(http.MethodPost, "/mocks", `{"mock":"bank","method":"pay*","verb":"POST","count":1,"status":201,"headers":{"a":"b"},"body":{"id":7}}`)
	request(http.MethodPost, "/mocks", `{"mock":"inbox","operation":"create","metadata":{"a":"b"},"bodyBase64":"AA=="}`)
	shop.call(http.MethodPost, "/v1.0/invoke/bank/method/payments?currency=eur", "30")
	shop.call(http.MethodPost, "/v1.0/bindings/inbox", `{"operation":"create","data":"hat","metadata":{"priority":"high"}}`)
	shop.publish([]topic{"pubsub/orders"}, "hat")
	request(http.MethodPost, "/trigger", `{"binding":"inbox","app":"shop","body":"hat","metadata":{"priority":"high"},"timeout":"1m"}`)
	request(http.MethodPost, "/quiet", `{"timeout":"1m"}`)
	for _, command := range []string{"dapr test trigger inbox", "dapr test events", "dapr test calls", "dapr test received"} {
		all = append(all, m.fieldsOf(command, m.output(strings.Fields(command)...))...)
	}
	for _, path := range []string{"/events", "/calls", "/received", "/clock"} {
		request(http.MethodGet, path, "")
	}
	request(http.MethodPost, "/advance", `{"by":"3d","timeout":"1m"}`)
	request(http.MethodPost, "/configure", `{"store":"settings","items":{"colour":"red"}}`)
	request(http.MethodPost, "/faults", `{"app":"shop","name":"pay","kind":"error","status":503,"count":2,"rate":0.5,"seed":1}`)
	request(http.MethodDelete, "/faults", "")
	request(http.MethodDelete, "/mocks", "")
	request(http.MethodPost, "/reset", `{"keepJobs":["cleanup"],"timeout":"1m"}`)

	// A route that exists refuses this body, without the cost of a second environment.
	refused := api.try(http.MethodPost, "/environments", "[]")
	assert.Equal(m.t, http.StatusBadRequest, refused.status, refused.body)
	return append(all, m.fieldsOf("an error of the test API", refused.body)...)
}

// serveInbox starts an app that handles only the events of the binding inbox.
func (m *machine) serveInbox(port string) {
	listener, err := net.Listen("tcp", "127.0.0.1:"+port)
	require.NoError(m.t, err)
	mux := http.NewServeMux()
	mux.HandleFunc("/inbox", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "thanks") })
	app := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
	app.Start()
	m.t.Cleanup(app.Close)
}
