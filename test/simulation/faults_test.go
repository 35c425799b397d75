package simulation

import (
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/storetest"
)

// keeper is a part of the system that stores what was acknowledged.
type keeper int

const (
	nobody keeper = iota
	theStore
	theScheduler
	theBroker
)

// fault is a row of the table in docs/contributing/simulation.md. Any fault may delay work, make a request fail with an unknown outcome,
// and repeat what is promised at least once. Only the fields here excuse more.
type fault struct {
	name string
	// inject returns when the fault has ended.
	inject func(*outage)
	// needs is a feature without which the fault cannot happen, or "".
	needs feature
	// bringsWork says that inject starts the work that the fault must meet.
	bringsWork bool
	// weight is how many times as likely the fault is as others, or 0.
	weight int
	// recovery is how long after the fault work may still be late, if that is more than quickRecovery.
	recovery time.Duration
	// forgets loses what it has stored since its backup. With repeats, it again delivers or fires what it has finished since then.
	forgets keeper
	repeats bool
	// holdsMessages says that a message between sidecars may arrive when the fault ends.
	holdsMessages bool
	// strandsAlarms says that the scheduler may keep one reminder of a finished instance until it is due: the sidecar has
	// died or lost placement during a commit, or the instance has moved before the sidecar knew a commit's outcome.
	strandsAlarms bool
}

const (
	// quickRecovery covers failure detection, reconnections and the recovery reminders of an app without an index.
	quickRecovery = 45 * time.Second
	// slowRecovery also covers the scans that find a write which has reached the store late.
	slowRecovery = 3 * time.Minute
	// byScan leaves only the bounds of the whole history.
	byScan = longBound
)

var faults = []fault{
	{name: "a pod is killed", inject: killPod, weight: 2, strandsAlarms: true},
	{name: "a node is lost", inject: loseNode, strandsAlarms: true},
	{name: "an app crashes, but not its sidecar", inject: crashApp},
	{name: workersAreAway, inject: stopWorkers, bringsWork: true, weight: 2, strandsAlarms: true},
	{name: workflowIsReleased, inject: releaseWorkflow, bringsWork: true, weight: 2},
	{name: "placement is killed", inject: func(o *outage) { o.until(o.world.placement.kill()) }, strandsAlarms: true},
	{name: "the scheduler is killed", inject: func(o *outage) { o.until(o.world.scheduler.kill()) }},
	{name: "a process is paused", inject: func(o *outage) { o.until(o.process().pause()) }, holdsMessages: true, recovery: slowRecovery, strandsAlarms: true},
	{name: "an owner is paused during a commit", inject: pauseOwner, bringsWork: true, holdsMessages: true, weight: 3, recovery: slowRecovery, strandsAlarms: true},
	{name: "a task kills its worker", inject: crashWorkers, bringsWork: true, weight: 3, recovery: slowRecovery},
	{name: "a process is isolated", inject: func(o *outage) { o.until(o.world.net.cut(o.process(), nil)) }, holdsMessages: true, strandsAlarms: true},
	{name: "a link is cut", inject: cutLink, holdsMessages: true, strandsAlarms: true},
	{name: "an app is rolled out", inject: rollOutUnderCalls},
	{name: routesAreReleased, inject: releaseRoutes, bringsWork: true, weight: 2, recovery: releaseRecovery},
	{name: handlersFail, inject: failHandlers, bringsWork: true, weight: 2},
	{name: stoppedGracefully, inject: stopDuringCharges, bringsWork: true, weight: 2, strandsAlarms: true},
	{name: "an app has no replicas", inject: func(o *outage) { o.until(o.app().hold(o.wayToStop())) }, strandsAlarms: true},
	{name: "no app has replicas for hours", inject: stopForHours, strandsAlarms: true},
	{name: "the store refuses writes", inject: func(o *outage) { o.raise(&o.world.storeServer.refusesWrites) }, strandsAlarms: true},
	{name: "the store is down", inject: func(o *outage) { o.raise(&o.world.storeServer.down) }, strandsAlarms: true},
	{name: "the store hangs", inject: hangStore, recovery: slowRecovery, strandsAlarms: true},
	{name: "the store lags", inject: func(o *outage) { o.raise(&o.world.storeServer.lags) }},
	{name: "the store's responses are lost", inject: loseResponses, weight: 2, strandsAlarms: true},
	{name: "the store is restored", inject: restoreStore, weight: 2, recovery: byScan, forgets: theStore, strandsAlarms: true},
	{name: keyIsMissing, inject: withholdKeys, needs: encryption, bringsWork: true, weight: 4},
	{name: "the broker is down", inject: func(o *outage) { o.raise(&o.world.brokerServer.down) }},
	{name: "the broker refuses writes", inject: func(o *outage) { o.raise(&o.world.brokerServer.refusesWrites) }},
	{name: "the broker hangs", inject: func(o *outage) { o.until(o.world.brokerServer.pause()) }},
	{name: "the broker lags", inject: func(o *outage) { o.raise(&o.world.brokerServer.lags) }},
	{name: "the broker is restored", inject: func(o *outage) { o.until(o.world.broker.backup()) }, forgets: theBroker, repeats: true},
	{name: "the scheduler loses its data", inject: wipeScheduler, recovery: byScan, forgets: theScheduler},
	{name: "the scheduler is restored", inject: restoreScheduler, recovery: byScan, forgets: theScheduler, repeats: true, strandsAlarms: true},
}

