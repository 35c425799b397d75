package join_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const joinable = joinapi.Variable + "=" + joinapi.ModeDeployed

// laptop is the client of a session. Its network can hang.
type laptop struct {
	*joinapi.Session
	net.Conn
	hung     atomic.Bool
	port     atomic.Pointer[string] // of the local app
	ended    chan error
	warnings chan joinapi.Warning
}

func (l *laptop) Write(p []byte) (int, error) {
	if l.hung.Load() {
		return len(p), nil
	}
	return l.Conn.Write(p)
}

// Close is what the sidecar sees when the command is killed.
func (l *laptop) Close() error { return l.Conn.Close() }

func hello(name, protocol string) joinapi.Hello {
	return joinapi.Hello{Name: name, User: name, Host: "laptop", Run: "run of " + name, Protocol: protocol}
}

func (s *sidecar) dialAPI() net.Conn {
	s.T.Helper()
	conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", s.HTTPPort))
	require.NoError(s.T, err)
	s.T.Cleanup(func() { _ = conn.Close() })
	return conn
}

// joinWith opens a session for the local app on the port.
func (s *sidecar) joinWith(h joinapi.Hello, port string) *laptop {
	s.T.Helper()
	l := &laptop{Conn: s.dialAPI(), ended: make(chan error, 1), warnings: make(chan joinapi.Warning, joinapi.MaxWarnings)}
	l.port.Store(&port)
	var err error
	l.Session, err = joinapi.Join(s.T.Context(), l, "", h)
	require.NoError(s.T, err)
	l.Warn = func(w joinapi.Warning) { l.warnings <- w }
	go func() {
		l.ended <- l.Serve(s.T.Context(), func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:"+*l.port.Load())
		})
	}()
	return l
}

func (s *sidecar) refusesJoin(h joinapi.Hello, code joinapi.Code, message string) {
	s.T.Helper()
	_, err := joinapi.Join(s.T.Context(), s.dialAPI(), "", h)
	require.Equal(s.T, code, joinapi.CodeOf(err), err)
	assert.ErrorContains(s.T, err, message)
}

// whoResponds returns the body of a POST to the app shop, with the baggage.
func (s *sidecar) whoResponds(baggage string) string {
	s.T.Helper()
	return s.Call(http.MethodPost, "/v1.0/invoke/shop/method/who", "x", "Baggage: "+baggage).Body
}

// signer is an app that responds with its name. A call of "hold" waits for release, as at a breakpoint.
type signer struct {
	runtimev1.UnimplementedAppCallbackServer
	testgrpc.UnimplementedTestServiceServer
	name          string
	held, release chan struct{}
}

func newSigner(name string) *signer {
	return &signer{name: name, held: make(chan struct{}, 100), release: make(chan struct{})}
}

func (a *signer) respond(ctx context.Context, method string) []byte {
	if method == "hold" {
		a.held <- struct{}{}
		select {
		case <-a.release:
		case <-ctx.Done():
		}
	}
	return []byte(a.name)
}

func (a *signer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	switch r.URL.Path {
	case "/sick":
		w.WriteHeader(http.StatusInternalServerError)
	case "/drop":
		a.held <- struct{}{}
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Seen-Token", r.Header.Get("Dapr-Api-Token"))
	_, _ = w.Write(a.respond(r.Context(), r.URL.Path[1:]))
}

func (a *signer) OnInvoke(ctx context.Context, in *commonv1.InvokeRequest) (*commonv1.InvokeResponse, error) {
	return &commonv1.InvokeResponse{Data: &anypb.Any{Value: a.respond(ctx, in.GetMethod())}}, nil
}

func (a *signer) UnaryCall(ctx context.Context, in *testgrpc.SimpleRequest) (*testgrpc.SimpleResponse, error) {
	return &testgrpc.SimpleResponse{Username: string(a.respond(ctx, string(in.GetPayload().GetBody())))}, nil
}

// serve runs the app and returns its port.
func (a *signer) serve(t *testing.T, protocol string) string {
	t.Helper()
	rpc := grpc.NewServer()
	runtimev1.RegisterAppCallbackServer(rpc, a)
	testgrpc.RegisterTestServiceServer(rpc, a)
	s := httptest.NewUnstartedServer(a)
	if strings.HasPrefix(protocol, "grpc") {
		s.Config.Handler = rpc
	}
	if strings.HasSuffix(protocol, "s") {
		s.EnableHTTP2 = true
		s.StartTLS()
	} else {
		s.Config.Protocols = new(http.Protocols)
		s.Config.Protocols.SetHTTP1(protocol == "http")
		s.Config.Protocols.SetUnencryptedHTTP2(protocol != "http")
		s.Start()
	}
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return portOf(s.URL)
}

// startShop starts the sidecars of the app shop, which accepts sessions, and of a caller, which does not.
func startShop(t *testing.T, pod *signer, protocol string, args ...string) (shop, caller *sidecar) {
	t.Helper()
	home := t.TempDir()
	caller = &sidecar{rig.Launch(t, "caller", rig.Given{Home: home})}
	shop = start(t, "shop", rig.Given{Home: home, Env: []string{joinable, "APP_API_TOKEN=for-the-app"}, Args: append(args, "--app-protocol", protocol, "--app-port", pod.serve(t, protocol))})
	caller.Connect()
	caller.WaitFor("/v1.0/healthz/outbound")
	return shop, caller
}

// sidecar has the methods that only these tests need.
type sidecar struct{ *rig.Sidecar }

func start(t *testing.T, id string, g rig.Given) *sidecar {
	t.Helper()
	return &sidecar{rig.StartSidecar(t, id, g)}
}

func httpApp(t *testing.T, h http.HandlerFunc) (port string) {
	t.Helper()
	return strconv.Itoa(rig.ServeApp(t, h))
}

func portOf(address string) string { return address[strings.LastIndex(address, ":")+1:] }

// component returns the YAML of a component. Its settings have the form "{name: N, value: V}".
func component(name, typ string, settings ...string) string {
	return fmt.Sprintf("---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec: {type: %s, version: v1, metadata: [%s]}\n", name, typ, strings.Join(settings, ", "))
}

func configuration(spec string) string {
	return "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: test}\nspec:\n" + spec
}
