package mcpclient_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/mcp/mcpclient"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

const maxMessage = 20_000

// TestMain is also the program for the transport stdio.
func TestMain(m *testing.M) {
	if os.Getenv("BE_A_SERVER") == "" {
		os.Exit(m.Run())
	}
	fmt.Fprintln(os.Stderr, "my key is", os.Getenv("KEY"))
	s := newServer()
	addTool(s, "environment", func(context.Context, *mcp.CallToolRequest) string {
		return os.ExpandEnv("COLOUR=$COLOUR KEY=$KEY API_TOKEN=$DAPR_API_TOKEN$APP_API_TOKEN")
	})
	addTool(s, "exit", func(context.Context, *mcp.CallToolRequest) string {
		os.Exit(1)
		return ""
	})
	_ = s.Run(context.Background(), new(mcp.StdioTransport))
}

func addTool(s *mcp.Server, name string, f func(context.Context, *mcp.CallToolRequest) string, required ...string) {
	schema := map[string]any{"type": "object", "required": append([]string{}, required...)}
	s.AddTool(&mcp.Tool{Name: name, InputSchema: schema}, func(ctx context.Context, req *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: f(ctx, req)}}}, nil
	})
}

func newServer() *mcp.Server {
	s := mcp.NewServer(&mcp.Implementation{Name: "test"}, &mcp.ServerOptions{PageSize: 2})
	addTool(s, "echo", func(_ context.Context, req *mcp.CallToolRequest) string {
		return fmt.Sprint(string(req.Params.Arguments), " ", req.Params.Meta["io.dapr/callId"])
	}, "n")
	addTool(s, "large", func(context.Context, *mcp.CallToolRequest) string { return strings.Repeat("x", maxMessage) })
	addTool(s, "slow", nil)
	return s
}

func streamable(s *mcp.Server, o *mcp.StreamableHTTPOptions) http.Handler {
	return mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return s }, o)
}

func serve(t *testing.T, h http.Handler) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

// intercept passes the requests with a method of JSON-RPC to f, and to next if that returns false.
func intercept(next http.Handler, method string, f func(w http.ResponseWriter, r *http.Request, id string) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		var req struct {
			Method string
			ID     json.RawMessage
		}
		if json.Unmarshal(body, &req) != nil || req.Method != method || !f(w, r, string(req.ID)) {
			next.ServeHTTP(w, r)
		}
	})
}

