package kubeapi

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// This file lets the services of the control plane outlast an outage of the Kubernetes API server.

const (
	// creationWait is how long Await waits for an object that does not exist, because Helm creates custom
	// resources after the Deployments.
	creationWait = 30 * time.Second
	// attemptTimeout limits one request of Await.
	attemptTimeout = 30 * time.Second
	firstPause     = 200 * time.Millisecond
	longestPause   = 5 * time.Second
)

// Unavailable reports whether a request has failed without a decision of the API server: it was unreachable, slow or
// overloaded. That includes a 401, with which it also responds while it cannot read the service account of a token.
func Unavailable(err error) bool {
	decided := apierrors.IsNotFound(err) || apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)
	return err != nil && !decided
}

// Await reads an object that a service needs for its start. It retries for as long as the API server is unavailable,
// and reports the cause in the log and the service's health. If the object does not exist, it returns that error
// after 30 seconds. name is the object's kind and name.
func Await[T any](ctx context.Context, p *service.Process, name string, read func(context.Context) (T, error)) (T, error) {
	p.Health.Set(name, "not read yet")
	defer p.Health.Set(name, "")
	pauses := backoff.Doubling{First: firstPause, Longest: longestPause}
	var missingFor time.Duration
	for logged := ""; ; {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		object, err := read(attempt)
		cancel()
		pause := firstPause
		switch {
		case ctx.Err() != nil:
			return object, ctx.Err()
		case Unavailable(err):
			pause = pauses.Next()
			if err.Error() != logged {
				logged = err.Error()
				p.Log.Warn("waiting for the API server, to read "+name, "error", err)
			}
		case apierrors.IsNotFound(err) && missingFor < creationWait:
			missingFor += pause
		default:
			return object, err
		}
		p.Health.Set(name, err.Error())
		if !backoff.Sleep(ctx, pause) {
			return object, ctx.Err()
		}
	}
}
