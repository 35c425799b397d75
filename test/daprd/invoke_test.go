package daprd

import (
	"bufio"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// pair starts the sidecar of an app, and another one to call it.
func pair(t *testing.T, appArgs ...string) (caller, callee *sidecar) {
	t.Helper()
	home := t.TempDir()
	callee = start(t, "callee", rig.Given{Home: home, Args: appArgs})
	callee.WaitFor("/v1.0/healthz")
	return start(t, "caller", rig.Given{Home: home}), callee
}

func TestAppsOfEveryProtocol(t *testing.T) {
	t.Parallel()
	secure := tlsServer(t, echo)
	h2c := &http.Server{Handler: http.HandlerFunc(echo), Protocols: new(http.Protocols)}
	h2c.Protocols.SetUnencryptedHTTP2(true)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go h2c.Serve(l)
	t.Cleanup(func() { _ = h2c.Close() })
	tlsCreds := credentials.NewServerTLSFromCert(&secure.TLS.Certificates[0])

	for protocol, port := range map[string]string{
		"http": httpApp(t, echo), "https": portOf(secure.URL), "h2c": portOf(l.Addr().String()),
		"grpc": grpcApp(t, &callbacks{}), "grpcs": grpcApp(t, &callbacks{}, grpc.Creds(tlsCreds)),
	} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			caller, callee := pair(t, "--app-protocol", protocol, "--app-port", port)
			for _, from := range []*sidecar{caller, callee} {
				for _, c := range []client{httpClient{s: from}, grpcClient{s: from}} {
					r, err := c.invoke("callee", invocation{
						verb: "PUT", method: "orders/7", query: "a=1", body: "hello", contentType: "text/plain", header: map[string]string{"x-in": "in"},
					})
					require.NoError(t, err)
					require.Equal(t, reply{body: "PUT /orders/7?a=1 hello", contentType: "text/plain", header: map[string]string{"X-Out": "in"}}, r, c.name())
				}
			}
		})
	}
}

// tlsServer runs an HTTPS server with a self-signed certificate.
func tlsServer(t *testing.T, h http.HandlerFunc) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(h)
	s.EnableHTTP2 = true
	s.Config.ErrorLog = log.New(io.Discard, "", 0) // some handshakes fail on purpose
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

