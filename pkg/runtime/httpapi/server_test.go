package httpapi_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/pipes"
)

// start runs a server until the test ends. It returns its address, and a
// function that stops it earlier and returns the result of Serve.
func start(t *testing.T, o httpapi.Options) (addr string, stop func() error) {
	t.Helper()
	if o.Grace == 0 {
		o.Grace = time.Minute
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- httpapi.New(o).Serve(ctx, l) }()
	stop = func() error {
		cancel()
		err := <-served
		served <- err
		return err
	}
	t.Cleanup(func() {
		if err := stop(); err != nil {
			require.ErrorContains(t, err, "cut off")
		}
	})
	return l.Addr().String(), stop
}

// one returns a route for every method and path.
func one(h httpapi.HandlerFunc) []httpapi.Route {
	return []httpapi.Route{{Path: "/{rest...}", Group: "state", Version: "v1", Name: "One", Handler: h}}
}

func TestErrorBodies(t *testing.T) {
	base := apierror.New("ERR_STATE_GET", http.StatusInternalServerError, codes.Internal, "failed <%s>", "k")
	for _, tc := range []struct {
		name   string
		err    error
		status int
		body   string
	}{
		{"code and message", base, 500, `{"errorCode":"ERR_STATE_GET","message":"failed \u003ck\u003e"}`},
		{"wrapped", fmt.Errorf("outer: %w", base), 500, `{"errorCode":"ERR_STATE_GET","message":"failed \u003ck\u003e"}`},
		{"unknown", errors.New("boom"), 500, `{"errorCode":"ERROR","message":"boom"}`},
		{
			"details", apierror.New("ERR_PUBSUB_NOT_FOUND", http.StatusNotFound, codes.InvalidArgument, "no p").
				WithReason("DAPR_PUBSUB_NOT_FOUND", map[string]string{"appID": "a"}).WithResource("pubsub", "p", "a", ""), 404,
			`{"errorCode":"ERR_PUBSUB_NOT_FOUND","message":"no p","details":[` +
				`{"@type":"type.googleapis.com/google.rpc.ErrorInfo","reason":"DAPR_PUBSUB_NOT_FOUND","domain":"dapr.io","metadata":{"appID":"a"}},` +
				`{"@type":"type.googleapis.com/google.rpc.ResourceInfo","resource_type":"pubsub","resource_name":"p","owner":"a","description":""}]}`,
		},
		{"without a status", &apierror.Error{Code: "ERR_X", Message: "m"}, 500, `{"errorCode":"ERR_X","message":"m"}`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			reg := prometheus.NewRegistry()
			h := httpapi.New(httpapi.Options{
				Settings: httpapi.Settings{Errors: apierror.NewCounter(reg)},
				Routes: one(func(w http.ResponseWriter, _ *http.Request) error {
					w.Header().Set("Content-Length", "3") // of the response that fails
					return tc.err
				}),
			})
			rec := call(h, "GET", "/x")
			require.Equal(t, tc.status, rec.Code)
			require.Equal(t, "application/json", rec.Header().Get("Content-Type"))
			require.Empty(t, rec.Header().Get("Content-Length"))
			require.Equal(t, tc.body, rec.Body.String())
			require.NoError(t, testutil.GatherAndCompare(reg, strings.NewReader(fmt.Sprintf(`
# HELP dapr_error_code_total Errors returned by the API, by code.
# TYPE dapr_error_code_total counter
dapr_error_code_total{category="state",error_code=%q} 1
`, apierror.From(tc.err).Code)), "dapr_error_code_total"))
		})
	}
}

func TestFailuresAreLoggedOnce(t *testing.T) {
	for _, tc := range []struct {
		name   string
		status int
		health bool
		header http.Header
		level  string
	}{
		{"the caller's mistake", 400, false, nil, "debug"},
		{"our failure", 500, false, nil, "warning"},
		{"not ready yet", 500, true, nil, "debug"},
		{"a tool only looks", 500, false, http.Header{symptom.IntrospectionHeader: {"1"}}, "debug"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var log bytes.Buffer
			rs := one(func(http.ResponseWriter, *http.Request) error {
				return apierror.New("ERR_X", tc.status, codes.Internal, "why")
			})
			rs[0].AlwaysAllowed = tc.health
			h := httpapi.New(httpapi.Options{Routes: rs, Log: telemetry.NewLogger(&log, telemetry.LogOptions{Level: slog.LevelDebug})})
			req := httptest.NewRequest(http.MethodGet, "/path", nil)
			maps.Copy(req.Header, tc.header)
			h.ServeHTTP(httptest.NewRecorder(), req)
			require.Equal(t, 1, strings.Count(log.String(), "\n"))
			require.Contains(t, log.String(), "level="+tc.level+` msg="API call failed" code=ERR_X error=why`)
			require.Contains(t, log.String(), "method=GET path=/path status="+fmt.Sprint(tc.status))
		})
	}
}

