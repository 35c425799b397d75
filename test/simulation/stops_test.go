package simulation

import (
	"time"
)

// The fault of a graceful stop of all replicas, which leaves nobody to hand the results of activities to.

const stoppedGracefully = "an app is stopped gracefully"

var stopRepeats = rule{2, "a graceful stop has repeated an activity"}

// stopDuringCharges stops an app while some orders are being charged, and starts it again. Each charge ends within the grace
// period, and must run once.
func stopDuringCharges(o *outage) {
	const orders, chargesPerOrder = 4, 3
	w, a := o.world, o.app()
	for range orders {
		s := o.newStory(a)
		charges := s.healthyActivities(chargesPerOrder, s.between(500*time.Millisecond, sidecarGrace/2))
		s.launch(s.adopt(program{Steps: charges}))
		s.expect(stopRepeats, func() string {
			runs := w.findRuns(func(r *workerRun) bool { return r.kind == activityRun && r.instance == s.id })
			return unless(len(runs) <= len(charges) || !o.isOnlyObstacle(), "%s has charged %d times, not %d", s.id, len(runs), len(charges))
		})
	}
	time.Sleep(o.between(100*time.Millisecond, 2*time.Second))
	release := a.hold((*pod).stopAfterActivities)
	time.Sleep(sidecarGrace)
	o.until(release)
}

// stopAfterActivities is terminate for an app whose worker finishes its activities before it exits.
func (p *pod) stopAfterActivities() {
	w := p.app.world
	if w.settings.hasHooks() {
		p.runHook()
		// The last result needs a moment to reach the sidecar.
		isRunning := func(r *workerRun) bool { return r.kind == activityRun && r.pod == p && time.Since(r.to) < resultTime }
		for time.Sleep(resultTime); len(w.findRuns(isRunning)) > 0; {
			time.Sleep(resultTime)
		}
	}
	p.terminate()
}

// resultTime is more than an activity needs to reach its worker, or its result to reach the sidecar.
const resultTime = 100 * time.Millisecond
