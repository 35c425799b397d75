package local

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// testPlacementTimeout outlasts the stalls of a busy machine. A lease that ends would deactivate the actors of a test,
// and drop their timers.
const testPlacementTimeout = time.Minute

// joinTest puts the service into test mode, unless the directory of the world is empty.
func (l *local) joinTest(world string) (leave func() error, err error) {
	if l.test, err = testapi.Join(world); l.test == nil {
		return func() error { return nil }, err
	}
	if err := l.test.OwnBroker("nats://" + l.broker.address()); err != nil {
		return nil, err
	}
	l.test.HandleReset(l.test.KeepFaults(), l.handleTestJobs())
	testapi.Handle(l.test, testapi.WipePath, func(ctx context.Context, _ struct{}) (struct{}, error) { return struct{}{}, l.wipe(ctx) })
	testapi.Handle(l.test, testapi.ConfigurePath, func(_ context.Context, items testapi.Items) (struct{}, error) { return struct{}{}, l.configure(items) })
	return l.test.Serve("", l)
}

// Probe implements testapi.Prober. The sidecars report the events in the broker, and the embedded Redis removes
// expired keys before each command.
func (l *local) Probe(ctx context.Context, p testapi.Probe, s *testapi.Status) {
	if scheduler := l.scheduler.Load(); scheduler != nil {
		scheduler.Probe(ctx, p, s)
	}
}

// wipe removes all keys of each embedded Redis, and all messages.
func (l *local) wipe(ctx context.Context) error {
	err := errors.Join(l.test.NewEra(), l.broker.purge(ctx))
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.servers {
		if redis, ok := s.(*embeddedRedis); ok {
			err = errors.Join(err, redis.server.Flush())
		}
	}
	return err
}

func (l *local) configure(items testapi.Items) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	redis, ok := l.servers[items.Port].(*embeddedRedis)
	if !ok {
		return fmt.Errorf("the embedded Redis does not run on port %d", items.Port)
	}
	return redis.server.Set(items.Values)
}
