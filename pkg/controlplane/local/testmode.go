package local

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/testapi"
)

// joinTest puts the service into test mode, unless the folder of the world is empty.
func (l *local) joinTest(world string) (leave func() error, err error) {
	if l.test, err = testapi.Join(world); l.test == nil {
		return func() error { return nil }, err
	}
	return l.test.Serve("", l)
}

// Probe implements testapi.Prober. The sidecars report the events in the broker, and the stand-in for Redis removes
// expired keys before each command.
func (l *local) Probe(ctx context.Context, p testapi.Probe, s *testapi.Status) {
	if scheduler := l.scheduler.Load(); scheduler != nil {
		scheduler.Probe(ctx, p, s)
	}
}