func TestRequestThatAnHTTPAppReceives(t *testing.T) {
	t.Parallel()
	caller, callee := pair(t, "--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(map[string]any{"method": r.Method, "uri": r.URL.Path + "?" + r.URL.RawQuery, "header": r.Header, "length": r.ContentLength})
	}))
	type seen struct {
		Method, URI string
		Header      http.Header
		Length      int
	}
	call := func(s *sidecar, method, path string, headers ...string) seen {
		t.Helper()
		a := s.Call(method, path, "", headers...)
		require.Equal(t, http.StatusOK, a.Status, a.Body)
		var got seen
		require.NoError(t, json.Unmarshal([]byte(a.Body), &got))
		return got
	}
	authorization := "Authorization: Basic ZGFwci1hcHAtaWQ6Y2FsbGVl" // dapr-app-id:callee
	for _, c := range []struct {
		name, path string
		headers    []string
		want       string
	}{
		{"path", "/v1.0/invoke/callee/method/a/b?c=d&c=e", nil, "/a/b?c=d&c=e"},
		{"no method", "/v1.0/invoke/callee/method/", nil, "/?"},
		{"app and namespace", "/v1.0/invoke/callee.default/method/a", nil, "/a?"},
		{"header", "/any/path?x=y", []string{"dapr-app-id: callee"}, "/any/path?x=y"},
		{"header over path", "/v1.0/invoke/nobody/method/a", []string{"dapr-app-id: callee"}, "/v1.0/invoke/nobody/method/a?"},
		{"basic authentication", "/a", []string{authorization}, "/a?"},
		{"escaped", "/v1.0/invoke/callee/method/a%20b%2Fc", nil, "/a b/c?"},
		{"climbing", "/v1.0/invoke/callee/method/a/../../../b", nil, "/b?"},
		{"repeated slashes", "//v1.0///invoke//callee/method//a///b", nil, "/a///b?"},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.Equal(t, c.want, call(caller, http.MethodGet, c.path, c.headers...).URI)
		})
	}
	for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions} {
		require.Equal(t, method, call(caller, method, "/v1.0/invoke/callee/method/a").Method)
	}
	require.Equal(t, http.StatusOK, caller.Call(http.MethodHead, "/v1.0/invoke/callee/method/a", "").Status)

	got := call(caller, http.MethodGet, "/a", "dapr-app-id: callee", "X-Mine: 1", "dapr-mine: 2", "Connection: X-Hop", "X-Hop: 3", "HTTP2-Settings: AAMAAABk", "traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01").Header
	require.Equal(t, "caller", got.Get("dapr-caller-app-id"))
	require.Equal(t, "callee", got.Get("dapr-callee-app-id"))
	require.Equal(t, "1", got.Get("x-mine"))
	require.Equal(t, "2", got.Get("dapr-mine"))
	require.Equal(t, "default", got.Get("dapr-caller-namespace"))
	require.Equal(t, authorization, "Authorization: "+call(caller, http.MethodGet, "/a", authorization).Header.Get("Authorization"))
	require.Empty(t, got.Get("x-hop"))
	require.Empty(t, got.Get("HTTP2-Settings"))
	require.Empty(t, got.Get("dapr-app-id"))
	require.NotEmpty(t, got.Get("x-forwarded-for"))
	require.NotEmpty(t, got.Get("x-forwarded-host"))
	require.Contains(t, got.Get("forwarded"), "for=")
	require.Contains(t, got.Get("traceparent"), "0af7651916cd43dd8448eb211c80319c")
	require.Equal(t, "callee", call(callee, http.MethodGet, "/a", "dapr-app-id: callee").Header.Get("dapr-caller-app-id"), "an app can call itself")
}

func TestInvalidTargets(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{})
	for _, c := range []struct {
		path   string
		status int
		text   string
	}{
		{"/v1.0/nonsense", http.StatusNotFound, "failed getting app id either from the URL path or the header dapr-app-id"},
		{"/v1.0/invoke/a/method", http.StatusNotFound, "failed getting app id"},
		{"/v1.0/invoke/a.b.c/method/x", http.StatusInternalServerError, "more than one dot"},
		{"/v1.0/invoke/a/method/x%0Ay", http.StatusInternalServerError, "contains the character"},
		{"/v1.0/invoke/nobody/method/x", http.StatusInternalServerError, "failed to invoke, id: nobody, err: "},
	} {
		a := s.Call(http.MethodGet, c.path, "")
		require.Equal(t, c.status, a.Status, c.path)
		require.Contains(t, a.Body, `"errorCode":"ERR_DIRECT_INVOKE"`)
		require.Contains(t, a.Body, c.text)
	}
}

func TestRequestAndResponseBodies(t *testing.T) {
	t.Parallel()
	caller, callee := pair(t, "--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		half := len(body) / 2
		_, _ = w.Write(body[:half])
		_ = http.NewResponseController(w).Flush() // the response has no Content-Length
		_, _ = w.Write(body[half:])
	}))
	for _, s := range []*sidecar{caller, callee} {
		for _, size := range []int{0, 1, 2 << 10, 32 << 10, 32<<10 + 1, 1 << 20, 3 << 20} {
			body := make([]byte, size)
			_, _ = rand.Read(body)
			for _, announced := range []bool{true, false} {
				var reader io.Reader = strings.NewReader(string(body))
				if !announced {
					reader = struct{ io.Reader }{reader}
				}
				res, err := s.Client.Post(s.URL+"/v1.0/invoke/callee/method/x", "application/octet-stream", reader)
				require.NoError(t, err)
				got, err := io.ReadAll(res.Body)
				res.Body.Close()
				require.NoError(t, err)
				require.Equal(t, http.StatusOK, res.StatusCode)
				require.Equal(t, digest(body), digest(got), "%d bytes", size)
			}
		}
	}
}

