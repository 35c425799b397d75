package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"
)

// A history with a burst gives one app more work at once than its store can do. It has neither faults nor other
// stories, so nothing excuses a failure.

var (
	lostToOverload  = rule{6, "an overload has used up a retry, or made a dead letter"}
	forbiddenRepeat = rule{6, "an overload has repeated a firing whose policy allows no retry"}
	capacityWasted  = rule{6, "an overloaded store has done less than it can"}
	refusedNeedless = rule{6, "a request was refused although the store could do it in time"}
	requestStarved  = rule{6, "a burst has held up another request"}
)

const (
	// bursts is no member of allFeatures. One in burstEvery seeds has it, beginning with firstBurst.
	bursts                 feature = "bursts"
	firstBurst, burstEvery         = 3, 25

	// preparation is the time in which a history stores the work of its burst.
	preparation = 30 * time.Second
	// loadTime is how long clients offer more saves than the store can do, and normalAfter is a pause after their end.
	loadTime, normalAfter = 20 * time.Second, 5 * time.Second
	// maxWait is how long a request waits for a busy store before it may be refused.
	maxWait = time.Minute
	// leastShare is the percentage of its capacity that an overloaded store must turn into results.
	leastShare = 90
	// callsPerWorkflow are two loads of three reads each, two commits, and the activity's save.
	callsPerWorkflow = 9
	// pacingTime is how long a source of stored work may hold up other requests. On each replica, it begins with a few dozen
	// handlers, and this store needs that long for those of all sources.
	pacingTime = 40 * time.Second
	// longBurst multiplies the stored work, so that it outlasts pacingTime. Such a burst has one source, because
	// several long ones need more than pacingTime to settle.
	longBurst = 5
	// learningTime is how long calls may time out if the driver does not declare its pool. Only timeouts reveal its size.
	learningTime = 10 * time.Second
	// buildUpTime comes before both learningTime and loadTime for a load of twice the capacity. Its first call may time
	// out only after two timeouts, and later on a replica that happens to get less than its share.
	buildUpTime = 15 * time.Second
	// firstScan is the earliest time after the start of a burst at which a sidecar's periodic scan for stuck workflows begins.
	firstScan = 5*time.Minute - preparation - wakeTime
	// probeEvery is the pause between the reads of another client.
	probeEvery = 2 * time.Second

	statePath = "/v1.0/state/store"
)

// hasBurst leaves bursts out of a run that asks for other features or for certain faults.
func hasBurst(seed uint64) bool {
	if forcedFeatures.MatchString(string(bursts)) {
		return true
	}
	isNarrowed := allowedFaults.String() != "" || slices.ContainsFunc(allFeatures, func(f feature) bool { return forcedFeatures.MatchString(string(f)) })
	return !isNarrowed && seed%burstEvery == firstBurst
}

type burst struct {
	*story
	// due is when the burst begins, and learned when the sidecars must know how many calls the store can have in flight.
	due, learned time.Time
	// alone is when the other clients' saves have ended. Among those, a window cannot recognize its handlers' requests.
	alone time.Time
	// stored has a function for each piece of stored work, which reports whether it is done.
	stored map[string]func() bool
	// once has the IDs of the firings that must not be repeated.
	once []string
	// needed counts the calls of the store that the stored work and the acknowledged requests need.
	needed atomic.Int64
}