func TestBodies(t *testing.T) {
	type body struct{ Key string }
	h := httpapi.New(httpapi.Options{MaxBody: 16, Routes: []httpapi.Route{
		{Path: "/read", Handler: func(w http.ResponseWriter, r *http.Request) error {
			b, err := httpapi.ReadBody(r)
			if err == nil {
				_, err = w.Write(b)
			}
			return err
		}},
		{Path: "/decode", Handler: func(w http.ResponseWriter, r *http.Request) error {
			var b body
			if err := httpapi.DecodeJSON(r, &b); err != nil {
				return err
			}
			return httpapi.WriteJSON(w, http.StatusAccepted, b)
		}},
	}})
	exact, over := `{"key":"123456"}`, `{"key":"1234567"}`
	for _, tc := range []struct {
		name, path, body string
		chunked          bool
		status           int
		want             string
	}{
		{"read", "/read", exact, false, 200, exact},
		{"read chunked", "/read", exact, true, 200, exact},
		{"read nothing", "/read", "", false, 200, ""},
		{"read too much", "/read", over, false, 400, `{"errorCode":"ERR_BODY_READ","message":"failed to read the request body: stream too large: the limit for a body is 16 bytes; raise it with --max-body-size"}`},
		{"read too much chunked", "/read", over, true, 400, `{"errorCode":"ERR_BODY_READ","message":"failed to read the request body: stream too large: the limit for a body is 16 bytes; raise it with --max-body-size"}`},
		{"decode", "/decode", exact, false, 202, `{"Key":"123456"}`},
		{"decode too much", "/decode", over, true, 400, `{"errorCode":"ERR_MALFORMED_REQUEST","message":"failed deserializing HTTP body: stream too large: the limit for a body is 16 bytes; raise it with --max-body-size"}`},
		{"decode nothing", "/decode", "", false, 400, `{"errorCode":"ERR_MALFORMED_REQUEST","message":"failed deserializing HTTP body: unexpected end of JSON input"}`},
		{"decode rubbish", "/decode", "{]", false, 400, `{"errorCode":"ERR_MALFORMED_REQUEST","message":"failed deserializing HTTP body: invalid character ']' looking for beginning of object key string"}`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var in io.Reader = strings.NewReader(tc.body)
			if tc.chunked {
				in = io.MultiReader(in) // hides the length of the body
			}
			rec := httptest.NewRecorder()
			h.ServeHTTP(rec, httptest.NewRequest("POST", tc.path, in))
			require.Equal(t, tc.status, rec.Code)
			require.Equal(t, tc.want, rec.Body.String())
		})
	}
}

func TestReplies(t *testing.T) {
	h := httpapi.New(httpapi.Options{Routes: []httpapi.Route{
		{Path: "/empty", Handler: func(w http.ResponseWriter, _ *http.Request) error { return httpapi.Empty(w) }},
		{Path: "/raw", Handler: func(w http.ResponseWriter, _ *http.Request) error {
			w.Header().Set("Content-Type", "application/x")
			return httpapi.WriteJSON(w, http.StatusOK, json.RawMessage(`{ "a": 1}`))
		}},
		{Path: "/not-json", Handler: func(w http.ResponseWriter, _ *http.Request) error {
			return httpapi.WriteJSON(w, http.StatusOK, func() {})
		}},
	}})
	empty := call(h, "GET", "/empty")
	require.Equal(t, http.StatusNoContent, empty.Code)
	require.Empty(t, empty.Body.String())

	raw := call(h, "GET", "/raw")
	require.Equal(t, "application/x", raw.Header().Get("Content-Type"))
	require.Equal(t, `{ "a": 1}`, raw.Body.String())

	notJSON := call(h, "GET", "/not-json")
	require.Equal(t, http.StatusInternalServerError, notJSON.Code)
	require.JSONEq(t, `{"errorCode":"ERROR","message":"json: unsupported type: func()"}`, notJSON.Body.String())
}

func TestToken(t *testing.T) {
	rs := routes("GET /v1.0/healthz", "GET /v1.0/state/{store}/{key}")
	rs[0].AlwaysAllowed = true
	var seen http.Header
	h := httpapi.New(httpapi.Options{Token: "s3cret", Routes: rs, Fallback: func(_ http.ResponseWriter, r *http.Request) error {
		seen = r.Header
		return nil
	}})
	for _, tc := range []struct {
		name, target, token string
		status              int
	}{
		{"right", "/v1.0/state/s/k", "s3cret", 200},
		{"wrong", "/v1.0/state/s/k", "s3creT", 401},
		{"a part of it", "/v1.0/state/s/k", "s3c", 401},
		{"none", "/v1.0/state/s/k", "", 401},
		{"none on an unknown path", "/order", "", 401},
		{"health needs none", "/v1.0/healthz", "", 200},
		{"health with a wrong one", "/v1.0/healthz", "x", 200},
		{"right on an unknown path", "/order", "s3cret", 200},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := httptest.NewRequest("GET", tc.target, nil)
			if tc.token != "" {
				r.Header.Set("dapr-api-token", tc.token)
			}
			rec := httptest.NewRecorder()
			h.ServeHTTP(rec, r)
			require.Equal(t, tc.status, rec.Code)
			if tc.status == http.StatusUnauthorized {
				require.Equal(t, "invalid api token\n", rec.Body.String())
			}
		})
	}
	require.NotNil(t, seen)
	require.NotContains(t, seen, "Dapr-Api-Token", "the token leaks to whoever is behind")
}

