package daprd

import (
	"context"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/network/idleconn"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/direct"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/replicas"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// transportName responds to calls of sidecars with itself.
type transportName string

func (n transportName) ServeInvoke(context.Context, *app.Request) (*app.Response, error) {
	return &app.Response{Status: http.StatusOK, Header: http.Header{}, Data: []byte(n)}, nil
}

// registerWitness plays the sidecar of the app "witness", whose responses say how the call came.
func registerWitness(t *testing.T, home string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	d := peer.NewDirectServer(transportName("direct"), peer.DirectOptions{MaxMessage: 1 << 20})
	s := grpc.NewServer(append(peer.ServerOptions(), grpc.Creds(d.Credentials(nil)))...)
	peer.Register(s, transportName("gRPC"), 1<<20, true)
	go s.Serve(l)
	entry, err := instances.Register(rig.Registry(home), instances.Instance{AppID: "witness", PID: os.Getpid(), Address: l.Addr().String(), Started: time.Now()})
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = entry.Close()
		s.Stop()
		require.NoError(t, d.Shutdown(10*time.Second))
	})
}

func TestSwitchForDirectConnections(t *testing.T) {
	t.Parallel()
	if !idleconn.Supported {
		t.Skip("this system has no direct connections")
	}
	for name, g := range map[string]rig.Given{
		"default":  {},
		"flag":     {Args: []string{"--disable-direct-connections"}},
		"variable": {Env: []string{"DAPR_DISABLE_DIRECT_CONNECTIONS=true"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g.Home, g.Args = t.TempDir(), append(g.Args, "--app-port", httpApp(t, echo))
			registerWitness(t, g.Home)
			s := start(t, "a", g)
			s.WaitFor("/v1.0/healthz")
			outgoing := func() string { return s.Call(http.MethodGet, "/v1.0/invoke/witness/method/m", "").Body }
			incoming := func() bool {
				c := direct.NewClient(replicas.New(s.Address, net.DefaultResolver.LookupHost), s.Address, s.Secret, insecure.NewCredentials(), 1<<20)
				defer c.Close()
				c.Enable()
				_, sent, err := c.Call(t.Context(), &app.Request{Verb: http.MethodGet, Path: "m"})
				return sent && err == nil
			}
			require.Equal(t, "gRPC", outgoing(), "the first call")
			if name == "default" {
				eventually.True(t, func() bool { return outgoing() == "direct" }, "the sidecar opens a direct connection")
				eventually.True(t, incoming, "the sidecar accepts a direct connection")
				return
			}
			require.False(t, incoming())
			other := start(t, "b", rig.Given{Home: g.Home})
			for range 3 {
				require.Equal(t, "gRPC", outgoing())
				require.Equal(t, http.StatusOK, other.Call(http.MethodGet, "/v1.0/invoke/a/method/m", "").Status)
			}
		})
	}
}