func digest(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// The app responds to each line of the request before the client sends the next one.
func TestFullDuplex(t *testing.T) {
	t.Parallel()
	caller, callee := pair(t, "--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		_ = control.EnableFullDuplex()
		lines := bufio.NewScanner(r.Body)
		for lines.Scan() {
			fmt.Fprintf(w, "got %s\n", lines.Text())
			_ = control.Flush()
		}
		if err := lines.Err(); err != nil {
			t.Error(err)
		}
	}))
	for _, s := range []*sidecar{callee, caller} {
		in, out := io.Pipe()
		req, err := http.NewRequest(http.MethodPost, s.URL+"/v1.0/invoke/callee/method/talk", in)
		require.NoError(t, err)
		go fmt.Fprintln(out, "first") // Do returns after the first response
		res, err := s.Client.Do(req)
		require.NoError(t, err)
		responses := bufio.NewReader(res.Body)
		for _, word := range []string{"first", "second", "third"} {
			if word != "first" {
				fmt.Fprintln(out, word)
			}
			line, err := responses.ReadString('\n')
			require.NoError(t, err)
			require.Equal(t, "got "+word+"\n", line)
		}
		require.NoError(t, out.Close())
		_, err = responses.ReadString('\n')
		require.ErrorIs(t, err, io.EOF)
		res.Body.Close()
	}
}

func TestServerSentEvents(t *testing.T) {
	t.Parallel()
	next := make(chan struct{}, 1)
	gone := make(chan struct{}, 2)
	caller, callee := pair(t, "--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("Cache-Control", "no-cache")
		for n := 0; ; n++ {
			fmt.Fprintf(w, "id: %d\ndata: %s\n\n", n, r.Header.Get("Accept"))
			http.NewResponseController(w).Flush()
			select {
			case <-next:
			case <-r.Context().Done():
				gone <- struct{}{}
				return
			}
		}
	}))
	for _, s := range []*sidecar{callee, caller} {
		req, err := http.NewRequest(http.MethodGet, s.URL+"/v1.0/invoke/callee/method/events", nil)
		require.NoError(t, err)
		req.Header.Set("Accept", "text/event-stream")
		res, err := s.Client.Do(req)
		require.NoError(t, err)
		require.Equal(t, "text/event-stream", res.Header.Get("Content-Type"))
		require.Equal(t, "no-cache", res.Header.Get("Cache-Control"))
		events := bufio.NewReader(res.Body)
		for n := range 3 {
			if n > 0 {
				next <- struct{}{}
			}
			for _, want := range []string{fmt.Sprintf("id: %d\n", n), "data: text/event-stream\n", "\n"} {
				line, err := events.ReadString('\n')
				require.NoError(t, err)
				require.Equal(t, want, line)
			}
		}
		res.Body.Close()
		rig.Next(t, gone) // the app sees that the client has disconnected
	}
}

// The client must see that a response was aborted.
func TestAbortedResponse(t *testing.T) {
	t.Parallel()
	caller, callee := pair(t, "--app-port", httpApp(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, strings.Repeat("x", 100<<10))
		http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}))
	for _, s := range []*sidecar{callee, caller} {
		res, err := s.Client.Get(s.URL + "/v1.0/invoke/callee/method/x")
		require.NoError(t, err)
		_, err = io.ReadAll(res.Body)
		res.Body.Close()
		require.Error(t, err)
	}
}

