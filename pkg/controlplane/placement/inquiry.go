package placement

import (
	"math/rand/v2"
	"slices"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
)

const (
	// surveyEvery is the least time from the start of one survey to that of the next.
	surveyEvery = 2 * time.Second
	// stalledAfter is how much later than its probes have ended a finding may arrive. After that, its sidecar or placement
	// is busy, and neither its own finding nor those about it count.
	stalledAfter = placementapi.ProbeLimit / 2
	// maxBystanders limits the sidecars that probe the replicas of an app without being one.
	maxBystanders = 8
)

// inquiry surveys what the replicas of one app can reach. It begins with an alarm, and lasts while they differ or one
// is set aside. The directory's mutex guards all fields.
type inquiry struct {
	*namespace

	appID string
	// doubted has the parts that call for another survey. Each probes the store and the scheduler, but peers only if
	// they are in doubt, because that costs more.
	doubted placementapi.Parts
	// involved has the sidecars that have lately failed to reach a replica, or have not been reached.
	involved map[*member]bool
	timer    *time.Timer
	survey   *survey // nil between surveys
}

// survey is one check of all replicas at the same time.
type survey struct {
	number   uint64
	began    time.Time
	waiting  map[*member]bool
	findings map[*member]placementapi.Finding
}

// found handles a finding of a member.
func (n *namespace) found(m *member, f placementapi.Finding) {
	if f.Number == 0 {
		n.alarm(m, f)
		return
	}
	for _, q := range n.inquiries {
		s := q.survey
		if s == nil || s.number != f.Number || !s.waiting[m] {
			continue
		}
		delete(s.waiting, m)
		if time.Since(s.began)-f.Took < stalledAfter {
			s.findings[m] = f
		}
		if len(s.waiting) == 0 {
			q.conclude()
		}
	}
}

func (n *namespace) alarm(m *member, f placementapi.Finding) {
	if f.Lacks != 0 && hasActors(m.host) {
		n.inquire(m.host.GetId(), f.Lacks)
	}
	for _, other := range n.members {
		if other.standing != nil && hasActors(other.host) && slices.Contains(f.Unreached, other.host.GetName()) {
			n.inquire(other.host.GetId(), placementapi.PartPeers, m, other)
		}
	}
}

// inquire asks for a survey of an app. It begins an inquiry if there is none.
func (n *namespace) inquire(appID string, parts placementapi.Parts, involved ...*member) {
	q := n.inquiries[appID]
	if q == nil {
		q = &inquiry{namespace: n, appID: appID, involved: make(map[*member]bool)}
		n.inquiries[appID] = q
		q.after(0, q.begin)
	}
	q.doubted |= parts
	for _, m := range involved {
		q.involved[m] = true
	}
}

// after replaces the next step of the inquiry.
func (q *inquiry) after(d time.Duration, step func()) {
	if q.timer != nil {
		q.timer.Stop()
	}
	var timer *time.Timer
	timer = time.AfterFunc(d, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.inquiries[q.appID] == q && q.timer == timer {
			step()
		}
	})
	q.timer = timer
}

// sidecars returns those that take checks: the app's hosts, and all others. The involved ones come first.
func (q *inquiry) sidecars() (replicas, bystanders []*member) {
	for _, first := range []bool{true, false} {
		for _, m := range q.members {
			switch {
			case m.standing == nil, q.involved[m] != first:
			case m.host.GetId() == q.appID && hasActors(m.host):
				replicas = append(replicas, m)
			default:
				bystanders = append(bystanders, m)
			}
		}
	}
	return replicas, bystanders
}

// begin starts a survey, or ends the inquiry.
func (q *inquiry) begin() {
	if q.doubted == 0 {
		delete(q.inquiries, q.appID)
		return
	}
	s := &survey{number: rand.Uint64() | 1, began: time.Now(), waiting: make(map[*member]bool), findings: make(map[*member]placementapi.Finding)}
	ask := func(members []*member, check placementapi.Check) {
		order := check.Order()
		for _, m := range members {
			if sent := m.offer(order); sent {
				s.waiting[m] = true
			}
		}
	}
	if replicas, bystanders := q.sidecars(); len(replicas) > 1 {
		check := placementapi.Check{Number: s.number}
		if q.doubted&placementapi.PartPeers != 0 {
			for _, m := range replicas[:min(len(replicas), placementapi.MaxPeers)] {
				check.Peers = append(check.Peers, placementapi.Peer{Address: m.host.GetName(), AppID: q.appID})
			}
			ask(bystanders[:min(len(bystanders), maxBystanders)], check)
		}
		check.Parts = placementapi.PartStore | placementapi.PartScheduler
		ask(replicas, check)
	}
	q.survey, q.doubted = s, 0
	if len(s.waiting) == 0 {
		q.conclude()
		return
	}
	q.after(placementapi.ProbeLimit+stalledAfter, q.conclude)
}

// conclude ends the survey, and acts on its findings.
func (q *inquiry) conclude() {
	s := q.survey
	q.survey = nil
	replicas, bystanders := q.sidecars()
	lacks := blame(replicas, s.findings)
	judge(replicas, lacks, s.began, time.Now())

	// After a change of the leader, the replicas that have the actors may not have reconnected yet.
	onlyAsideLeft := q.awaiting == nil && !slices.ContainsFunc(replicas, func(m *member) bool { return !m.isAside() })
	for _, m := range slices.Concat(replicas, bystanders) {
		if m.host.GetId() != q.appID {
			continue
		}
		if onlyAsideLeft || !hasActors(m.host) {
			m.standing.aside = 0
			m.standing.worseSince = time.Time{}
		}
		q.announce(m)
	}
	q.planNext(replicas, lacks)
	q.after(surveyEvery-time.Since(s.began), q.begin)
	q.proceed()
}

// announce tells a sidecar of a change of its standing, ahead of the round that follows from it.
func (q *inquiry) announce(m *member) {
	s := m.standing
	if s.aside == s.told {
		return
	}
	q.changed = true
	if sent := m.offer(placementapi.SetAside(s.aside)); !sent {
		q.doubted |= s.told | s.aside // so that there is another attempt
		return
	}
	s.told = s.aside
	if s.aside == 0 {
		q.log.Info("a sidecar gets its share of actors again", "namespace", q.name, "app", q.appID, "host", m.host.GetName())
		return
	}
	q.log.Warn("giving the actors of a sidecar to other replicas, because it is cut off from "+s.aside.String(), "namespace", q.name, "app", q.appID, "host", m.host.GetName())
}

// planNext decides whether another survey follows. What all replicas lack is left to further alarms.
func (q *inquiry) planNext(replicas []*member, lacks map[*member]placementapi.Parts) {
	some, all := placementapi.Parts(0), placementapi.AllParts
	for _, m := range replicas {
		some |= lacks[m]
		all &= lacks[m]
		q.doubted |= m.standing.aside
		if !m.isAside() && !m.standing.worseSince.IsZero() {
			q.doubted = placementapi.AllParts // those who would get its actors must lack nothing else
		}
		if (lacks[m]|m.standing.aside)&placementapi.PartPeers != 0 {
			q.involved[m] = true
		}
	}
	q.doubted |= some &^ all
}

// offer queues an order that is not part of a round, if that leaves room in the queue for those of a round.
func (m *member) offer(order *placementv1.PlacementOrder) bool {
	if len(m.orders) >= queue/2 {
		return false
	}
	m.orders <- order
	return true
}
