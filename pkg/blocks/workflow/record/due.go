package record

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

// An Agenda reads minDuePage entries first, because most callers need few, and then up to maxDuePage at a time.
const minDuePage, maxDuePage = 4, 512

// DueList names one of the lists of instances that will need something.
type DueList uint8

const (
	// ListWorking has the instances whose last commit had Change.Working.
	ListWorking DueList = iota
	// ListAlarms has those with an alarm, the earliest first.
	ListAlarms
	// ListExpiring has those with a time of expiry, the earliest first.
	ListExpiring
	// ListHeld has those whose last commit had Change.HeldSince. Those with an alarm are also the last ones of ListAlarms.
	ListHeld
	dueLists
)

// These values of Entry.Expires stand for the instances of ListHeld. As alarms, they would be nanoseconds before
// the end of an int64, in the year 2262. Any later alarm has the value -1, and is in no range of the index.
const heldWithAlarm, heldWithoutAlarm = -3, -2

// order returns the place of an instance in the list, and whether it belongs there.
func (l DueList) order(m *metadata) (order int64, member bool) {
	switch l {
	case ListWorking:
		return 0, m.working
	case ListAlarms:
		return m.due(), !m.alarm.IsZero()
	case ListHeld:
		return m.due(), m.heldSince != 0
	}
	return m.due(), m.due() > 0
}

// due is Entry.Expires. An instance has an alarm only before its end, and an expiry only after it, so both share that
// number. Alarms have the negative ones.
func (m *metadata) due() int64 {
	switch {
	case m.heldSince != 0 && m.alarm.IsZero():
		return heldWithoutAlarm
	case m.heldSince != 0:
		return heldWithAlarm
	case m.alarm.IsZero():
		return m.expires
	}
	return math.MinInt64 + max(nanoseconds(m.alarm.Due), 0)
}

func (l DueList) indexRange() instanceindex.Range {
	switch l {
	case ListWorking:
		return instanceindex.Range{List: instanceindex.Working, From: instanceindex.Position{Order: math.MinInt64}, To: math.MaxInt64}
	case ListAlarms:
		return instanceindex.Range{List: instanceindex.Expiring, From: instanceindex.Position{Order: math.MinInt64}, To: heldWithAlarm}
	case ListHeld:
		return instanceindex.Range{List: instanceindex.Expiring, From: instanceindex.Position{Order: heldWithAlarm}, To: heldWithoutAlarm}
	}
	return instanceindex.Range{List: instanceindex.Expiring, From: instanceindex.Position{Order: 1}, To: math.MaxInt64}
}

// Agenda reads the lists of instances that will need something. It is not safe for concurrent use.
//
// With an index, it reads the IDs from there, and the metadata only of the instances that are wanted. Without one, its
// first Walk scans the metadata of all instances, and later ones use that result.
type Agenda struct {
	store *Store
	// scanned is nil before the scan.
	scanned *[dueLists][]scannedInstance
	// Reads counts the instances whose metadata it has read.
	Reads int
}

type scannedInstance struct {
	at      instanceindex.Position
	summary Summary
}

// Agenda returns a new Agenda. It does no I/O.
func (s *Store) Agenda() *Agenda { return &Agenda{store: s} }

// Scannable reports whether an Agenda works on the store without an index.
func (s *Store) Scannable() bool {
	store, err := s.backend.ActorStore()
	return err == nil && store.Scannable
}

// MayHold reports whether ListHeld is worth a walk. Without an index, that walk reads all instances, so the answer is false
// until a commit or a scan of this Store has met a member.
func (s *Store) MayHold() bool { return s.sawHold.Load() || s.Indexed() }

func (s *Store) noteHold(m *metadata) {
	if m.heldSince != 0 {
		s.sawHold.Store(true)
	}
}

// Walk calls visit for the members of a list in their order, until that returns false. It leaves out only those for
// which wanted is false. visit may block, and change instances. While the index is being built, Walk visits the
// instances that are in it, finishes the build, and begins again.
func (a *Agenda) Walk(ctx context.Context, list DueList, wanted func(id string) bool, visit func(Summary) bool) error {
	s := a.store
	index, err := s.index(ctx)
	if err != nil {
		return err
	}
	if index == nil {
		return a.walkScan(ctx, list, wanted, visit)
	}
	if done, _ := s.catchUp(ctx, index, listSteps); !done { // catchUpWholly reports the error
		// A build can take minutes, and must not hold up the instances that are known.
		if err := a.walkIndex(ctx, index, list, wanted, visit); err != nil {
			return err
		}
		if err := s.catchUpWholly(ctx, index); err != nil {
			return err
		}
	}
	return a.walkIndex(ctx, index, list, wanted, visit)
}

