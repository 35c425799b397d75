package grpcapi_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

func TestAServiceNeedsTheToken(t *testing.T) {
	own := grpcapi.Service{Desc: &healthv1.Health_ServiceDesc, Server: health.NewServer(), Group: "pulse"}
	conn, _ := start(t, grpcapi.Options{Token: "right", Services: []grpcapi.Service{own}}, api{})
	client := healthv1.NewHealthClient(conn)
	for token, want := range map[string]codes.Code{"": codes.Unauthenticated, "wrong": codes.Unauthenticated, "right": codes.OK} {
		ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(t.Context(), "dapr-api-token", token))
		t.Cleanup(cancel)
		_, err := client.Check(ctx, &healthv1.HealthCheckRequest{})
		require.Equal(t, want, status.Code(err), token)
		stream, err := client.Watch(ctx, &healthv1.HealthCheckRequest{})
		require.NoError(t, err)
		_, err = stream.Recv()
		require.Equal(t, want, status.Code(err), token)
	}
}