func TestCORS(t *testing.T) {
	const list = "https://a.example, https://b.example"
	for _, tc := range []struct {
		name, origins   string
		method, origin  string
		wanted, headers string
		status          int
		want            map[string]string
	}{
		{"off", "", "GET", "https://a.example", "", "", 200, map[string]string{"Access-Control-Allow-Origin": "", "Vary": ""}},
		{"not a browser", list, "GET", "", "", "", 200, map[string]string{"Access-Control-Allow-Origin": "", "Vary": "Origin"}},
		{"allowed", list, "GET", "https://b.example", "", "", 200, map[string]string{"Access-Control-Allow-Origin": "https://b.example"}},
		{"not allowed", list, "GET", "https://c.example", "", "", 200, map[string]string{"Access-Control-Allow-Origin": ""}},
		{"all", "*", "GET", "https://c.example", "", "", 200, map[string]string{"Access-Control-Allow-Origin": "*", "Vary": ""}},
		{"preflight", list, "OPTIONS", "https://a.example", "PUT", "x-one, x-two", 200, map[string]string{
			"Access-Control-Allow-Origin":  "https://a.example",
			"Access-Control-Allow-Methods": "HEAD, GET, POST, PUT, PATCH, DELETE",
			"Access-Control-Allow-Headers": "x-one, x-two",
		}},
		{"preflight, other origin", list, "OPTIONS", "https://c.example", "PUT", "", 200, map[string]string{"Access-Control-Allow-Origin": "", "Access-Control-Allow-Methods": ""}},
		{"preflight, other method", list, "OPTIONS", "https://a.example", "BREW", "", 200, map[string]string{"Access-Control-Allow-Origin": "", "Access-Control-Allow-Methods": ""}},
		{"preflight, all", "*", "OPTIONS", "https://c.example", "DELETE", "", 200, map[string]string{"Access-Control-Allow-Origin": "*", "Access-Control-Allow-Headers": ""}},
		{"OPTIONS that is no preflight", list, "OPTIONS", "", "", "", 200, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h := httpapi.New(httpapi.Options{
				Origins: tc.origins,
				Routes:  one(func(http.ResponseWriter, *http.Request) error { return nil }),
			})
			r := httptest.NewRequest(tc.method, "/x", nil)
			for name, value := range map[string]string{"Origin": tc.origin, "Access-Control-Request-Method": tc.wanted, "Access-Control-Request-Headers": tc.headers} {
				if value != "" {
					r.Header.Set(name, value)
				}
			}
			rec := httptest.NewRecorder()
			h.ServeHTTP(rec, r)
			require.Equal(t, tc.status, rec.Code)
			for name, value := range tc.want {
				require.Equal(t, value, rec.Header().Get(name), name)
			}
		})
	}
	t.Run("a preflight needs no token", func(t *testing.T) {
		h := httpapi.New(httpapi.Options{Origins: "*", Token: "s3cret"})
		r := httptest.NewRequest("OPTIONS", "/x", nil)
		r.Header.Set("Origin", "https://a.example")
		r.Header.Set("Access-Control-Request-Method", "GET")
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, r)
		require.Equal(t, http.StatusOK, rec.Code)
	})
}

func TestWebsitesAreRefused(t *testing.T) {
	for _, tt := range []struct {
		name, host, origin, site, allowed string
		want                              int
	}{
		{"curl and SDKs", "localhost:3500", "", "", "", 200},
		{"IPv4", "127.0.0.1:3500", "", "", "", 200},
		{"IPv6", "[::1]:3500", "", "", "", 200},
		{"HTTP/1.0", "", "", "", "", 200},
		{"a container that calls its host", "host.docker.internal:3500", "", "", "", 200},
		{"another container", "daprd:3500", "", "", "", 200},
		{"an address typed into a browser", "localhost:3500", "", "none", "", 200},
		{"a page of the app", "localhost:3500", "http://localhost:8080", "same-site", "", 200},
		{"a page of the app, by address", "localhost:3500", "http://127.0.0.1:8080", "cross-site", "", 200},
		{"a page on this machine's address", "10.0.0.2:3500", "http://10.0.0.2:8080", "", "", 200},
		{"DNS rebinding", "evil.example:3500", "", "", "", 403},
		{"DNS rebinding, POST", "evil.example:3500", "http://evil.example:3500", "same-origin", "", 403},
		{"a form of a website", "localhost:3500", "https://evil.example", "cross-site", "", 403},
		{"a form of a website, older browser", "localhost:3500", "https://evil.example", "", "", 403},
		{"an image on a website", "localhost:3500", "", "cross-site", "", 403},
		{"a sandboxed frame", "localhost:3500", "null", "cross-site", "", 403},
		{"an allowed website", "localhost:3500", "https://shop.example", "cross-site", "https://a.example, https://shop.example", 200},
		{"the host name of an allowed website", "shop.example", "", "", "https://shop.example", 200},
		{"a website that is not allowed", "localhost:3500", "https://evil.example", "cross-site", "https://shop.example", 403},
		{"all websites are allowed", "evil.example", "https://evil.example", "cross-site", "*", 200},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := httpapi.New(httpapi.Options{
				RefuseWebsites: true, Origins: tt.allowed, Routes: one(func(http.ResponseWriter, *http.Request) error { return nil }),
			})
			r := httptest.NewRequest(http.MethodPost, "/x", nil)
			r.Host = tt.host
			r.Header.Set("Content-Type", "text/plain")
			if tt.origin != "" {
				r.Header.Set("Origin", tt.origin)
			}
			if tt.site != "" {
				r.Header.Set("Sec-Fetch-Site", tt.site)
			}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			require.Equal(t, tt.want, w.Code, w.Body)
			if tt.want != 200 {
				require.Contains(t, w.Body.String(), "allow the website with --allowed-origins")
			}
		})
	}
}

