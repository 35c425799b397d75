package pubsubtest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
)

// SilentRoute is a second way to the broker, which goes silent while the other tests use the first.
type SilentRoute struct {
	// Settings replace those of the component. They should turn off the driver's own time limits.
	Settings map[string]string
	// Forget makes all open connections of this route silent for good. That of a *servers.Cable does.
	Forget func(testing.TB)
	// Binding is an open binding on this route that receives what it sends. It may be nil.
	Binding bindings.InputOutputBinding
}

// recovery includes the time after which the broker takes back what it has sent into a silent connection.
const recovery = 3 * patience

// silence loses an acknowledgment, a delivery and a call in connections that neither end sees closed.
func (b *Broker) silence(t *testing.T) {
	spec := b.Component
	spec.Metadata = broker.WithDefaults(b.Silent.Settings, spec.Metadata)
	f, forgotten := startWith(t, "silent", spec, "", to("silent")), make(chan struct{})
	f.fail = func(string, string) bool {
		<-forgotten
		return false
	}
	release := sync.OnceFunc(func() { close(forgotten) })
	defer f.receive(t)()
	defer release()
	publish := func(from *fixture, id string) {
		within(t, recovery, "publishing does not work: "+id, func() bool {
			return from.Publish(t.Context(), "pubsub", "silent", envelope.Event{Data: []byte("x"), Metadata: map[string]string{"cloudevent.id": id}}) == nil
		})
	}
	await := func(id string) {
		within(t, recovery, "an event does not arrive: "+id, func() bool {
			events, _ := f.count("/silent", id)
			return events == 1
		})
	}
	publish(f, "unacknowledged")
	await("unacknowledged")
	var echo *loop
	if b.Silent.Binding != nil {
		echo = startLoop(t.Context(), t, b.Silent.Binding)
	}

	b.Silent.Forget(t)
	start := time.Now()
	release()
	publish(startWith(t, "silent-sender", spec, ""), "undelivered") // the broker still counts on the silent subscriber
	publish(f, "later")
	t.Logf("publishing works after %s", time.Since(start).Round(time.Millisecond))
	await("undelivered")
	await("later")
	t.Logf("all events have arrived after %s", time.Since(start).Round(time.Millisecond))
	if echo != nil {
		within(t, recovery, "calls of the binding do not work", func() bool { return echo.send(t, "later") })
		within(t, recovery, "the binding loses an event", func() bool { return echo.has("later") })
	}
}

// loop is a binding that receives what it sends.
type loop struct {
	binding  bindings.InputOutputBinding
	received sync.Map
}

// startLoop returns when both directions work.
func startLoop(ctx context.Context, t *testing.T, binding bindings.InputOutputBinding) *loop {
	t.Helper()
	l := &loop{binding: binding}
	require.NoError(t, binding.Read(ctx, func(_ context.Context, event *bindings.ReadResponse) ([]byte, error) {
		l.received.Store(string(event.Data), true)
		return nil, nil
	}))
	within(t, recovery, "the binding gets no event", func() bool { return l.send(t, "first") && l.has("first") })
	return l
}

func (l *loop) send(t *testing.T, data string) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), recovery)
	defer cancel()
	_, err := l.binding.Invoke(ctx, &bindings.InvokeRequest{Operation: bindings.CreateOperation, Data: []byte(data)})
	return err == nil
}

func (l *loop) has(data string) bool {
	_, ok := l.received.Load(data)
	return ok
}
