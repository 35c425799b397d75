package actors

import (
	"context"
	"testing"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestTheLeaseOfTheLocalServiceFollowsItsFlag(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t, "--placement-timeout", "100s")
	conn, err := localservice.Dial(m.Folder, localservice.Placement, nil)
	require.NoError(t, err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(t.Context(), placementapi.Metadata(placementapi.Hello{})), rig.Deadline)
	defer cancel()
	stream, err := placementv1.NewPlacementClient(conn).ReportDaprStatus(ctx, grpc.WaitForReady(true))
	require.NoError(t, err)
	require.NoError(t, stream.Send(&placementv1.Host{Operation: placementv1.HostOperation_REPORT, Name: "127.0.0.1:1", Id: "shop", Namespace: "default"}))
	header, err := stream.Header()
	require.NoError(t, err)
	require.Equal(t, &placementapi.Terms{Lease: 80 * time.Second}, placementapi.Read[placementapi.Terms](header))

	refused := rig.Spawn(t, m.Home, "controlplane", []string{"local", "--folder", m.Folder, "--placement-timeout", "1ms"}, nil)
	require.Equal(t, 2, refused.Wait())
	require.Contains(t, refused.Log(), "--placement-timeout 1ms must be at least 1s")
}