func TestConnectionsOfSilentClientsAreClosed(t *testing.T) {
	for name, sent := range map[string]string{
		"no next request": "GET /x HTTP/1.1\r\nHost: a\r\n\r\n",
		"half a body":     "POST /x HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nhalf",
		"half a chunk":    "POST /x HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n8\r\nhalf",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := pipes.Listen()
				ctx, cancel := context.WithCancel(t.Context())
				served := make(chan error, 1)
				go func() {
					served <- httpapi.New(httpapi.Options{Routes: one(func(w http.ResponseWriter, r *http.Request) error {
						if _, err := httpapi.ReadBody(r); err != nil {
							return err
						}
						return httpapi.Empty(w)
					})}).Serve(ctx, l)
				}()
				client, err := l.Dial(ctx)
				require.NoError(t, err)
				go func() { _, _ = client.Write([]byte(sent)) }()
				start := time.Now()
				require.NoError(t, client.SetReadDeadline(start.Add(time.Hour)))
				_, err = io.Copy(io.Discard, client)
				require.NoError(t, err, "the connection is still open after an hour")
				require.InDelta(t, 5*time.Minute, time.Since(start), float64(time.Second))
				cancel()
				require.NoError(t, <-served)
			})
		})
	}
}

// A client that needs long for a request or waits long for its response is not cut off.
func TestSlowRequestsAreServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := pipes.Listen()
		ctx, cancel := context.WithCancel(t.Context())
		served := make(chan error, 1)
		go func() {
			served <- httpapi.New(httpapi.Options{Routes: one(func(w http.ResponseWriter, r *http.Request) error {
				body, err := httpapi.ReadBody(r)
				if err != nil {
					return err
				}
				select {
				case <-time.After(time.Hour):
				case <-r.Context().Done():
					return r.Context().Err()
				}
				_, err = w.Write(body)
				return err
			})}).Serve(ctx, l)
		}()
		client, err := l.Dial(ctx)
		require.NoError(t, err)
		go func() {
			_, _ = client.Write([]byte("POST /x HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: 5\r\n\r\n"))
			for range 5 {
				time.Sleep(4 * time.Minute)
				_, _ = client.Write([]byte("a"))
			}
		}()
		response, err := io.ReadAll(client)
		require.NoError(t, err)
		require.Contains(t, string(response), "200 OK")
		require.Contains(t, string(response), "\r\n\r\naaaaa")
		cancel()
		require.NoError(t, <-served)
	})
}

func TestFilter(t *testing.T) {
	rs := routes("GET /v1.0/state/{store}/{key}", "GET /v1.0/secrets/{store}/{key}", "GET /v1.0/healthz")
	rs[1].Group = "secrets"
	rs[2].Group, rs[2].AlwaysAllowed = "healthz", true
	for _, tc := range []struct {
		name            string
		allowed, denied []apifilter.Rule
		state, secrets  string
	}{
		{"no lists", nil, nil, "GET /v1.0/state/{store}/{key}|s|k", "GET /v1.0/secrets/{store}/{key}|s|k"},
		{"denied goes to the fallback", nil, []apifilter.Rule{{Name: "secrets", Version: "v1"}}, "GET /v1.0/state/{store}/{key}|s|k", "fallback /v1.0/secrets/s/k"},
		{"denied by path", nil, []apifilter.Rule{{Name: "secrets", Version: "v1.0", Protocol: "http"}}, "GET /v1.0/state/{store}/{key}|s|k", "fallback /v1.0/secrets/s/k"},
		{"without invoke there is no fallback", []apifilter.Rule{{Name: "state", Version: "v1"}}, nil, "GET /v1.0/state/{store}/{key}|s|k", "404 page not found\n"},
		{"with its path denied neither", nil, []apifilter.Rule{{Name: "v1.0/invoke"}, {Name: "secrets"}}, "GET /v1.0/state/{store}/{key}|s|k", "404 page not found\n"},
		{"with invoke there is", []apifilter.Rule{{Name: "invoke", Version: "v1"}}, nil, "fallback /v1.0/state/s/k", "fallback /v1.0/secrets/s/k"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h := httpapi.New(httpapi.Options{Routes: rs, Fallback: fallback, Settings: httpapi.Settings{Filter: apifilter.Filter{Allowed: tc.allowed, Denied: tc.denied}}})
			require.Equal(t, tc.state, call(h, "GET", "/v1.0/state/s/k").Body.String())
			require.Equal(t, tc.secrets, call(h, "GET", "/v1.0/secrets/s/k").Body.String())
			require.Equal(t, "GET /v1.0/healthz", call(h, "GET", "/v1.0/healthz").Body.String())
		})
	}
}

