package daprd

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// pipeline returns the part of a Configuration that lists middleware, each as "name type".
func pipeline(field string, handlers ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "  %s:\n    handlers:\n", field)
	for _, h := range handlers {
		name, typ, _ := strings.Cut(h, " ")
		fmt.Fprintf(&b, "    - {name: %s, type: middleware.http.%s}\n", name, typ)
	}
	return b.String()
}

func TestRateLimit(t *testing.T) {
	t.Parallel()
	s := start(t, "shop", rig.Given{
		Resources: store("mem") + component("slow", "middleware.http.ratelimit", "maxRequestsPerSecond=0.01"),
		Config:    configuration(pipeline("httpPipeline", "slow ratelimit")),
	})
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/state/mem/k", "").Status)
	refused := s.Call(http.MethodGet, "/v1.0/state/mem/k", "")
	require.Equal(t, http.StatusTooManyRequests, refused.Status)
	require.Equal(t, "You have reached maximum request limit.\n", refused.Body)
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/state/mem/other", "").Status, "each path has its own limit")
	for range 3 {
		require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/healthz", "").Status, "health checks have none")
	}
	require.Contains(t, s.metrics(), `status="429"`)
}

// issuer is an OpenID Connect server with one key.
type issuer struct {
	url string
	key *ecdsa.PrivateKey
}

func newIssuer(t *testing.T) *issuer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	i := &issuer{key: key}
	mux := http.NewServeMux()
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{"issuer": i.url, "jwks_uri": i.url + "/keys"})
	})
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		public, err := key.PublicKey.Bytes() // 4, X and Y
		if err != nil {
			t.Error(err)
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"keys": []map[string]string{{
			"kty": "EC", "crv": "P-256", "kid": "1", "x": encode(public[1:33]), "y": encode(public[33:]),
		}}})
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	i.url = server.URL
	return i
}

func encode(data []byte) string { return base64.RawURLEncoding.EncodeToString(data) }

// token returns the header of a request with a token for the audience.
func (i *issuer) token(t *testing.T, audience string, expires time.Duration) string {
	t.Helper()
	claims, err := json.Marshal(map[string]any{"iss": i.url, "aud": audience, "exp": time.Now().Add(expires).Unix()})
	require.NoError(t, err)
	text := encode([]byte(`{"alg":"ES256","kid":"1"}`)) + "." + encode(claims)
	hash := sha256.Sum256([]byte(text))
	r, s, err := ecdsa.Sign(rand.Reader, i.key, hash[:])
	require.NoError(t, err)
	fixed := func(n *big.Int) []byte { return n.FillBytes(make([]byte, 32)) }
	return "Authorization: Bearer " + text + "." + encode(append(fixed(r), fixed(s)...))
}

func TestBearer(t *testing.T) {
	t.Parallel()
	trusted, other := newIssuer(t), newIssuer(t)
	other.url = trusted.url
	s := start(t, "shop", rig.Given{
		Resources: store("mem") + component("login", "middleware.http.bearer", "issuer="+trusted.url, "audience=shop"),
		Config:    configuration(pipeline("httpPipeline", "login bearer")),
	})
	for name, tt := range map[string]struct {
		header string
		want   int
	}{
		"good":           {trusted.token(t, "shop", time.Hour), http.StatusNoContent},
		"missing":        {"X-None: 1", http.StatusUnauthorized},
		"no token":       {"Authorization: Bearer abcdefghijklmn", http.StatusUnauthorized},
		"expired":        {trusted.token(t, "shop", -time.Hour), http.StatusUnauthorized},
		"other audience": {trusted.token(t, "bank", time.Hour), http.StatusUnauthorized},
		"other key":      {other.token(t, "shop", time.Hour), http.StatusUnauthorized},
	} {
		require.Equal(t, tt.want, s.Call(http.MethodGet, "/v1.0/state/mem/k", "", tt.header).Status, name)
	}
	require.Equal(t, http.StatusUnauthorized, s.Call(http.MethodGet, "/v1.0/metadata", "").Status)
}

