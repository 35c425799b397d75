package workers

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
)

func (it *item) work() slots.Work { return slots.Work{Turn: it.turn, Name: it.name} }

// list adds an item that no worker has to the reports, until unlist is called. The limit is the one that it waits for,
// or zero if it runs in the sidecar.
func (p *Pool) list(it *item, limit slots.Limit) (unlist func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listed[it] = limit
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.listed, it)
	}
}

// Slots reports what holds the slots of this sidecar and what waits for them, with the waiting tasks of one instance.
// appID is empty for an instance of this app.
func (p *Pool) Slots(appID, instanceID string) (r slots.Report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.eachItem(func(it *item, limit slots.Limit) {
		g := it.asGroup(limit)
		waits := limit.Size > 0
		if !waits {
			g.Last = it.began()
		}
		if !waits || limit.InWorker {
			r.Running = slots.Add(r.Running, g)
		}
		if waits {
			r.Waiting = slots.Add(r.Waiting, g)
		}
		if waits && it.instance == instanceID && it.appID == appID && g.Count > 0 {
			r.Tasks = append(r.Tasks, g)
		}
	})
	return r
}

func (it *item) asGroup(waitsFor slots.Limit) slots.Group {
	return slots.GroupOf(slots.Task{Work: it.work(), AppID: it.appID, Instance: it.instance, TaskID: it.taskID, Since: it.since}, waitsFor)
}

// waitsFor returns the limit that holds back an item, or the leader of its line. It is zero if none does. The caller holds mu.
func (p *Pool) waitsFor(it *item) slots.Limit {
	own, ofLeader := p.listed[it], p.listed[p.leaders[it.work()]]
	if own.Shared && ofLeader.Size > 0 {
		return ofLeader
	}
	return own
}

// eachItem visits the items that wait for a limit, and with a zero limit those that run. The caller holds mu.
func (p *Pool) eachItem(visit func(it *item, waitsFor slots.Limit)) {
	for it := range p.listed {
		visit(it, p.waitsFor(it))
	}
	for _, w := range p.all() {
		for i, it := range slices.SortedFunc(maps.Keys(w.items), func(a, b *item) int { return cmp.Compare(a.order, b.order) }) {
			if w.sdk.FixedPool && i >= w.sdk.RunsAtOnce {
				visit(it, slots.Limit{Size: w.sdk.RunsAtOnce, InWorker: true})
			} else {
				visit(it, slots.Limit{})
			}
		}
	}
}
