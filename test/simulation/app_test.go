package simulation

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const (
	// pollInterval is how often the autoscaler asks for an app's demand, and how long before a due time it wakes the app.
	pollInterval = 15 * time.Second
	// cooldown is how long an app has had no demand when the autoscaler stops it.
	cooldown = 30 * time.Second
)

// app is a deployment with its autoscaler.
type app struct {
	world         *world
	namespace, id string
	// replicas is the number of pods while the app is awake.
	replicas int
	// hasNewRoutes is what new pods get. releasesRoutes is set by the one fault that may change it.
	hasNewRoutes, releasesRoutes atomic.Bool
	// databaseDown counts the faults that keep the handlers' own database down.
	databaseDown atomic.Int32

	mu   sync.Mutex
	pods []*pod
	// alwaysOn keeps the autoscaler from stopping the app.
	alwaysOn bool
	// holds counts the faults that keep the app at zero replicas. released is closed when the last has ended.
	holds    int
	released chan struct{}
	// needed is when the app last had demand, and awakeSince is zero while it sleeps.
	needed, awakeSince time.Time
	asleep             periods
}

func (a *app) name() string { return a.namespace + "." + a.id }

func (a *app) topic(kind string) string { return a.name() + "." + kind }

// neighbours returns the apps of the namespace, with this one.
func (a *app) neighbours() []*app {
	return slices.DeleteFunc(slices.Clone(a.world.apps), func(other *app) bool { return other.namespace != a.namespace })
}

// autoscale works as KEDA does, with a trigger for the scheduler's demand and one for the broker's backlog.
func (a *app) autoscale(ctx context.Context) {
	for {
		demand, err := a.world.leader.Load().Demand().Get(ctx, schedulerapi.DemandQuery{Namespace: a.namespace, AppID: a.id, WakeBefore: pollInterval})
		active := demand.Active || a.world.broker.backlog(a.name()) > 0
		a.mu.Lock()
		switch {
		case active || a.alwaysOn:
			a.wake()
		case err == nil && time.Since(a.needed) >= cooldown:
			a.stopAll((*pod).terminate)
		}
		a.mu.Unlock()
		if !sleep(ctx, pollInterval) {
			return
		}
	}
}

// wake starts the missing pods. It needs mu.
func (a *app) wake() {
	if a.holds > 0 {
		return
	}
	a.needed = time.Now()
	a.asleep.set(false)
	if a.awakeSince.IsZero() {
		a.awakeSince = time.Now()
	}
	for len(a.pods) < a.replicas {
		a.pods = append(a.pods, a.startPod())
	}
}

// stopAll needs mu.
func (a *app) stopAll(stop func(*pod)) {
	for _, p := range a.pods {
		a.world.processes.Go(func() { stop(p) })
	}
	a.pods, a.awakeSince = nil, time.Time{}
	a.asleep.set(true)
}

// hold stops all pods, and lets none start until release.
func (a *app) hold(stop func(*pod)) (release func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.holds++; a.holds == 1 {
		a.released = make(chan struct{})
	}
	a.stopAll(stop)
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.holds--; a.holds == 0 {
			close(a.released)
		}
	}
}

// replace starts a new pod in place of one that the caller stops.
func (a *app) replace(old *pod) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := slices.Index(a.pods, old); i >= 0 {
		a.pods[i] = a.startPod()
	}
}

// rollOut replaces one pod after the other. It starts an app that sleeps.
func (a *app) rollOut(pause time.Duration) {
	old := a.running()
	a.request()
	for _, p := range old {
		a.replace(p)
		time.Sleep(pause)
		p.terminate()
	}
}

func (a *app) running() []*pod {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.pods)
}

// request wakes the app, as an ingress does for a client. It waits while a fault keeps the app at zero replicas.
func (a *app) request() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.holds > 0 {
		released := a.released
		a.mu.Unlock()
		<-released
		a.mu.Lock()
	}
	a.wake()
}

// readyPod returns a pod for a client's request, or nil if none gets ready within a minute.
func (a *app) readyPod(d *dice) *pod {
	const poll = 500 * time.Millisecond
	for range time.Minute / poll {
		a.request()
		if ready := slices.DeleteFunc(a.running(), func(p *pod) bool { return !p.ready.Load() }); len(ready) > 0 {
			return pick(d, ready...)
		}
		time.Sleep(poll)
	}
	return nil
}

func (a *app) maySleep() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.alwaysOn = false
}

// awakeFor returns 0 while the app sleeps.
func (a *app) awakeFor() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.awakeSince.IsZero() {
		return 0
	}
	return time.Since(a.awakeSince)
}

// asleepSpans returns when the app has had no replicas, or was starting them.
func (a *app) asleepSpans() []span {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.asleep.extended(wakeTime)
}

func (a *app) wasAsleep(during span) bool {
	return slices.ContainsFunc(a.asleepSpans(), during.overlaps)
}

// sleep returns false if the context ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
