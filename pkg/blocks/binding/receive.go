package binding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/bindings"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// maxEvents is the number of events of one binding that the app can process at the
	// same time. Further events fail.
	maxEvents = 1000
	// parallelCalls is the number of output bindings that are called at the same time, if
	// the app asks for that.
	parallelCalls = 16
	// maxResponse is the size limit, in bytes, of the response of an HTTP app for an Answered binding.
	maxResponse = 4 << 20
	// maxReason is how many bytes of a failed response an Answered binding gets in the error.
	maxReason = 1 << 10
)

// Receive passes the events of the input bindings to the app until the context ends.
func (b *Block) Receive(ctx context.Context) { b.bindings.Follow(ctx, b.receive) }

// receive passes the events of one binding to the app, whenever the app wants them. It returns when the context has
// ended and the app has responded to the running events.
func (b *Block) receive(ctx context.Context, name string, in *binding) {
	switch {
	case in.input == nil:
	case in.declared:
		b.keepReading(ctx, name, in)
	default:
		b.readWhileWanted(ctx, name, in)
	}
}

var errAppDown = errors.New("the app is away, so its events wait at the broker")

func isLastResort(s app.State) bool { return s.Rules().Events == app.LastResort }

type appKey struct{}

// AppIsDown reports, for the context of a driver's Read, whether its events wait in the sidecar for the app's return.
func AppIsDown(ctx context.Context) bool {
	channel, ok := ctx.Value(appKey{}).(*app.Channel)
	return ok && isLastResort(channel.State())
}

// keepReading reads the events of a binding until the context ends, and starts again if the driver asks for that.
func (b *Block) keepReading(ctx context.Context, name string, in *binding) {
	state, remove := b.statuses.Add(name, "", in.spec.Hider())
	defer remove()
	for ctx.Err() == nil {
		reading, end := state.Begin(ctx)
		var watching sync.WaitGroup
		if _, durable := in.input.(Durable); durable {
			watching.Go(func() { end(cmp.Or(b.o.App.Await(reading, isLastResort), errAppDown)) })
		}
		b.read(reading, name, in, state)
		end(nil)
		watching.Wait()
		switch {
		case ctx.Err() != nil:
		case errors.Is(context.Cause(reading), errAppDown):
			state.Set(errAppDown)
			b.log.Info(errAppDown.Error(), "component", name)
			_ = b.o.App.WaitListening(ctx) // the wait fails only if ctx ends
		default: // the driver has asked for a restart
			state.Set(context.Cause(reading))
			b.log.Error("cannot receive events; trying again", "component", name, "error", in.spec.HideSecrets(context.Cause(reading)))
			backoff.Sleep(ctx, backoff.Jitter(time.Second))
		}
	}
}

// read subscribes with the driver. It returns when the context has ended and the app has responded to the running events.
func (b *Block) read(ctx context.Context, name string, in *binding, state *driverreport.Receiving) {
	r := &receiver{block: b, name: name, in: in, running: make(chan struct{}, maxEvents), waitingLog: rate.Sometimes{Interval: time.Minute}}
	r.window = b.o.Rules.Admission().NewWindow()
	// An app that never responds must not block a new version of the component. When the
	// sidecar ends, it notices such an app itself after the grace period.
	eventCtx, cut := context.WithCancel(context.WithoutCancel(ctx))
	defer cut()
	defer context.AfterFunc(ctx, func() { b.o.AfterGrace(b.o.Grace+time.Second, cut) })()
	driverCtx := context.WithValue(b.reportingDrops(ctx, name, in), appKey{}, b.o.App)
	err := outbound.Do(ctx, &outbound.Target{Retry: resiliency.Persistent}, 0, func(context.Context) error {
		err := in.input.Read(driverCtx, func(source context.Context, event *contrib.ReadResponse) ([]byte, error) {
			eventCtx, release := in.eventContext(eventCtx, source)
			defer release()
			var response []byte
			err := r.events.Process(func() (err error) {
				response, err = r.handle(ctx, eventCtx, event)
				return err
			})
			if err != nil && ctx.Err() == nil {
				b.log.Log(ctx, errclass.LevelOfAttempt(err), "event failed", "component", name, "error", err)
			}
			return response, err
		})
		if err != nil && ctx.Err() == nil {
			b.log.Error("cannot receive events; trying again", "component", name, "error", in.spec.HideSecrets(err))
		}
		state.Set(err)
		return err
	})
	if err == nil {
		<-ctx.Done()
	}
	r.events.End()
}