// simulateBurst is simulate for a history with a burst.
func simulateBurst(h *history, d *dice, directory string) error {
	s := settings{
		features: map[feature]bool{reminders: true, events: true}, workflow: map[string]any{},
		indexed: d.chance(65), streams: pick(d, 1, 3), latency: time.Millisecond, connections: pick(d, storeWorkers, 2*storeWorkers),
		declaresPool: d.chance(75),
	}
	// Only an activity with an entry may run again. The pause is so long that a failure which uses up an attempt shows.
	s.workflow["activityRetries"] = []any{map[string]any{"maxAttempts": 2, "interval": "1h"}}
	if !s.declaresPool { // Timeouts in the server excuse no handler, so all get retries, as jobs do by default.
		s.workflow["activityRetries"] = []any{map[string]any{"maxAttempts": 4}}
		s.eventRetries = 3
	}
	w, err := newWorld(h, d, directory, s)
	if err != nil {
		return err
	}
	w.broker.renewsLeases = true // burst.needed counts each event once
	b := &burst{story: &story{dice: d, world: w, app: w.apps[0], id: "burst"}, stored: map[string]func() bool{}}
	for _, a := range w.apps {
		a.alwaysOn = a == b.app
	}
	defer w.start()()
	time.Sleep(wakeTime)

	b.due = time.Now().Add(preparation)
	b.learned = b.due
	if !w.settings.declaresPool {
		b.learned = b.due.Add(learningTime)
	}
	load, lasts := pick(d, 0, 0, 2, 10), loadTime
	switch {
	case load == 0 && w.settings.declaresPool: // a lowered limit grows until calls time out again, long after learningTime
		b.storeWork(pick(d, 1, longBurst))
	case load == 0 || d.chance(65):
		b.storeWork(1)
	case w.settings.declaresPool:
		b.beginActivities()
	}
	if load == 2 && !w.settings.declaresPool {
		b.learned = b.learned.Add(buildUpTime)
		lasts += buildUpTime
	}
	time.Sleep(time.Until(b.due))
	w.note(b.id, "begins, with pools of %d connections (declared: %t), and saves at %d times the capacity", w.settings.connections, w.settings.declaresPool, load)
	w.capacity.isLimited.Store(true)
	if load > 0 {
		b.offerSaves(load, lasts)
	}
	b.alone = time.Now()
	b.awaitStoredWork()
	b.saveWithinCapacity()
	w.clients.Wait()
	time.Sleep(maxWait) // for the workflows of beginActivities
	w.checkResults()
	for _, id := range b.once {
		if attempts := w.attemptsAt(id); len(attempts) > 1 {
			w.violate(forbiddenRepeat, "%s has had %d attempts", id, len(attempts))
		}
	}
	return nil
}

// storeWork chooses some kinds of work, which together keep the store busy for several timeouts, times scale.
func (b *burst) storeWork(scale int) {
	type kind struct {
		name string
		// count is the least number of pieces if the kind is alone, and calls is what each needs of the store.
		count, calls int
		store        func(*story) (isDone func() bool)
	}
	kinds := []kind{
		{"reminder", 250, 1, b.storeReminder},
		{"job", 250, 1, b.storeJob},
		{"event", 250, 1, b.storeEvent},
		{"workflow", 100, callsPerWorkflow, b.storeWorkflow},
	}
	certain := pick(b.dice, kinds...).name
	kinds = slices.DeleteFunc(kinds, func(k kind) bool { return k.name != certain && (scale == longBurst || b.chance(65)) })
	for _, k := range kinds {
		count := scale * b.number(k.count, 2*k.count) / len(kinds)
		b.world.note(b.id, "has %d of the kind %s", count, k.name)
		b.needed.Add(int64(count * k.calls))
		for n := range count {
			s := &story{dice: b.split(), world: b.world, app: b.app, id: fmt.Sprint(k.name, n)}
			b.stored[s.id] = k.store(s)
		}
	}
}

func (b *burst) storeReminder(s *story) func() bool { return b.schedule(s.reminderEntry(s.id)) }

func (b *burst) storeJob(s *story) func() bool { return b.schedule(s.jobEntry(s.id)) }

