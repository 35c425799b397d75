package scaling_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/scaling"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

type notes struct{ sync.Map }

func (n *notes) Note(_ context.Context, key string) (string, error) {
	value, _ := n.LoadOrStore(key, "")
	return value.(string), nil
}

func (n *notes) SetNote(_ context.Context, key, value string) error {
	n.Store(key, value)
	return nil
}

func TestOnlyAnAppThatHasOptedInAndIsWatchedWakes(t *testing.T) {
	stored, server := new(notes), grpc.NewServer()
	scaling.RegisterWakeup(server, stored, func(_ context.Context, _, appID string) error {
		if appID == "stranger" {
			return errors.New("the certificate is for another app")
		}
		return nil
	}, func(_, appID string) bool { return appID != "deleted" })
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go server.Serve(listener)
	defer server.Stop()
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	app := func(id string) schedulerapi.App { return schedulerapi.App{Namespace: "shop", AppID: id} }
	announce := func(id string, onCall bool, types ...string) error {
		return schedulerapi.Announce(t.Context(), conn, schedulerapi.Announcement{App: app(id), OnCall: onCall, ActorTypes: types})
	}
	find := func(namespace string, target schedulerapi.WakeTarget) string {
		id, err := schedulerapi.FindWakeup(t.Context(), conn, schedulerapi.App{Namespace: namespace, AppID: "web"}, target)
		require.NoError(t, err)
		return id
	}
	cart := schedulerapi.WakeTarget{App: app(""), ActorType: "cart"}

	require.NoError(t, announce("deleted", true, "cart"))
	require.NoError(t, announce("plain", false))
	require.Empty(t, find("shop", cart))
	require.Empty(t, find("shop", schedulerapi.WakeTarget{App: app("deleted")}))
	require.Empty(t, find("shop", schedulerapi.WakeTarget{App: app("deleted"), Workflows: true}))
	require.Empty(t, find("shop", schedulerapi.WakeTarget{App: app("plain")}))
	require.Equal(t, "plain", find("shop", schedulerapi.WakeTarget{App: app("plain"), Workflows: true}))

	require.NoError(t, announce("orders", true, "cart"))
	require.NoError(t, announce("orders", true), "a sidecar that starts keeps the types")
	require.Equal(t, "orders", find("shop", cart))
	require.Equal(t, "orders", find("other", schedulerapi.WakeTarget{App: app("orders")}))
	require.Empty(t, find("other", cart), "actors take no calls of other namespaces")
	note, _ := stored.Load("app||shop||wake-on-call-v1")
	require.JSONEq(t, `{"deleted":["cart"],"orders":["cart"]}`, note.(string), "later releases must read this format")

	require.Equal(t, codes.PermissionDenied, status.Code(announce("stranger", true)))
	require.Equal(t, codes.InvalidArgument, status.Code(announce("", true)))
	large := strings.Repeat("x", 200<<10)
	require.NoError(t, announce("deleted", true, large))
	require.NoError(t, announce("first", true, large), "the deleted app makes room")
	require.Equal(t, codes.ResourceExhausted, status.Code(announce("second", true, large)))

	require.NoError(t, announce("orders", false))
	require.Empty(t, find("shop", cart))
	require.Empty(t, find("shop", schedulerapi.WakeTarget{App: app("orders")}))
}
