package standalone

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/instances"
)

// pauseMargin is how much longer than its wait for the app a sidecar may need to answer.
const pauseMargin = time.Second

// sidecarOnly returns the footprint of a run of which only the sidecar is known.
func sidecarOnly(l Layout, grace time.Duration, pid int) footprint {
	f := newFootprint(l.Instances(), grace, nil)
	f.Sidecar = pid
	return f
}

// pause makes the sidecar keep new work from the app, and waits up to the grace until the app has
// finished its running work. what has instances.PauseEvents, instances.PauseCalls or both. The run must
// also end with a sidecar that does not answer, so there is no error.
func (f footprint) pause(ctx context.Context, what ...string) {
	ctx, cancel := context.WithTimeout(ctx, f.Grace+pauseMargin)
	defer cancel()
	_ = f.callPause(ctx, http.MethodPut, url.Values{"stop": what, "wait": {f.Grace.String()}})
}

// resume ends the pause.
func (f footprint) resume(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return f.callPause(ctx, http.MethodDelete, nil)
}

// callPause sends a request about the pause. It does nothing if the sidecar has ended or cannot pause.
func (f footprint) callPause(ctx context.Context, method string, query url.Values) error {
	running, err := instances.List(f.Registry)
	i := slices.IndexFunc(running, func(i instances.Instance) bool { return i.PID == f.Sidecar })
	if i < 0 {
		return err
	}
	p, ok := running[i].Pause()
	if !ok {
		return nil
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://localhost"+instances.PausePath+"?"+query.Encode(), http.NoBody)
	if err != nil {
		return err
	}
	req.Header.Set(instances.PauseHeader, p.Key)
	res, err := clientOf(p.Network, p.Address).Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode >= 300 {
		return errors.New(problem(res))
	}
	return nil
}

// pauseEvents prepares the end of several runs: no app gets new events, and all finish their running
// work. They can still call each other for that.
func pauseEvents(ctx context.Context, runs []footprint) {
	if len(runs) < 2 {
		return // the end of the run does it
	}
	var group sync.WaitGroup
	for _, f := range runs {
		group.Go(func() { f.pause(ctx, instances.PauseEvents) })
	}
	group.Wait()
}
