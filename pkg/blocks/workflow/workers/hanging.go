package workers

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
)

const (
	// An activity probably hangs when it has run for hangsAfter, and hangFactor times as long as each of the last
	// maxPredecessors successful runs with its name. For example, if the slowest of those runs took 2 minutes, the
	// threshold is 20 minutes. If no run is known, as after a restart of the sidecar, hangsAfter alone applies.
	hangsAfter                  = 5 * time.Minute
	hangFactor, maxPredecessors = 10, 20
	// maxTimed limits the names whose runs are remembered, and maxTimedName the bytes that tell them apart.
	maxTimed, maxTimedName = 1000, 200
)

// predecessors is a ring of the durations of an activity's last runs. Pool.mu protects it.
type predecessors struct {
	took [maxPredecessors]time.Duration
	next int
}

func timedName(name string) string { return name[:min(len(name), maxTimedName)] }

// noteDuration remembers how long an activity has taken. The caller holds mu.
func (p *Pool) noteDuration(it *item) {
	known, ok := p.timed.Get(timedName(it.name))
	if !ok {
		known = new(predecessors)
		p.timed.Add(strings.Clone(timedName(it.name)), known)
	}
	runs := known.(*predecessors)
	runs.took[runs.next] = p.o.Clock.Since(it.since)
	runs.next = (runs.next + 1) % maxPredecessors
}

// hangThreshold returns the time after which an activity probably hangs, and a clause that says why. The caller holds mu.
func (p *Pool) hangThreshold(name string) (after time.Duration, why string) {
	known, ok := p.timed.Get(timedName(name))
	if !ok {
		return hangsAfter, "and this sidecar has not seen it succeed"
	}
	longest := slices.Max(known.(*predecessors).took[:])
	return max(hangsAfter, hangFactor*longest), "but its recent runs took at most " + max(longest.Round(time.Millisecond), time.Millisecond).String()
}

// Hang describes the runs of an activity that probably hang.
type Hang struct {
	slots.Group
	// Why is a sentence about the oldest run, with the fix.
	Why string
}

// Hangs returns the activities that probably hang, the oldest first. It leaves out those that have timed out.
func (p *Pool) Hangs() (all []Hang) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.o.Clock.Now()
	var groups []slots.Group
	p.eachItem(func(it *item, waitsFor slots.Limit) {
		ran := now.Sub(it.began())
		if it.turn || it.overdue || waitsFor.Size > 0 || ran < hangsAfter {
			return
		}
		if after, _ := p.hangThreshold(it.name); ran >= after {
			groups = slots.Add(groups, it.asGroup(waitsFor))
		}
	})
	slices.SortFunc(groups, func(a, b slots.Group) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Name, b.Name)) })
	for _, g := range groups {
		instance := fmt.Sprintf("%.100s", g.Instance)
		if g.AppID != "" {
			instance += " of the app " + g.AppID
		}
		_, why := p.hangThreshold(g.Name)
		all = append(all, Hang{g, fmt.Sprintf("it has run for %s in the instance %s, %s: restart its worker to run it again, or set spec.workflow.activityTimeouts to fail it",
			now.Sub(g.Since).Round(time.Second), instance, why)})
	}
	return all
}