// A client gets the response although it has not yet sent its whole request.
func TestEarlyAnswer(t *testing.T) {
	t.Parallel()
	caller, _ := pair(t) // the callee has no app, so it responds at once
	for range 3 {
		conn, err := net.Dial("tcp", strings.TrimPrefix(caller.URL, "http://"))
		require.NoError(t, err)
		defer conn.Close()
		began := time.Now()
		_, err = fmt.Fprint(conn, "POST /v1.0/invoke/callee/method/x HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n5\r\norder\r\n")
		require.NoError(t, err)
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		require.NoError(t, err)
		_, err = io.ReadAll(res.Body)
		require.NoError(t, err)
		require.True(t, res.Close)
		for end := time.Now().Add(50 * time.Millisecond); time.Now().Before(end); time.Sleep(time.Millisecond) {
			if _, err := fmt.Fprint(conn, "5\r\norder\r\n"); err != nil { // net/http keeps it open for half a second
				require.Greater(t, time.Since(began), 500*time.Millisecond, "the connection has ended: %v", err)
			}
		}
	}
}

func TestGRPCProxying(t *testing.T) {
	t.Parallel()
	app := &callbacks{}
	caller, callee := pair(t, "--app-protocol", "grpc", "--app-port", grpcApp(t, app, grpc.MaxRecvMsgSize(8<<20)), "--max-body-size", "8Mi")
	for _, s := range []*sidecar{callee, caller} {
		client := testgrpc.NewTestServiceClient(s.Conn)
		ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "callee", "x-mine", "1", "x-mine-bin", "\x00\x01\xff")

		var header, trailer metadata.MD
		body := []byte(strings.Repeat("payload", 100_000))
		res, err := client.UnaryCall(ctx, &testgrpc.SimpleRequest{Payload: &testgrpc.Payload{Body: body}}, grpc.Header(&header), grpc.Trailer(&trailer))
		require.NoError(t, err)
		require.Equal(t, digest(body), digest(res.GetPayload().GetBody()))
		require.Equal(t, []string{"h"}, header.Get("x-header"))
		require.Equal(t, []string{"\x00\xff"}, header.Get("x-data-bin"))
		require.Equal(t, []string{"t"}, trailer.Get("x-trailer"))
		seen := *app.seen.Load()
		require.Equal(t, []string{"1"}, seen.Get("x-mine"))
		require.Equal(t, []string{"\x00\x01\xff"}, seen.Get("x-mine-bin"))
		require.Equal(t, []string{s.AppID}, seen.Get("dapr-caller-app-id"))

		stream, err := client.FullDuplexCall(ctx)
		require.NoError(t, err)
		for n := range 50 {
			body := fmt.Appendf(nil, "message %d", n)
			require.NoError(t, stream.Send(&testgrpc.StreamingOutputCallRequest{Payload: &testgrpc.Payload{Body: body}}))
			out, err := stream.Recv()
			require.NoError(t, err)
			require.Equal(t, body, out.GetPayload().GetBody())
		}
		require.NoError(t, stream.CloseSend())
		_, err = stream.Recv()
		require.ErrorIs(t, err, io.EOF)

		_, err = client.EmptyCall(ctx, &testgrpc.Empty{})
		require.Equal(t, codes.Unimplemented, status.Code(err), "the app responds to this itself")
		_, err = client.UnaryCall(metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "nobody"), &testgrpc.SimpleRequest{})
		require.Error(t, err)
		require.Contains(t, err.Error(), "nobody")
		_, err = client.UnaryCall(t.Context(), &testgrpc.SimpleRequest{})
		require.Equal(t, codes.Unimplemented, status.Code(err))
		require.Contains(t, err.Error(), "dapr-app-id")
	}
}

