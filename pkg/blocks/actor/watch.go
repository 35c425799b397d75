package actor

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/discovery"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// restartPoll is how often the port of an app with idle actors is probed.
	restartPoll = 500 * time.Millisecond
	// refreshInterval is the minimum time between two requests for the config that unknown types cause, and refreshTimeout
	// is how long an operation waits for the response. An app that takes one request at a time cannot respond until the
	// operation has ended.
	refreshInterval, refreshTimeout = time.Second, time.Second
)

// watch forgets the actors of an HTTP app that has restarted without its sidecar, and asks for the config again when an
// operation names an unknown type, because the app may have listened before it had its routes. It returns when the
// context ends.
func (b *Block) watch(ctx context.Context, config *discovery.Question) {
	var cooldown <-chan time.Time
	for requests := b.unknownType; ; {
		select {
		case <-ctx.Done():
			return
		case done := <-requests:
			_ = config.Refresh(ctx) // the next operation retries
			close(done)
			requests, cooldown = nil, time.After(refreshInterval)
		case <-cooldown:
			requests = b.unknownType
		case at := <-b.refused:
			b.host.Restarted(at, b.declares)
		case <-time.After(backoff.Aligned(restartPoll)):
			if now := b.o.Clock.Now(); b.onlyIdle() && b.o.App.Refuses(ctx) {
				b.host.Restarted(now, b.declares)
			}
		}
	}
}

// onlyIdle reports whether the app has actors, and no call that would show a restart. A server with TLS would log
// each connection that does not begin a handshake.
func (b *Block) onlyIdle() bool {
	counts := slices.DeleteFunc(b.host.Counts(), func(c host.Count) bool { return reservedactor.Is(c.Type) })
	return b.o.App.Protocol() != app.HTTPS && slices.ContainsFunc(counts, func(c host.Count) bool { return c.Active > 0 }) &&
		!slices.ContainsFunc(counts, func(c host.Count) bool { return c.Pending > 0 })
}

// noteRefusal tells watch if a request that began at a time has found the app's port closed.
func (b *Block) noteRefusal(began time.Time, err error) {
	if errors.Is(err, app.ErrNotListening) {
		select {
		case b.refused <- began:
		default:
		}
	}
}

// refreshConfig makes watch request the config again, and returns a channel that is closed afterwards. It returns nil
// if watch has just made a request or is not running.
func (b *Block) refreshConfig() (done chan struct{}) {
	done = make(chan struct{})
	select {
	case b.unknownType <- done:
		return done
	default:
		return nil
	}
}

// findDeclared is awaitDeclares for an operation that fails unless the app has the type.
func (b *Block) findDeclared(ctx context.Context, actorType string) bool {
	if b.awaitDeclares(ctx, actorType) {
		return true
	}
	if done := b.refreshConfig(); done != nil {
		select {
		case <-done:
		case <-time.After(refreshTimeout):
		case <-ctx.Done():
		}
	}
	return b.declares(actorType)
}

// refreshingPlacement requests the app's types again when a call finds no host. The retries of the call then find it.
type refreshingPlacement struct {
	*placementclient.Client
	block *Block
}

var (
	_ host.Placement = refreshingPlacement{}
	_ host.Mover     = refreshingPlacement{}
	_ host.Lister    = refreshingPlacement{}
	_ host.Waker     = refreshingPlacement{}
)

// Lookup implements host.Placement.
func (p refreshingPlacement) Lookup(ctx context.Context, actorType, id string) (placementclient.Host, error) {
	at, err := p.Client.Lookup(ctx, actorType, id)
	if errors.Is(err, placementclient.ErrNoHost) && !reservedactor.Is(actorType) {
		p.block.refreshConfig()
	}
	return at, err
}