func TestThePageNamesEachFault(t *testing.T) {
	page, err := os.ReadFile("../../docs/contributing/simulation.md")
	require.NoError(t, err)
	for _, f := range faults {
		require.Regexp(t, `(?m)^\| ([^|]+; )?`+f.name+`(;| \|)`, string(page))
	}
}

// outage is one occurrence of a fault.
type outage struct {
	fault
	*dice
	world *world
	// target is the app that startWorkflowsAround has chosen, or nil.
	target *app
	// writer is the pod whose write has set the outage off, or nil.
	writer *pod
	// backup is the time of the state to which a keeper returns. The world's lock guards these three.
	backup, began, ended time.Time
}

// run waits for the outage's time, and returns when it has ended.
func (o *outage) run() {
	w := o.world
	time.Sleep(o.between(time.Second, busyTime+10*time.Second))
	if !o.bringsWork && o.chance(70) {
		o.startWorkflowsAround()
	}
	if o.chance(50) { // the moment between a write and its response is short, but many faults hide there
		o.writer = w.awaitPod(w.storeServer.writers)
	}
	o.sendWorkAround()
	w.note("FAULT", "begins: %s", o.name)
	o.set(&o.backup, time.Now())
	o.set(&o.began, time.Now())
	o.inject(o)
	o.set(&o.ended, time.Now())
	w.note("FAULT", "ends: %s", o.name)
}

func (o *outage) set(field *time.Time, t time.Time) {
	o.world.mu.Lock()
	defer o.world.mu.Unlock()
	*field = t
}

// until waits for the end of the outage, and then calls end.
func (o *outage) until(end func()) {
	time.Sleep(o.between(100*time.Millisecond, pick(o.dice, 3*time.Second, 15*time.Second, 45*time.Second)))
	end()
}

func (o *outage) raise(counter *atomic.Int32) {
	counter.Add(1)
	o.until(func() { counter.Add(-1) })
}

// pod returns nil if all apps sleep.
func (o *outage) pod() *pod {
	pods := o.world.pods()
	if o.target != nil {
		pods = o.target.running()
	}
	if o.writer == nil && len(pods) > 0 {
		return pick(o.dice, pods...)
	}
	return o.writer
}

func (o *outage) app() *app {
	if p := o.pod(); p != nil {
		return p.app
	}
	return pick(o.dice, o.world.apps...)
}

// process returns a pod, placement or the scheduler.
func (o *outage) process() *host {
	chosen := pick(o.dice, o.world.placement, o.world.scheduler).current()
	if p := o.pod(); p != nil && o.chance(65) {
		chosen = p.host
	}
	o.world.note("FAULT", "hits %s", chosen.name)
	return chosen
}

func (o *outage) wayToStop() func(*pod) { return pick(o.dice, (*pod).kill, (*pod).terminate) }

func killPod(o *outage) {
	if p := o.pod(); p != nil {
		p.kill()
		time.Sleep(o.between(0, 5*time.Second))
		p.app.replace(p)
	}
}

// loseNode kills a pod, and nobody learns of it.
func loseNode(o *outage) {
	if p := o.pod(); p != nil {
		o.world.net.cut(p.host, nil)
		p.kill()
		o.until(func() { p.app.replace(p) })
	}
}

func crashApp(o *outage) {
	if p := o.pod(); p != nil {
		o.world.note("FAULT", "hits %s", p.name)
		p.stopApp()
		o.until(p.startApp)
	}
}

func cutLink(o *outage) {
	w, p := o.world, o.pod()
	if p == nil {
		return
	}
	others := []*host{w.placement.current(), w.scheduler.current(), w.storeServer.host, w.brokerServer.host}
	for _, other := range w.pods() {
		if other != p && other.app.namespace == p.app.namespace {
			others = append(others, other.host)
		}
	}
	other := pick(o.dice, others...)
	w.note("FAULT", "hits %s and %s", p.name, other.name)
	o.until(w.net.cut(p.host, other))
}