// What protects an app must not be skipped because it does not work.
func TestBrokenMiddlewareRefusesRequests(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ resources, reason string }{
		"no server":      {component("login", "middleware.http.bearer", "issuer=http://127.0.0.1:1", "audience=shop"), "connection refused"},
		"no component":   {component("logni", "middleware.http.uppercase"), "this app has no such component"},
		"another type":   {component("login", "middleware.http.uppercase"), "the component has the type middleware.http.uppercase/v1"},
		"ignored errors": {component("login", "middleware.http.bearer", "issuer=x", "audience=shop") + "  ignoreErrors: true\n", "not ready"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := begin(t, "shop", rig.Given{Resources: store("mem") + tt.resources, Config: configuration(pipeline("httpPipeline", "login bearer"))})
			var a rig.Answer
			eventually.True(t, func() bool {
				var err error
				a, err = s.Try(http.MethodGet, "/v1.0/state/mem/k", "")
				return err == nil && !strings.Contains(a.Body, "starting")
			}, "there is a response")
			require.Equal(t, http.StatusInternalServerError, a.Status, a.Body)
			require.Contains(t, a.Body, `"errorCode":"ERR_MIDDLEWARE_NOT_READY"`)
			require.Contains(t, a.Body, tt.reason)
			s.WaitLog("code=ERR_MIDDLEWARE_NOT_READY")
			health := s.Call(http.MethodGet, "/v1.0/healthz", "")
			require.Equal(t, http.StatusInternalServerError, health.Status)
			require.Contains(t, health.Body, "middleware login (middleware.http.bearer) in the Configuration's spec.httpPipeline: ")
			if name == "no component" {
				s.WaitLog("did you mean logni? Requests to the HTTP API fail")
				s.WaitFor("/v1.0/healthz/outbound") // a missing component never becomes ready
			}
		})
	}
}

// Apps can share a Configuration whose middleware is for the HTTP API of only some of them.
func TestAnAppOnGRPCIsReadyWithoutTheMiddlewareOfTheHTTPAPI(t *testing.T) {
	t.Parallel()
	given := rig.Given{Resources: store("mem"), Config: configuration(pipeline("httpPipeline", "login bearer"))}
	worker := start(t, "worker", given)
	require.Equal(t, http.StatusInternalServerError, worker.Call(http.MethodGet, "/v1.0/healthz", "").Status)
	_, err := worker.GetState(t.Context(), &runtimev1.GetStateRequest{StoreName: "mem", Key: "k"})
	require.NoError(t, err)
	worker.WaitFor("/v1.0/healthz")

	given.Args = []string{"--app-protocol", "grpc", "--app-port", grpcApp(t, &callbacks{})}
	server := start(t, "server", given)
	server.WaitFor("/v1.0/healthz")
	require.Contains(t, server.Call(http.MethodGet, "/v1.0/state/mem/k", "").Body, "ERR_MIDDLEWARE_NOT_READY")
}

// The second alias gets the path from the first one, and the API that of the second.
func TestAliasesInOrder(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	app := func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		fmt.Fprintf(w, "%s %s", r.RequestURI, body)
	}
	aliases := func(first, second string) string {
		return component("first", "middleware.http.routeralias", "routes="+first) + component("second", "middleware.http.routeralias", "routes="+second) +
			component("upper", "middleware.http.uppercase")
	}
	callee := start(t, "callee", rig.Given{
		Home: home, Args: []string{"--app-port", httpApp(t, app)},
		Resources: aliases(`{"/hello": "/foobar", "/xyz": "/abc"}`, `{"/hello": "/xyz", "/foobar": "/abc"}`),
		Config:    configuration(pipeline("appHttpPipeline", "first routeralias", "second routeralias", "upper uppercase")),
	})
	caller := start(t, "caller", rig.Given{
		Home:      home,
		Resources: aliases(`{"/shops/{shop}": "/one"}`, `{"/one": "/v1.0/invoke/callee/method/hello"}`),
		Config:    configuration(pipeline("httpPipeline", "first routeralias", "second routeralias")),
	})
	require.Equal(t, "/abc?a=1&shop=7 STRAßE", caller.Call(http.MethodPost, "/shops/7?a=1", "straße").Body)
	require.Equal(t, "/abc GRÜN", callee.Call(http.MethodPost, "/v1.0/invoke/callee/method/hello", "grün").Body, "also for calls of the own app")
	require.Equal(t, "/other ", caller.Call(http.MethodGet, "/v1.0/invoke/callee/method/other", "").Body)
}

