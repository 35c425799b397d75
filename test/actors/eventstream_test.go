package actors

import (
	"context"
	"net/http"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// cartStream is an app that hosts actors on a stream.
type cartStream struct {
	t *testing.T
	runtimev1.Dapr_SubscribeActorEventsAlpha1Client
	end context.CancelFunc
}

func openCartStream(s *rig.Sidecar, types ...string) cartStream {
	s.T.Helper()
	ctx, cancel := context.WithTimeout(s.T.Context(), 2*rig.Deadline)
	s.T.Cleanup(cancel)
	stream, err := s.SubscribeActorEventsAlpha1(ctx)
	require.NoError(s.T, err)
	_ = stream.Send(&runtimev1.SubscribeActorEventsRequestAlpha1{RequestType: &runtimev1.SubscribeActorEventsRequestAlpha1_InitialRequest{
		InitialRequest: &runtimev1.SubscribeActorEventsRequestInitialAlpha1{Entities: types},
	}}) // Recv has the error
	return cartStream{s.T, stream, cancel}
}

func (c cartStream) receive() *runtimev1.SubscribeActorEventsResponseAlpha1 {
	c.t.Helper()
	in, err := c.Recv()
	require.NoError(c.t, err)
	return in
}

// reply sends a response of the kind that its type has. Reminders and timers share one.
func (c cartStream) reply(message any) {
	c.t.Helper()
	out := new(runtimev1.SubscribeActorEventsRequestAlpha1)
	switch m := message.(type) {
	case *runtimev1.SubscribeActorEventsRequestInvokeResponseAlpha1:
		out.RequestType = &runtimev1.SubscribeActorEventsRequestAlpha1_InvokeResponse{InvokeResponse: m}
	case *runtimev1.SubscribeActorEventsRequestReminderResponseAlpha1:
		out.RequestType = &runtimev1.SubscribeActorEventsRequestAlpha1_ReminderResponse{ReminderResponse: m}
	case *runtimev1.SubscribeActorEventsRequestDeactivateResponseAlpha1:
		out.RequestType = &runtimev1.SubscribeActorEventsRequestAlpha1_DeactivateResponse{DeactivateResponse: m}
	case *runtimev1.SubscribeActorEventsRequestFailedAlpha1:
		out.RequestType = &runtimev1.SubscribeActorEventsRequestAlpha1_RequestFailed{RequestFailed: m}
	}
	require.NoError(c.t, c.Send(out))
}

func (c cartStream) deactivates(id string) {
	c.t.Helper()
	request := c.receive().GetDeactivateRequest()
	require.Equal(c.t, id, request.GetActorId())
	c.reply(&runtimev1.SubscribeActorEventsRequestDeactivateResponseAlpha1{Id: request.GetId()})
}

func callCartLater(s *rig.Sidecar, method, body string, headers ...string) <-chan rig.Answer {
	done := make(chan rig.Answer, 1)
	go func() {
		a, _ := s.Try(http.MethodPost, carts+"a/method/"+method, body, headers...)
		done <- a
	}()
	return done
}

func TestActorsOnAStream(t *testing.T) {
	t.Parallel()
	s := rig.NewMachine(t).Start("shop", rig.Given{Resources: memoryForActors})
	app := openCartStream(s, "Cart")
	require.NotNil(t, app.receive().GetInitialResponse())

	done := callCartLater(s, "add", "hat", "Content-Type: text/plain")
	call := app.receive().GetInvokeRequest()
	require.Equal(t, []string{"Cart", "a", "add", "hat", "text/plain"},
		[]string{call.GetActorType(), call.GetActorId(), call.GetMethod(), string(call.GetData()), call.GetMetadata()["content-type"]})
	require.Equal(t, "text/plain", call.GetMetadata()["Content-Type"])
	app.reply(&runtimev1.SubscribeActorEventsRequestInvokeResponseAlpha1{Id: "late"})
	app.reply(&runtimev1.SubscribeActorEventsRequestInvokeResponseAlpha1{Id: call.GetId(), Data: []byte("oops"), Error: true, Metadata: map[string]string{"content-type": "a/b"}})
	a := rig.Next(t, done)
	a.Is(t, 200, "oops")
	require.Equal(t, "a/b true", a.Header.Get("Content-Type")+" "+a.Header.Get("X-DaprErrorResponseHeader"))

	done = callCartLater(s, "drop", "")
	app.reply(&runtimev1.SubscribeActorEventsRequestFailedAlpha1{Id: app.receive().GetInvokeRequest().GetId(), Code: uint32(codes.NotFound)})
	rig.Next(t, done).IsError(t, 500, "ERR_ACTOR_INVOKE_METHOD", "actor method not found: drop")
	rig.Next(t, callCartLater(s, "add", strings.Repeat("x", 4<<20))).IsError(t, 500, "ERR_ACTOR_INVOKE_METHOD", "--max-body-size")

	s.Call("POST", carts+"a/timers/t", `{"period":"1ms","callback":"tick"}`).Is(t, 204, "")
	timer := app.receive().GetTimerRequest()
	require.Equal(t, "t tick 1ms", timer.GetName()+" "+timer.GetCallback()+" "+timer.GetPeriod())
	app.reply(&runtimev1.SubscribeActorEventsRequestReminderResponseAlpha1{Id: timer.GetId(), Cancel: true})
	s.Call("POST", carts+"a/reminders/r", `{"period":"1h"}`).Is(t, 204, "")
	reminder := app.receive().GetReminderRequest()
	require.Equal(t, "r", reminder.GetName())
	app.reply(&runtimev1.SubscribeActorEventsRequestReminderResponseAlpha1{Id: reminder.GetId(), Cancel: true})
	s.Await("the reminder has ended", func() bool { return s.Call("GET", carts+"a/reminders/r", "").Status == http.StatusNotFound })

	// A newer stream takes the type, after the older one has forgotten its actors.
	newer := openCartStream(s, "Cart")
	app.deactivates("a")
	require.NotNil(t, newer.receive().GetInitialResponse())
	done = callCartLater(s, "add", "")
	require.NotNil(t, newer.receive().GetInvokeRequest())
	newer.end()
	rig.Next(t, done).IsError(t, 500, "ERR_ACTOR_INVOKE_METHOD", "closed its stream")

	done = callCartLater(s, "add", "")
	app.deactivates("a") // the newer one could not be told
	app.reply(&runtimev1.SubscribeActorEventsRequestInvokeResponseAlpha1{Id: app.receive().GetInvokeRequest().GetId()})
	a = rig.Next(t, done)
	a.Is(t, 200, "")
	require.Equal(t, "application/json", a.Header.Get("Content-Type"))

	s.Call("POST", "/v1.0/shutdown", "").Is(t, 204, "")
	app.deactivates("a")
	_, err := app.Recv()
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.Zero(t, s.Wait())
}

func TestWrongActorStreamsAreRefused(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	_, err := openCartStream(m.Start("portless", rig.Given{}), "a/b").Recv()
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	_, err = openCartStream(m.Start("http", rig.Given{AppPort: rig.ServeApp(t, http.NotFoundHandler())}), "Cart").Recv()
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
	require.ErrorContains(t, err, "--app-protocol grpc")
}
