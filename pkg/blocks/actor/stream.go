package actor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// The app opens the stream, so Dapr's names call the app's responses "requests".
type (
	toApp   = runtimev1.SubscribeActorEventsResponseAlpha1
	fromApp = runtimev1.SubscribeActorEventsRequestAlpha1
)

var (
	errStreamEnded = errors.New("the app has closed its stream of actor events")
	errEnding      = status.Error(codes.Unavailable, "the sidecar is shutting down")
)

// eventStream reaches the actors of an app on the stream SubscribeActorEventsAlpha1.
type eventStream struct {
	host       *host.Host
	maxMessage int
	gate       *app.Gate // may be nil
	out        chan *toApp
	ended      chan struct{}
	lastID     atomic.Uint64
	// waiting has a chan *fromApp for each request without a response, by id.
	waiting sync.Map
}

// SubscribeActorEventsAlpha1 implements runtimev1.DaprServer.
func (r rpc) SubscribeActorEventsAlpha1(stream runtimev1.Dapr_SubscribeActorEventsAlpha1Server) error {
	b := r.block
	switch {
	case b.placement == nil:
		return status.Error(codes.FailedPrecondition, b.errDisabled().Message)
	case b.o.App != nil && b.o.App.Protocol().IsHTTP():
		return status.Error(codes.FailedPrecondition,
			"this sidecar has an HTTP app, which names its actor types in GET /dapr/config: to host actors on a stream, use --app-protocol grpc, or no --app-port")
	}
	s := &eventStream{host: b.host, gate: b.o.Gate, maxMessage: b.o.MaxBodySize, out: make(chan *toApp), ended: make(chan struct{})}
	first, failed := make(chan *fromApp, 1), make(chan error, 1)
	go func() { failed <- s.read(stream, first) }() // Recv returns when this method has returned

	var initial *runtimev1.SubscribeActorEventsRequestInitialAlpha1
	select {
	case in := <-first:
		initial = in.GetInitialRequest()
	case err := <-failed:
		return err
	case <-b.left:
		return errEnding
	}
	if initial == nil {
		return status.Error(codes.InvalidArgument, "the first message must be the initial request")
	}
	types, err := b.resolve(streamConfig(initial))
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	declared := &declaration{types: types, callbacks: s}
	hosting := context.WithoutCancel(stream.Context()) // the end of this stream must not cut off the calls of another
	b.declare(hosting, declared)
	defer b.withdraw(hosting, declared)
	defer close(s.ended)

	next := &toApp{ResponseType: &runtimev1.SubscribeActorEventsResponseAlpha1_InitialResponse{InitialResponse: new(runtimev1.SubscribeActorEventsResponseInitialAlpha1)}}
	for {
		if err := stream.Send(next); err != nil {
			return err
		}
		select {
		case next = <-s.out:
		case err := <-failed:
			return err
		case <-b.left:
			return errEnding
		}
	}
}

// read passes on the first message, and then the responses. It returns nil if the app has closed the stream.
func (s *eventStream) read(stream runtimev1.Dapr_SubscribeActorEventsAlpha1Server, first chan<- *fromApp) error {
	for {
		in, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case first != nil:
			first <- in
			first = nil
		case in.GetInitialRequest() != nil:
			return status.Error(codes.InvalidArgument, "only the first message may be the initial request: open a new stream to change the actor types")
		default:
			// Only one of the ids is set. A response that nobody waits for has arrived late, and is ignored.
			id := in.GetInvokeResponse().GetId() + in.GetReminderResponse().GetId() + in.GetTimerResponse().GetId() +
				in.GetDeactivateResponse().GetId() + in.GetRequestFailed().GetId()
			if reply, ok := s.waiting.LoadAndDelete(id); ok {
				reply.(chan *fromApp) <- in
			}
		}
	}
}

func (s *eventStream) newID() string { return strconv.FormatUint(s.lastID.Add(1), 10) }

// roundTrip sends a request and waits for the response with its id.
func (s *eventStream) roundTrip(ctx context.Context, id, method string, out *toApp) error {
	reply, err := s.send(ctx, id, out)
	if err != nil {
		return err
	}
	defer s.waiting.Delete(id)
	_, err = s.await(ctx, method, reply)
	return err
}

// turn is like roundTrip, but for a turn of an actor, which the stream cannot cancel.
func (s *eventStream) turn(ctx context.Context, actor Ref, id, method string, out *toApp) (*fromApp, error) {
	defer s.gate.Count()()
	reply, err := s.send(ctx, id, out)
	if err != nil {
		return nil, err
	}
	return host.Outlast(ctx, s.host, actor, func(ctx context.Context) (*fromApp, error) {
		defer s.waiting.Delete(id)
		return s.await(ctx, method, reply)
	})
}