// walkIndex visits the entries of a list that the metadata confirms, and repairs the others.
func (a *Agenda) walkIndex(ctx context.Context, index instanceindex.Index, list DueList, wanted func(string) bool, visit func(Summary) bool) error {
	s := a.store
	r := list.indexRange()
	for size := minDuePage; ; size = min(2*size, maxDuePage) {
		hits, err := index.Read(ctx, r, size)
		if err != nil {
			return err
		}
		more := len(hits) == size
		if more {
			r.From = hits[size-1].Next()
		}
		hits = slices.DeleteFunc(hits, func(hit instanceindex.Hit) bool { return !wanted(hit.ID) })
		a.Reads += len(hits)
		confirmed := make([]*Summary, len(hits))
		err = each(ctx, len(hits), func(ctx context.Context, i int) error {
			item, err := s.backend.GetActorKey(ctx, s.actorType, hits[i].ID, metadataKey)
			m, damage := decodeMetadata(item.Data)
			if at, member := list.order(&m); damage == nil && member && at == hits[i].Order {
				confirmed[i] = new(m.summary(hits[i].ID))
			}
			return err
		})
		if err != nil {
			return err
		}
		s.correct(ctx, index, hits, func(i int) bool { return confirmed[i] == nil })
		for _, summary := range confirmed {
			if summary != nil && !visit(*summary) {
				return nil
			}
		}
		if !more {
			return nil
		}
	}
}

func (a *Agenda) walkScan(ctx context.Context, list DueList, wanted func(string) bool, visit func(Summary) bool) error {
	if a.scanned == nil {
		if err := a.scan(ctx); err != nil {
			return err
		}
	}
	for _, member := range a.scanned[list] {
		if wanted(member.at.ID) && !visit(member.summary) {
			break
		}
	}
	return nil
}

func (a *Agenda) scan(ctx context.Context) error {
	var lists [dueLists][]scannedInstance
	err := a.store.backend.ScanActors(ctx, a.store.actorType, metadataKey, func(id string, row []byte) {
		a.Reads++
		m, damage := decodeMetadata(row)
		a.store.noteHold(&m)
		for list := range dueLists {
			if at, member := list.order(&m); damage == nil && member {
				id := strings.Clone(id)
				lists[list] = append(lists[list], scannedInstance{instanceindex.Position{Order: at, ID: id}, m.summary(id)})
			}
		}
	})
	if err != nil {
		return err
	}
	for i, members := range lists {
		slices.SortFunc(members, func(a, b scannedInstance) int { return a.at.Compare(b.at) })
		// A scan may name an instance twice.
		lists[i] = slices.CompactFunc(members, func(a, b scannedInstance) bool { return a.at == b.at })
	}
	a.scanned = &lists
	return nil
}

// Stalled calls visit for the stalled instances. With an index, it reads no metadata.
func (a *Agenda) Stalled(ctx context.Context, visit func(id string)) error {
	const stalled = protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED
	index, err := a.store.index(ctx)
	if err != nil {
		return err
	}
	if index == nil {
		return a.walkScan(ctx, ListWorking, anyInstance, func(s Summary) bool {
			if s.Status == stalled {
				visit(s.ID)
			}
			return true
		})
	}
	r, _ := (&Query{Statuses: []protos.OrchestrationStatus{stalled}}).indexRange()
	for {
		hits, err := index.Read(ctx, r, maxDuePage)
		for _, hit := range hits {
			visit(hit.ID)
		}
		if err != nil || len(hits) < maxDuePage {
			return err
		}
		r.From = hits[maxDuePage-1].Next()
	}
}

func anyInstance(string) bool { return true }

// Expiring calls visit for each instance of ListExpiring, as Agenda.Walk does.
func (s *Store) Expiring(ctx context.Context, visit func(id string, expires time.Time) bool) error {
	err := s.Agenda().Walk(ctx, ListExpiring, anyInstance, func(in Summary) bool { return visit(in.ID, in.Expires) })
	if err != nil {
		return fmt.Errorf("find the workflow instances that expire: %w", err)
	}
	return nil
}