// The fallback invokes the app or URL that a header names.
func TestNoSpellingOfTheHealthCheckReachesTheFallbackWithoutAToken(t *testing.T) {
	rs := routes("GET /v1.0/healthz")
	rs[0].AlwaysAllowed = true
	h := httpapi.New(httpapi.Options{Token: "s3cret", Routes: rs, Fallback: func(_ http.ResponseWriter, r *http.Request) error {
		t.Errorf("%s has reached the fallback", r.RequestURI)
		return nil
	}})
	for _, target := range []string{"/v1.0/healthz", "/v1.0/healt%68z", "/v1.0%2Fhealthz", "/v1.0//healthz", "/v1.0/healthz/", "/v1.0/healthz/../a", "/a/../v1.0/healthz", "/a?/v1.0/healthz"} {
		r, rec := httptest.NewRequest("GET", target, nil), httptest.NewRecorder()
		r.Header.Set("Dapr-App-Id", "orders")
		h.ServeHTTP(rec, r)
		require.Contains(t, []string{"invalid api token\n", "GET /v1.0/healthz"}, rec.Body.String(), target)
	}
}

func TestPublicServer(t *testing.T) {
	rs := routes("GET /v1.0/metadata", "GET /v1.0/state/{store}/{key}")
	rs[0].Public = true
	h := httpapi.New(httpapi.Options{
		Public: true, Routes: rs, Fallback: fallback, Token: "s3cret", Origins: "*",
		Settings: httpapi.Settings{Pipeline: func(http.ResponseWriter, *http.Request, http.Handler) error { return errors.New("called") }},
	})
	require.Equal(t, "GET /v1.0/metadata", call(h, "GET", "/v1.0/metadata").Body.String())
	require.Equal(t, "404 page not found\n", call(h, "GET", "/v1.0/state/s/k").Body.String())
}

func TestLayerOrder(t *testing.T) {
	called := 0
	h := httpapi.New(httpapi.Options{
		Token: "s3cret", Routes: routes("GET /x/pipeline"),
		Settings: httpapi.Settings{Pipeline: func(w http.ResponseWriter, r *http.Request, next http.Handler) error {
			called++
			r.URL.Path += "/pipeline"
			next.ServeHTTP(w, r)
			return nil
		}},
	})
	require.Equal(t, http.StatusUnauthorized, call(h, "GET", "/x").Code)
	require.Zero(t, called, "the pipeline comes after the token")

	r := httptest.NewRequest("GET", "/x", nil)
	r.Header.Set("dapr-api-token", "s3cret")
	rec := httptest.NewRecorder()
	h.ServeHTTP(rec, r)
	require.Equal(t, "GET /x/pipeline", rec.Body.String(), "routes are matched after the pipeline")
}

// The pipeline must see the path that the handler of the route uses.
func TestPipelineSeesTheSimplePath(t *testing.T) {
	rs := routes("GET /v1.0/secrets/{store}/{key}", "* /v1.0/invoke/{id}/method/{method...}", "GET /v1.0/healthz")
	rs[1].Group = "invoke"
	rs[2].AlwaysAllowed = true
	var seen string
	h := httpapi.New(httpapi.Options{Routes: rs, Settings: httpapi.Settings{Pipeline: func(w http.ResponseWriter, r *http.Request, next http.Handler) error {
		seen = r.URL.Path
		next.ServeHTTP(w, r)
		return nil
	}}})
	for path, want := range map[string]string{
		"/v1.0/secrets/s/k":                           "/v1.0/secrets/s/k",
		"/v1.0//secrets/s/k":                          "/v1.0/secrets/s/k",
		"/v1.0/state/../secrets/s/k":                  "/v1.0/secrets/s/k",
		"/v1.0/secrets/s/http%3A%2F%2Fa":              "/v1.0/secrets/s/http://a", // the name of the secret
		"/v1.0/invoke/shop/method/public/%2e%2e/all":  "/v1.0/invoke/shop/method/all",
		"/v1.0/invoke/shop/method/public%2F..%2Fall":  "/v1.0/invoke/shop/method/all",
		"/v1.0/invoke/shop/method/public/../%61ll":    "/v1.0/invoke/shop/method/all",
		"/v1.0/invoke/shop/method/a%20b/%C3%A9//%252": "/v1.0/invoke/shop/method/a b/é/%2",
		"/v1.0/healthz":                               "", // health checks skip the pipeline
	} {
		seen = ""
		require.Equal(t, http.StatusOK, call(h, "GET", path).Code, path)
		require.Equal(t, want, seen, path)
	}
}

