package activity

import (
	"context"
	"errors"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// An activity that its worker has not registered may wait for days. So its tasks are parked until the workers may have changed.
// Meanwhile they take turns as a probe, because another replica can get a new worker without any notice.

// probeEvery is how often one parked task of each name is sent. It must be less than the time for which a symptom is kept.
const probeEvery = time.Minute

// parking has the parked tasks with one app and name.
type parking struct {
	probes *time.Ticker
	tasks  map[*start]bool
}

// pauseAfter waits before the next attempt at a task. It runs on the task's goroutine.
func (d *dispatcher) pauseAfter(ctx context.Context, s *start, err error) {
	// During a rollout, a quick repetition finds the new worker.
	isUnregistered := errors.Is(err, workers.ErrUnregistered) && time.Since(s.tries.firstFailure) >= symptom.Patience
	if isUnregistered {
		if p := d.park(s); p != nil {
			d.stayParked(ctx, s, p)
			return
		}
	}
	_ = s.tries.pauses.Wait(ctx) // The caller checks ctx.
}

// park adds a task to its parking. It returns nil for a task that is about to end or to be held.
func (d *dispatcher) park(s *start) *parking {
	d.mu.Lock()
	defer d.mu.Unlock()
	hasFailed := s.end != nil && s.end.Failed
	if s.mustNotStart() || s.released || hasFailed {
		return nil
	}
	what := d.queueKeyOf(s.task)
	if d.parkings[what] == nil {
		d.parkings[what] = &parking{probes: time.NewTicker(probeEvery), tasks: make(map[*start]bool)}
	}
	d.parkings[what].tasks[s] = true
	s.tries.unparked = make(chan struct{}, 1)
	return d.parkings[what]
}

// stayParked returns when a task is the probe, is unparked, or is given up.
func (d *dispatcher) stayParked(ctx context.Context, s *start, p *parking) {
	select {
	case <-p.probes.C:
	case <-s.tries.unparked:
	case <-ctx.Done():
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(p.tasks, s)
	if len(p.tasks) == 0 {
		p.probes.Stop()
		delete(d.parkings, d.queueKeyOf(s.task))
	}
}

// unpark ends the wait of a task if it is parked. The caller holds mu.
func (s *start) unpark() {
	if s.tries == nil {
		return
	}
	select {
	case s.tries.unparked <- struct{}{}:
	default:
	}
}

// unparkAfterResult sends all tasks with the name of one that was parked, and now has a result. The caller holds mu.
func (d *dispatcher) unparkAfterResult(s *start) {
	if p := d.parkings[d.queueKeyOf(s.task)]; p != nil && s.tries.unparked != nil {
		p.unparkAll()
	}
}

func (p *parking) unparkAll() {
	for s := range p.tasks {
		s.unpark()
	}
}

// workersChanged implements Runner.WorkersChanged.
func (d *dispatcher) workersChanged() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range d.parkings {
		p.unparkAll()
	}
}
