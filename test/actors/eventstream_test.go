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
)

// cartStream is an app that hosts actors on a stream.
type cartStream struct {
	t *testing.T
	runtimev1.Dapr_SubscribeActorEventsAlpha1Client
	end context.CancelFunc
}

func openCartStream(s *sidecar, types ...string) cartStream {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*deadline)
	s.t.Cleanup(cancel)
	stream, err := s.SubscribeActorEventsAlpha1(ctx)
	require.NoError(s.t, err)
	_ = stream.Send(&runtimev1.SubscribeActorEventsRequestAlpha1{RequestType: &runtimev1.SubscribeActorEventsRequestAlpha1_InitialRequest{
		InitialRequest: &runtimev1.SubscribeActorEventsRequestInitialAlpha1{Entities: types},
	}}) // Recv has the error
	return cartStream{s.t, stream, cancel}
}

func (c cartStream) receive() *runtimev1.SubscribeActorEventsResponseAlpha1 {
	c.t.Helper()
	in, err := c.Recv()
	require.NoError(c.t, err)
	return in
}

// reply sends an answer of the kind that its type has. Reminders and timers share one.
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

func callCartLater(s *sidecar, method, body string, headers ...string) <-chan answer {
	done := make(chan answer, 1)
	go func() {
		a, _ := s.try(http.MethodPost, carts+"a/method/"+method, body, headers...)
		done <- a
	}()
	return done
}

func TestActorsOnAStream(t *testing.T) {
	t.Parallel()
	s := newMachine(t).start("shop", given{resources: memoryForActors, args: []string{"--dapr-graceful-shutdown-seconds", "30"}})
	app := openCartStream(s, "Cart")
	require.NotNil(t, app.receive().GetInitialResponse())

	done := callCartLater(s, "add", "hat", "Content-Type: text/plain")
	call := app.receive().GetInvokeRequest()
	require.Equal(t, []string{"Cart", "a", "add", "hat", "text/plain"},
		[]string{call.GetActorType(), call.GetActorId(), call.GetMethod(), string(call.GetData()), call.GetMetadata()["content-type"]})
	app.reply(&runtimev1.SubscribeActorEventsRequestInvokeResponseAlpha1{Id: "late"})
	app.reply(&runtimev1.SubscribeActorEventsRequestInvokeResponseAlpha1{Id: call.GetId(), Data: []byte("oops"), Error: true, Metadata: map[string]string{"content-type": "a/b"}})
	a := next(t, done)
	a.is(t, 200, "oops")
	require.Equal(t, "a/b true", a.header.Get("Content-Type")+" "+a.header.Get("X-DaprErrorResponseHeader"))

	done = callCartLater(s, "drop", "")
	app.reply(&runtimev1.SubscribeActorEventsRequestFailedAlpha1{Id: app.receive().GetInvokeRequest().GetId(), Code: uint32(codes.NotFound)})
	next(t, done).isError(t, 500, "ERR_ACTOR_INVOKE_METHOD", "actor method not found: drop")
	next(t, callCartLater(s, "add", strings.Repeat("x", 4<<20))).isError(t, 500, "ERR_ACTOR_INVOKE_METHOD", "--max-body-size")

	s.call("POST", carts+"a/timers/t", `{"period":"1ms","callback":"tick"}`).is(t, 204, "")
	timer := app.receive().GetTimerRequest()
	require.Equal(t, "t tick 1ms", timer.GetName()+" "+timer.GetCallback()+" "+timer.GetPeriod())
	app.reply(&runtimev1.SubscribeActorEventsRequestReminderResponseAlpha1{Id: timer.GetId(), Cancel: true})
	s.call("POST", carts+"a/reminders/r", `{"period":"1h"}`).is(t, 204, "")
	reminder := app.receive().GetReminderRequest()
	require.Equal(t, "r", reminder.GetName())
	app.reply(&runtimev1.SubscribeActorEventsRequestReminderResponseAlpha1{Id: reminder.GetId(), Cancel: true})
	s.await("the reminder has ended", func() bool { return s.call("GET", carts+"a/reminders/r", "").status == http.StatusNotFound })

	// A newer stream takes the type, after the older one has forgotten its actors.
	newer := openCartStream(s, "Cart")
	app.deactivates("a")
	require.NotNil(t, newer.receive().GetInitialResponse())
	done = callCartLater(s, "add", "")
	require.NotNil(t, newer.receive().GetInvokeRequest())
	newer.end()
	next(t, done).isError(t, 500, "ERR_ACTOR_INVOKE_METHOD", "closed its stream")

	done = callCartLater(s, "add", "")
	app.deactivates("a") // the newer one could not be told
	app.reply(&runtimev1.SubscribeActorEventsRequestInvokeResponseAlpha1{Id: app.receive().GetInvokeRequest().GetId()})
	next(t, done).is(t, 200, "")

	s.call("POST", "/v1.0/shutdown", "").is(t, 204, "")
	app.deactivates("a")
	_, err := app.Recv()
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.Zero(t, s.wait())
}

func TestWrongActorStreamsAreRefused(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	_, err := openCartStream(m.start("portless", given{}), "a/b").Recv()
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	_, err = openCartStream(m.start("http", given{appPort: serveApp(t, http.NotFoundHandler())}), "Cart").Recv()
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
	require.ErrorContains(t, err, "--app-protocol grpc")
}
