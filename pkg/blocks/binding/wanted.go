package binding

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/bindings"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/discovery"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// readWhileWanted asks the app whether it handles a binding, also after each restart, and reads the binding's events while
// it does. It returns when the context has ended and the app has responded to the running events.
func (b *Block) readWhileWanted(ctx context.Context, name string, in *binding) {
	request, ask := "OPTIONS "+in.route, b.askHTTP
	if !b.o.App.Protocol().IsHTTP() {
		request, ask = "ListInputBindings", b.askGRPC
	}
	question := discovery.New(discovery.Options{
		App: b.o.App, Request: request, Subject: "whether it handles the binding " + name, Log: b.log, Symptoms: b.o.Symptoms,
	})
	r := switchedReader{block: b, name: name, in: in}
	defer r.stop()
	var logged string
	question.Follow(ctx, func(ctx context.Context, header http.Header) (bool, error) {
		whyNot, err := outbound.Call(ctx, &outbound.Target{Timeout: b.o.DiscoveryTimeout}, 0, func(ctx context.Context) (string, error) {
			return ask(ctx, header, name, in.route)
		})
		switch {
		case ctx.Err() != nil, app.NotSent(err):
		case discovery.WillRetry(err):
			b.log.Warn("the app does not say whether it handles the events of a binding; asking again. Set the component's metadata direction to input, and the sidecar does not ask",
				"component", name, "error", err)
		case err != nil: // a refusal does not show that the handler is gone, so a reader goes on
			r.markIfIdle()
		case whyNot == "":
			logged = ""
			r.start(ctx)
		case whyNot != logged:
			logged = whyNot
			b.log.Info("the app gets no events of binding "+name+": "+whyNot, "component", name)
			r.stop()
			r.markIfIdle()
		}
		return whyNot == "", err
	})
}

// switchedReader turns the reading of a binding on and off. One goroutine calls its methods.
type switchedReader struct {
	block *Block
	name  string
	in    *binding
	// cancel is nil while the binding is not read.
	cancel  context.CancelFunc
	reading sync.WaitGroup
}

func (r *switchedReader) start(ctx context.Context) {
	if r.cancel != nil {
		return
	}
	ctx, r.cancel = context.WithCancel(ctx)
	r.reading.Go(func() { r.block.keepReading(ctx, r.name, r.in) })
}

// stop returns when the app has responded to the running events.
func (r *switchedReader) stop() {
	if r.cancel == nil {
		return
	}
	r.cancel()
	r.cancel = nil
	r.reading.Wait()
}

// markIfIdle tells "dapr test" not to wait for a binding that is not read.
func (r *switchedReader) markIfIdle() {
	if r.cancel != nil {
		return
	}
	switch input := r.in.input.(type) {
	case *testCron:
		input.next.Store(new(time.Time))
	case *appCron:
		input.idle.Store(true)
	case *testMock:
		input.handler.Store(new(contrib.Handler))
	}
}

// askHTTP returns why the app does not handle the events, or "" if it does.
func (b *Block) askHTTP(ctx context.Context, header http.Header, _, route string) (whyNot string, err error) {
	header.Set("Content-Type", "application/json")
	resp, err := b.o.App.Invoke(ctx, app.RouteRequest(http.MethodOptions, route, header, nil))
	if err != nil {
		return "", err
	}
	defer resp.Close()
	if resp.Status >= http.StatusInternalServerError { // the app may still be starting
		return "", fmt.Errorf("OPTIONS %s responded with %d", route, resp.Status)
	}
	if succeeded(resp) || resp.Status == http.StatusMethodNotAllowed { // the path exists
		return "", nil
	}
	return fmt.Sprintf("it responds to OPTIONS %s with %d", route, resp.Status), discovery.RefusalOf(resp.Status)
}

// askGRPC returns why the app does not handle the events, or "" if it does.
func (b *Block) askGRPC(ctx context.Context, _ http.Header, name, _ string) (whyNot string, err error) {
	resp, err := app.Callback(ctx, b.o.App, runtimev1.AppCallbackClient.ListInputBindings, &emptypb.Empty{})
	switch {
	case status.Code(err) == codes.Unimplemented:
		return "it does not implement ListInputBindings", nil
	case err != nil || slices.Contains(resp.GetBindings(), name):
		return "", err
	}
	return "its response to ListInputBindings does not contain the name", nil
}

// leavesOut reports whether a gRPC app lists its input bindings, and the one with the name is not among them.
func leavesOut(ctx context.Context, c *app.Channel, name string) bool {
	list, err := app.Callback(ctx, c, runtimev1.AppCallbackClient.ListInputBindings, &emptypb.Empty{})
	return err == nil && !slices.Contains(list.GetBindings(), name)
}