// --max-body-size raises gRPC's limit of 4 MiB.
func TestLargeGRPCMessages(t *testing.T) {
	t.Parallel()
	home, large := t.TempDir(), []string{"--max-body-size", "8Mi"}
	app := grpcApp(t, &callbacks{}, grpc.MaxRecvMsgSize(8<<20), grpc.MaxSendMsgSize(8<<20))
	start(t, "callee", rig.Given{Home: home, Args: append([]string{"--app-protocol", "grpc", "--app-port", app}, large...)})
	caller := start(t, "caller", rig.Given{Home: home, Args: large})
	body := []byte(strings.Repeat("x", 6<<20))
	ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "callee")
	res, err := testgrpc.NewTestServiceClient(caller.Conn).UnaryCall(ctx, &testgrpc.SimpleRequest{Payload: &testgrpc.Payload{Body: body}}, grpc.MaxCallRecvMsgSize(8<<20))
	require.NoError(t, err)
	require.Len(t, res.GetPayload().GetBody(), len(body))

	a := caller.Call(http.MethodPost, "/v1.0/invoke/callee/method/x", string(body))
	require.Equal(t, http.StatusOK, a.Status)
	require.Greater(t, len(a.Body), len(body))
}

func TestHTTPEndpointsAndURLs(t *testing.T) {
	t.Parallel()
	var seen http.Header
	outside := tlsServer(t, func(w http.ResponseWriter, r *http.Request) {
		seen = r.Header
		echo(w, r)
	})
	plain := "http://127.0.0.1:" + httpApp(t, echo)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: outside.Certificate().Raw})
	vault := filepath.Join(t.TempDir(), "vault.json")
	secrets, err := json.Marshal(map[string]string{"ca": string(ca), "key": "very-secret"})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(vault, secrets, 0o600))
	s := start(t, "a", rig.Given{Resources: component("vault", "secretstores.local.file", "secretsFile="+vault) + `---
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata:
  name: shop
spec:
  baseUrl: ` + outside.URL + `/base
  headers:
  - name: X-Key
    secretKeyRef: {name: key}
  - name: X-Plain
    value: seen
  clientTLS:
    rootCA:
      secretKeyRef: {name: ca}
auth:
  secretStore: vault
`})
	a := s.Call(http.MethodPost, "/v1.0/invoke/shop/method/orders/7?a=b", "hello", "X-In: in", "Content-Type: text/plain")
	require.Equal(t, http.StatusOK, a.Status, a.Body)
	require.Equal(t, "POST /base/orders/7?a=b hello", a.Body)
	require.Equal(t, "in", a.Header.Get("X-Out"))
	require.Equal(t, "very-secret", seen.Get("X-Key"))
	require.Equal(t, "seen", seen.Get("X-Plain"))
	require.Equal(t, http.StatusTeapot, s.Call(http.MethodGet, "/v1.0/invoke/"+url.PathEscape(plain)+"/method/status/418", "").Status)
	require.Contains(t, s.Call(http.MethodGet, "/v1.0/metadata", "").Body, `"httpEndpoints":[{"name":"shop"}]`)
	require.NotContains(t, s.Log(), "very-secret")

	for _, path := range []string{
		"/v1.0/invoke/" + plain + "/method/a?b=c",
		"/v1.0/invoke/" + url.PathEscape(plain) + "/method/a?b=c",
	} {
		require.Equal(t, "GET /a?b=c ", s.Call(http.MethodGet, path, "").Body, path)
	}
	require.Equal(t, "GET /a?b=c ", s.Call(http.MethodGet, "/a?b=c", "", "dapr-app-id: "+plain).Body)
	a = s.Call(http.MethodGet, "/v1.0/invoke/"+url.PathEscape(outside.URL)+"/method/a", "")
	require.Equal(t, http.StatusInternalServerError, a.Status, "the certificate is not trusted")
	require.Contains(t, a.Body, "certificate")
}

// A gRPC app receives the method with a leading slash if the caller wrote one.
func TestLeadingSlashOfGRPCMethod(t *testing.T) {
	t.Parallel()
	caller, callee := pair(t, "--app-protocol", "grpc", "--app-port", grpcApp(t, &callbacks{}))
	for _, s := range []*sidecar{caller, callee} {
		for method, want := range map[string]string{"public": "GET /public? ", "/public": "GET //public? "} {
			r, err := grpcClient{s: s}.invoke("callee", invocation{verb: "GET", method: method})
			require.NoError(t, err)
			require.Equal(t, want, r.body)
		}
	}
}
