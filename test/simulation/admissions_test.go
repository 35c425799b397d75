package simulation

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// The invariants of maxRunning and of ordering keys. They use only the instances' events and the clients' responses, and
// not what a queue says of itself.

var (
	tooManyRun    = rule{5, "more instances have run than maxRunning or an ordering key allows"}
	queueJumped   = rule{5, "an instance has run before one that was queued earlier"}
	keyPassedOver = rule{5, "the keys of a workflow have not taken turns"}
	queueLeft     = rule{4, "the store keeps rows of an empty queue"}
)

// admissionTime is how long an instance may take from getting its slot to its first turn.
const admissionTime = 2 * time.Second

// incarnation is one instance among those that have had an ID. The times mark commits, or are zero.
type incarnation struct {
	// ran is the time of the first turn, and ended is also that of a forced purge.
	created, ran, ended time.Time
	startTime           time.Time
	// earlySuspensions began before the first turn, so the instance may have held a slot without running. The end of a
	// current one is zero.
	earlySuspensions []span
	terminated       bool
	// earlyCommits are the times of the commits after the start, up to the first turn. Any of them may be an admission.
	earlyCommits []time.Time
}

// storeRestore is a restore of the store, with the instances as they were just before it.
type storeRestore struct {
	at     time.Time
	former map[string]*instance
}

// followIncarnation runs after each commit of an instance.
func (in *instance) followIncarnation(before *instance, at time.Time) {
	if in.starts == 0 {
		return
	}
	in.incarnations = slices.Clone(in.incarnations) // Copies of the instance share the slice.
	isNew := in.starts > before.starts
	if isNew {
		in.incarnations = append(in.incarnations, incarnation{created: at, startTime: in.start.GetScheduledStartTimestamp().AsTime()})
	}
	c := &in.incarnations[len(in.incarnations)-1]
	if !isNew && c.ran.IsZero() {
		c.earlyCommits = append(slices.Clip(c.earlyCommits), at)
	}
	hasContinued := !isNew && in.execution() != before.execution()
	isCopy := isNew && isRerun(in.id)
	if c.ran.IsZero() && !isCopy && (hasContinued || in.turns > before.turns && in.status() != "TERMINATED") {
		c.ran = at
	}
	c.followSuspension(c.ran.IsZero() && isSuspended(slices.Concat(in.history, in.inbox)), at)
	if c.ended.IsZero() && (in.end != nil || !in.exists()) {
		c.ended = at
		c.terminated = in.status() == "TERMINATED"
	}
}

// followSuspension begins or ends one of the earlySuspensions.
func (c *incarnation) followSuspension(suspended bool, at time.Time) {
	last := len(c.earlySuspensions) - 1
	switch was := last >= 0 && c.earlySuspensions[last].to.IsZero(); {
	case suspended && !was:
		c.earlySuspensions = append(slices.Clip(c.earlySuspensions), span{from: at})
	case was && !suspended:
		c.earlySuspensions = slices.Clone(c.earlySuspensions)
		c.earlySuspensions[last].to = at
	}
}

func (c *incarnation) suspendedEarly() bool { return len(c.earlySuspensions) > 0 }

func (in *instance) hasRun() bool { return !in.incarnations[len(in.incarnations)-1].ran.IsZero() }

// member is an incarnation that must pass a queue. All members of a history belong to one app.
type member struct {
	incarnation
	id, key, orderingKey string
	isLimited            bool
	// acknowledged is the time of the response to the start, or zero if there was none or a restore may have undone its effect.
	acknowledged time.Time
	// drained is ended, or the later end of the activities that a termination has left running.
	drained time.Time
}

func (w *world) isMember(id string) bool {
	isRoot := !strings.Contains(id, "_") && !isFailedRun(id)
	return isRoot && (workflowOf(id) == limitedWorkflow || w.treeOf(id).orderingKey != "")
}

func (w *world) members() (all []*member) {
	for _, in := range w.ledger.findStored(func(*instance) bool { return true }) {
		if !w.isMember(in.id) {
			continue
		}
		t := w.treeOf(in.id)
		for _, c := range in.incarnations {
			m := &member{incarnation: c, id: in.id, key: w.keyOf(in.id), orderingKey: t.orderingKey, isLimited: workflowOf(in.id) == limitedWorkflow}
			m.drained = w.drainedAt(in.id, c)
			for _, request := range t.starts {
				if request.overlaps(span{c.created, c.created}) && !w.mayHaveForgotten(theStore, request.from, request.to) {
					m.acknowledged = request.to
				}
			}
			// A turn also counts if it is never committed. After a fault, it could be a late one of an earlier incarnation.
			turns := w.findRuns(func(r *workerRun) bool {
				return r.kind == turnRun && r.instance == in.id && r.from.After(c.created) && r.from.Before(cmp.Or(c.ran, c.ended))
			})
			if len(turns) > 0 && w.isFaultless(turns[0].from) {
				m.ran = turns[0].from
			}
			all = append(all, m)
		}
	}
	return all
}

