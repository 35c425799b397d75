package scaling_test

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hyperdapr/dapr/pkg/protocol/scaling"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

func serve(t *testing.T, source scaling.Source, stopped <-chan struct{}) scaling.Client {
	t.Helper()
	l, server := bufconn.Listen(1<<16), scaling.NewServer(source, stopped)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:///scaler", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return scaling.NewClient(conn)
}

func trigger(appID, key, value string) *scaling.ScaledObjectRef {
	return &scaling.ScaledObjectRef{Namespace: "sales", ScalerMetadata: map[string]string{"appID": appID, key: value}}
}

func TestPolling(t *testing.T) {
	states := map[schedulerapi.DemandQuery]schedulerapi.DemandState{
		{Namespace: "sales", AppID: "busy", WakeBefore: 30 * time.Second}: {Work: 25, Active: true},
		{Namespace: "sales", AppID: "due", WakeBefore: time.Hour}:         {Active: true},
	}
	client := serve(t, func(_ context.Context, q schedulerapi.DemandQuery) (schedulerapi.DemandState, error) {
		return states[q], nil
	}, nil)
	for _, tt := range []struct {
		ref          *scaling.ScaledObjectRef
		work, target int64
	}{
		{trigger("busy", "targetWork", "5"), 25, 5},
		{trigger("due", "wakeBefore", "1h"), 1, 10},
		{trigger("idle", "scalerAddress", "scaler:50008"), 0, 10},
	} {
		spec, err := client.GetMetricSpec(t.Context(), tt.ref)
		require.NoError(t, err)
		require.Equal(t, tt.target, spec.GetMetricSpecs()[0].GetTargetSize())
		metrics, err := client.GetMetrics(t.Context(), &scaling.GetMetricsRequest{ScaledObjectRef: tt.ref})
		require.NoError(t, err)
		require.Equal(t, tt.work, metrics.GetMetricValues()[0].GetMetricValue())
		active, err := client.IsActive(t.Context(), tt.ref)
		require.NoError(t, err)
		require.Equal(t, tt.work > 0, active.GetResult())
	}
	for want, ref := range map[string]*scaling.ScaledObjectRef{
		"the namespace of the ScaledObject":  {},
		"set it to the pod's dapr.io/app-id": trigger("", "appId", "shop"),
		`appID "a.b"`:                        trigger("a.b", "", ""),
		`targetWork is "0"`:                  trigger("shop", "targetWork", "0"),
		`wakeBefore is "30"`:                 trigger("shop", "wakeBefore", "30"),
	} {
		_, err := client.IsActive(t.Context(), ref)
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, want)
	}
}

func TestAStreamOutlastsALeaderAndEndsWithoutAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, stopped := time.Now(), make(chan struct{})
		client := serve(t, func(_ context.Context, q schedulerapi.DemandQuery) (schedulerapi.DemandState, error) {
			if time.Since(began) < 5*time.Second {
				return schedulerapi.DemandState{}, status.Error(codes.Unavailable, "no leader")
			}
			if q.UntilActive {
				time.Sleep(time.Until(began.Add(time.Minute)))
			}
			return schedulerapi.DemandState{Active: time.Since(began) >= time.Minute}, nil
		}, stopped)
		_, err := client.IsActive(t.Context(), trigger("shop", "", ""))
		require.Equal(t, codes.Unavailable, status.Code(err), "an unknown demand is not idle")

		stream, err := client.StreamIsActive(t.Context(), trigger("shop", "", ""))
		require.NoError(t, err)
		for _, at := range []time.Duration{5 * time.Second, time.Minute, 62 * time.Second} {
			response, err := stream.Recv()
			require.NoError(t, err)
			require.Equal(t, at, time.Since(began))
			require.Equal(t, at >= time.Minute, response.GetResult())
		}
		close(stopped)
		_, err = stream.Recv()
		require.ErrorIs(t, err, io.EOF)
	})
}

// KEDA makes an API request for each signal, and at most 20 in a second.
func TestBusyAppsLeaveKEDARoomToWakeAnother(t *testing.T) {
	const apps, period = 100, 10 * time.Minute
	for name, tt := range map[string]struct {
		idleBetween time.Duration
		perSecond   float64
	}{
		"always busy":      {0, 2.5},
		"many short calls": {100 * time.Millisecond, 5.5},
	} {
		synctest.Test(t, func(t *testing.T) {
			due := time.Now().Add(period)
			client := serve(t, func(ctx context.Context, q schedulerapi.DemandQuery) (schedulerapi.DemandState, error) {
				idle := tt.idleBetween
				if q.AppID == "sleeper" {
					idle = time.Until(due)
				}
				if q.UntilActive {
					backoff.Sleep(ctx, idle)
				}
				return schedulerapi.DemandState{Active: q.UntilActive || idle <= 0}, nil
			}, nil)
			var signals atomic.Int64
			for range apps {
				stream, err := client.StreamIsActive(t.Context(), trigger("busy", "", ""))
				require.NoError(t, err)
				go func() {
					for response, err := stream.Recv(); err == nil; response, err = stream.Recv() {
						if response.GetResult() {
							signals.Add(1)
						}
					}
				}()
			}
			sleeper, err := client.StreamIsActive(t.Context(), trigger("sleeper", "", ""))
			require.NoError(t, err)
			for _, want := range []bool{false, true} {
				response, err := sleeper.Recv()
				require.NoError(t, err)
				require.Equal(t, want, response.GetResult(), name)
			}
			require.Zero(t, time.Since(due), name)
			require.GreaterOrEqual(t, signals.Load(), int64(apps), name)
			require.Less(t, float64(signals.Load())/period.Seconds(), tt.perSecond, name)
		})
	}
}
