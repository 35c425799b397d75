package crypto

import (
	"context"
	"errors"

	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// localDriver is a driver that does the cryptography in the sidecar. It marks a failure to read a key as errclass.Fault.
// Each other error is due to the request, such as an unknown key, a wrong algorithm or a damaged ciphertext.
type localDriver interface{ ComputesLocally() }

// callProvider is outbound.Call for a provider, and marks the caller's mistakes.
func callProvider[R any](ctx context.Context, p *provider, operation int, f func(context.Context) (R, error)) (R, error) {
	_, local := p.SubtleCrypto.(localDriver)
	return outbound.Call(ctx, p.target, operation, func(ctx context.Context) (R, error) {
		result, err := f(ctx)
		invalid := local && !errors.Is(err, errclass.Fault)
		if invalid || errclass.SaysMissing(err) {
			err = errclass.Rejected.Mark(err)
		}
		return result, err
	})
}
