package peer

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/network/idleconn"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/direct"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/replicas"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// echoActors respond with what they have got.
type echoActors struct{}

func (echoActors) ServeActor(_ context.Context, a Actor, r *app.Request) (*app.Response, error) {
	return &app.Response{Status: 200, Header: http.Header{}, Data: []byte(a.String() + " " + r.Path + " " + string(r.Data) + r.Header.Get("Traceparent"))}, nil
}

func (echoActors) ServeReminder(_ context.Context, r *internalsv1.Reminder, callback string) error {
	return status.Error(codes.Aborted, r.GetName()+" "+callback)
}

func serveActors(t *testing.T) (*countingServer, Target) {
	t.Helper()
	h := WithActors(handler(func(context.Context, *app.Request) (*app.Response, error) {
		return &app.Response{Status: 200, Header: http.Header{}, Data: []byte("the app")}, nil
	}), echoActors{})
	s := &countingServer{DirectServer: NewDirectServer(h, DirectOptions{MaxMessage: 100 << 10})}
	s.TransportCredentials = s.Credentials(nil)
	t.Cleanup(func() { require.NoError(t, s.Shutdown(time.Minute)) })
	return s, serve(t, func(r grpc.ServiceRegistrar) { Register(r, h, 100<<10, true) }, append(ServerOptions(), grpc.Creds(s))...)
}

func TestActorCallsBecomeDirect(t *testing.T) {
	s, to := serveActors(t)
	c := client(t)
	connections := func() int { // after one more call
		resp, err := c.CallActor(t.Context(), to, Actor{Type: "cart", ID: "1"}, &app.Request{Path: "add", Header: http.Header{}, Data: []byte("tea")})
		require.NoError(t, err)
		require.Equal(t, "cart/1 add tea", read(t, resp))
		return s.connections()
	}
	require.Zero(t, connections())
	for range 2 {
		eventually.True(t, func() bool { return connections() == 1 || !idleconn.Supported }, "the calls share a direct connection")
	}
	resp, err := c.Invoke(t.Context(), to, request(t, "GET", nil, 0))
	require.NoError(t, err)
	require.Equal(t, "the app", read(t, resp))

	err = c.CallReminder(t.Context(), to, &internalsv1.Reminder{Name: "tick", IsTimer: true}, "für")
	require.Equal(t, "tick für", status.Convert(err).Message())
}

func TestActorCallOfDapr(t *testing.T) {
	_, to := serveActors(t)
	conn, err := grpc.NewClient(to.Address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	resp, err := internalsv1.NewServiceInvocationClient(conn).CallActor(metadata.AppendToOutgoingContext(t.Context(), "traceparent", "00-trace"),
		&internalsv1.InternalInvokeRequest{Actor: &internalsv1.Actor{ActorType: "cart", ActorId: "1"}, Message: &commonv1.InvokeRequest{Method: "add"}})
	require.NoError(t, err)
	require.Equal(t, "cart/1 add 00-trace", string(resp.GetMessage().GetData().GetValue()))
}

func TestASidecarWithoutActorsNeverCallsItsAppForOne(t *testing.T) {
	_, c, to := connect(t, "", func(context.Context, *app.Request) (*app.Response, error) {
		t.Error("the app was called")
		return nil, context.Canceled
	})
	actor := Actor{Type: "cart", ID: "1"}
	_, err := c.CallActor(t.Context(), to, actor, request(t, "PUT", nil, 0))
	require.Equal(t, codes.Unimplemented, status.Code(err))

	// It has taken over the address of one with actors.
	d := direct.NewClient(replicas.New(to.Address, net.DefaultResolver.LookupHost), to.Address, "", insecure.NewCredentials(), 100<<10)
	defer d.Close()
	d.EnableActors()
	resp, _, _ := d.CallActor(t.Context(), actor, request(t, "PUT", nil, 0))
	require.Nil(t, resp)
}
