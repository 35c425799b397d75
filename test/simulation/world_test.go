package simulation

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/storetest"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
)

const (
	// shortBound is the time after the faults in which all work ends that has no long timer. It includes one
	// periodic repair.
	shortBound = 15 * time.Minute
	// longBound is that time for the other work.
	longBound = 15 * longSleep
	// quietTime lets every retention pass.
	quietTime = 20 * time.Minute
)

// world is everything in one history.
type world struct {
	*history
	settings  settings
	directory string
	// noise chooses latencies. Its order depends on Go's scheduler.
	noise *dice

	net                       *network
	store                     statetest.Model
	capacity                  *capacity
	ledger                    *ledger
	broker                    *brokerServer
	storeServer, brokerServer *server
	placement, scheduler      *service
	schedulerData             atomic.Pointer[storetest.Memory]
	leader                    atomic.Pointer[scheduler.Scheduler]
	apps                      []*app
	podCount, faultStories    atomic.Int32

	outages []*outage
	// restoredLive says that the store was restored under running sidecars, which still send the messages of lost commits.
	restoredLive atomic.Bool
	// runningReloaded is when a story has changed maxRunning, or nil.
	runningReloaded atomic.Pointer[time.Time]
	// loaded is the app that gets a burst, or nil.
	loaded *app
	// healed is closed when the last fault has ended, at healedAt.
	healed             chan struct{}
	healedAt           time.Time
	clients, processes sync.WaitGroup

	mu           sync.Mutex
	expectations []expectation
	trees        map[string]tree   // by story
	attempts     map[string]int    // by task or activity
	usage        map[string]*usage // by namespace
	runs         []*workerRun
	delays       map[string]delay
	// withdrawals has the times in which the new pods of an app lack releasedWorkflow.
	withdrawals map[*app]periods
	handlerLog
}

// simulate runs the history of a seed. It must be called in a bubble of package synctest.
func simulate(h *history, seed uint64, directory string) error {
	d := newDice(seed)
	if hasBurst(seed) {
		return simulateBurst(h, d, directory)
	}
	w, err := newWorld(h, d, directory, drawSettings(d))
	if err != nil {
		return err
	}
	w.drawFaults(d)
	defer w.start()()
	w.drawWorkload(d)
	w.runFaults()
	w.checkJobCounts()
	w.clients.Wait()

	finished := w.finishShortWork() && w.finishLongWork()
	w.checkResults()
	w.checkLifecycleEvents()
	w.checkRetention()
	w.checkLimits()
	w.checkAdmissions()
	w.checkMeters()
	w.checkPace()
	w.checkTurns()
	w.checkRepetitions()
	w.checkTimeouts()
	w.checkDelays()
	if finished {
		w.checkLeftovers()
		w.checkQueueRows()
		for _, a := range w.apps {
			w.checkList(a)
			w.checkIDsByPrefix(a)
		}
	}
	return nil
}

func newWorld(h *history, d *dice, directory string, s settings) (*world, error) {
	w := &world{
		history: h, settings: s, directory: directory, noise: d.split(), net: newNetwork(), broker: newBroker(),
		ledger: &ledger{history: h, instances: map[string]*instance{}, lost: map[string]bool{}}, healed: make(chan struct{}),
		trees: map[string]tree{}, attempts: map[string]int{}, usage: map[string]*usage{}, delays: map[string]delay{},
		withdrawals: map[*app]periods{}, handlerLog: newHandlerLog(), capacity: &capacity{workers: make(chan struct{}, storeWorkers)},
	}
	w.note("settings", "%s", w.settings)
	w.store.Watcher, w.ledger.beganWork = w.ledger, w.checkProtection
	w.broker.losesAck = func() bool { return w.noise.chance(w.settings.lostAcks) }
	w.schedulerData.Store(storetest.NewMemory())
	newServer := func(name, ip string) *server {
		return &server{
			host: w.net.add(name, netip.MustParseAddr(ip)), dice: w.noise, latency: w.settings.latency,
			senders: make(chan *host), writers: make(chan *host),
		}
	}
	w.storeServer, w.brokerServer = newServer("store", "10.0.0.1"), newServer("broker", "10.0.0.2")
	w.placement = &service{world: w, name: "placement", ip: netip.MustParseAddr("10.0.0.3"), open: w.openPlacement}
	w.scheduler = &service{world: w, name: "scheduler", ip: netip.MustParseAddr("10.0.0.4"), open: w.openScheduler}

	// One ID is in both namespaces, which must not mix their work.
	for _, name := range [][2]string{{"red", "shop"}, {"red", "bank"}, {"blue", "shop"}} {
		a := &app{world: w, namespace: name[0], id: name[1], replicas: pick(d, 1, 1, 2, 2, 3), alwaysOn: d.chance(25)}
		w.note("settings", "%s has %d replicas, always on: %t", a.name(), a.replicas, a.alwaysOn)
		a.asleep.set(true)
		w.apps = append(w.apps, a)
		if err := a.writeResources(); err != nil {
			return nil, err
		}
	}
	return w, nil
}

