package actor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// A reset deactivates an actor that the app may not have, and the JavaScript SDK crashes on such a deactivation. So an HTTP app
// first gets a call of an unknown method, for which that SDK activates the actor. Other apps just reject the call.
//
// The SDK also crashes if onDeactivate throws, as it may on an instance on which no method has run. So an instance that proves to
// be new is not deactivated. It serves the turn, as it would without a reset.

const (
	// unknownMethod is a method that no actor has, so no hooks run around it.
	unknownMethod = "daprReset"
	// activationTimeout leaves half of the time of a reset to the recognition of the SDK and the deactivation.
	activationTimeout = 15 * time.Second
)

// errCrashed is wrapped by the error of a reset that has ended the app's process.
var errCrashed = errors.New("the app has crashed")

// finding is what a reset has learned about the app's instance of an actor.
type finding uint8

const (
	// mayBeStale is an instance that is older than the reset, or any instance of an app without the JavaScript SDK.
	mayBeStale finding = iota
	// ageUnknown is an instance of that SDK whose hooks hide whether the reset has activated it.
	ageUnknown
	// isFresh is an instance that has cached no state from before the reset.
	isFresh
)

// reset implements callbacks.
func (h httpCallbacks) reset(ctx context.Context, actor Ref) error {
	found, failure := h.activate(ctx, actor)
	if failure == nil {
		return h.drop(ctx, actor, found)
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
		return fmt.Errorf("%w, or its onActorMethodPre has thrown: %w", host.ErrActivation, failure)
	}
	return failure
}

// drop deactivates an instance unless it is fresh.
func (h httpCallbacks) drop(ctx context.Context, actor Ref, found finding) error {
	if found == isFresh {
		return nil
	}
	err := h.deactivate(ctx, actor)
	if found == ageUnknown && !host.Confirms(err) && h.app.Refuses(ctx) {
		return fmt.Errorf("%w: %w", errCrashed, err)
	}
	return err
}

// activate makes the JavaScript SDK activate an actor. It returns no error if that has succeeded, or if the response cannot be the SDK's.
func (h httpCallbacks) activate(ctx context.Context, actor Ref) (finding, error) {
	ctx, cancel := context.WithTimeout(ctx, activationTimeout)
	defer cancel()
	var err error
	callUnknown := func() { _, err = h.callMethod(ctx, actor, unknownMethod, "") }
	ping := func() { _ = h.ping(ctx) } // An app with one thread cannot respond while its hook waits.
	hasRunHook := host.Activating(ctx, callUnknown, ping)
	switch {
	case !isThrownError(err): // The SDK throws because the method is unknown, or else because the activation has failed.
	case hasRunHook:
		hasFailed := host.Activating(ctx, callUnknown, ping) // The SDK runs the hook again only if it has no instance.
		if !hasFailed && isThrownError(err) {
			return isFresh, nil
		}
	default:
		var found finding
		if found, err = h.examine(ctx, actor); err == nil {
			h.knownJavaScript.Store(true)
			return found, nil
		}
	}
	if err == nil {
		return mayBeStale, errThrownValue
	}
	failure, hasStatus := errors.AsType[*appError](err)
	isRejected := hasStatus && failure.status != http.StatusInternalServerError && failure.status != http.StatusOK
	if isRejected && host.Confirms(err) {
		return mayBeStale, nil
	}
	return mayBeStale, err
}

// callMethod calls a method without a turn, and returns the response's body. arguments is JSON, or empty.
func (h httpCallbacks) callMethod(ctx context.Context, actor Ref, method, arguments string) (string, error) {
	req := &app.Request{Verb: http.MethodPut, Path: methodPath(actor, method), Header: http.Header{}}
	if arguments != "" {
		req.Header.Set("Content-Type", "application/json")
		req.Data = []byte(arguments)
		req.ContentLength = int64(len(arguments))
	}
	return h.request(ctx, req, method)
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
