package actor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// A reset deactivates an actor that the app may not have, and the JavaScript SDK crashes on such a deactivation. So an HTTP app
// first gets a call of an unknown method, for which that SDK activates the actor. Other apps just reject the call.

const (
	// unknownMethod is a method that no actor has, so no hooks run around it.
	unknownMethod = "daprReset"
	// inheritedMethod is a method that each actor of the JavaScript SDK has. It returns the actor's type.
	inheritedMethod = "getActorType"
	// activationTimeout leaves half of the time of a reset to the recognition of the SDK and the deactivation.
	activationTimeout = 15 * time.Second
)

// reset implements callbacks.
func (h httpCallbacks) reset(ctx context.Context, actor Ref) error {
	failure := h.activate(ctx, actor)
	if failure == nil {
		return h.deactivate(ctx, actor)
	}
	if app.NotSent(failure) {
		return failure
	}
	isJavaScript, err := h.usesJavaScriptSDK(ctx, actor.ID)
	switch {
	case err != nil:
		return err
	case !isJavaScript:
		return h.deactivate(ctx, actor)
	case host.Confirms(failure):
		return fmt.Errorf("%w, or a hook has thrown although no method of yours has run: %w", host.ErrActivation, failure)
	}
	return failure
}

// activate makes the JavaScript SDK activate an actor. It returns nil if that has succeeded, or if the response cannot be the SDK's.
func (h httpCallbacks) activate(ctx context.Context, actor Ref) error {
	ctx, cancel := context.WithTimeout(ctx, activationTimeout)
	defer cancel()
	var err error
	host.Activating(ctx, func() { _, err = h.callMethod(ctx, actor, unknownMethod) })
	if isThrownError(err) { // from the activation, or else because the method is unknown
		var text string
		if text, err = h.callMethod(ctx, actor, inheritedMethod); err == nil && text == actor.Type {
			h.knownJavaScript.Store(true)
			return nil
		}
	}
	if err == nil { // the SDK responds with 200 if a hook throws something else than an Error
		return newAppError(http.StatusOK, false, unknownMethod, "a hook has thrown a value that is no Error")
	}
	failure, hasStatus := errors.AsType[*appError](err)
	if hasStatus && host.Confirms(err) && failure.status != http.StatusInternalServerError {
		return nil
	}
	return err
}

// callMethod calls a method without a turn, and returns the response's body.
func (h httpCallbacks) callMethod(ctx context.Context, actor Ref, method string) (string, error) {
	return h.request(ctx, &app.Request{Verb: http.MethodPut, Path: methodPath(actor, method), Header: http.Header{}}, method)
}

func methodPath(actor Ref, method string) string {
	return "/actors/" + actor.Type + "/" + actor.ID + "/method/" + method
}

// request sends a request to the app even if that is unhealthy or busy, and returns the response's body. name is for its error.
func (h httpCallbacks) request(ctx context.Context, req *app.Request, name string) (string, error) {
	resp, err := h.app.InvokeAnyway(ctx, req)
	if err != nil {
		return "", err
	}
	if err := h.read(resp, name); err != nil {
		return "", err
	}
	return string(resp.Data), nil
}