func respond(w http.ResponseWriter, id, field string) bool {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,%s}`, id, field)
	return true
}

type client struct {
	*mcpclient.Client
	t   *testing.T
	log lockedbuffer.Buffer
}

// try connects to an endpoint, which is a format of YAML.
func try(t *testing.T, endpoint string, args ...any) (*client, error) {
	t.Helper()
	loaded, err := resource.Parse("f.yaml", fmt.Appendf(nil, "{apiVersion: dapr.io/v1alpha1, kind: MCPServer, metadata: {name: m}, spec: {endpoint: {"+endpoint+"}}}", args...))
	require.NoError(t, err)
	c := &client{t: t}
	c.Client, err = mcpclient.Connect(t.Context(), loaded[0].(*resource.MCPServer).Server.Endpoint, mcpclient.Options{
		MaxMessage: maxMessage, Log: telemetry.NewLogger(&c.log, telemetry.LogOptions{}),
		JWT: func(audience string) (string, bool) { return "jwt-for-" + audience, audience == "tools" },
		Env: resource.Env{Secret: func(_ context.Context, store, name string) (map[string]string, error) {
			return map[string]string{name: "hunter2-of-" + store + "\n"}, nil
		}},
	})
	if err == nil {
		t.Cleanup(c.Close)
	}
	return c, err
}

func connect(t *testing.T, endpoint string, args ...any) *client {
	t.Helper()
	c, err := try(t, endpoint, args...)
	require.NoError(t, err)
	return c
}

// call returns the result or the error.
func (c *client) call(tool string) string {
	result, err := c.Call(c.t.Context(), tool, json.RawMessage(`{"n":12345678901234567891}`), "id7")
	if err != nil {
		return "error: " + err.Error()
	}
	return string(result)
}

const (
	overHTTP = `streamableHTTP: {url: %q}`
	program  = `stdio: {command: %q, secretStore: vault, env: [{name: BE_A_SERVER, value: "1"}, {name: KEY, secretKeyRef: {name: key}}]}`
	echoed   = `"text":"{\"n\":12345678901234567891} id7"`
)

func TestEveryTransport(t *testing.T) {
	newest := intercept(streamable(newServer(), &mcp.StreamableHTTPOptions{Stateless: true}), "initialize", func(w http.ResponseWriter, _ *http.Request, id string) bool {
		return respond(w, id, `"error":{"code":-32601,"message":"no handshake"}`)
	})
	for name, tt := range map[string]struct{ endpoint, address string }{
		"streams":             {overHTTP, serve(t, streamable(newServer(), nil))},
		"JSON":                {overHTTP, serve(t, streamable(newServer(), &mcp.StreamableHTTPOptions{JSONResponse: true}))},
		"without a handshake": {overHTTP, serve(t, newest)},
		"SSE":                 {`sse: {url: %q}`, serve(t, mcp.NewSSEHandler(func(*http.Request) *mcp.Server { return newServer() }, nil))},
		"stdio":               {program, os.Args[0]},
	} {
		t.Run(name, func(t *testing.T) {
			c := connect(t, tt.endpoint, tt.address)
			assert.Contains(t, string(c.Tools(t.Context())), `"name":"slow"`, "it is not on the first page")
			assert.Contains(t, c.call("echo"), echoed)
			assert.Contains(t, c.call("large"), "the response has more than 20000 bytes")
			assert.Contains(t, c.call("echo"), echoed)
			assert.Equal(t, "error: the server has no such tool; did you mean echo?", c.call("ecko"))
			_, err := c.Call(t.Context(), "echo", json.RawMessage(`{}`), "")
			assert.EqualError(t, err, "missing required arguments: n")
		})
	}
}

func TestOnlyACallThatWasNotTakenIsRepeated(t *testing.T) {
	status := func(code int) func(http.ResponseWriter, string) {
		return func(w http.ResponseWriter, _ string) { http.Error(w, "because", code) }
	}
	with := func(field string) func(http.ResponseWriter, string) {
		return func(w http.ResponseWriter, id string) { respond(w, id, field) }
	}
	const unusual = `{"content":[{"type":"video"}],"structuredContent":{"z":12345678901234567891,"a":1.0}}`
	for name, tt := range map[string]struct {
		first func(w http.ResponseWriter, id string)
		want  string
	}{
		"429":                   {status(429), echoed},
		"503":                   {status(503), echoed},
		"401":                   {status(401), echoed},
		"lost session":          {status(404), echoed},
		"413":                   {status(413), "error: the server responds with 413 Request Entity Too Large: because"},
		"502":                   {status(502), "because; the tool may have run, so the call is not repeated"},
		"cut connection":        {func(http.ResponseWriter, string) { panic(http.ErrAbortHandler) }, "the tool may have run"},
		"empty stream":          {func(w http.ResponseWriter, _ string) { w.Header().Set("Content-Type", "text/event-stream") }, "the tool may have run"},
		"error":                 {with(`"error":{"code":-32004,"message":"no"}`), "error: the server responds with the error -32004: no"},
		"no result":             {with(`"result":7`), "error: the server's response is not the result of a tool"},
		"question":              {with(`"result":{"resultType":"input_required"}`), "error: the tool asks for more input"},
		"question with a state": {with(`"result":{"resultType":"input_required","requestState":"s","inputRequests":{"a":{"method":"roots/list"}}}`), "error: the tool asks for more input"},
		"shed load":             {with(`"result":{"resultType":"input_required","inputRequests":{}}`), echoed},
		"unusual result":        {with(`"result":` + unusual), unusual},
	} {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int32
			c := connect(t, overHTTP, serve(t, intercept(streamable(newServer(), nil), "tools/call", func(w http.ResponseWriter, _ *http.Request, id string) bool {
				first := calls.Add(1) == 1
				if first {
					tt.first(w, id)
				}
				return first
			})))
			assert.Contains(t, c.call("echo"), tt.want)
			assert.Equal(t, tt.want == echoed, calls.Load() > 1)
			assert.Contains(t, c.call("echo"), echoed)
		})
	}
}

func TestTimeout(t *testing.T) {
	var c *client
	var cancelled atomic.Bool
	h := intercept(streamable(newServer(), nil), "tools/call", func(_ http.ResponseWriter, r *http.Request, _ string) bool {
		<-r.Context().Done()
		return true
	})
	url := serve(t, intercept(h, "notifications/cancelled", func(http.ResponseWriter, *http.Request, string) bool {
		cancelled.Store(true)
		return false
	}))
	eventually.True(t, func() bool {
		var err error
		c, err = try(t, `streamableHTTP: {url: %q, timeout: 500ms}`, url)
		return err == nil
	}, "no connection within the timeout")
	assert.Equal(t, "error: no response within 500ms; raise the timeout of the MCPServer if it needs longer", c.call("slow"))
	eventually.True(t, cancelled.Load, "the server is not told")
}

func TestToolsFollowTheServer(t *testing.T) {
	s := newServer()
	var down atomic.Bool
	c := connect(t, overHTTP, serve(t, intercept(streamable(s, nil), "tools/list", func(w http.ResponseWriter, _ *http.Request, _ string) bool {
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
		}
		return down.Load()
	})))
	addTool(s, "first", func(context.Context, *mcp.CallToolRequest) string { return "new" })
	assert.Contains(t, c.call("first"), `"text":"new"`)
	addTool(s, "second", nil)
	assert.Contains(t, string(c.Tools(t.Context())), "second")
	down.Store(true)
	assert.Contains(t, string(c.Tools(t.Context())), "second")
	assert.Contains(t, c.log.String(), "the last list is used")
}

func TestEndlessLists(t *testing.T) {
	for page, want := range map[string]string{
		`[]`: "the list has more than 500 pages",
		`[{"name":"` + strings.Repeat("x", 1000) + `"}]`: "the response has more than 20000 bytes",
	} {
		_, err := try(t, overHTTP, serve(t, intercept(streamable(newServer(), nil), "tools/list", func(w http.ResponseWriter, _ *http.Request, id string) bool {
			return respond(w, id, `"result":{"nextCursor":"x","tools":`+page+`}`)
		})))
		assert.ErrorContains(t, err, want)
	}
}

func TestCredentials(t *testing.T) {
	var tokens atomic.Int32
	issuer := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if id, secret, _ := r.BasicAuth(); id != "me" || secret != "hunter2-of-vault" {
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"error":"invalid_client"}`)
			return
		}
		fmt.Fprintf(w, `{"access_token":"%d %s %s","expires_in":3600}`, tokens.Add(1), r.FormValue("audience"), r.FormValue("scope"))
	}))
	url := serve(t, intercept(streamable(newServer(), nil), "tools/call", func(w http.ResponseWriter, r *http.Request, _ string) bool {
		if strings.HasPrefix(r.Header.Get("Authorization"), "Bearer 1") { // it is revoked
			w.WriteHeader(http.StatusUnauthorized)
			return true
		}
		w.WriteHeader(http.StatusTeapot)
		for _, name := range []string{"Authorization", "X-Jwt", "X-Plain", "X-Tenant", "Mcp-Protocol-Version"} {
			fmt.Fprint(w, r.Header.Get(name), "|")
		}
		assert.Equal(t, "hunter2-of-vault", r.Header.Get("X-Tenant"))
		return true
	}))
	const endpoint = `streamableHTTP: {url: %q, protocolVersion: 2025-06-18, headers: [{name: X-Plain, value: a}, {name: X-Tenant, secretKeyRef: {name: key}}], auth: {
		secretStore: vault, oauth2: {issuer: %q, clientID: %s, secretKeyRef: {name: key}, audience: shop, scopes: [r, w]},
		spiffe: {jwt: {header: X-Jwt, headerValuePrefix: "J ", audience: %s}}}}`
	assert.Regexp(t, `Bearer 2 shop r w\|J jwt-for-tools\|a\|\*+\|2025-06-18\|$`, connect(t, endpoint, url, issuer, "me", "tools").call("echo"))

	_, err := try(t, endpoint, url, issuer, "other", "tools")
	require.EqualError(t, err, "connect: get a token from auth.oauth2.issuer: the server responds with 401 Unauthorized: invalid_client")
	_, err = try(t, endpoint, url, issuer, "me", "other")
	require.ErrorContains(t, err, `the sidecar has no JWT for the audience "other"`)
}