// Some middleware recovers from panics. An incomplete response must not look complete then.
func TestPipelineHidesPanic(t *testing.T) {
	rs := routes("GET /x")
	rs[0].Handler = func(w http.ResponseWriter, _ *http.Request) error {
		_, _ = io.WriteString(w, "half")
		return http.ErrAbortHandler
	}
	h := httpapi.New(httpapi.Options{Routes: rs, Settings: httpapi.Settings{Pipeline: func(w http.ResponseWriter, r *http.Request, next http.Handler) error {
		defer func() { _ = recover() }()
		next.ServeHTTP(w, r)
		return nil
	}}})
	require.PanicsWithValue(t, http.ErrAbortHandler, func() { call(h, "GET", "/x") })
}

func TestPipelineFails(t *testing.T) {
	h := httpapi.New(httpapi.Options{Routes: routes("GET /x"), Settings: httpapi.Settings{Pipeline: func(http.ResponseWriter, *http.Request, http.Handler) error {
		return apierror.New("ERR_X", http.StatusInternalServerError, codes.Internal, "broken")
	}}})
	rec := call(h, "GET", "/x")
	require.Equal(t, http.StatusInternalServerError, rec.Code)
	require.JSONEq(t, `{"errorCode": "ERR_X", "message": "broken"}`, rec.Body.String())
}

func TestAPILog(t *testing.T) {
	rs := routes("GET /v1.0/healthz", "GET /v1.0/state/{store}/{key}", "GET /v1.0/invoke/{id}/method/{method...}")
	rs[0].AlwaysAllowed = true
	rs[1].Name = "GetState"
	rs[2].Name, rs[2].Group = "InvokeService", "invoke"
	for _, tc := range []struct {
		name, target string
		log          httpapi.APILog
		want         string
	}{
		{"plain", "/v1.0/state/s/k", httpapi.APILog{}, `code=200 duration=0 instance=h method="GET /v1.0/state/s/k" scope=dapr.runtime.http-info size=33 type=log useragent=curl/8`},
		{"obfuscated", "/v1.0/state/s/k", httpapi.APILog{ObfuscateURLs: true}, `code=200 duration=0 instance=h method=GetState scope=dapr.runtime.http-info size=33 type=log useragent=curl/8`},
		{"obfuscated invocation", "/v1.0/invoke/shop/method/secret", httpapi.APILog{ObfuscateURLs: true}, `method=InvokeService/shop scope`},
		{"fallback", "/order", httpapi.APILog{ObfuscateURLs: true}, `code=400 duration=0 instance=h method=InvokeService scope=dapr.runtime.http-info size=35 type=log useragent=curl/8`},
		{"health", "/v1.0/healthz", httpapi.APILog{}, `method="GET /v1.0/healthz"`},
		{"health omitted", "/v1.0/healthz", httpapi.APILog{OmitHealthChecks: true}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var log bytes.Buffer
			tc.log.Log = telemetry.Scope(telemetry.NewLogger(&log, telemetry.LogOptions{Instance: "h"}), "dapr.runtime.http-info")
			h := httpapi.New(httpapi.Options{Routes: rs, Settings: httpapi.Settings{APILog: &tc.log}, Fallback: func(http.ResponseWriter, *http.Request) error {
				return apierror.New("ERR_X", http.StatusBadRequest, codes.InvalidArgument, "m")
			}})
			r := httptest.NewRequest("GET", tc.target, nil)
			r.Header.Set("User-Agent", "curl/8")
			// The clock stands still here, so the duration is always 0.
			synctest.Test(t, func(*testing.T) { h.ServeHTTP(httptest.NewRecorder(), r) })
			if tc.want == "" {
				require.Empty(t, log.String())
				return
			}
			require.Contains(t, log.String(), `level=info msg="HTTP API Called" `)
			require.Contains(t, log.String(), tc.want)
		})
	}
}

func TestBadEscape(t *testing.T) {
	addr, _ := start(t, httpapi.Options{Routes: routes("GET /v1.0/state/{store}/{key}")})
	conn, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	defer conn.Close()
	fmt.Fprintf(conn, "GET /v1.0/state/s/%%zz HTTP/1.1\r\nHost: x\r\n\r\n")
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusBadRequest, resp.StatusCode)
	require.Contains(t, resp.Header.Get("Content-Type"), "text/plain")
}

func TestHeaderLimit(t *testing.T) {
	addr, _ := start(t, httpapi.Options{MaxHeader: 4 << 10, Routes: routes("GET /x")})
	for size, want := range map[int]int{2 << 10: http.StatusOK, 32 << 10: http.StatusRequestHeaderFieldsTooLarge} {
		r, err := http.NewRequest(http.MethodGet, "http://"+addr+"/x", nil)
		require.NoError(t, err)
		r.Header.Set("X-Long", strings.Repeat("x", size))
		resp, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		resp.Body.Close()
		require.Equal(t, want, resp.StatusCode, size)
	}
}

