package sidecar

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	grpchealth "google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

// This finds a wrong signature in a block that has forgotten to assert the interface.
func TestBlocksImplementTheInterfacesOfTheirMethods(t *testing.T) {
	interfaces := []reflect.Type{
		reflect.TypeFor[block.ComponentOwner](), reflect.TypeFor[block.HTTP](), reflect.TypeFor[block.GRPC](), reflect.TypeFor[block.GRPCServices](),
		reflect.TypeFor[block.Describer](), reflect.TypeFor[block.Checker](), reflect.TypeFor[block.ResourceChecker](), reflect.TypeFor[block.Applier](),
		reflect.TypeFor[block.Receiver](), reflect.TypeFor[block.Worker](), reflect.TypeFor[block.Streamer](), reflect.TypeFor[block.Closer](),
	}
	for _, b := range startSidecar(t, t.TempDir(), nil, "--app-id", "a").s.blocks {
		typ, found := reflect.TypeOf(b), false
		for _, i := range interfaces {
			name := i.Method(0).Name
			_, onValue := typ.MethodByName(name)
			_, onPointer := reflect.PointerTo(typ).MethodByName(name)
			if onValue || onPointer {
				require.True(t, typ.Implements(i), "%s has the method %s, but does not implement %s", typ, name, i)
				found = true
			}
		}
		require.True(t, found, "%s implements no interface of package block", typ)
	}
}

// pulse is a block with a gRPC service of its own, which has unary and streaming methods, and with metadata.
type pulse struct{}

var (
	_ block.GRPCServices = pulse{}
	_ block.Describer    = pulse{}
)

func (pulse) Services() []grpcapi.Service {
	return []grpcapi.Service{{Desc: &healthv1.Health_ServiceDesc, Server: grpchealth.NewServer(), Group: "pulse"}}
}

func (pulse) Describe(res *runtimev1.GetMetadataResponse) {
	res.ActorRuntime = &runtimev1.ActorRuntime{RuntimeStatus: runtimev1.ActorRuntime_RUNNING, HostReady: true}
	res.Workflows = &runtimev1.MetadataWorkflows{ConnectedWorkers: 2}
	res.ExtendedMetadata = map[string]string{"pulse": "60"}
}

// startPulse starts a sidecar with the block pulse and the API lists, and connects to its gRPC API.
func startPulse(t *testing.T, lists string) (*running, *grpc.ClientConn) {
	t.Helper()
	config := filepath.Join(t.TempDir(), "config.yaml")
	text := "{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: c}, spec: {api: {" + lists + "}}}"
	require.NoError(t, os.WriteFile(config, []byte(text), 0o600))
	r := startWith(t, []block.Block{pulse{}}, t.TempDir(), nil, "--app-id", "a", "--config", config)
	r.waitReady("/v1.0/healthz")
	conn, err := grpc.NewClient(fmt.Sprintf("127.0.0.1:%d", portOf(r.s.listeners.grpc...)), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return r, conn
}

func TestTheServiceOfABlockFollowsTheAPILists(t *testing.T) {
	for name, tt := range map[string]struct {
		lists string
		want  codes.Code
	}{
		"no lists":                {"", codes.OK},
		"allowed":                 {"allowed: [{name: pulse, version: v1, protocol: grpc}]", codes.OK},
		"denied":                  {"denied: [{name: pulse}]", codes.Unimplemented},
		"only invocation allowed": {"allowed: [{name: invoke}]", codes.Unimplemented},
		"invocation denied":       {"denied: [{name: invoke}]", codes.OK},
	} {
		t.Run(name, func(t *testing.T) {
			_, conn := startPulse(t, tt.lists)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			client := healthv1.NewHealthClient(conn)
			_, err := client.Check(ctx, &healthv1.HealthCheckRequest{})
			require.Equal(t, tt.want, status.Code(err), err)
			stream, err := client.Watch(ctx, &healthv1.HealthCheckRequest{})
			require.NoError(t, err)
			_, err = stream.Recv()
			require.Equal(t, tt.want, status.Code(err), err)
		})
	}
}

func TestABlockAddsMetadata(t *testing.T) {
	r, conn := startPulse(t, "")
	code, _ := r.call("PUT", "/v1.0/metadata/mine", "yes")
	require.Equal(t, http.StatusNoContent, code)
	_, body := r.call("GET", "/v1.0/metadata", "")
	require.Contains(t, body, `"actorRuntime":{"runtimeStatus":"RUNNING","hostReady":true},"workflows":{"connectedWorkers":2}`)
	require.Contains(t, body, `"mine":"yes","pulse":"60"`)
	res, err := runtimev1.NewDaprClient(conn).GetMetadata(t.Context(), &runtimev1.GetMetadataRequest{})
	require.NoError(t, err)
	require.Equal(t, "a", res.GetId())
	require.EqualValues(t, 2, res.GetWorkflows().GetConnectedWorkers())
}