func TestATokenIsForTheServer(t *testing.T) {
	url := serve(t, streamable(newServer(), nil)) + "/mcp"
	for name, tt := range map[string]struct{ accepted, failure string }{
		"the issuer demands the resource": {accepted: url},
		"the issuer refuses the resource": {accepted: ""},
		"the issuer refuses both":         {"other", "400 Bad Request: invalid_target; without the parameter resource: the server responds with 400"},
	} {
		issuer := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if r.FormValue("resource") != tt.accepted {
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprint(w, `{"error":"invalid_target"}`)
				return
			}
			fmt.Fprint(w, `{"access_token":"t","expires_in":3600}`)
		}))
		_, err := try(t, `streamableHTTP: {url: %q, auth: {oauth2: {issuer: %q, clientID: me, secretKeyRef: {name: key}}}}`, url+"?key=k", issuer)
		if tt.failure == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, tt.failure, name)
		}
	}
}

func TestACallGoesOnWithItsState(t *testing.T) {
	s := newServer()
	addTool(s, "state", func(_ context.Context, req *mcp.CallToolRequest) string {
		return fmt.Sprint(req.Params.RequestState, " ", req.Params.Meta["traceparent"], " ", req.Params.Meta["tracestate"])
	})
	var calls atomic.Int32
	c := connect(t, overHTTP, serve(t, intercept(streamable(s, nil), "tools/call", func(w http.ResponseWriter, _ *http.Request, id string) bool {
		switch calls.Add(1) {
		case 1:
			return respond(w, id, `"result":{"resultType":"input_required","requestState":"half"}`)
		case 2:
			w.WriteHeader(http.StatusServiceUnavailable)
			return true
		}
		return false
	})))
	const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	result, err := c.Call(tracing.NewContext(t.Context(), tracing.Link{Parent: parent, State: "a=b"}), "state", json.RawMessage(`{}`), "id7")
	require.NoError(t, err)
	assert.Contains(t, string(result), `"half `+parent+` a=b"`)
}

