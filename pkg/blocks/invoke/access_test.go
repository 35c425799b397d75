package invoke

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/url"
	"testing"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/security"
)

// fromTill returns the context of a call with the certificate of the app "till".
func fromTill(ctx context.Context) context.Context {
	id := security.ID{TrustDomain: "public", Namespace: "shop", AppID: "till"}
	return peer.NewContext(ctx, &peer.Peer{AuthInfo: credentials.TLSInfo{State: tls.ConnectionState{
		PeerCertificates: []*x509.Certificate{{URIs: []*url.URL{id.URL()}}},
	}}})
}

func TestCertificateNamesTheCaller(t *testing.T) {
	var received http.Header
	s := start(t, t.TempDir(), "callee", withApp(t, app.HTTP, serve(t, func(_ http.ResponseWriter, r *http.Request) { received = r.Header })))
	call := func(ctx context.Context) {
		resp, err := s.block.ServeInvoke(ctx, &app.Request{Path: "m", Header: http.Header{
			"Dapr-Caller-App-Id": {"till", "boss"}, "Dapr-Caller-Namespace": {"bank"}, "Dapr-Callee-App-Id": {"vault", "callee"},
		}})
		require.NoError(t, err)
		require.NoError(t, resp.Close())
	}
	call(fromTill(t.Context()))
	require.Equal(t, []string{"till"}, received["Dapr-Caller-App-Id"])
	require.Equal(t, []string{"shop"}, received["Dapr-Caller-Namespace"])
	require.Equal(t, []string{"callee"}, received["Dapr-Callee-App-Id"])
	call(t.Context())
	require.Equal(t, []string{"bank"}, received["Dapr-Caller-Namespace"], "without mTLS")
}

// A gRPC caller may leave out the HTTP method. The app then receives POST, so the
// rules for POST must apply.
func TestAccessRulesForCallWithoutVerb(t *testing.T) {
	policy, err := security.NewPolicy(security.AccessRules{HTTP: true, Apps: []security.AppRules{{
		AppID: "till", Namespace: "shop", DefaultAction: "allow", Operations: []security.OperationRule{{Name: "/m", Verbs: []string{"POST"}, Action: "deny"}},
	}}})
	require.NoError(t, err)
	s := start(t, t.TempDir(), "callee", withApp(t, app.HTTP, serve(t, mirror)))
	s.block.access.Store(policy)
	_, err = s.block.ServeInvoke(fromTill(t.Context()), &app.Request{Path: "m", Header: http.Header{}})
	require.Equal(t, codes.PermissionDenied, status.Code(err))
	resp, err := s.block.ServeInvoke(fromTill(t.Context()), &app.Request{Verb: "GET", Path: "m", Header: http.Header{}})
	require.NoError(t, err)
	require.NoError(t, resp.Close())
}

func TestAccessRulesForProxiedCallsWithoutMTLS(t *testing.T) {
	policy, err := security.NewPolicy(security.AccessRules{DefaultAction: "allow", Apps: []security.AppRules{{AppID: "web", DefaultAction: "deny"}}})
	require.NoError(t, err)
	dir := t.TempDir()
	start(t, dir, "orders", withApp(t, app.GRPC, serveTestService(t, identityApp{}))).block.access.Store(policy)
	for appID, want := range map[string]codes.Code{"web": codes.PermissionDenied, "till": codes.OK} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), appIDHeader, "orders")
		_, err := testgrpc.NewTestServiceClient(start(t, dir, appID).api).UnaryCall(ctx, &testgrpc.SimpleRequest{})
		require.Equal(t, want, status.Code(err), appID)
	}
}

// Only the app's own sidecar may call its callbacks, except OnInvoke.
func TestCallbacksAreNotProxied(t *testing.T) {
	caller := grpcStacks(t)
	for _, id := range []string{"grpc", "caller"} {
		for _, method := range []string{
			runtimev1.AppCallback_OnTopicEvent_FullMethodName, runtimev1.AppCallback_OnBindingEvent_FullMethodName,
			internalsv1.ServiceInvocation_CallLocal_FullMethodName,
		} {
			ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", id, "dapr-callee-app-id", id)
			err := caller.api.Invoke(ctx, method, &runtimev1.TopicEventRequest{Topic: "forged"}, &runtimev1.TopicEventResponse{})
			require.Equal(t, codes.Unimplemented, status.Code(err), method)
			require.ErrorContains(t, err, "unknown method "+method)
		}
	}
}

// identityApp responds with the headers that name the caller and the called app.
type identityApp struct {
	testgrpc.UnimplementedTestServiceServer
}

func (identityApp) UnaryCall(ctx context.Context, _ *testgrpc.SimpleRequest) (*testgrpc.SimpleResponse, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	return &testgrpc.SimpleResponse{Username: fmt.Sprint(md[callerMD], md[callerNamespaceMD], md[calleeMD])}, nil
}

func TestAProxiedCallCannotNameAnotherCaller(t *testing.T) {
	dir := t.TempDir()
	own := start(t, dir, "orders", withApp(t, app.GRPC, serveTestService(t, identityApp{})))
	for want, caller := range map[string]*stack{"[shop] [default] [orders]": start(t, dir, "shop"), "[orders] [default] [orders]": own} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), appIDHeader, "orders", callerMD, "admin", callerNamespaceMD, "bank", calleeMD, "vault")
		resp, err := testgrpc.NewTestServiceClient(caller.api).UnaryCall(ctx, &testgrpc.SimpleRequest{})
		require.NoError(t, err)
		require.Equal(t, want, resp.GetUsername())
	}
}

// A sidecar that relayed a call would lend its identity to the caller.
func TestTheInternalPortProxiesOnlyToItsOwnApp(t *testing.T) {
	dir, internal, address := t.TempDir(), listen(t), serveTestService(t, identityApp{})
	startOn(t, internal, false, dir, "orders", withApp(t, app.GRPC, address), func(o *Options) { o.Namespace = "prod" })
	start(t, dir, "vault", withApp(t, app.GRPC, address), func(o *Options) { o.Namespace = "prod" })
	conn, err := grpc.NewClient(internal.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	for _, tt := range []struct {
		md   []string
		want codes.Code
	}{
		{[]string{calleeMD, "orders"}, codes.OK},
		{[]string{calleeMD, "orders", appIDHeader, "orders.prod"}, codes.OK},
		{[]string{appIDHeader, "vault"}, codes.PermissionDenied},
		{[]string{calleeMD, "vault", appIDHeader, "orders"}, codes.PermissionDenied},
		{[]string{appIDHeader, "orders.staging"}, codes.PermissionDenied},
		{[]string{calleeMD, "orders.staging"}, codes.PermissionDenied},
		{[]string{calleeMD, "orders", appIDHeader, "orders.staging"}, codes.PermissionDenied},
	} {
		_, err := testgrpc.NewTestServiceClient(conn).UnaryCall(metadata.AppendToOutgoingContext(t.Context(), tt.md...), &testgrpc.SimpleRequest{})
		require.Equal(t, tt.want, status.Code(err), tt.md)
	}
}
