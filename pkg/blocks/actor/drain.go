package actor

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

var _ testapi.Drainer = (*Block)(nil)

// Drain implements testapi.Drainer. It ends all timers, and makes the app forget all actors.
func (b *Block) Drain(context.Context) (found int, err error) {
	if b.placement == nil {
		return 0, nil
	}
	b.timers.removeAll(func(Ref) bool {
		found++
		return true
	})
	return found + b.host.DeactivateAll(), nil
}
