package daprd

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// versions names the two versions of every resource in the test below.
var versions = []string{"old", "new"}

// reloadable is a resource whose version shows in the response to a call.
type reloadable struct {
	name string
	yaml func(version string) string
	call func() (string, error)
	want func(version string) string
}

// world has what the resources need: a server that is also the app, a Redis server whose databases 0 and 1
// have other values, and a directory for each version.
type world struct {
	url, redis, dir string
	sidecar         string // the URL of its HTTP API

	mu       sync.Mutex
	attempts map[string]int    // calls, by body
	routes   map[string]string // the paths on which events arrived, by data
	numbers  int
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{redis: servers.Redis(t), dir: t.TempDir(), attempts: map[string]int{}, routes: map[string]string{}}
	app := httptest.NewServer(w)
	t.Cleanup(app.Close)
	w.url = app.URL
	for n, version := range versions {
		c := redis.NewClient(&redis.Options{Addr: w.redis, DB: n})
		require.NoError(t, c.HSet(t.Context(), "which", "data", version, "version", 1).Err())
		require.NoError(t, c.Set(t.Context(), "which-item", version, 0).Err())
		if version == "old" {
			require.NoError(t, c.Set(t.Context(), "lock||which", "bob", 0).Err())
		}
		require.NoError(t, c.Close())
		directory := filepath.Join(w.dir, version)
		require.NoError(t, os.Mkdir(directory, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(directory, "secrets.json"), []byte(`{"which":"`+version+`"}`), 0o600))
		der, err := x509.MarshalPKCS8PrivateKey(keyOf(version))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(directory, "which.pem"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
	}
	return w
}

func keyOf(version string) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte(version[:1]), ed25519.SeedSize))
}

func (w *world) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case r.URL.Path == "/attempts":
		w.attempts[string(body)]++
		out.WriteHeader(http.StatusServiceUnavailable)
	case strings.HasPrefix(r.URL.Path, "/events/"):
		var event struct{ Data string }
		_ = json.Unmarshal(body, &event)
		w.routes[event.Data] = r.URL.Path
	case r.URL.Path == "/dapr/subscribe", r.URL.Path == "/dapr/config":
		out.WriteHeader(http.StatusNotFound)
	default:
		fmt.Fprint(out, r.URL.Path)
	}
}

// number returns another text each time.
func (w *world) number() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.numbers++
	return fmt.Sprint("n", w.numbers)
}

// call returns the body of the response. It fails if the status is not one of a success.
func (w *world) call(method, path, body string) (string, error) {
	a, err := rig.Request(http.DefaultClient, method, w.sidecar+path, body)
	if err == nil && a.Status >= 300 {
		err = fmt.Errorf("%d %s", a.Status, a.Body)
	}
	return a.Body, err
}

