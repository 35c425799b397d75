package rig

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Given configures a sidecar. The zero value has no app, no resources, and a home directory of its own.
type Given struct {
	// Home is the home directory. Sidecars find each other if they have the same one.
	Home string
	// AppPort is the port of the app; see ServeApp.
	AppPort int
	// Resources and Config are YAML documents.
	Resources, Config string
	// Args and Env are added to those that all sidecars in these tests have.
	Args, Env []string
	// Program is a name for Program, such as daprd-all for a driver that daprd lacks.
	Program string
}

// Sidecar is a daprd with clients for its APIs.
type Sidecar struct {
	*Process
	instances.Instance
	runtimev1.DaprClient
	// Conn is the connection of DaprClient.
	Conn   *grpc.ClientConn
	Client *http.Client
	// URL is the base URL of the HTTP API, for Client.
	URL string
	// ResourcesFolder has the file resources.yaml. It and ConfigFile are empty unless they were given.
	Home, ResourcesFolder, ConfigFile string
}

// StartSidecar starts a sidecar that knows only the services that its arguments name. It waits until
// the app could call the sidecar.
func StartSidecar(t *testing.T, appID string, g Given) *Sidecar {
	t.Helper()
	s := Launch(t, appID, g)
	s.Connect()
	s.WaitFor("/v1.0/healthz/outbound")
	return s
}

// Launch starts a sidecar and does not wait. It has no ports and no clients before Connect.
func Launch(t *testing.T, appID string, g Given) *Sidecar {
	t.Helper()
	s := &Sidecar{Home: g.Home, Instance: instances.Instance{AppID: appID}}
	if s.Home == "" {
		s.Home = t.TempDir()
	}
	args := []string{
		"--app-id", appID, "--dapr-http-port", "0", "--dapr-grpc-port", "0", "--metrics-port", "0",
		"--dapr-listen-addresses", "127.0.0.1", "--dapr-internal-grpc-listen-address", "127.0.0.1", "--metrics-listen-address", "127.0.0.1",
		"--dapr-graceful-shutdown-seconds", "40",
	}
	write := func(name, content string) string {
		path := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		return path
	}
	if g.AppPort != 0 {
		args = append(args, "--app-port", strconv.Itoa(g.AppPort))
	}
	if g.Resources != "" {
		s.ResourcesFolder = filepath.Dir(write("resources.yaml", g.Resources))
		args = append(args, "--resources-path", s.ResourcesFolder)
	}
	if g.Config != "" {
		s.ConfigFile = write("config.yaml", g.Config)
		args = append(args, "--config", s.ConfigFile)
	}
	// Otherwise tests that run at the same time would find each other's apps.
	env := append([]string{"DAPR_SAME_USER_ONLY=true"}, g.Env...)
	s.Process = Spawn(t, s.Home, cmp.Or(g.Program, "daprd"), append(args, g.Args...), env)
	return s
}

// Connect waits until the sidecar has opened its ports or sockets, and creates the clients for them.
func (s *Sidecar) Connect() {
	s.T.Helper()
	s.Await("daprd registers", func() (found bool) {
		s.Instance, found = Registered(s.T, s.Home, s.Cmd.Process.Pid)
		return found
	})
	transport := &http.Transport{MaxIdleConnsPerHost: 64}
	s.Client, s.URL = &http.Client{Transport: transport}, fmt.Sprintf("http://127.0.0.1:%d", s.HTTPPort)
	target := fmt.Sprintf("127.0.0.1:%d", s.GRPCPort)
	if s.SocketDir != "" {
		socket := filepath.Join(s.SocketDir, "dapr-"+s.AppID)
		s.URL, target = "http://sidecar", "unix://"+socket+"-grpc.socket"
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket+"-http.socket")
		}
	}
	conn, err := grpc.NewClient(target, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(s.T, err)
	s.Conn, s.DaprClient = conn, runtimev1.NewDaprClient(conn)
	s.T.Cleanup(func() {
		s.Client.CloseIdleConnections()
		_ = conn.Close()
	})
}

// Registry returns the directory in which the sidecars of a home directory register.
func Registry(home string) string { return instances.Folder(filepath.Join(home, ".dapr")) }

// Registered returns the entry of a process in the registry.
func Registered(t *testing.T, home string, pid int) (instances.Instance, bool) {
	t.Helper()
	all, err := instances.List(Registry(home))
	require.NoError(t, err)
	i := slices.IndexFunc(all, func(i instances.Instance) bool { return i.PID == pid })
	if i < 0 {
		return instances.Instance{}, false
	}
	return all[i], true
}
