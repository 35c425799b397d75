package process

import (
	"context"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// PauseMargin is how much longer than its wait for the app a sidecar may need to respond.
const PauseMargin = time.Second

// SidecarOnly returns the footprint of a run of which only the sidecar is known.
func SidecarOnly(l layout.Layout, grace time.Duration, pid int) Footprint {
	f := NewFootprint(l.Instances(), grace, nil)
	f.Sidecar = pid
	return f
}

// Pause makes the sidecar keep new work from the app, and waits up to the grace until the app has
// finished its running work. what has instances.PauseEvents, instances.PauseCalls or both. The run must
// also end with a sidecar that does not respond, so there is no error.
func (f Footprint) Pause(ctx context.Context, what ...string) {
	ctx, cancel := context.WithTimeout(ctx, f.Grace+PauseMargin)
	defer cancel()
	_ = sidecarapi.Pause(ctx, f.Registry, f.Sidecar, f.Grace, what...)
}

// PauseEvents prepares the end of several runs: no app gets new events, and all finish their running
// work. They can still call each other for that.
func PauseEvents(ctx context.Context, runs []Footprint) {
	if len(runs) < 2 {
		return // the end of the run does it
	}
	var group sync.WaitGroup
	for _, f := range runs {
		group.Go(func() { f.Pause(ctx, instances.PauseEvents) })
	}
	group.Wait()
}