func TestH2C(t *testing.T) {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	client := &http.Client{Transport: &http.Transport{Protocols: protocols}}
	defer client.CloseIdleConnections()
	proto := one(func(w http.ResponseWriter, r *http.Request) error {
		_, err := io.WriteString(w, r.Proto)
		return err
	})

	addr, _ := start(t, httpapi.Options{Routes: proto})
	resp, err := client.Get("http://" + addr)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, "HTTP/2.0", string(body))

	// RFC 9113 has removed the upgrade to HTTP/2. Clients that offer it get a response over HTTP/1.1.
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr, http.NoBody)
	require.NoError(t, err)
	req.Header = http.Header{"Connection": {"Upgrade, HTTP2-Settings"}, "Upgrade": {"h2c"}, "Http2-Settings": {"AAMAAABkAARAAAAAAAIAAAAA"}}
	offered, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer offered.Body.Close()
	body, err = io.ReadAll(offered.Body)
	require.NoError(t, err)
	require.Equal(t, "HTTP/1.1", string(body))

	addr, _ = start(t, httpapi.Options{DisableH2C: true, Routes: proto})
	_, err = client.Get("http://" + addr)
	require.Error(t, err)
}

// everything returns a server with all middleware.
func everything(t *testing.T, h httpapi.HandlerFunc) httpapi.Options {
	t.Helper()
	metrics, err := httpapi.NewMetrics(prometheus.NewRegistry(), httpapi.MetricsOptions{})
	require.NoError(t, err)
	return httpapi.Options{
		Routes: one(h), MaxBody: 1 << 20, Origins: "https://a.example", Token: "s3cret",
		Settings: httpapi.Settings{APILog: &httpapi.APILog{Log: telemetry.Discard()}, Metrics: metrics},
	}
}

func TestStreamingBothWays(t *testing.T) {
	// It echoes each line before it reads the next one.
	echo := func(w http.ResponseWriter, r *http.Request) error {
		rc := http.NewResponseController(w)
		if r.ProtoMajor == 1 {
			if err := rc.EnableFullDuplex(); err != nil {
				return err
			}
		}
		lines := bufio.NewScanner(r.Body)
		for lines.Scan() {
			if _, err := fmt.Fprintln(w, lines.Text()); err != nil {
				return err
			}
			if lines.Text() == "direct" { // without http.ResponseController
				w.(http.Flusher).Flush()
			} else if err := rc.Flush(); err != nil {
				return err
			}
		}
		return lines.Err()
	}
	addr, _ := start(t, everything(t, echo))
	for _, h2c := range []bool{false, true} {
		t.Run(fmt.Sprintf("h2c=%t", h2c), func(t *testing.T) {
			protocols := new(http.Protocols)
			protocols.SetHTTP1(!h2c)
			protocols.SetUnencryptedHTTP2(h2c)
			client := &http.Client{Transport: &http.Transport{Protocols: protocols}}
			defer client.CloseIdleConnections()

			in, out := io.Pipe()
			r, err := http.NewRequest(http.MethodPost, "http://"+addr, in)
			require.NoError(t, err)
			r.Header.Set("dapr-api-token", "s3cret")
			go fmt.Fprintln(out, "first")
			resp, err := client.Do(r)
			require.NoError(t, err)
			defer resp.Body.Close()
			response := bufio.NewReader(resp.Body)
			for _, line := range []string{"first", "second", "direct", "last"} {
				if line != "first" {
					_, err = fmt.Fprintln(out, line)
					require.NoError(t, err)
				}
				got, err := response.ReadString('\n')
				require.NoError(t, err)
				require.Equal(t, line+"\n", got)
			}
			require.NoError(t, out.Close())
			_, err = response.ReadByte()
			require.ErrorIs(t, err, io.EOF)
		})
	}
}

func TestAbortedAnswer(t *testing.T) {
	log := new(lockedbuffer.Buffer)
	addr, _ := start(t, httpapi.Options{Log: slog.New(slog.NewTextHandler(log, nil)), Routes: one(func(w http.ResponseWriter, _ *http.Request) error {
		if _, err := io.WriteString(w, "half"); err != nil {
			return err
		}
		return fmt.Errorf("%w: %w", http.ErrAbortHandler, apierror.New("ERR_X", 500, codes.Internal, "the app went away"))
	})})
	resp, err := http.Get("http://" + addr)
	if err == nil {
		_, err = io.ReadAll(resp.Body)
		resp.Body.Close()
	}
	require.Error(t, err, "a broken response looks whole")
	require.Contains(t, log.String(), "code=ERR_X", "the client does not learn the reason, so the log has it")
}

