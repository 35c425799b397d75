package storemove_test

import (
	"net"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/sidecar/storemove"
)

func TestATransferEndsWhenItsCLIIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transfer := storemove.NewTransfer(storemove.App{States: new(state.Block)}, nil)
		require.ErrorContains(t, transfer.AwaitCLI(t.Context()), "silent for 5m")

		for _, route := range transfer.Routes() {
			if route.Path == stateapi.AlivePath {
				for i := range 21 {
					time.AfterFunc(time.Duration(i)*30*time.Second, func() { route.Handler(httptest.NewRecorder(), nil) })
				}
			}
		}
		began := time.Now()
		require.Error(t, transfer.AwaitCLI(t.Context()))
		require.Equal(t, 11*time.Minute, time.Since(began))
	})
}

func TestAnImportDoesNotBeginWithAnOldScheduler(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	client := schedulerclient.New(schedulerclient.Options{
		Namespace: "default", AppID: "shop", Addresses: []string{listener.Addr().String()},
		Dial: func(address string) (*grpc.ClientConn, error) {
			return grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		},
	})
	go client.Run(t.Context())

	routes := storemove.NewTransfer(storemove.App{States: new(state.Block), Scheduler: client}, nil).Routes()
	begin := routes[slices.IndexFunc(routes, func(r httpapi.Route) bool { return r.Path == stateapi.BeginImportPath })]
	require.ErrorContains(t, begin.Handler(httptest.NewRecorder(), httptest.NewRequest("POST", begin.Path, nil)), "too old")
}