// schedule gives a firing a retry that is too late for the deadline, so the first failure that counts shows. Some firings
// have no retry, and are done after any attempt.
func (b *burst) schedule(e entry) func() bool {
	p := plan{task: task{ID: e.id, Saves: true}, delay: time.Until(b.due), firings: 1}
	if b.world.settings.declaresPool {
		p.declared = map[string]any{"constant": map[string]any{"interval": "24h", "maxRetries": 1}}
	}
	isDone := e.isHandled
	if e.chance(30) {
		p.failurePolicy = noRetries
		b.once = append(b.once, e.id)
		isDone = func() bool { return len(b.world.attemptsAt(e.id)) > 0 }
	}
	e.post(e.path, e.prepare(p, false))
	return isDone
}

// storeEvent uses a subscription that makes a dead letter of the first failure that counts, unless the app has eventRetries.
func (b *burst) storeEvent(s *story) func() bool {
	t := task{ID: s.id, Saves: true}
	s.world.address(t, destination{app: s.app, path: "/event/" + appTopic})
	s.publishAfter(time.Until(b.due), s.app, appTopic, t, nil)
	return s.isHandled
}

// storeWorkflow has an activity without a retry policy, whose failure would show in the result.
func (b *burst) storeWorkflow(s *story) func() bool {
	s.launch(s.adopt(program{Steps: []step{{Op: opSleep, Number: 1, Time: time.Until(b.due)}, {Op: opActivity, Number: 2, App: s.app.id, Saves: true}}}))
	return func() bool {
		in := s.world.ledger.get(s.id)
		return in != nil && in.end != nil
	}
}

// beginActivities starts activities before the load, which save in the middle of it. Those of stored workflows begin only
// after the load, because their turns wait for the store too.
func (b *burst) beginActivities() {
	for n := range 3 {
		s := &story{dice: b.split(), world: b.world, app: b.app, id: fmt.Sprint("running", n)}
		s.launch(s.adopt(program{Steps: []step{
			{Op: opSleep, Number: 1, Time: time.Until(b.due) - time.Second},
			{Op: opActivity, Number: 2, App: s.app.id, Time: loadTime / 2, Saves: true},
		}}))
	}
}

// isHandled reports whether the task with the story's ID has succeeded.
func (s *story) isHandled() bool { return slices.ContainsFunc(s.world.attemptsAt(s.id), hasSucceeded) }

// offerSaves sends a multiple of the store's capacity at a fixed rate, whatever the responses are.
func (b *burst) offerSaves(multiple int, lasts time.Duration) {
	w, pause := b.world, timePerCall/time.Duration(multiple)
	var before int64
	for n := range int(lasts / pause) {
		if !time.Now().After(b.learned) {
			before = w.capacity.completed.Load()
		}
		p := b.app.readyPod(b.dice)
		w.clients.Go(func() { b.save(p, fmt.Sprint("load", n)) })
		time.Sleep(pause)
	}
	done := w.capacity.completed.Load() - before
	possible := int64(time.Since(b.learned) / timePerCall)
	if 100*done < leastShare*possible {
		w.violate(capacityWasted, "it has completed %d of %d possible calls under the load", done, possible)
	}
	w.clients.Wait()
	time.Sleep(normalAfter)
}

// saveWithinCapacity sends a burst that the store can do well within the timeout of its calls. Only after a long
// burst may the saves share the store with other work: the hundred reads of a periodic scan take this store ten seconds.
func (b *burst) saveWithinCapacity() {
	const saves = int64(3 * time.Second / timePerCall)
	p, before := b.app.readyPod(b.dice), b.world.capacity.completed.Load()
	for n := range saves {
		b.world.clients.Go(func() {
			o := b.save(p, fmt.Sprint("after", n))
			allowed := promptBound
			if time.Since(b.due) > firstScan {
				others := max(0, b.world.capacity.completed.Load()-before-saves)
				allowed += time.Duration(others) * timePerCall
			}
			if o.responded.Sub(o.sent) > allowed {
				b.world.violate(requestStarved, "a save after the burst has ended only at %s: %s", b.world.clock(o.responded), o.body)
			}
		})
	}
}