// isBy reports whether something has happened, and no later than a deadline.
func isBy(t, deadline time.Time) bool { return !t.IsZero() && !t.After(deadline) }

func (m *member) due() time.Time { return latest(m.created, m.startTime) }

// rivals returns the other members that match.
func (m *member) rivals(all []*member, matches func(*member) bool) []*member {
	return slices.DeleteFunc(slices.Clone(all), func(other *member) bool { return other == m || !matches(other) })
}

func (m *member) sharesWorkflow(other *member) bool { return m.isLimited && other.isLimited }

func (m *member) sharesKey(other *member) bool { return m.sharesWorkflow(other) && m.key == other.key }

// sharesKeyLimit differs from sharesKey because perKey does not limit the instances without a key.
func (m *member) sharesKeyLimit(other *member) bool { return m.sharesKey(other) && m.key != "" }

func (m *member) sharesOrderingKey(other *member) bool {
	return m.orderingKey != "" && m.orderingKey == other.orderingKey
}

// queuedBy returns a time by which a member was in the queue of maxRunning, or zero if no such time is certain.
func (w *world) queuedBy(m *member) time.Time {
	switch by := m.due().Add(promptBound); {
	case m.orderingKey != "":
	case !m.acknowledged.IsZero() && m.startTime.Unix() == 0:
		return m.acknowledged
	case w.isSmooth(m, by):
		return by
	}
	return time.Time{}
}

// isSmooth reports whether nothing but the queues can have held a member up before some time.
func (w *world) isSmooth(m *member, until time.Time) bool {
	return !m.suspendedEarly() && !w.settings.hasQuota() && !w.settings.has(limits) && w.isUndisturbed(m.created, until)
}

// limitOf returns the highest limit under which a member may have got its slot.
func (w *world) limitOf(m *member) runningLimit {
	former, next, reloaded := w.settings.running, w.settings.reloadedRunning, w.runningReloaded.Load()
	switch {
	case reloaded == nil || m.ran.Before(*reloaded):
		return former
	case m.ran.After(reloaded.Add(promptBound)) && w.isSmooth(m, m.ran):
		return next
	}
	higher := func(a, b int) int {
		if a == 0 || b == 0 {
			return 0
		}
		return max(a, b)
	}
	return runningLimit{higher(former.total, next.total), higher(former.perKey, next.perKey)}
}

// crossedRestore reports whether the admission or the end of a member may have been on its way when the store was restored
// under running sidecars. Such a message from a lost commit can still take effect.
func (w *world) crossedRestore(m *member) bool {
	if !w.restoredLive.Load() {
		return false
	}
	delays := w.spansOf(func(o outage) bool { return o.forgets != theStore })
	for _, a := range w.apps {
		delays = append(delays, w.crowdedSpans(a.namespace)...)
	}
	isClose := func(from, to time.Time) bool {
		return isBy(from, to) && span{from, to}.longestOutside(delays) < staleTime
	}
	w.ledger.mu.Lock()
	defer w.ledger.mu.Unlock()
	for _, r := range w.ledger.restores {
		if m.created.After(r.at) {
			continue
		}
		if slices.ContainsFunc(m.earlyCommits, func(at time.Time) bool { return isClose(r.at, at) }) {
			return true
		}
		for _, in := range r.former {
			if in.id == m.id && slices.ContainsFunc(in.incarnations, func(c incarnation) bool { return isClose(c.ended, r.at) }) {
				return true
			}
		}
	}
	return false
}

// checkAdmissions runs at the end, and checks the moment at which each member began to run.
func (w *world) checkAdmissions() {
	all := slices.DeleteFunc(w.members(), w.crossedRestore)
	for _, m := range all {
		if m.ran.IsZero() {
			continue
		}
		limit := w.limitOf(m)
		isAhead := func(other *member) bool { return m.sharesKey(other) && isBy(w.queuedBy(other), m.due()) }
		w.checkSlots(m, limit.total, m.rivals(all, m.sharesWorkflow), isAhead)
		w.checkSlots(m, limit.perKey, m.rivals(all, m.sharesKeyLimit), isAhead)
		w.checkSlots(m, 1, m.rivals(all, m.sharesOrderingKey), func(other *member) bool { return isBy(other.acknowledged, m.created) })
	}
	all = w.members()
	for _, m := range all {
		w.checkTurnOfKey(m, all)
	}
}

