package root

import (
	"context"
	"net"
	"testing"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

type ownScheduler struct{ schedulerapi.Admin }

func (ownScheduler) List(context.Context, schedulerapi.ListRequest) (schedulerapi.Page, error) {
	key := schedulerapi.Key{Namespace: "default", AppID: "shop", Name: "tidy"}
	return schedulerapi.Page{Records: []schedulerapi.Record{{Key: key, Job: &schedulerv1.Job{Schedule: new("@daily")}}}}, nil
}

func TestTheAdminPortChoosesTheScheduler(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	schedulerapi.RegisterAdmin(server, ownScheduler{})
	go server.Serve(listener)
	defer server.Stop()
	_, port, _ := net.SplitHostPort(listener.Addr().String())

	streams, _, out, errOut := iostreams.Test()
	f := cmdutil.NewFactory(newPerson(t).env, streams)
	require.Zero(t, execute(t.Context(), f, NewCmdRoot(f), []string{"scheduler", "list", "--admin-port", port}), errOut)
	require.Contains(t, out.String(), "shop/tidy")
}
