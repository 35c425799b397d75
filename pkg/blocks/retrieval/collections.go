package retrieval

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// Queuer is a driver whose server creates and deletes indexes or collections in a queue that it shares with writes.
type Queuer interface {
	// QueueTimeout is how long the driver waits for such a task. It extends the component's timeout, so the driver
	// must detect a silent server itself.
	QueueTimeout() time.Duration
}

// Patient returns the target for creating or deleting an index or a collection with a driver.
func Patient(target *outbound.Target, driver any) *outbound.Target {
	extended := *target
	if q, ok := driver.(Queuer); ok {
		extended.Timeout += q.QueueTimeout()
	}
	return &extended
}

// Create calls a driver that creates an index or a collection. Any error is an *apierror.Error.
func Create(ctx context.Context, target *outbound.Target, operation int, f func(context.Context) error) error {
	_, err := expecting(ctx, target, operation, codes.AlreadyExists, func(ctx context.Context) (struct{}, error) { return struct{}{}, f(ctx) })
	return err
}

// Describe calls a driver that describes an index or a collection. Any error is an *apierror.Error.
func Describe[R any](ctx context.Context, target *outbound.Target, operation int, f func(context.Context) (R, error)) (R, error) {
	return expecting(ctx, target, operation, codes.NotFound, f)
}

// Delete calls a driver that deletes an index or a collection. NotFound counts as success in a retry, because the
// attempt before may have deleted it. Any error is an *apierror.Error.
func Delete(ctx context.Context, target *outbound.Target, operation int, f func(context.Context) error) error {
	var attempts atomic.Int32 // an attempt that has timed out may still run
	_, err := expecting(ctx, target, operation, codes.NotFound, func(ctx context.Context) (struct{}, error) {
		retried := attempts.Add(1) > 1
		err := f(ctx)
		if retried && status.Code(err) == codes.NotFound {
			err = nil
		}
		return struct{}{}, err
	})
	return err
}

// expecting calls a driver. An error with the expected code reaches the app, but is no failure in metrics, traces and
// symptoms, because it is how an app learns at startup whether its index or collection exists.
func expecting[R any](ctx context.Context, target *outbound.Target, operation int, expected codes.Code, f func(context.Context) (R, error)) (R, error) {
	type response struct {
		result R
		err    error
	}
	o, err := outbound.Call(ctx, target, operation, func(ctx context.Context) (response, error) {
		result, err := f(ctx)
		if status.Code(err) == expected {
			return response{result, err}, nil
		}
		return response{result: result}, err
	})
	if o.err != nil {
		diagnostics.MarkExpected(ctx)
		err = o.err
	}
	return o.result, FromDriver(err)
}
