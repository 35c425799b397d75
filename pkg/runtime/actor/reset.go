package actor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// A reset deactivates an actor that the app may not have, and the JavaScript SDK crashes on such a deactivation. So an HTTP app
// first gets a call of a harmless method, for which that SDK activates the actor. Other apps just reject the call.

const (
	// unknownMethod is a method that no actor has, so no hooks run around it.
	unknownMethod = "daprReset"
	// probeMethod is a method that each actor of the JavaScript SDK inherits. It returns the actor's type.
	probeMethod = "getActorType"
	// unregisteredType is an actor type that no app has.
	unregisteredType = "DaprUnregisteredType"
	// probeTimeout leaves the deactivation half of the time that a reset has.
	probeTimeout = 15 * time.Second
	// probePatience is how long probes must fail until an app that may have no SDK gets its deactivations all the same.
	probePatience = 5 * time.Minute
)

// reset implements callbacks.
func (h httpCallbacks) reset(ctx context.Context, actor Ref) error {
	failure := h.probe(ctx, actor)
	if failure == nil {
		return h.deactivate(ctx, actor)
	}
	if app.NotSent(failure) || !h.probes.noteFailure() {
		return failure
	}
	err := h.deactivate(ctx, actor)
	if !host.Confirms(err) {
		h.probes.restartWait()
	}
	return err
}

// probe returns nil if the app can take the deactivation of an actor.
func (h httpCallbacks) probe(ctx context.Context, actor Ref) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var err error
	host.Activating(ctx, func() { _, err = h.callMethod(ctx, actor, unknownMethod) })
	if !host.Confirms(err) {
		return err
	}
	resp, err := h.callMethod(ctx, actor, probeMethod)
	if err == nil && string(resp.Data) == actor.Type {
		h.probes.noteJavaScript()
	}
	if !host.Confirms(err) {
		return err
	}
	if failure, ok := errors.AsType[*appError](err); !ok || failure.status != http.StatusInternalServerError {
		return nil
	}
	// Most apps respond so to an unknown method, but the JavaScript SDK only if a hook has thrown. It is recognized by its
	// response to an unknown type, which runs none of the app's code.
	_, unknown := h.callMethod(ctx, Ref{Type: unregisteredType, ID: actor.ID}, probeMethod)
	if !host.Confirms(unknown) {
		return unknown
	}
	if failure, ok := errors.AsType[*appError](unknown); ok && failure.status == http.StatusInternalServerError && failure.text == "{}" {
		return fmt.Errorf("%w: %w", host.ErrActivation, err)
	}
	return nil
}

func (h httpCallbacks) callMethod(ctx context.Context, actor Ref, method string) (*app.Response, error) {
	resp, err := h.app.InvokeAnyway(ctx, &app.Request{Verb: http.MethodPut, Path: "/actors/" + actor.String() + "/method/" + method, Header: http.Header{}})
	if err != nil {
		return nil, err
	}
	return resp, h.read(resp, method)
}

// probeHistory keeps failing probes from locking an app out of its actors. For example, an app without an SDK may never respond
// to an unknown method. It is safe for concurrent use.
type probeHistory struct {
	mu sync.Mutex
	// isJavaScript says that a probe has got the response of that SDK, so a failure does not mean that the method is unknown.
	isJavaScript bool
	failingSince time.Time
}

// noteFailure records a failed probe, and reports whether the app must get the deactivation all the same.
func (p *probeHistory) noteFailure() (proceed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failingSince.IsZero() {
		p.failingSince = time.Now()
	}
	return !p.isJavaScript && time.Since(p.failingSince) >= probePatience
}

func (p *probeHistory) noteJavaScript() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isJavaScript = true
}

// restartWait follows a deactivation without a response, which may have crashed the app.
func (p *probeHistory) restartWait() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failingSince = time.Time{}
}