func TestRequestsStayAtTheOrigin(t *testing.T) {
	other := serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another origin has got a request") }))
	_, err := try(t, overHTTP, serve(t, http.RedirectHandler(other, http.StatusTemporaryRedirect)))
	require.ErrorContains(t, err, other+`": redirect not followed: target is outside the origin`)

	_, err = try(t, `sse: {url: %q}`, serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "event: endpoint\ndata: %s\n\n", other)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})))
	require.ErrorContains(t, err, "the server refers the sidecar to "+other)

	mux := http.NewServeMux()
	mux.Handle("/mcp/", streamable(newServer(), nil))
	assert.Contains(t, connect(t, overHTTP, serve(t, mux)+"/mcp").call("echo"), echoed, "a redirect within the origin is followed")
}

func TestProgram(t *testing.T) {
	t.Setenv("DAPR_API_TOKEN", "private")
	t.Setenv("APP_API_TOKEN", "private")
	t.Setenv("COLOUR", "red")
	c := connect(t, program, os.Args[0])
	environment := c.call("environment")
	assert.Contains(t, environment, "COLOUR=red")
	assert.Contains(t, environment, "KEY=hunter2-of-vault")
	assert.NotContains(t, environment, "API_TOKEN=private")

	assert.Contains(t, c.call("exit"), "the tool may have run")
	assert.Contains(t, c.call("echo"), echoed, "the program starts again")
	assert.Contains(t, c.log.String(), "the MCP server writes: my key is *")

	_, err := try(t, program, "no-such-program")
	require.ErrorContains(t, err, `"no-such-program": executable file not found`)
	_, err = try(t, `stdio: {command: %q, args: [-test.list=Timeout]}`, os.Args[0])
	require.ErrorContains(t, err, "the program has ended, or does not speak MCP")
}

func TestAProgramIsFoundInItsOwnPath(t *testing.T) {
	dir, name := filepath.Split(os.Args[0])
	c := connect(t, `stdio: {command: `+name+`, env: [{name: BE_A_SERVER, value: "1"}, {name: PATH, value: %q}]}`, dir)
	assert.Contains(t, c.call("echo"), echoed)
}

func TestCallWaitsForARestartingServer(t *testing.T) {
	var handler atomic.Value
	handler.Store(streamable(newServer(), nil).ServeHTTP)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler.Load().(func(http.ResponseWriter, *http.Request))(w, r)
	}))
	t.Cleanup(s.Close)
	c := connect(t, overHTTP, s.URL)
	var refused atomic.Int32
	handler.Store(intercept(streamable(newServer(), nil), "initialize", func(w http.ResponseWriter, _ *http.Request, _ string) bool {
		if refused.Add(1) > 2 {
			return false
		}
		w.WriteHeader(http.StatusBadGateway)
		return true
	}).ServeHTTP)
	assert.Contains(t, c.call("echo"), echoed)
	assert.EqualValues(t, 3, refused.Load())
}