func (w *world) reloadables() []reloadable {
	get := func(path string) func() (string, error) {
		return func() (string, error) { return w.call(http.MethodGet, path, "") }
	}
	post := func(path, body string) func() (string, error) {
		return func() (string, error) { return w.call(http.MethodPost, path, body) }
	}
	is := func(format string) func(string) string {
		return func(version string) string { return strings.ReplaceAll(format, "*", version) }
	}
	db := func(name, typ string, more ...string) func(string) string {
		return func(version string) string {
			number := map[string]string{"old": "0", "new": "1"}[version]
			return component(name, typ, append(more, "redisHost="+w.redis, "redisDB="+number)...)
		}
	}
	other := func(kind, name, spec string) func(string) string {
		return is("apiVersion: dapr.io/" + map[bool]string{true: "v2alpha1", false: "v1alpha1"}[kind == "Subscription"] +
			"\nkind: " + kind + "\nmetadata: {name: " + name + "}\n" + spec)
	}
	return []reloadable{
		{"state", db("db", "state.redis", "keyPrefix=none"), get("/v1.0/state/db/which"), is("*")},
		{"configuration", db("settings", "configuration.redis"), get("/v1.0/configuration/settings?key=which-item"), is(`{"which-item":{"value":"*"}}`)},
		{"lock", db("locks", "lock.redis", "keyPrefix=none"), post("/v1.0-alpha1/unlock/locks", `{"resourceId":"which","lockOwner":"ann"}`), func(version string) string {
			return map[string]string{"old": `{"status":2}`, "new": `{"status":1}`}[version]
		}},
		{"secrets", func(version string) string {
			return component("vault", "secretstores.local.file", "secretsFile="+filepath.Join(w.dir, version, "secrets.json"))
		}, get("/v1.0/secrets/vault/which"), is(`{"which":"*"}`)},
		{"cryptography", func(version string) string {
			return component("keys", "crypto.dapr.localstorage", "path="+filepath.Join(w.dir, version))
		}, post("/v1.0-alpha1/subtlecrypto/keys/sign", `{"keyName":"which.pem","algorithm":"EdDSA","digest":"aGVsbG8="}`), func(version string) string {
			return `{"signature":"` + base64.StdEncoding.EncodeToString(ed25519.Sign(keyOf(version), []byte("hello"))) + `"}`
		}},
		{"conversation", func(version string) string {
			return component("model", "conversation.echo", "model="+version)
		}, post("/v1.0-alpha1/conversation/model/converse", `{"inputs":[{"content":"hello"}]}`), is(`{"outputs":[{"result":"hello"}]}`)},
		{"binding", func(version string) string { return component("web", "bindings.http", "url="+w.url+"/"+version) },
			post("/v1.0/bindings/web", `{"operation":"get"}`), is("/*")},
		{"pubsub", func(version string) string {
			return component("pubsub", "pubsub.redis", "redisHost="+w.redis, "processingTimeout=2s", "redeliverInterval=1s",
				"maxLenApprox="+map[string]string{"old": "100000", "new": "200000"}[version])
		}, post("/v1.0/publish/pubsub/nobody", "x"), is("")},
		{"Subscription", other("Subscription", "orders", "spec: {pubsubname: pubsub, topic: orders, routes: {default: /events/*}}\n"), func() (string, error) {
			id := w.number()
			if _, err := w.call(http.MethodPost, "/v1.0/publish/pubsub/orders", id); err != nil {
				return "", err
			}
			var route string
			if !eventually.Holds(rig.Deadline, func() bool {
				w.mu.Lock()
				defer w.mu.Unlock()
				route = w.routes[id]
				return route != ""
			}) {
				return "", fmt.Errorf("the event %s does not arrive", id)
			}
			return route, nil
		}, is("/events/*")},
		{"HTTPEndpoint", other("HTTPEndpoint", "outside", "spec: {baseUrl: "+w.url+"/*}\n"), get("/v1.0/invoke/outside/method/x"), is("/*/x")},
		{"middleware", func(version string) string {
			return component("alias", "middleware.http.routeralias", `routes={"/by-alias": "/v1.0/invoke/fixed/method/`+version+`"}`)
		}, get("/by-alias"), is("/*")},
		{"Configuration", other("Configuration", "config", "spec: {httpPipeline: {handlers: ["+
			"{name: alias, type: middleware.http.routeralias}, {name: pick-*, type: middleware.http.routeralias}]}}\n"), get("/by-configuration"), is("/*")},
		{"Resiliency", func(version string) string {
			retries := map[string]string{"old": "1", "new": "2"}[version]
			return other("Resiliency", "policies", "spec: {policies: {retries: {some: {policy: constant, duration: 1ms, maxRetries: "+retries+
				"}}}, targets: {components: {flaky: {outbound: {retry: some}}}}}\n")(version)
		}, func() (string, error) {
			id := w.number()
			_, _ = w.call(http.MethodPost, "/v1.0/bindings/flaky", `{"operation":"post","data":"`+id+`"}`) // fails
			w.mu.Lock()
			defer w.mu.Unlock()
			return fmt.Sprint(w.attempts[`"`+id+`"`], " attempts"), nil
		}, func(version string) string {
			return map[string]string{"old": "2 attempts", "new": "3 attempts"}[version]
		}},
	}
}

