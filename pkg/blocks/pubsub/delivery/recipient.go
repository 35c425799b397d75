package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// recipient is the process that gets an event: the sidecar's own app, or a session of "dapr run --join". The goroutine
// of an event calls its methods, and only waitInOutage blocks. Two values are equal if they stand for the same process.
type recipient interface {
	// slots returns the limit on how many of the consumer's events the receiving app handles concurrently.
	slots(c *Consumer) *slots
	// logSaturated may warn that the topic is blocked. It is called periodically while the receiving app is at its
	// concurrency limit and finishes no event.
	logSaturated(c *Consumer)
	// prepareCall returns the context and the resiliency policies for one call of the receiving app. It gets those for
	// the sidecar's own app, and adapts them for a "dapr run --join" session. The caller may change the returned
	// policies.
	prepareCall(ctx context.Context, target *outbound.Target) (context.Context, *outbound.Target)
	// waitInOutage delays the next attempt after one that has failed with err without reaching the receiving app. It
	// returns early when ctx ends.
	waitInOutage(ctx context.Context, e *event, err error)
}

// ownApp is the usual recipient of events: the app that runs beside this sidecar.
type ownApp struct{}

func (ownApp) slots(c *Consumer) *slots { return c.slots }

func (ownApp) logSaturated(c *Consumer) {
	setting := cmp.Or(c.broker.ParallelSetting, "the sidecar")
	_, most := c.slots.bounds()
	if c.current.Load().Limits.MaxConcurrent == most {
		setting = pubsubrule.MaxConcurrentKey
	}
	c.logBlocked(fmt.Sprintf("the app has processed none of its %d events for %s; that is the limit of %s", most, longestStall, setting))
}

func (ownApp) prepareCall(ctx context.Context, target *outbound.Target) (context.Context, *outbound.Target) {
	return ctx, target
}

// longOutage is how long connections to an app that is not down may fail, as without a free file descriptor, before the
// sidecar unsubscribes from a durable broker, and so leaves the events to other replicas.
const longOutage = 5 * time.Second

// appOutage is a series of attempts that have not reached the app.
type appOutage struct {
	attempts int
	since    time.Time
}

// waitInOutage backs off. When the app is down, or unreachable for longOutage, the consumer unsubscribes from a durable
// broker, so that other instances of the app get the events.
func (ownApp) waitInOutage(ctx context.Context, e *event, err error) {
	e.outage.attempts++
	if e.outage.attempts == 1 {
		e.outage.since = time.Now()
	}
	// Only a closed app port is a reason to unsubscribe, because the consumer subscribes again as soon as the port
	// accepts a connection. With an open port and a failing handshake, the consumer would unsubscribe and subscribe in
	// an endless loop, and the broker would count each round as a delivery.
	portIsAway := errors.Is(err, app.ErrNotListening) || app.DialFailed(err)
	lasts := e.consumer.manager.o.App.State().Rules().Events == app.LastResort || time.Since(e.outage.since) >= longOutage
	othersTakeOver := e.consumer.broker.Durable && !e.consumer.Subscription().Broadcast
	if othersTakeOver && portIsAway && lasts {
		e.unsubscribe(errAppUnavailable)
	}
	backoff.Sleep(ctx, resiliency.Persistent.Wait(e.outage.attempts))
}
