package actor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/protocol/actorexception"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// Headers of Dapr's protocol between the sidecar and an actor.
const (
	// errorHeader marks a response whose body is an exception of the actor. The caller gets it like any other.
	errorHeader = actorexception.Header
	// cancelHeader requests that a reminder or timer does not fire again.
	cancelHeader = "X-Daprremindercancel"
	// apiCallHeader marks the call of a method through the API, and remoteHeader one that another sidecar has passed on.
	apiCallHeader, remoteHeader = "Dapr-Api-Call", "X-Dapr-Remote"
)

// callbacks reach the app's actors: over HTTP, or on a stream that the app has opened. The methods are
// called concurrently, and block until the app has responded or the context ends. An *appError is a
// failure that the app has reported.
type callbacks interface {
	// invoke calls the method in req.Path. It may change the header. The response has no Body.
	invoke(ctx context.Context, actor Ref, req *app.Request) (*app.Response, error)
	// fire delivers a reminder or timer. cancel says that the actor wants no more firings of it.
	fire(ctx context.Context, actor Ref, f firing, header http.Header) (cancel bool, err error)
	deactivate(ctx context.Context, actor Ref) error
	// reset is deactivate for an actor that the app may not have. It may leave an instance that it has found to be new.
	reset(ctx context.Context, actor Ref) error
}

// firing is a reminder or timer that is due.
type firing struct {
	timer                           bool
	name, callback, dueTime, period string
	data                            *anypb.Any
}

// method returns what follows /method/ in the path for an HTTP app.
func (f firing) method() string {
	if f.timer {
		return "timer/" + f.name
	}
	return "remind/" + f.name
}

// body returns the JSON for an HTTP app.
func (f firing) body() ([]byte, error) {
	body := struct {
		Data     json.RawMessage `json:"data,omitempty"`
		Callback *string         `json:"callback,omitempty"`
		DueTime  string          `json:"dueTime"`
		Period   string          `json:"period"`
	}{Data: unpack(f.data), DueTime: f.dueTime, Period: f.period}
	if f.timer {
		body.Callback = &f.callback
	}
	return json.Marshal(body)
}

// appError is a response in which the app reports that a call has failed.
type appError struct {
	// status is an HTTP status, or the gRPC code of an app on a stream.
	status   int
	notFound bool
	method   string
	text     string
}

// Error returns Dapr's texts, which SDKs parse.
func (e *appError) Error() string {
	if e.notFound {
		return strings.TrimSuffix(fmt.Sprintf("actor method not found: %s: %.200s", e.method, strings.TrimSpace(e.text)), ": ")
	}
	return fmt.Sprintf("error from actor service: (%d) %s", e.status, e.text)
}

// Unwrap lets a declared retry policy match the status.
func (e *appError) Unwrap() error { return resiliency.StatusError(e.status) }

// maxAppError limits how much of a failed call's body goes into its error, in bytes. gRPC sends an error in a header.
const maxAppError = 4 << 10

func newAppError(status int, notFound bool, method, text string) error {
	err := &appError{status, notFound, method, strings.ToValidUTF8(text[:min(len(text), maxAppError)], "\uFFFD")}
	if notFound {
		return host.Permanent(err)
	}
	return err
}

// httpCallbacks call the routes /actors/... of an HTTP app.
type httpCallbacks struct {
	app     *app.Channel
	maxBody int
	host    *host.Host
	// cancelsMethods says that the app's server tells a method when its request is closed.
	cancelsMethods *atomic.Bool
	// knownJavaScript says that a reset has recognized the JavaScript SDK.
	knownJavaScript *atomic.Bool
}

// serverCancelsMethods reports whether the header of a response is from ASP.NET Core's server, whose cancellation the
// .NET SDK passes to methods as their CancellationToken.
func serverCancelsMethods(header http.Header) bool { return header.Get("Server") == "Kestrel" }

func (h httpCallbacks) invoke(ctx context.Context, actor Ref, req *app.Request) (*app.Response, error) {
	return h.turn(ctx, actor, req, h.cancelsMethods.Load())
}

// turn sends the request of a method, a reminder or a timer.
func (h httpCallbacks) turn(ctx context.Context, actor Ref, req *app.Request, cancellable bool) (*app.Response, error) {
	release, err := h.app.Reserve(ctx)
	if err != nil {
		return nil, err
	}
	defer release() // a turn that was cut off must not hold up the app's other calls
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	method, out := req.Path, &app.Request{
		Verb: http.MethodPut, Path: methodPath(actor, req.Path), Query: req.Query,
		Header: req.Header, Data: req.Data, ContentLength: int64(len(req.Data)),
	}
	abandon := out.DetachData()
	defer abandon()
	return host.CancelOrOutlast(ctx, h.host, actor, cancellable, func(ctx context.Context) (*app.Response, error) {
		resp, err := h.app.InvokeAnyway(ctx, out)
		if err != nil {
			return nil, err
		}
		if err := h.read(resp, method); err != nil {
			return nil, err
		}
		return resp, nil
	})
}

func (h httpCallbacks) fire(ctx context.Context, actor Ref, f firing, header http.Header) (bool, error) {
	body, err := f.body()
	if err != nil {
		return false, err
	}
	header["Content-Type"] = []string{"application/json"}
	// The .NET SDK gives a firing no CancellationToken, so closing its request would only hide its end.
	resp, err := h.turn(ctx, actor, &app.Request{Path: f.method(), Header: header, Data: body}, false)
	switch {
	case err != nil:
		return false, err
	case resp.Header[errorHeader] != nil:
		return false, newAppError(resp.Status, false, f.method(), actorexception.Text(resp.Data))
	}
	switch strings.ToLower(resp.Header.Get(cancelHeader)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	}
	return false, nil
}

// deactivate also calls an unhealthy app. Otherwise the app would keep the actor's old state in memory.
func (h httpCallbacks) deactivate(ctx context.Context, actor Ref) error {
	send := func() (*app.Response, error) {
		return h.app.InvokeAnyway(ctx, &app.Request{Verb: http.MethodDelete, Path: "/actors/" + actor.String(), Header: http.Header{}})
	}
	resp, err := send()
	if err != nil && ctx.Err() == nil && !errors.Is(err, app.ErrNotListening) {
		// The app may have closed an idle connection just then. There is only one retry, without a delay: an app that has
		// crashed does not listen yet, and later it could crash on the deactivation of an actor which it does not have.
		resp, err = send()
	}
	if err != nil {
		return err
	}
	return h.read(resp, "deactivate")
}

// read puts the whole body into resp.Data, because the actor's turn lasts until its end.
func (h httpCallbacks) read(resp *app.Response, method string) error {
	data, err := resp.ReadAll(h.maxBody)
	if err != nil {
		return err
	}
	if resp.Status != http.StatusOK {
		return newAppError(resp.Status, resp.Status == http.StatusNotFound, method, string(data))
	}
	resp.Data, resp.Body, resp.Trailer = data, nil, nil
	return nil
}
