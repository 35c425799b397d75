package placement

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
)

const (
	// A replica is set aside when it alone has failed all surveys for asideAfter, and at least two.
	asideAfter = 5 * time.Second
	// calm is how long a replica must have passed before it counts as better than another, or gets actors again. When an
	// outage of all replicas ends, they do not reconnect at the same moment.
	calm = 10 * time.Second
	// If a replica is set aside again within relapse of its return, it stays aside twice as long, up to longestHold.
	relapse, longestHold = time.Minute, 16 * calm
)

// standing is what placement knows of the reach of a sidecar.
type standing struct {
	// failed has the last failure of each part.
	failed map[placementapi.Parts]time.Time
	// worseSince is the start of the surveys in which it has been worse than another replica, or zero.
	worseSince time.Time
	// aside has the parts for which it is left out of the tables, and told those that its sidecar knows of.
	aside, told placementapi.Parts
	// hold is how long these parts must pass before it returns.
	hold     time.Duration
	returned time.Time
}

// newStanding returns that of a sidecar which an earlier stream has left aside for some parts, or for none.
func newStanding(aside placementapi.Parts) *standing {
	s := &standing{failed: make(map[placementapi.Parts]time.Time), aside: aside, told: aside, hold: calm}
	s.fail(aside, time.Now())
	return s
}

func (s *standing) fail(parts placementapi.Parts, at time.Time) {
	for part := placementapi.PartStore; part <= placementapi.PartPeers; part <<= 1 {
		if parts&part != 0 {
			s.failed[part] = at
		}
	}
}

func (s *standing) failedAfter(t time.Time) (parts placementapi.Parts) {
	for part, at := range s.failed {
		if at.After(t) {
			parts |= part
		}
	}
	return parts
}

func (s *standing) setAside(parts placementapi.Parts, now time.Time) {
	switch {
	case s.aside != 0:
	case now.Sub(s.returned) < relapse:
		s.hold = min(2*s.hold, longestHold)
	default:
		s.hold = calm
	}
	s.aside |= parts
}

func (m *member) isAside() bool { return m.standing != nil && m.standing.aside != 0 }

// judge updates the standing of an app's replicas after a survey. lacks has those whose response counts.
func judge(replicas []*member, lacks map[*member]placementapi.Parts, began, now time.Time) {
	// A witness is in the tables, and has just shown what it can reach.
	type witness struct {
		*member
		failed placementapi.Parts
	}
	var witnesses []witness
	served := false
	for _, m := range replicas {
		parts, responded := lacks[m]
		m.standing.fail(parts, now)
		if responded && !m.isAside() {
			// Peers need no calm: their probes use new connections, and an earlier blame may have been wrong.
			lately := m.standing.failedAfter(now.Add(-calm)) &^ placementapi.PartPeers
			witnesses = append(witnesses, witness{m, parts | lately})
		}
		served = served || !m.isAside() && parts == 0
	}
	for _, m := range replicas {
		s := m.standing
		parts, responded := lacks[m]
		var worse placementapi.Parts
		for _, w := range witnesses {
			better := w.failed&^parts == 0
			if more := parts &^ w.failed &^ worse; better && more != 0 && shareType(m, w.member) {
				worse |= more
			}
		}
		switch {
		case worse == 0:
			s.worseSince = time.Time{}
		case s.worseSince.IsZero():
			s.worseSince = began
		case now.Sub(s.worseSince) >= asideAfter:
			s.setAside(worse, now)
		}

		hold := s.hold
		if !served { // a replica that relapses is better than none
			hold = calm
		}
		recovered := responded && worse == 0 && s.failedAfter(now.Add(-hold))&s.aside == 0
		if m.isAside() && recovered {
			s.aside, s.returned = 0, now
		}
	}
}

func shareType(a, b *member) bool {
	return slices.ContainsFunc(a.host.GetEntities(), func(t string) bool { return slices.Contains(b.host.GetEntities(), t) })
}

// blame returns what each replica lacks that has a finding. Findings of other sidecars only break ties, so that no app
// can move the actors of another.
//
// If one replica cannot reach another, either may be at fault. So blame gives placementapi.PartPeers to one replica after the other,
// until all the rest reach each other.
func blame(replicas []*member, findings map[*member]placementapi.Finding) map[*member]placementapi.Parts {
	lacks := make(map[*member]placementapi.Parts)
	byAddress := make(map[string]*member)
	for _, m := range replicas {
		if f, responded := findings[m]; responded {
			lacks[m], byAddress[m.host.GetName()] = f.Lacks, m
		}
	}
	type cut struct{ from, to *member }
	var cuts []cut
	votes := make(map[*member]int)
	for from, f := range findings {
		_, isReplica := lacks[from]
		for _, address := range f.Unreached {
			switch to := byAddress[address]; {
			case to == nil, to == from: // one that has not responded to placement either may only be busy
			case isReplica:
				cuts = append(cuts, cut{from, to})
			default:
				votes[to]++
			}
		}
	}
	for len(cuts) > 0 {
		involved, unreached := make(map[*member]int), make(map[*member]int)
		for _, c := range cuts {
			involved[c.from]++
			involved[c.to]++
			unreached[c.to]++
		}
		worst := slices.MaxFunc(slices.Collect(maps.Keys(involved)), func(a, b *member) int {
			return cmp.Or(
				cmp.Compare(bits.OnesCount8(uint8(lacks[a])), bits.OnesCount8(uint8(lacks[b]))),
				cmp.Compare(involved[a], involved[b]),
				cmp.Compare(votes[a], votes[b]),
				// If the cut has one direction, the calls of both replicas work once its target has no actors.
				cmp.Compare(unreached[a], unreached[b]),
				cmp.Compare(a.standing.aside, b.standing.aside),
				cmp.Compare(a.host.GetName(), b.host.GetName()),
			)
		})
		lacks[worst] |= placementapi.PartPeers
		cuts = slices.DeleteFunc(cuts, func(c cut) bool { return c.from == worst || c.to == worst })
	}
	return lacks
}
