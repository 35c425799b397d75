package invoke

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/stretchr/testify/require"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var errLostApp = errors.New("the resolver has lost the app")

// scriptedResolver responds as the test has last said.
type scriptedResolver struct {
	fixedResolver
	respond atomic.Pointer[func(context.Context) (string, error)]
}

func (r *scriptedResolver) ResolveID(ctx context.Context, _ contrib.ResolveRequest) (string, error) {
	return (*r.respond.Load())(ctx)
}

func (r *scriptedResolver) set(address string, err error) {
	r.respond.Store(new(func(context.Context) (string, error) { return address, err }))
}

func startScriptedCaller(t *testing.T) (*stack, *scriptedResolver) {
	t.Helper()
	resolver := new(scriptedResolver)
	return start(t, t.TempDir(), "caller", func(o *Options) {
		o.OpenResolver = func(context.Context, resource.NameResolution) (nameresolution.Resolver, error) { return resolver, nil }
		o.Retry = new(resiliency.Policy)
	}), resolver
}

// startNamedReplica returns the address of a sidecar of the app "a", which responds with a name.
func startNamedReplica(t *testing.T, name string) string {
	t.Helper()
	internal := listen(t)
	startOn(t, internal, true, t.TempDir(), "a", withApp(t, app.HTTP, serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, name) })))
	return internal.Addr().String()
}

// who returns the name of the replica that responds, or the error.
func (s *stack) who(t *testing.T) string {
	t.Helper()
	_, body := call(t, http.MethodPost, s.url+"/v1.0/invoke/a/method/who", "")
	return body
}

func TestConnectedReplicasGetTheCallsWhileTheResolverFails(t *testing.T) {
	caller, resolver := startScriptedCaller(t)
	for _, name := range []string{"first", "second"} {
		resolver.set(startNamedReplica(t, name), nil)
		require.Equal(t, name, caller.who(t))
	}
	resolver.set("", errLostApp)
	require.ElementsMatch(t, []string{"first", "second"}, []string{caller.who(t), caller.who(t)})
	_, body := call(t, http.MethodPost, caller.url+"/v1.0/invoke/b/method/who", "")
	require.Contains(t, body, errLostApp.Error(), "another app has no connection")

	goOn := make(chan struct{})
	third := startNamedReplica(t, "third")
	resolver.respond.Store(new(func(context.Context) (string, error) {
		<-goOn
		return third, nil
	}))
	require.ElementsMatch(t, []string{"first", "second"}, []string{caller.who(t), caller.who(t)}, "no call waits for a resolver that has failed")
	close(goOn)
	eventually.True(t, func() bool { return caller.who(t) == "third" }, "calls follow the resolver again")
}

func TestNoCallWaitsForASilentResolverWhileAReplicaIsConnected(t *testing.T) {
	caller, resolver := startScriptedCaller(t)
	resolver.set(startNamedReplica(t, "first"), nil)
	require.Equal(t, "first", caller.who(t))
	var cause atomic.Pointer[error]
	resolver.respond.Store(new(func(ctx context.Context) (string, error) {
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
		}
		cause.CompareAndSwap(nil, new(ctx.Err()))
		return "", errLostApp
	}))
	require.Equal(t, "first", caller.who(t))
	require.ErrorIs(t, *cause.Load(), context.Canceled)
}

func TestProxiedCallsGoOnWhileTheResolverFails(t *testing.T) {
	caller, resolver := startScriptedCaller(t)
	internal := listen(t)
	startOn(t, internal, false, t.TempDir(), "rpc", withApp(t, app.GRPC, serveTestService(t, new(flakyApp))))
	for _, failure := range []error{nil, errLostApp} {
		resolver.set(internal.Addr().String(), failure)
		ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "rpc")
		_, err := testgrpc.NewTestServiceClient(caller.api).UnaryCall(ctx, &testgrpc.SimpleRequest{})
		require.NoError(t, err)
	}
}

func TestAnAddressEndsWithItsConnection(t *testing.T) {
	caller, resolver := startScriptedCaller(t)
	cable := servers.NewCable(t, startNamedReplica(t, "first"))
	resolver.set(cable.Address, nil)
	require.Equal(t, "first", caller.who(t))
	resolver.set("", errLostApp)

	cable.Redirect(startNamedReplica(t, "stranger"))
	cable.Replug()
	eventually.True(t, func() bool { return len(caller.block.peers.Connected("a", "default")) == 0 }, "the connection breaks")
	eventually.True(t, func() bool { return cable.Connections() > 0 }, "gRPC connects again")
	for range 20 {
		require.Contains(t, caller.who(t), errLostApp.Error())
	}

	resolver.set(cable.Address, nil)
	require.Equal(t, "stranger", caller.who(t))
	resolver.set("", errLostApp)
	require.Equal(t, "stranger", caller.who(t), "the resolver has confirmed the new connection")
}

func TestAnAppThatIsOutOfServiceGetsNoCalls(t *testing.T) {
	caller, resolver := startScriptedCaller(t)
	resolver.set(startNamedReplica(t, "first"), nil)
	require.Equal(t, "first", caller.who(t))
	for _, failure := range []error{nameresolution.ErrOutOfService, errLostApp} {
		resolver.set("", failure)
		require.Contains(t, caller.who(t), failure.Error())
	}
}