// Both directions of a call are streamed through both pipelines.
func TestStreamsPassMiddleware(t *testing.T) {
	t.Parallel()
	s := start(t, "shop", rig.Given{
		Resources: component("check", "middleware.http.routerchecker", "rule=^/") + component("upper", "middleware.http.uppercase"),
		Config:    configuration(pipeline("httpPipeline", "check routerchecker") + pipeline("appHttpPipeline", "upper uppercase")),
		Args: []string{"--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
			control := http.NewResponseController(w)
			_ = control.EnableFullDuplex()
			in := bufio.NewReader(r.Body)
			for line, err := in.ReadString('\n'); err == nil; line, err = in.ReadString('\n') {
				_, _ = io.WriteString(w, line)
				_ = control.Flush()
			}
		})},
	})
	body, lines := io.Pipe()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+"/v1.0/invoke/shop/method/echo", body)
	require.NoError(t, err)
	go func() { _, _ = io.WriteString(lines, "one\n") }()
	resp, err := s.Client.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	responses := bufio.NewReader(resp.Body)
	for _, next := range []string{"two\n", "three\n", ""} {
		response, err := responses.ReadString('\n')
		require.NoError(t, err)
		require.Equal(t, strings.ToUpper(response), response)
		_, err = io.WriteString(lines, next)
		require.NoError(t, err)
	}
	require.NoError(t, lines.Close())
	_, err = responses.ReadByte()
	require.ErrorIs(t, err, io.EOF)
}

// Running requests keep the middleware with which they began.
func TestReloadMiddleware(t *testing.T) {
	t.Parallel()
	called, response := make(chan struct{}), make(chan struct{})
	s := start(t, "shop", rig.Given{
		Resources: component("upper", "middleware.http.uppercase"),
		Config:    configuration(pipeline("httpPipeline", "upper uppercase")),
		Args: []string{"--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				called <- struct{}{}
				<-response
			}
			_, _ = io.Copy(w, r.Body)
		})},
	})
	slow := make(chan string, 1)
	go func() {
		a, err := s.Try(http.MethodPost, "/v1.0/invoke/shop/method/slow", "a")
		slow <- fmt.Sprint(a.Body, err)
	}()
	rig.Next(t, called)
	replaceFile(t, s.ConfigFile, configuration("  features: []\n"))
	s.reload()
	eventually.True(t, func() bool {
		return s.Call(http.MethodPost, "/v1.0/invoke/shop/method/fast", "a").Body == "a"
	}, "the new pipeline is in use")
	close(response)
	require.Equal(t, "A<nil>", rig.Next(t, slow))
}

// teapot is a WebAssembly module that responds to every request with status 418.
const teapot = "\x00asm\x01\x00\x00\x00" +
	"\x01\x0e\x03" + "\x60\x01\x7f\x00" + "\x60\x02\x7f\x7f\x00" + "\x60\x00\x01\x7e" + // the types of the functions
	"\x02\x20\x01" + "\x0chttp_handler" + "\x0fset_status_code" + "\x00\x00" + // imports
	"\x03\x03\x02\x02\x01" + "\x05\x03\x01\x00\x01" + // two functions and a memory
	"\x07\x2d\x03" + "\x06memory\x02\x00" + "\x0ehandle_request\x00\x01" + "\x0fhandle_response\x00\x02" + // exports
	"\x0a\x0e\x02" + "\x09\x00\x41\xa2\x03\x10\x00\x42\x00\x0b" + "\x02\x00\x0b" // set_status_code(418), return 0

func TestPolicyAndWebAssembly(t *testing.T) {
	t.Parallel()
	module := filepath.Join(t.TempDir(), "teapot.wasm")
	require.NoError(t, os.WriteFile(module, []byte(teapot), 0o600))
	const policy = `package http

default allow = false

allow { startswith(input.request.path, "/v1.0/state/mem/public") }
allow { input.request.headers["X-Role"] == "admin" }`
	s := start(t, "shop", rig.Given{
		Resources: store("mem") + component("policy", "middleware.http.opa", "includedHeaders=x-role", "rego="+policy) +
			component("teapot", "middleware.http.wasm", "url=file://"+module),
		Config: configuration(pipeline("httpPipeline", "policy opa")),
	})
	require.Equal(t, "daprd-all", runs(s.Process))
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/state/mem/public", "").Status)
	require.Equal(t, http.StatusForbidden, s.Call(http.MethodGet, "/v1.0/state/mem/private", "").Status)
	require.Equal(t, http.StatusForbidden, s.Call(http.MethodGet, "/v1.0/state/mem/public/../private", "").Status)
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/state/mem/private", "", "X-Role: admin").Status)

	replaceFile(t, s.ConfigFile, configuration(pipeline("httpPipeline", "policy opa", "teapot wasm")))
	s.reload()
	eventually.True(t, func() bool {
		return s.Call(http.MethodGet, "/v1.0/state/mem/public", "").Status == http.StatusTeapot
	}, "the new middleware takes effect")
	require.Equal(t, http.StatusForbidden, s.Call(http.MethodGet, "/v1.0/state/mem/private", "").Status)
}
