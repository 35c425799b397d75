package pubsub

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
)

// An app without any broker is not asked for its subscriptions when it starts. But its user may have forgotten
// the component, so the sidecar asks when a tool wants the symptoms. Most such apps have no route for that, so
// only a list is worth a warning.

// probeTimeout is short, because a report of the symptoms waits for the response.
const probeTimeout = time.Second

// brokerless says whether to ask an app without a broker.
type brokerless struct {
	// mu is held during the request.
	mu sync.Mutex
	// enabled is set while the app is up and followList does not run.
	enabled bool
	// outdated is closed when the app may have restarted since its response. It is nil before the first response.
	outdated <-chan struct{}
}

func (l *brokerless) isCurrent() bool {
	select {
	case <-l.outdated:
		return false
	default:
		return l.outdated != nil
	}
}

// enable waits for a running request, whose response could otherwise replace a later one.
func (l *brokerless) enable(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.enabled = on
}

// askBrokerless asks an app without a broker for its subscriptions, once after each restart.
func (b *Block) askBrokerless(ctx context.Context) {
	l := &b.brokerless
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.listing == nil || !l.enabled || l.isCurrent() || diagnostics.Unasked(ctx) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	restarted := b.o.App.Restarted()
	list, err := b.queryList(ctx, make(http.Header))
	if app.NotSent(err) || ctx.Err() != nil {
		return
	}
	l.outdated = restarted
	if err == nil {
		// A catch-all route may respond with a list of anything.
		isOther := func(s resource.SubscriptionSpec) bool { return s.PubsubName == "" }
		b.applyList(appList{specs: slices.DeleteFunc(list.specs, isOther)})
	}
}