// checkSlots requires a free slot for a member. Each rival that is ahead of the member has got a slot first, even if it is
// slow to use it. For example, the second instance may run first under a limit of 2, but the third may not.
func (w *world) checkSlots(m *member, slots int, rivals []*member, isAhead func(*member) bool) {
	var running, ahead []string
	for _, other := range rivals {
		switch {
		case isBy(other.ended, m.ran) && !w.mustHoldSlot(other, m.ran):
		case isBy(other.ran, m.ran):
			running = append(running, other.id)
		case isAhead(other):
			ahead = append(ahead, other.id)
		}
	}
	switch {
	case slots == 0:
	case len(running) >= slots:
		w.violate(tooManyRun, "%s begins at %s beside %v, under a limit of %d", m.id, w.clock(m.ran), running, slots)
	case len(running)+len(ahead) >= slots:
		w.violate(queueJumped, "%s begins at %s before %v and beside %v, under a limit of %d", m.id, w.clock(m.ran), ahead, running, slots)
	}
}

// checkTurnOfKey counts the instances of each key that begin while the only instance of another key waits.
func (w *world) checkTurnOfKey(m *member, all []*member) {
	since := w.queuedBy(m)
	if since.IsZero() || m.ran.IsZero() || !w.isSmooth(m, m.ran) || len(m.rivals(all, m.sharesKey)) > 0 {
		return
	}
	passed := map[string]int{}
	for _, other := range m.rivals(all, m.sharesWorkflow) {
		if other.ran.After(since.Add(admissionTime)) && other.ran.Before(m.ran.Add(-admissionTime)) && !other.suspendedEarly() {
			passed[other.key]++
		}
		if passed[other.key] > 1 {
			w.violate(keyPassedOver, "%s has waited until %s for two instances with the key %q", m.id, w.clock(m.ran), other.key)
		}
	}
}

// queuedSpans returns when the instances with an ID had a reason to wait in a queue.
func (w *world) queuedSpans(id string) (spans []span) {
	if !w.isMember(id) {
		return nil
	}
	all, reloaded := w.members(), *cmp.Or(w.runningReloaded.Load(), new(time.Now()))
	for _, m := range all {
		if m.id != id {
			continue
		}
		if m.ran.IsZero() {
			spans = append(spans, span{m.created, m.ended})
			continue
		}
		spans = append(spans, m.earlySuspensions...)
		for _, other := range m.rivals(all, m.sharesOrderingKey) {
			if isBy(other.ended, m.ran) {
				spans = append(spans, span{other.created, other.drained})
			}
		}
		spans = append(spans, m.withoutSlot(all, w.settings.running, span{m.created, earliest(reloaded, m.ran)})...)
		spans = append(spans, m.withoutSlot(all, w.settings.reloadedRunning, span{reloaded, m.ran})...)
	}
	return spans
}

// withoutSlot returns the parts of a span in which the rivals of a member may have had all its slots.
func (m *member) withoutSlot(all []*member, limit runningLimit, during span) (spans []span) {
	add := func(slots int, matches func(*member) bool) {
		var held []workerRun
		for _, other := range m.rivals(all, matches) {
			end := cmp.Or(other.drained, time.Now())
			from := cmp.Or(other.ran, end).Add(-admissionTime)
			if other.suspendedEarly() {
				from = other.created
			}
			held = append(held, workerRun{span: span{latest(from, during.from), earliest(end.Add(admissionTime), during.to)}})
		}
		if slots > 0 {
			spans = append(spans, atLeast(slots, held)...)
		}
	}
	add(limit.total, m.sharesWorkflow)
	add(limit.perKey, m.sharesKeyLimit)
	return spans
}

// checkQueueRows runs when all work has long been finished. After a fault, the directory may list an empty queue until its app next starts.
func (w *world) checkQueueRows() {
	if len(w.outages) > 0 && len(w.ledger.queueRows()) > 0 {
		for _, a := range w.apps {
			a.request()
		}
		time.Sleep(wakingBound)
	}
	if rows := w.ledger.queueRows(); len(rows) > 0 {
		w.violate(queueLeft, "%q", rows)
	}
}

func (l *ledger) queueRows() map[string][]byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	rows := map[string][]byte{}
	for _, c := range l.commits {
		maps.Copy(rows, c.changes)
	}
	maps.DeleteFunc(rows, func(name string, value []byte) bool { return value == nil || !strings.Contains(name, ".queue||") })
	return rows
}