// start starts the control plane and the autoscalers. stop returns when all processes have ended.
func (w *world) start() (stop func()) {
	w.placement.start()
	w.scheduler.start()
	time.Sleep(5 * time.Second) // a new placement waits for the sidecars of an earlier one
	ctx, cancel := context.WithCancel(context.Background())
	for _, a := range w.apps {
		w.processes.Go(func() { a.autoscale(ctx) })
	}
	w.processes.Go(func() { w.watchTables(ctx) })
	return func() {
		cancel()
		for _, a := range w.apps {
			a.hold((*pod).kill)
		}
		w.placement.kill()
		w.scheduler.kill()
		w.processes.Wait()
		time.Sleep(10 * time.Minute) // for the goroutines that only wait for a timeout
	}
}

// app returns the app with a name of the form NAMESPACE.APP.
func (w *world) app(name string) *app {
	return w.apps[slices.IndexFunc(w.apps, func(a *app) bool { return a.name() == name })]
}

func (w *world) pods() (all []*pod) {
	for _, a := range w.apps {
		all = append(all, a.running()...)
	}
	return all
}

// drawFaults chooses up to three. A quota counts as one.
func (w *world) drawFaults(d *dice) {
	number := pick(d, 0, 1, 1, 2, 3)
	if w.settings.hasQuota() {
		number--
	}
	usesBroker := len(w.settings.routes()) > 0 || w.settings.has(lifecycle)
	// Some checks need one kind of fault, or need it without the others.
	only := ""
	switch has := w.settings.has; {
	case allowedFaults.String() != "":
	case has(lifecycle) && w.settings.namespaceQuota > 0 && d.chance(60):
		number, only = 1, "the broker is down"
	case (has(invocation) || has(actorCalls) || has(actorState)) && d.chance(12):
		number, only = 3, "an app is rolled out"
	case has(actorState) && d.chance(20):
		only = "an owner is paused during a commit"
	case has(lifecycle) && d.chance(12):
		only = "the broker"
	case number == 1 && d.chance(30):
		only = workersAreAway
	}
	var choices []fault
	for _, f := range faults {
		if f.needs != "" && !w.settings.has(f.needs) {
			continue
		}
		if allowedFaults.MatchString(f.name) && strings.HasPrefix(f.name, only) && (usesBroker || !strings.HasPrefix(f.name, "the broker")) {
			choices = append(choices, slices.Repeat([]fault{f}, max(f.weight, 1))...)
		}
	}
	for len(w.outages) < number && len(choices) > 0 {
		w.outages = append(w.outages, &outage{fault: pick(d, choices...), dice: d.split(), world: w})
	}
}

func (w *world) runFaults() {
	var running sync.WaitGroup
	for _, o := range w.outages {
		running.Go(o.run)
	}
	running.Wait()
	time.Sleep(time.Second) // a scheduler that has just started loads its jobs
	w.healedAt = time.Now()
	close(w.healed)
}

// finishShortWork reports whether the work without long timers has ended in time.
func (w *world) finishShortWork() bool {
	for _, a := range w.apps {
		if !a.alwaysOn {
			w.startAfterRestore(a)
		}
	}
	for deadline := time.Now().Add(shortBound); len(w.outstanding(false)) > 0 && time.Now().Before(deadline); {
		w.checkJobCounts()
		time.Sleep(5 * time.Second)
	}
	return w.reportOutstanding(false)
}

// finishLongWork lets all apps scale to zero, which makes hours cheap. It reports whether all work has ended in time,
// and all apps sleep.
func (w *world) finishLongWork() bool {
	w.note("autoscaler", "may stop all apps")
	for _, a := range w.apps {
		if a.alwaysOn {
			a.maySleep()
			w.startAfterRestore(a)
		}
	}
	began := time.Now()
	for busy := began; time.Since(busy) < quietTime && time.Since(began) < longBound; {
		time.Sleep(time.Minute)
		for _, a := range w.apps {
			if min(a.awakeFor(), time.Since(began)) > shortBound {
				w.violate(neverSleeps, "%s", a.name())
				return false
			}
		}
		if len(w.pods()) > 0 || len(w.ledger.find(func(in *instance) bool { return in.end == nil })) > 0 {
			busy = time.Now()
		}
	}
	return w.reportOutstanding(true)
}

// startAfterRestore starts an app that may sleep through the periodic repair. Nothing tells it that the store was restored.
func (w *world) startAfterRestore(a *app) {
	if w.mayHaveForgotten(theStore, w.began, time.Now()) {
		a.rollOut(time.Second)
	}
}

func (w *world) reportOutstanding(withHours bool) (none bool) {
	all := w.outstanding(withHours)
	for _, v := range all {
		w.violate(v.rule, "%s", v.detail)
	}
	return len(all) == 0
}
