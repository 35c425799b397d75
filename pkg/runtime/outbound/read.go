package outbound

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

// Read is Call for an operation without side effects whose result goes to the app, and can be large. size returns its
// bytes. While such results fill the sidecar's memory, the operation waits and runs again.
func Read[R any](ctx context.Context, t *Target, operation int, size func(R) int, f func(context.Context) (R, error)) (R, error) {
	return ReadWhole(ctx, t, size, func() (R, error) { return Call(ctx, t, operation, f) })
}

// Sum returns the function for Read that adds up the sizes in a list.
func Sum[T any](size func(T) int) func([]T) int {
	return func(list []T) (bytes int) {
		for _, item := range list {
			bytes += size(item)
		}
		return bytes
	}
}

// ReadWhole is Read for an operation of any number of calls. It counts the result until the app has received it. The
// size is unknown in advance. So a result for which there is no memory is dropped, and read again once there is.
func ReadWhole[R any](ctx context.Context, t *Target, size func(R) int, read func() (R, error)) (R, error) {
	result, err := read()
	if err != nil {
		return result, err
	}
	bytes := int64(size(result))
	if bytes < memory.LargeBody {
		return result, nil
	}
	// The second read keeps its reservation while its server hangs, so each component has a line of its own.
	kind := "the large results of " + t.recorded.as.Name
	atOnce, cancel := context.WithCancel(ctx)
	cancel()
	if admission.Receive(atOnce, memory.Responses, kind, bytes, func() int64 { return bytes }) == nil {
		return result, nil
	}
	result = *new(R)
	if refusal := admission.Receive(ctx, memory.Responses, kind, bytes, func() int64 {
		result, err = read()
		return bytes
	}); refusal != nil {
		return result, refusal
	}
	return result, err
}