// send sends a request, and returns the channel for its response, which it registers in s.waiting.
func (s *eventStream) send(ctx context.Context, id string, out *toApp) (reply chan *fromApp, err error) {
	if size := proto.Size(out); size > s.maxMessage { // sending it would end the stream
		return nil, fmt.Errorf("the call has %d bytes with its metadata, and the limit is %d: raise it with --max-body-size", size, s.maxMessage)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	reply = make(chan *fromApp, 1)
	s.waiting.Store(id, reply)
	select {
	case s.out <- out:
		return reply, nil
	case <-s.ended:
		err = errclass.AppAway.Mark(fmt.Errorf("%w: %w", host.ErrNotRun, errStreamEnded))
	case <-ctx.Done():
		err = ctx.Err()
	}
	s.waiting.Delete(id)
	return nil, err
}

func (s *eventStream) await(ctx context.Context, method string, reply <-chan *fromApp) (*fromApp, error) {
	for {
		select {
		case in := <-reply:
			if failure := in.GetRequestFailed(); failure != nil {
				return nil, newAppError(int(failure.GetCode()), codes.Code(failure.GetCode()) == codes.NotFound, method, failure.GetMessage())
			}
			return in, nil
		case <-s.ended:
			if len(reply) == 0 { // or else the app has responded before it closed the stream
				return nil, errStreamEnded
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// metadataOf is the reverse of headerOf. Apps compare names exactly, and Dapr sends those of an HTTP caller in
// canonical form and others as they were given. So the result has both forms.
func metadataOf(header http.Header) map[string]string {
	metadata := make(map[string]string, 2*len(header))
	for name, values := range header {
		metadata[name] = strings.ToValidUTF8(strings.Join(values, ","), "\uFFFD")
		if name != host.ReentrancyHeader && name != host.ActivationHeader {
			metadata[strings.ToLower(name)] = metadata[name]
		}
	}
	return metadata
}

func (s *eventStream) invoke(ctx context.Context, actor Ref, req *app.Request) (*app.Response, error) {
	id := s.newID()
	in, err := s.turn(ctx, actor, id, req.Path, &toApp{ResponseType: &runtimev1.SubscribeActorEventsResponseAlpha1_InvokeRequest{
		InvokeRequest: &runtimev1.SubscribeActorEventsResponseInvokeRequestAlpha1{
			Id: id, ActorType: actor.Type, ActorId: actor.ID, Method: req.Path, Data: req.Data, Metadata: metadataOf(req.Header),
		},
	}})
	if err != nil {
		return nil, err
	}
	reply := in.GetInvokeResponse()
	if reply == nil {
		return nil, errors.New("the app has responded to an invoke_request with another kind of message: send invoke_response or request_failed")
	}
	resp := &app.Response{Status: http.StatusOK, Header: headerOf(reply.GetMetadata()), Data: reply.GetData()}
	if resp.Header["Content-Type"] == nil {
		resp.Header["Content-Type"] = []string{"application/json"}
	}
	if reply.GetError() {
		resp.Header[errorHeader] = []string{"true"}
	}
	return resp, nil
}

func (s *eventStream) fire(ctx context.Context, actor Ref, f firing, header http.Header) (bool, error) {
	id, out := s.newID(), new(toApp)
	var err error
	if f.timer {
		out.ResponseType = &runtimev1.SubscribeActorEventsResponseAlpha1_TimerRequest{TimerRequest: &runtimev1.SubscribeActorEventsResponseTimerRequestAlpha1{
			Id: id, ActorType: actor.Type, ActorId: actor.ID, Name: f.name, DueTime: f.dueTime, Period: f.period, Callback: f.callback, Data: f.data,
		}}
		err = proto119.Write(out.GetTimerRequest(), &proto119.SubscribeActorEventsResponseTimerRequestAlpha1{Metadata: metadataOf(header)})
	} else {
		out.ResponseType = &runtimev1.SubscribeActorEventsResponseAlpha1_ReminderRequest{ReminderRequest: &runtimev1.SubscribeActorEventsResponseReminderRequestAlpha1{
			Id: id, ActorType: actor.Type, ActorId: actor.ID, Name: f.name, DueTime: f.dueTime, Period: f.period, Data: f.data,
		}}
		err = proto119.Write(out.GetReminderRequest(), &proto119.SubscribeActorEventsResponseReminderRequestAlpha1{Metadata: metadataOf(header)})
	}
	if err != nil {
		return false, err
	}
	in, err := s.turn(ctx, actor, id, f.method(), out)
	return in.GetReminderResponse().GetCancel() || in.GetTimerResponse().GetCancel(), err
}

func (s *eventStream) deactivate(ctx context.Context, actor Ref) error {
	id := s.newID()
	err := s.roundTrip(ctx, id, "deactivate", &toApp{ResponseType: &runtimev1.SubscribeActorEventsResponseAlpha1_DeactivateRequest{
		DeactivateRequest: &runtimev1.SubscribeActorEventsResponseDeactivateRequestAlpha1{Id: id, ActorType: actor.Type, ActorId: actor.ID},
	}})
	if errors.Is(err, errStreamEnded) { // the app may still run, and open another one
		return errclass.AppAway.Mark(fmt.Errorf("%w: %w", host.ErrNotRun, errStreamEnded))
	}
	return err
}

func (s *eventStream) reset(ctx context.Context, actor Ref) error { return s.deactivate(ctx, actor) }

// headerOf converts the metadata in a message. It omits the entries that HTTP cannot send.
func headerOf(metadata map[string]string) http.Header {
	h := make(http.Header, len(metadata)+4) // room for what the sidecar adds
	for name, value := range metadata {
		if name != "" {
			app.SetHeader(h, name, value)
		}
	}
	app.RemoveHopByHop(h)
	delete(h, "Content-Length")
	return h
}