func TestGracefulShutdown(t *testing.T) {
	entered, finish := make(chan struct{}), make(chan struct{})
	slow := one(func(w http.ResponseWriter, r *http.Request) error {
		entered <- struct{}{}
		select {
		case <-finish:
		case <-r.Context().Done():
		}
		return httpapi.Empty(w)
	})
	get := func(addr string) <-chan error {
		done := make(chan error, 1)
		go func() {
			resp, err := http.Get("http://" + addr)
			if err == nil {
				resp.Body.Close()
			}
			done <- err
		}()
		<-entered
		return done
	}

	t.Run("running requests finish", func(t *testing.T) {
		addr, stop := start(t, httpapi.Options{Grace: time.Minute, Routes: slow})
		done := get(addr)
		stopped := make(chan error, 1)
		go func() { stopped <- stop() }()
		require.Eventually(t, func() bool {
			conn, err := net.Dial("tcp", addr)
			if err == nil {
				conn.Close()
			}
			return err != nil
		}, time.Minute, 5*time.Millisecond, "new connections are still taken")
		finish <- struct{}{}
		require.NoError(t, <-done)
		require.NoError(t, <-stopped)
	})

	t.Run("connections without a request do not delay the end", func(t *testing.T) {
		addr, stop := start(t, httpapi.Options{Grace: time.Minute, Routes: slow})
		unused, err := net.Dial("tcp", addr)
		require.NoError(t, err)
		defer unused.Close()
		done := get(addr) // the server has accepted the connection before this one
		finish <- struct{}{}
		require.NoError(t, <-done)
		began := time.Now()
		require.NoError(t, stop())
		require.Less(t, time.Since(began), 4*time.Second)
	})

	t.Run("the rest is cut off", func(t *testing.T) {
		addr, stop := start(t, httpapi.Options{Grace: 10 * time.Millisecond, Routes: slow})
		done := get(addr)
		require.EqualError(t, stop(), "1 HTTP requests were cut off, because they took longer than the 10ms for a graceful end")
		require.Error(t, <-done)
	})
}

func TestServeReportsABrokenListener(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, l.Close())
	healthy, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	err = httpapi.New(httpapi.Options{}).Serve(t.Context(), healthy, l)
	require.ErrorContains(t, err, "serve HTTP on "+l.Addr().String())
	_, err = net.Dial("tcp", healthy.Addr().String())
	require.Error(t, err, "the other listener is still open")
}

func TestARequestKeepsTheSettingsItBeganWith(t *testing.T) {
	entered, finish := make(chan struct{}), make(chan struct{})
	var log bytes.Buffer
	s := httpapi.New(httpapi.Options{
		Routes: one(func(w http.ResponseWriter, _ *http.Request) error {
			entered <- struct{}{}
			<-finish
			return httpapi.Empty(w)
		}),
		Settings: httpapi.Settings{APILog: &httpapi.APILog{Log: telemetry.NewLogger(&log, telemetry.LogOptions{})}},
	})
	get := func() int {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/x", nil))
		return w.Code
	}
	running := make(chan int)
	go func() { running <- get() }()
	<-entered
	s.Apply(httpapi.Settings{Filter: apifilter.Filter{Denied: []apifilter.Rule{{Name: "state"}}}})
	require.Equal(t, http.StatusNotFound, get(), "a new request sees the new settings")
	finish <- struct{}{}
	require.Equal(t, http.StatusNoContent, <-running)
	require.Equal(t, 1, strings.Count(log.String(), "HTTP API Called"), "the old settings log it")
}

func TestDecodeJSONErrors(t *testing.T) {
	type body struct {
		Key      string            `json:"key"`
		Count    int               `json:"count"`
		Sure     bool              `json:"sure"`
		Metadata map[string]string `json:"metadata"`
		Options  struct {
			Concurrency string `json:"concurrency"`
		} `json:"options"`
	}
	for text, want := range map[string]string{
		`{}`:                                 "at byte 1: want array, got object",
		`[{"key":1}]`:                        "at byte 9, in 0.key: want string, got number",
		`[{"count":"x"}]`:                    "at byte 13, in 0.count: want number, got string",
		`[{"sure":null},{"sure":{}}]`:        "at byte 24, in 1.sure: want bool, got object",
		`[{"metadata":[]}]`:                  "at byte 14, in 0.metadata: want object, got array",
		`[{"metadata":{"a":1}}]`:             "at byte 19, in 0.metadata.a: want string, got number",
		`[{"options":{"concurrency":true}}]`: "at byte 31, in 0.options.concurrency: want string, got bool",
		`[{]`:                                "invalid character ']' looking for beginning of object key string",
	} {
		var v []body
		err := httpapi.DecodeJSON(httptest.NewRequest(http.MethodPost, "/", strings.NewReader(text)), &v)
		require.EqualError(t, err, "failed deserializing HTTP body: "+want, text)
	}
}

// watchedBody reports when its only Read begins and ends.
type watchedBody struct {
	io.ReadCloser
	begun, ended chan struct{}
}

func (b watchedBody) Read(p []byte) (int, error) {
	close(b.begun)
	defer close(b.ended)
	return b.ReadCloser.Read(p)
}

// A call of an app may have its response while another goroutine still waits for the request's body.
func TestNoReadOutlivesItsRequest(t *testing.T) {
	begun, ended := make(chan struct{}), make(chan struct{})
	api := httpapi.New(httpapi.Options{Fallback: func(w http.ResponseWriter, r *http.Request) error {
		go func() { _, _ = r.Body.Read(make([]byte, 1)) }()
		<-begun
		w.Header().Set("Connection", "close")
		return nil
	}})
	stillReads := make(chan bool, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Body = watchedBody{r.Body, begun, ended}
		api.ServeHTTP(w, r)
		select {
		case <-ended:
			stillReads <- false
		default:
			stillReads <- true
		}
	}))
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, "POST /x HTTP/1.1\r\nHost: h\r\nDapr-App-Id: a\r\nContent-Length: 5\r\n\r\n")
	require.NoError(t, err)
	require.False(t, <-stillReads)
	response, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.Contains(t, string(response), "200 OK")
}