// stopForHours stops all apps, because hours of one sidecar's heartbeats would cost seconds of CPU time.
func stopForHours(o *outage) {
	stop := o.wayToStop()
	for _, a := range o.world.apps {
		defer a.hold(stop)()
	}
	time.Sleep(o.between(20*time.Minute, 3*time.Hour))
}

// hangStore sometimes outlasts the minute after which a sidecar gives up a commit, which then arrives nevertheless.
func hangStore(o *outage) {
	resume := o.world.storeServer.pause()
	time.Sleep(pick(o.dice, 0, time.Minute))
	o.until(resume)
}

// restoreStore returns the store to a backup, either while the apps run or while they are stopped.
func restoreStore(o *outage) {
	w := o.world
	restore := w.store.Backup()
	time.Sleep(time.Second) // a sidecar does not notice the loss of a write that it has only just made
	o.until(func() {
		if o.chance(50) {
			stop := o.wayToStop()
			for _, a := range w.apps {
				defer a.hold(stop)()
			}
			time.Sleep(10 * time.Second)
		}
		isLive := w.net.hasPods() // also one that is paused, or slow to end
		if isLive {
			w.restoredLive.Store(true)
		}
		restore()
		if isLive {
			time.Sleep(staleTime)
		}
	})
}

// staleTime is how long after a restore a sidecar may remember an instance as ended, and so drop its events and commands.
const staleTime = 5 * time.Second

func wipeScheduler(o *outage) {
	restart := o.world.scheduler.kill()
	o.set(&o.backup, o.world.began)
	o.until(func() {
		o.world.schedulerData.Store(storetest.NewMemoryAfterLoss())
		restart()
	})
}

// restoreScheduler returns the scheduler to a snapshot, as docs/reference/control-plane.md says under "Detection of lost data": it recognizes
// an old one by itself, and a young one needs an import.
func restoreScheduler(o *outage) {
	w := o.world
	backup := w.schedulerData.Load().Clone()
	o.until(func() {
		restart := w.scheduler.kill()
		isOld := o.chance(15)
		if isOld {
			time.Sleep(5 * time.Minute)
		}
		time.Sleep(o.between(0, 5*time.Second))
		w.schedulerData.Store(backup)
		restart()
		for !isOld && !w.importNothing() {
			time.Sleep(time.Second)
		}
	})
}

// anyOutage reports whether an outage that has begun matches. One that still lasts counts as ending now.
func (w *world) anyOutage(matches func(o outage) bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.outages, func(o *outage) bool {
		seen := outage{fault: o.fault, backup: o.backup, began: o.began, ended: o.ended}
		if seen.ended.IsZero() {
			seen.ended = time.Now()
		}
		return !seen.began.IsZero() && matches(seen)
	})
}

// spansOf returns the times of the matching outages, each with that of its recovery.
func (w *world) spansOf(matches func(o outage) bool) (spans []span) {
	w.anyOutage(func(o outage) bool {
		if matches(o) {
			spans = append(spans, span{o.began, o.ended}.extended(max(o.recovery, quickRecovery)))
		}
		return false
	})
	return spans
}

func (w *world) faultSpans() []span { return w.spansOf(func(outage) bool { return true }) }

// isUndisturbed reports whether neither a fault nor the recovery from one has lasted between two times.
func (w *world) isUndisturbed(from, to time.Time) bool {
	return !slices.ContainsFunc(w.faultSpans(), span{from, to}.overlaps)
}

// strandedAlarms returns how many alarms the faults may leave for an instance: one for each that has met it unfinished,
// or before it could delete its last alarm.
func (w *world) strandedAlarms(id string) (count int) {
	exposed := span{from: w.treeOf(id).began}
	if in := w.ledger.get(id); in != nil && in.end != nil && w.isCalm(in.ended, in.ended.Add(promptBound)) && !w.ledger.hasLostCommits(id) {
		exposed.to = in.ended
	}
	for _, s := range w.spansOf(func(o outage) bool { return o.strandsAlarms }) {
		if s.overlaps(exposed) {
			count++
		}
	}
	return count
}

// mayHaveForgotten reports whether a keeper may have lost what it stored between two times.
func (w *world) mayHaveForgotten(k keeper, from, to time.Time) bool {
	return w.anyOutage(func(o outage) bool { return o.forgets == k && !o.backup.After(to) && !o.ended.Before(from) })
}