// eventContext returns the context of one event. Most drivers end theirs with the subscription, which running events
// outlive. A tick must end with its firing, or it would run in two replicas at once.
func (b *binding) eventContext(ctx, source context.Context) (_ context.Context, release func()) {
	if _, isJob := b.input.(*appCron); !isJob {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(source, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// receiver receives the events of one binding.
type receiver struct {
	block   *Block
	name    string
	in      *binding
	running chan struct{} // one value for each event
	events  component.Events
	window  *admission.Window
	// waitingLog keeps an outage of the app from filling the log.
	waitingLog rate.Sometimes
}

// handle passes an event to the app. The driver acknowledges the event if the error is nil.
// No event starts after ctx has ended, but running events go on until eventCtx ends.
func (r *receiver) handle(ctx, eventCtx context.Context, event *contrib.ReadResponse) (response []byte, err error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	select {
	case r.running <- struct{}{}:
	default:
		return nil, fmt.Errorf("the app is still processing %d other events", maxEvents)
	}
	defer func() { <-r.running }()
	if hooks := r.block.o.Hooks; hooks != nil {
		defer hooks.Begin("an event of the binding " + r.name + " runs")()
	}
	send := func(ctx context.Context) ([]byte, error) { return r.block.send(ctx, r.name, r.in, event) }
	response, err = r.deliver(ctx, eventCtx, event, send)
	if hooks := r.block.o.Hooks; err == nil && hooks != nil && hooks.Duplicates(eventCtx, testapi.Site{Component: r.name, Name: r.name}) {
		return outbound.Call(eventCtx, r.in.events, 0, send)
	}
	return response, err
}

// deliver calls send for the session of "dapr run --join" that wants the event, or else for the pod's app.
func (r *receiver) deliver(ctx, eventCtx context.Context, event *contrib.ReadResponse, send func(context.Context) ([]byte, error)) ([]byte, error) {
	if r.block.o.Sessions == nil {
		return r.callApp(ctx, eventCtx, send)
	}
	baggage, _ := contribmetadata.GetMetadataProperty(event.Metadata, "baggage")
	for ctx.Err() == nil {
		session := r.block.o.Sessions.Pick(baggage)
		if session == nil {
			return r.callApp(ctx, eventCtx, send)
		}
		response, err := outbound.Call(join.WithSession(eventCtx, session), r.sessionTarget(), 0, send)
		if errors.Is(err, join.ErrNoRoute) {
			what := "events of the binding " + r.name
			session.WarnNoRoute(what, what)
			return r.callApp(ctx, eventCtx, send)
		}
		if !errors.Is(err, join.ErrNoAnswer) {
			return response, err
		}
		join.Wait(ctx, session)
	}
	return nil, ctx.Err()
}

// callApp calls send for the pod's app. An event that cannot reach the app, or fails during an overload, waits and is sent
// again, because brokers count each failure, and some give an event up after ten. The events of a timer would only pile
// up, and the tick of a job goes back to the scheduler, for another replica.
func (r *receiver) callApp(ctx, eventCtx context.Context, send func(context.Context) ([]byte, error)) ([]byte, error) {
	load := r.block.o.Rules.Admission()
	_, isJob := r.in.input.(*appCron)
	isTimer := r.in.spec.Type == cronType && !isJob
	var excuses admission.Excuses
	for attempt := 1; ; attempt++ {
		pass, err := r.window.Enter(ctx)
		if err != nil {
			return nil, err
		}
		response, err := outbound.Call(eventCtx, r.in.events, 0, func(ctx context.Context) ([]byte, error) {
			overload := load.Watch()
			response, err := send(ctx)
			return response, overload.Excuse(err)
		})
		pass.Leave(err != nil)
		unseen := app.NotSent(err) || errors.Is(err, resiliency.ErrRefused)
		overloaded := err != nil && !unseen && pass.Overloaded() && r.allowsRetry(err) && excuses.Cover(admission.ErrOverloaded) // in any declared attempt
		if unseen && isJob {
			return nil, fmt.Errorf("%w: %w", schedulerclient.ErrNotDelivered, err)
		}
		if !unseen && !overloaded || isTimer {
			return response, err
		}
		r.waitingLog.Do(func() {
			r.block.log.Log(ctx, errclass.LevelOfAttempt(err), "events wait for the app", "component", r.name, "error", err)
		})
		if overloaded {
			excuses.Pause(ctx, load)
		} else {
			backoff.Sleep(ctx, resiliency.Persistent.Wait(attempt))
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
}

// allowsRetry reports whether the binding's retry policy, if it has one, allows any retry after an error.
func (r *receiver) allowsRetry(err error) bool {
	declared := r.in.events.Declared()
	return declared == nil || !declared.Retry.Forbids(err)
}

// sessionTarget has only the declared retries: a breakpoint must not run into a time-out, or open the circuit
// breaker of the pod's app.
func (r *receiver) sessionTarget() *outbound.Target {
	target := &outbound.Target{Final: func(err error) bool {
		return errors.Is(err, join.ErrNoAnswer) || errors.Is(err, join.ErrNoRoute)
	}}
	if p := r.in.events.Declared(); p != nil {
		retries := *p
		retries.Timeout, retries.Breaker = 0, nil
		target.Declared = func() *resiliency.Policies { return &retries }
	}
	return target
}

func succeeded(r *app.Response) bool { return r.Status >= 200 && r.Status <= 299 }

// send passes an event to the app. The error is nil if the app has processed the event.
func (b *Block) send(ctx context.Context, name string, in *binding, event *contrib.ReadResponse) (_ []byte, err error) {
	ctx, link, span := b.o.Tracer.Start(ctx, trace.SpanKindConsumer, "bindings/"+name, tracing.Link{})
	defer func() { tracing.End(span, err) }()
	_, responded := in.input.(Answered)
	if b.o.App.Protocol().IsHTTP() {
		return b.sendHTTP(ctx, in.route, event, link, responded)
	}
	md := metadata.MD{}
	link.WriteMetadata(md)
	ctx = metadata.NewOutgoingContext(ctx, md)
	response, err := app.Callback(ctx, join.AppOf(ctx, b.o.App), runtimev1.AppCallbackClient.OnBindingEvent,
		&runtimev1.BindingEventRequest{Name: name, Data: event.Data, Metadata: forGRPC(event.Metadata, event.ContentType)})
	if join.MayLackRoute(ctx, err) && leavesOut(ctx, join.SessionOf(ctx).App, name) {
		return nil, join.ErrNoRoute
	}
	if err != nil {
		return nil, join.Explain(ctx, err)
	}
	if err := b.follow(ctx, response); err != nil || !responded {
		return nil, err
	}
	return response.GetData(), nil
}

func (b *Block) sendHTTP(ctx context.Context, route string, event *contrib.ReadResponse, link tracing.Link, responded bool) ([]byte, error) {
	header := make(http.Header, len(event.Metadata)+4)
	for name, value := range event.Metadata {
		if !strings.HasPrefix(strings.ToLower(name), "dapr-") { // these come only from the sidecar
			app.SetHeader(header, name, value)
		}
	}
	app.RemoveHopByHop(header)
	header.Set("Content-Type", contentType(event.Data, event.ContentType, event.Metadata))
	link.WriteHeader(header)
	if omitted := events.CompleteMetadata(header, event.Metadata); omitted != nil {
		b.omittedLog.Do(func() {
			b.log.Warn(events.OmittedMetadata, "route", route, "names", fmt.Sprintf("%.200s", strings.Join(omitted, ", ")))
		})
	}
	resp, err := join.AppOf(ctx, b.o.App).Invoke(ctx, app.RouteRequest(http.MethodPost, route, header, event.Data))
	if err != nil {
		return nil, join.Explain(ctx, err)
	}
	defer resp.Close()
	if join.LacksRoute(ctx, resp.Status) {
		return nil, fmt.Errorf("%w: it responds to POST %s with %d", join.ErrNoRoute, route, resp.Status)
	}
	if !succeeded(resp) {
		err := errclass.MarkStatus(fmt.Errorf("the app responds to POST %s with %d", route, resp.Status), resp.Status)
		if responded {
			return nil, withReason(err, resp)
		}
		return nil, err
	}
	if responded {
		response, err := resp.ReadAll(maxResponse)
		return response, join.Explain(ctx, err)
	}
	return nil, join.Explain(ctx, resp.Discard())
}

// withReason adds the start of the app's response to the error of a failed event.
func withReason(err error, resp *app.Response) error {
	reason, _ := io.ReadAll(io.LimitReader(resp.Reader(), maxReason)) // the event has failed in any case
	if len(reason) == 0 {
		return err
	}
	return fmt.Errorf("%w: %q", err, reason)
}

// follow does what a gRPC app asks for in its response to an event: it saves state and calls
// output bindings.
func (b *Block) follow(ctx context.Context, response *runtimev1.BindingEventResponse) error {
	if len(response.GetStates()) > 0 {
		if err := b.o.SaveState(ctx, response.GetStoreName(), response.GetStates()); err != nil {
			return err
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(1)
	if response.GetConcurrency() == runtimev1.BindingEventResponse_PARALLEL {
		group.SetLimit(parallelCalls)
	}
	for _, name := range response.GetTo() {
		group.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err() // another call has failed
			}
			_, err := b.Invoke(ctx, name, contrib.InvokeRequest{Operation: contrib.CreateOperation, Data: response.GetData()})
			return err
		})
	}
	return group.Wait()
}

// InputRoutes returns the paths at which an HTTP app can get the events of the open bindings.
func (b *Block) InputRoutes() (routes []string) {
	for _, name := range b.bindings.Names() {
		opened, err := b.bindings.Get(name)
		if err != nil {
			continue
		}
		if opened.Component.input != nil {
			routes = append(routes, opened.Component.route)
		}
		opened.Release()
	}
	return routes
}