func saveOf(key string) string { return toJSON([]any{map[string]any{"key": key, "value": 1}}) }

// save requires that a request is either stored or refused without an effect, and that its client learns which.
func (b *burst) save(p *pod, key string) outcome {
	w := b.world
	o := b.sendTo(p, http.MethodPost, statePath, saveOf(key))
	isStored := func() bool { return len(w.commitsOf(b.app.id+"||"+key)) > 0 }
	if o.acknowledged() && !isStored() {
		w.violate(notStored, "the key %s", key)
	}
	if o.refused() {
		time.Sleep(promptBound)
		if isStored() {
			w.violate(refusedButDone, "the key %s", key)
		}
	}
	return o
}

// sendTo is story.request without the lines in the history, and without a quota to explain a refusal.
func (b *burst) sendTo(p *pod, method, path, body string) outcome {
	o := outcome{sent: time.Now()}
	o.status, o.body = p.send(method, path, body)
	o.responded = time.Now()
	mayTimeOut := o.sent.Before(b.learned)
	if !mayTimeOut || o.status != http.StatusInternalServerError {
		b.expectStatus(o, http.StatusNoContent)
	}
	if o.acknowledged() {
		b.needed.Add(1)
	}
	took := o.responded.Sub(o.sent)
	if o.refused() && took < maxWait {
		b.world.violate(refusedNeedless, "after %s, at %s: %s", took, b.world.clock(o.responded), o.body)
	}
	if took > maxWait+promptBound {
		b.world.violate(requestStarved, "%s %s to %s has taken %s", method, path, p.name, took)
	}
	return o
}

// awaitStoredWork requires that all is done in about the time that its calls take, and that another client is served
// meanwhile.
func (b *burst) awaitStoredWork() {
	w := b.world
	if len(b.stored) == 0 {
		return
	}
	for id, isDone := range b.stored {
		for !isDone() && time.Now().Before(b.deadline()) {
			b.probe()
		}
		if isDone() {
			continue
		}
		if attempts := w.attemptsAt(id); len(attempts) > 0 {
			w.violate(lostToOverload, "%s has had %d attempts without success", id, len(attempts))
		} else {
			w.violate(capacityWasted, "%s is not done: the burst needs %d calls, and the store has completed %d", id, b.needed.Load(), w.capacity.completed.Load())
		}
	}
	w.note(b.id, "is done after %s, with %d calls of the %d that it may need", time.Since(b.due), w.capacity.completed.Load(), b.needed.Load())
	if letters := w.broker.messages(b.app.topic(deadTopic)); len(letters) > 0 {
		w.violate(lostToOverload, "%d dead letters, the first at %s", len(letters), w.clock(letters[0].at))
	}
	time.Sleep(normalAfter)
}

// deadline includes promptBound for the pause before the last repetition of a handler.
func (b *burst) deadline() time.Time {
	return b.learned.Add(time.Duration(b.needed.Load())*timePerCall*100/leastShare + promptBound)
}

// probe reads a key that has nothing to do with the burst.
func (b *burst) probe() {
	p := b.app.readyPod(b.dice)
	o := b.sendTo(p, http.MethodGet, statePath+"/unrelated", "")
	lastSourceBegan := b.alone
	if runs := b.world.findRuns(func(r *workerRun) bool { return r.kind == activityRun && r.pod == p }); len(runs) > 0 && runs[0].from.After(b.alone) {
		lastSourceBegan = runs[0].from
	}
	longest := promptBound / 2
	if !b.world.settings.declaresPool { // the first handlers wait in the driver, which a window takes for their usual duration
		longest = pacingTime / 2
	}
	if took := o.responded.Sub(o.sent); took > longest && o.sent.Sub(lastSourceBegan) > pacingTime {
		b.world.violate(requestStarved, "a read has taken %s, until %s", took, b.world.clock(o.responded))
	}
	time.Sleep(probeEvery)
}
