package actor

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// The JavaScript SDK does not name itself, so it is recognized by how it treats calls of an unknown type, which run no actor's
// code. It sends the Error that it throws as {}, which a plain Express app may do too. But it also installs body parsers for a
// fixed list of content types, and these reject an unknown content encoding before the call reaches its route.

const (
	// unregisteredType is an actor type that no app has.
	unregisteredType = "DaprUnregisteredType"
	// unknownEncoding and unknownContentType are understood by no body parser. Express logs the former.
	unknownEncoding, unknownContentType = "dapr-sdk-check", "application/x-dapr-sdk-check"
	// recognitionTimeout limits each request that recognizes the SDK.
	recognitionTimeout = 3 * time.Second
)

// Each actor of the JavaScript SDK inherits these methods. The SDK runs onActorMethodPre and onActorMethodPost around them.
const (
	// providerMethod returns the instance's own client of the sidecar.
	providerMethod = "getStateProvider"
	// echoMethod makes the instance delete echoTimer, which shows that it exists even if onActorMethodPost throws afterward.
	echoMethod, echoTimer = "unregisterActorTimer", unknownMethod
)

// errThrownValue stands for a response with the status 200, which the SDK sends if a hook throws something else than an Error.
var errThrownValue = newAppError(http.StatusOK, false, unknownMethod, "a hook has thrown a value that is no Error")

// stateProvider is the result of providerMethod.
type stateProvider struct {
	ActorClient struct {
		Actor struct {
			Client struct {
				// IsInitialized says that the instance has called the sidecar. Until then, it cannot have read its state.
				IsInitialized *bool `json:"isInitialized"`
			} `json:"client"`
		} `json:"actor"`
	} `json:"actorClient"`
}

// examine asks an instance of the JavaScript SDK whether it has used its state. It fails unless the app has such an instance.
func (h httpCallbacks) examine(ctx context.Context, actor Ref) (finding, error) {
	text, err := h.callMethod(ctx, actor, providerMethod, "")
	if !host.Confirms(err) {
		return ageUnknown, err
	}
	var provider stateProvider
	_ = json.Unmarshal([]byte(text), &provider) // Any other response leaves the field nil.
	switch hasCalled := provider.ActorClient.Actor.Client.IsInitialized; {
	case hasCalled == nil:
		return ageUnknown, h.echo(ctx, actor)
	case !*hasCalled:
		return isFresh, nil
	case host.HasCalled(ctx): // The hooks of this reset may have made the first call.
		return ageUnknown, nil
	}
	return mayBeStale, nil
}

// echo returns nil if the app has an instance of the JavaScript SDK for the actor.
func (h httpCallbacks) echo(ctx context.Context, actor Ref) error {
	_, err := h.callMethod(ctx, actor, echoMethod, `["`+echoTimer+`"]`)
	switch {
	case host.HasEchoed(ctx):
		return nil
	case err == nil:
		return errThrownValue
	}
	return err
}

// isThrownError reports whether a result is the response of the JavaScript SDK to an Error without properties of its own.
func isThrownError(result error) bool {
	failure, ok := errors.AsType[*appError](result)
	return ok && failure.status == http.StatusInternalServerError && failure.text == "{}"
}

// usesJavaScriptSDK reports whether that SDK serves the app's actors. It fails if the app cannot be asked.
func (h httpCallbacks) usesJavaScriptSDK(ctx context.Context, id string) (bool, error) {
	result := h.callUnregistered(ctx, id, unknownContentType)
	if !host.Confirms(result) {
		if !h.mayIgnoreUnknownCalls(ctx, result) {
			return false, result
		}
		// The app may have come back only after the first call.
		if result = h.callUnregistered(ctx, id, unknownContentType); !host.Confirms(result) {
			return false, unlessIgnored(result)
		}
	}
	if !isThrownError(result) {
		h.knownJavaScript.Store(false) // the app may have other code since its restart
		return false, nil
	}
	if h.knownJavaScript.Load() {
		return true, nil
	}
	for _, parsed := range []string{"application/octet-stream", "text/plain", "application/cloudevents+json"} {
		result := h.callUnregistered(ctx, id, parsed)
		if !host.Confirms(result) {
			return false, result
		}
		if isThrownError(result) { // no parser has looked at the body
			return false, nil
		}
	}
	h.knownJavaScript.Store(true)
	return true, nil
}

// mayIgnoreUnknownCalls reports whether the app is reachable, although an unknown call has had this result without a response of
// the app. Only an app without an SDK leaves such a call open, or breaks its connection.
func (h httpCallbacks) mayIgnoreUnknownCalls(ctx context.Context, result error) bool {
	if h.knownJavaScript.Load() || unlessIgnored(result) != nil {
		return false
	}
	return h.ping(ctx) == nil
}

// ping sends a request that runs no actor's code.
func (h httpCallbacks) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recognitionTimeout)
	defer cancel()
	_, err := h.request(ctx, &app.Request{Verb: http.MethodGet, Path: configPath, Header: http.Header{}}, configPath)
	return err
}

// unlessIgnored returns the failure of a call if a closed port or a rate limit explains it, and else nil.
func unlessIgnored(failure error) error {
	response, hasStatus := errors.AsType[*appError](failure)
	isLimited := hasStatus && response.status == http.StatusTooManyRequests
	if isLimited || app.NotSent(failure) {
		return failure
	}
	return nil
}

// callUnregistered calls an actor of an unknown type, with a body that no parser can decode.
func (h httpCallbacks) callUnregistered(ctx context.Context, id, contentType string) error {
	ctx, cancel := context.WithTimeout(ctx, recognitionTimeout)
	defer cancel()
	body := []byte("{}")
	_, err := h.request(ctx, &app.Request{
		Verb: http.MethodPut, Path: methodPath(Ref{Type: unregisteredType, ID: id}, unknownMethod),
		Header: http.Header{"Content-Type": {contentType}, "Content-Encoding": {unknownEncoding}},
		Data:   body, ContentLength: int64(len(body)),
	}, unknownMethod)
	return err
}