// fixed are resources that never change.
func (w *world) fixed() []string {
	pick := func(version string) string {
		return component("pick-"+version, "middleware.http.routeralias", `routes={"/by-configuration": "/v1.0/invoke/fixed/method/`+version+`"}`)
	}
	return []string{
		"apiVersion: dapr.io/v1alpha1\nkind: HTTPEndpoint\nmetadata: {name: fixed}\nspec: {baseUrl: " + w.url + "}\n",
		pick("old"), pick("new"), component("flaky", "bindings.http", "url="+w.url+"/attempts"),
	}
}

// Every kind of resource changes while calls use it. Each response comes from the old or the new version.
func TestEveryKindReloadsUnderLoad(t *testing.T) {
	t.Parallel()
	t.Run("from disk", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		all := w.reloadables()
		resources, config := t.TempDir(), filepath.Join(t.TempDir(), "config.yaml")
		require.NoError(t, os.WriteFile(filepath.Join(resources, "fixed.yaml"), []byte(strings.Join(w.fixed(), "---\n")), 0o600))
		put := func(r reloadable, version string) {
			path := filepath.Join(resources, r.name+".yaml")
			if r.name == "Configuration" {
				path = config
			}
			replaceFile(t, path, r.yaml(version))
		}
		for _, r := range all {
			put(r, "old")
		}
		s := start(t, "a", rig.Given{Args: []string{"--app-port", portOf(w.url), "--resources-path", resources, "--config", config}})
		w.sidecar = s.URL
		w.reloadUnderLoad(t, all, put)
	})
	t.Run("from the operator", func(t *testing.T) {
		t.Parallel()
		c := startControlPlane(t)
		port := servers.FreePort(t)
		c.operator(port)
		w := newWorld(t)
		all := w.reloadables()
		for _, text := range w.fixed() {
			c.put(text)
		}
		put := func(r reloadable, version string) { c.put(r.yaml(version)) }
		for _, r := range all {
			put(r, "old")
		}
		s := c.sidecar(port, "--config", "config", "--app-port", portOf(w.url))
		s.WaitLog("HTTP server is running on port")
		w.sidecar = "http://127.0.0.1:" + apiPort.FindStringSubmatch(s.Log())[1]
		w.reloadUnderLoad(t, all, put)
	})
}

func (w *world) reloadUnderLoad(t *testing.T, all []reloadable, put func(r reloadable, version string)) {
	t.Helper()
	becomes := func(version string) {
		t.Helper()
		for _, r := range all {
			var got string
			var err error
			eventually.Within(t, 2*rig.Deadline, func() bool {
				got, err = r.call()
				return err == nil && got == r.want(version)
			}, "%s becomes %s", r.name, version)
		}
	}
	becomes("old")
	var l load
	for _, r := range all {
		l.run(r.name, func() error {
			got, err := r.call()
			if err == nil && got != r.want("old") && got != r.want("new") {
				err = fmt.Errorf("unexpected response %q", got)
			}
			return err
		})
	}
	for _, version := range []string{"new", "old", "new"} {
		for _, r := range all {
			put(r, version)
		}
		becomes(version)
	}
	l.stop.Store(true)
	l.calls.Wait()
	require.Empty(t, l.failures(), "of %d calls", l.done.Load())
	t.Logf("%d calls", l.done.Load())
}

// put creates or replaces a resource in the namespace shop.
func (c *controlPlane) put(text string) {
	c.t.Helper()
	data, err := yaml.YAMLToJSON([]byte(strings.TrimPrefix(text, "---\n")))
	require.NoError(c.t, err)
	var object struct {
		APIVersion, Kind string
		Metadata         struct{ Name string }
	}
	require.NoError(c.t, json.Unmarshal(data, &object))
	plural := strings.TrimSuffix(strings.ToLower(object.Kind), "y") + map[bool]string{true: "ies", false: "s"}[strings.HasSuffix(object.Kind, "y")]
	url := c.api.Config().Host + "/apis/" + object.APIVersion + "/namespaces/shop/" + plural
	a, err := rig.Request(http.DefaultClient, http.MethodPut, url+"/"+object.Metadata.Name, string(data))
	if err == nil && a.Status == http.StatusNotFound {
		a, err = rig.Request(http.DefaultClient, http.MethodPost, url, string(data))
	}
	require.NoError(c.t, err)
	require.Less(c.t, a.Status, 300, a.Body)
}
