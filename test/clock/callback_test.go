package clock

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// callback is the gRPC app "late". Its bulk subscription waits an hour for more events.
type callback struct {
	runtimev1.UnimplementedAppCallbackServer
	world *world
}

func (callback) ListInputBindings(context.Context, *emptypb.Empty) (*runtimev1.ListInputBindingsResponse, error) {
	return &runtimev1.ListInputBindingsResponse{Bindings: []string{"tick"}}, nil
}

func (callback) ListTopicSubscriptions(context.Context, *emptypb.Empty) (*runtimev1.ListTopicSubscriptionsResponse, error) {
	return &runtimev1.ListTopicSubscriptionsResponse{Subscriptions: []*runtimev1.TopicSubscription{
		{PubsubName: "events", Topic: "single"},
		{PubsubName: "events", Topic: "many", BulkSubscribe: &runtimev1.BulkSubscribeConfig{Enabled: true, MaxAwaitDurationMs: 3_600_000}},
	}}, nil
}

func (c callback) OnBindingEvent(_ context.Context, in *runtimev1.BindingEventRequest) (*runtimev1.BindingEventResponse, error) {
	c.world.note("late " + in.GetName())
	return new(runtimev1.BindingEventResponse), nil
}

func (c callback) OnJobEvent(_ context.Context, in *runtimev1.JobEventRequest) (*runtimev1.JobEventResponse, error) {
	c.world.note("late job " + in.GetName())
	return new(runtimev1.JobEventResponse), nil
}

func (c callback) OnTopicEvent(_ context.Context, in *runtimev1.TopicEventRequest) (*runtimev1.TopicEventResponse, error) {
	c.world.note("late " + in.GetTopic())
	return new(runtimev1.TopicEventResponse), nil
}

func (c callback) OnBulkTopicEvent(_ context.Context, in *runtimev1.TopicEventBulkRequest) (*runtimev1.TopicEventBulkResponse, error) {
	out := new(runtimev1.TopicEventBulkResponse)
	if c.world.serve(fmt.Sprintf("late %d of %s", len(in.GetEntries()), in.GetTopic()), "") == http.StatusOK {
		for _, e := range in.GetEntries() {
			out.Statuses = append(out.Statuses, &runtimev1.TopicEventBulkResponseEntry{EntryId: e.GetEntryId()})
		}
	}
	return out, nil
}

// startCallback starts the app "late" and its sidecar. All methods of other services respond when they get a value.
func (a *apps) startCallback(t *testing.T, response <-chan struct{}) *rig.Sidecar {
	t.Helper()
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		select {
		case <-response:
		case <-stream.Context().Done():
		}
		return stream.SendMsg(new(emptypb.Empty))
	}))
	runtimev1.RegisterAppCallbackServer(server, callback{world: a.world})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	m := *a.machine
	m.T = t
	s := m.Start("late", rig.Given{
		AppPort: l.Addr().(*net.TCPAddr).Port, Args: []string{"--app-protocol", "grpc"}, Env: []string{a.api.Env()},
		Resources: a.resources + component("tick", "bindings.cron", "schedule=@every 2h"),
	})
	s.WaitFor("/v1.0/healthz")
	a.quiet(t)
	return s
}

func (a *apps) lateApp(t *testing.T) {
	response := make(chan struct{})
	late := a.startCallback(t, response)

	t.Run("its events have the time", func(t *testing.T) {
		a.handle("mail /pong", func(body string) int {
			var published struct{ Time time.Time }
			assert.NoError(t, json.Unmarshal([]byte(body), &published))
			assert.WithinDuration(t, a.Now(), published.Time, time.Hour)
			return http.StatusOK
		})
		defer a.handle("mail /pong", nil)
		do(t, late, "POST", "/v1.0/publish/events/pong", "1")
		a.quiet(t)
		assert.Equal(t, []string{"mail /pong"}, a.take())
	})
	t.Run("quiet waits for events, and not for a full batch", func(t *testing.T) {
		a.handle("late 3 of many", failing(testapi.QuickRetries/2))
		for _, topic := range []string{"many", "many", "many", "single"} {
			do(t, a.shop, "POST", "/v1.0/publish/events/"+topic, "1")
		}
		a.quiet(t)
		assert.Equal(t, []string{"late single", "late 3 of many"}, a.take())
	})
	t.Run("quiet waits for a proxied call", func(t *testing.T) {
		const method = "/shop.Till/Pay"
		responded := make(chan error, 1)
		go func() {
			responded <- a.shop.Conn.Invoke(metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "late"), method, new(emptypb.Empty), new(emptypb.Empty))
		}()
		a.shop.Await("the call is reported", func() bool {
			err := a.Quiet(t.Context(), 0)
			return err != nil && strings.Contains(err.Error(), "app shop: the call "+method+" runs")
		})
		close(response)
		require.NoError(t, rig.Next(t, responded))
	})
	t.Run("its cron binding fires between jobs", func(t *testing.T) {
		do(t, late, "POST", "/v1.0-alpha1/jobs/own", `{"dueTime": "3h"}`)
		do(t, a.mail, "POST", "/v1.0-alpha1/jobs/other", `{"dueTime": "5h"}`)
		a.advance(t, 7*time.Hour)
		assert.Equal(t, []string{"late tick", "late job own", "late tick", "mail /job/other", "late tick"}, a.take())

		skipped, err := a.Jump(t.Context(), 1000*day, patience)
		require.NoError(t, err)
		assert.Equal(t, testclock.Skipped{Names: []string{"the cron binding tick of app late"}, Count: 1}, skipped)
		assert.Equal(t, []string{"late tick"}, a.take())
		a.advance(t, 2*time.Hour)
		assert.Equal(t, []string{"late tick"}, a.take(), "it goes on")
	})
	late.Kill()
	a.advance(t, 1000*day)
}

func (a *apps) streaming(t *testing.T) {
	stream, err := a.mail.SubscribeTopicEventsAlpha1(t.Context())
	require.NoError(t, err)
	require.NoError(t, stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{
		SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_InitialRequest{
			InitialRequest: &runtimev1.SubscribeTopicEventsRequestInitialAlpha1{PubsubName: "events", Topic: "streamed"},
		},
	}))
	_, err = stream.Recv()
	require.NoError(t, err)
	a.quiet(t) // the open stream does not count

	do(t, a.shop, "POST", "/v1.0/publish/events/streamed?metadata.cloudevent.id=s1", "1")
	a.notQuiet(t, "app mail: the event s1 of the topic streamed of events is not acknowledged")
	_, err = stream.Recv()
	require.NoError(t, err)
	require.NoError(t, stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{
		SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_EventProcessed{
			EventProcessed: &runtimev1.SubscribeTopicEventsRequestProcessedAlpha1{Id: "s1"},
		},
	}))
	a.quiet(t)
}
