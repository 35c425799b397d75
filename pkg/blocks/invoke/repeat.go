package invoke

import (
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// A request that may have arrived is sent again only if its method is idempotent, or if the user has
// declared a retry policy.

// send sends the request once, with f. It marks a request that the app may get again.
func (a *attempts) send(req *app.Request, f func(*app.Request) (*app.Response, error)) (*app.Response, error) {
	if a.repeated() {
		req.Header[repeatedHeader] = []string{"true"}
	}
	if a.body != nil {
		own := *req // an earlier attempt may still use its request
		own.Body = a.body.reader()
		req = &own
	}
	resp, err := f(req)
	if mayHaveArrived(err) {
		a.arrivals++
	}
	a.consumed = !req.Replayable() && !peer.NotConnected(err) && (a.body == nil || !a.body.whole())
	return resp, err
}

// mayHaveArrived reports whether a request with this result may have reached the app.
func mayHaveArrived(err error) bool {
	switch {
	case err == nil, errors.Is(err, app.ErrInterrupted):
		return true
	case errors.Is(err, app.ErrUnreachable), app.DialFailed(err):
		return false
	}
	return !isUnreachable(err)
}

// isUnreachable reports whether an error says that a sidecar or its app could not be reached, or requires another
// secret.
func isUnreachable(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.Unauthenticated
}

// harmless reports whether the sidecar may retry a failed request without a declared policy.
func (a *attempts) harmless(req *app.Request, err error) bool {
	return !a.consumed && (app.Idempotent(req.Verb) && !a.marked || !errors.Is(err, app.ErrInterrupted))
}

// harmfulError is the error of a request that is not safe to retry.
type harmfulError struct{ error }

func (e harmfulError) Unwrap() error { return e.error }

// onlyHarmless returns a policy that does not retry a call after a harmfulError.
func onlyHarmless(p resiliency.Policy) resiliency.Policy {
	retryable := p.Retryable
	p.Retryable = func(err error) bool {
		return !errors.As(err, new(harmfulError)) && (retryable == nil || retryable(err))
	}
	return p
}

// forCaller converts an error of the app's connection to the status from which the calling sidecar learns whether it
// may retry the request. Sidecars of other versions retry every request after Unavailable.
func forCaller(req *app.Request, err error) error {
	switch {
	case errors.Is(err, app.ErrUnreachable):
		return errNotListening(err)
	case errors.Is(err, app.ErrUnhealthy):
		return errUnhealthy
	case status.Code(err) == codes.Unavailable && !app.Idempotent(req.Verb):
		return status.Error(codes.Internal, withoutCode{err}.Error())
	}
	return err
}
