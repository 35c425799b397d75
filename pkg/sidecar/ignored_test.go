package sidecar

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const actorStoreYAML = "---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: orderstore}\n" +
	"spec: {type: state.sqlight, version: v1, metadata: [{name: actorStateStore, value: 'true'}]}\n"

func TestEveryBlockNamesAnIgnoredComponent(t *testing.T) {
	// In a request, NAME stands for the component.
	requests := map[string][3]string{
		"state":         {"GET", "/v1.0/state/NAME/k"},
		"pubsub":        {"POST", "/v1.0/publish/NAME/t", "1"},
		"secretstores":  {"GET", "/v1.0/secrets/NAME/k"},
		"bindings":      {"POST", "/v1.0/bindings/NAME", `{"operation": "get"}`},
		"configuration": {"GET", "/v1.0/configuration/NAME"},
		"lock":          {"POST", "/v1.0-alpha1/lock/NAME", `{"resourceId": "r", "lockOwner": "o", "expiryInSeconds": 1}`},
		"crypto":        {"POST", "/v1.0-alpha1/subtlecrypto/NAME/getkey", `{"name": "k"}`},
		"conversation":  {"POST", "/v1.0-alpha1/conversation/NAME/converse", `{"inputs": [{"content": "hi"}]}`},
		"binarystore":   {"GET", "/v1.0-alpha1/binarystore/NAME/a"},
		"search":        {"GET", "/v1.0-alpha1/search/NAME/indexes"},
		"vector":        {"GET", "/v1.0-alpha1/vector/NAME/collections"},
	}
	files := make(map[string]string)
	for category := range requests {
		files[category+".yaml"] = componentYAML("type-"+category, category+".nonesuch", "") + componentYAML("category-"+category, "x"+category+".a", "")
		files["syntax-"+category+".yaml"] = componentYAML("syntax-"+category, category+".a", "[x")
	}
	r := startSidecar(t, t.TempDir(), files, "--app-id", "a")
	r.waitReady("/v1.0/healthz")
	for category, q := range requests {
		for name, want := range map[string]string{
			"type-" + category:     "the component type-" + category + " is ignored: .*" + category + `.yaml:5: .*no driver for type ` + category + ".nonesuch",
			"category-" + category: "the component category-" + category + " is ignored: .*unknown category",
			"syntax-" + category:   "is ignored: .*syntax-" + category + ".yaml:",
		} {
			code, body := r.call(q[0], strings.Replace(q[1], "NAME", name, 1), q[2])
			assert.GreaterOrEqual(t, code, http.StatusBadRequest)
			assert.Regexp(t, want, body)
		}
	}

	conn, err := grpc.NewClient(fmt.Sprintf("127.0.0.1:%d", portOf(r.s.listeners.grpc...)), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	_, err = runtimev1.NewDaprClient(conn).GetState(t.Context(), &runtimev1.GetStateRequest{StoreName: "type-state", Key: "k"})
	assert.ErrorContains(t, err, "code = FailedPrecondition desc = state store type-state is not configured: the component type-state is ignored")
}

func TestWhatNeedsAnIgnoredComponentNamesIt(t *testing.T) {
	app := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(app.Close)
	const withSecret = "---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: cache}\nauth: {secretStore: vault}\n" +
		"spec: {type: state.in-memory, version: v1, ignoreErrors: true, metadata: [{name: keyPrefix, secretKeyRef: {name: p}}]}\n"
	r := startSidecar(t, t.TempDir(), map[string]string{
		"r.yaml": actorStoreYAML + withSecret + componentYAML("vault", "secretstores.local.fiel", "") +
			componentYAML("bus", "pubsub.rediss", "") + subscriptionYAML("s", "bus", "t"),
	}, "--app-id", "a", "--app-port", app.URL[strings.LastIndex(app.URL, ":")+1:])
	r.waitReady("/v1.0/healthz")
	r.waitLog("gets no events, because the app has no pub/sub component bus: the component bus is ignored: ")
	_, body := r.call("GET", "/v1.0/state/cache/k", "")
	assert.Regexp(t, "the component vault is ignored: .*secretstores.local.fiel", body)
	_, body = r.call("POST", "/v1.0/workflows/dapr/order/start", "")
	assert.Regexp(t, "the component orderstore is ignored: .*state.sqlight", body)
	assert.NotContains(t, body, "add the metadata")
	_, body = r.call("GET", "/v1.0/state/unknown/k", "")
	assert.Contains(t, body, `"state store unknown is not found"`, "an ignored component does not cause this error")
}

func TestAReloadFollowsTheRuleForDefaults(t *testing.T) {
	standard := filepath.Join(t.TempDir(), ".dapr", "components")
	require.NoError(t, os.MkdirAll(standard, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(standard, "..", "inventory.json"), nil, 0o600))
	forActors := strings.Replace(actorStoreYAML, "sqlight", "in-memory", 1)
	require.NoError(t, os.WriteFile(filepath.Join(standard, "statestore.yaml"), []byte(strings.Replace(forActors, "orderstore", "statestore", 1)), 0o600))
	dir := t.TempDir()
	r := startSidecar(t, t.TempDir(), nil, "--app-id", "a", "--resources-path", standard, "--resources-path", dir)
	r.waitReady("/v1.0/healthz")
	waitActorStore := func(name string) {
		eventually.True(t, func() (found bool) {
			each(r.s.blocks, func(b *state.Block) {
				store, _ := b.ActorStore()
				found = store.Name == name
			})
			return found
		}, "%s keeps the actors", name)
	}
	waitActorStore("statestore")

	own := filepath.Join(dir, "own.yaml")
	require.NoError(t, os.WriteFile(own, []byte(forActors), 0o600))
	r.reload <- struct{}{}
	waitActorStore("orderstore")
	r.waitLog("replaces the default statestore in ")
	r.waitReady("/v1.0/healthz")

	require.NoError(t, os.Remove(own))
	r.reload <- struct{}{}
	r.waitLog("the app uses the default again")
	waitActorStore("statestore")
}
