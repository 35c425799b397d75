package pubsubtest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// CountsOnlySeen tests a component with the concurrencyMode single whose broker gives an event up after one delivery. The
// app stops while it works on the first event. The others must still be there.
func CountsOnlySeen(t *testing.T, spec component.Spec, topic string) {
	t.Helper()
	const events = 5
	spec.Name = "pubsub"
	f, busy := startWith(t, topic, spec, "", to(topic)), make(chan struct{})
	f.fail = func(string, string) bool {
		<-busy
		return false
	}
	f.publish(t, topic, events)
	ctx, stop := context.WithCancel(t.Context())
	var first sync.WaitGroup
	first.Go(func() { f.Receive(ctx) })
	finish := sync.OnceFunc(func() {
		stop()
		close(busy)
		first.Wait()
	})
	defer finish()
	f.wait(t, "/"+topic, 1)
	time.Sleep(time.Second) // the time in which the driver would read ahead
	finish()
	defer f.receive(t)()
	f.wait(t, "/"+topic, events)
}
