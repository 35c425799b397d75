package record

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/workflow/instanceindex"
)

// Working and Expiring read minDuePage entries first, because most callers need few, and then up to maxDuePage at a time.
const minDuePage, maxDuePage = 4, 128

// Working calls visit for each instance whose last commit had Change.Working. visit may block, and change instances.
// With an index, the cost is that of the visited instances. Without one, it scans all. While the index is being built,
// it visits the instances that are in it, finishes the build, and begins again.
func (s *Store) Working(ctx context.Context, visit func(id string)) error {
	order := func(m *metadata) (int64, bool) { return 0, m.working }
	err := s.walk(ctx, instanceindex.Working, order, func(p instanceindex.Position) bool {
		visit(p.ID)
		return true
	})
	if err != nil {
		return fmt.Errorf("find the workflow instances with work: %w", err)
	}
	return nil
}

// Expiring calls visit for each instance with a time of expiry, the earliest first, until that returns false. visit may
// block, and purge instances. The cost is that of Working, and it may begin again in the same way.
func (s *Store) Expiring(ctx context.Context, visit func(id string, expires time.Time) bool) error {
	order := func(m *metadata) (int64, bool) { return m.expires, m.expires != 0 }
	err := s.walk(ctx, instanceindex.Expiring, order, func(p instanceindex.Position) bool { return visit(p.ID, toTime(p.Order)) })
	if err != nil {
		return fmt.Errorf("find the workflow instances that expire: %w", err)
	}
	return nil
}

// orderIn returns the order of an instance in a list, and whether it belongs there.
type orderIn func(*metadata) (order int64, member bool)

// walk visits the members of a list. It leaves none out, because its caller may never ask again.
func (s *Store) walk(ctx context.Context, list instanceindex.List, order orderIn, visit func(instanceindex.Position) bool) error {
	index, err := s.index(ctx)
	if err != nil {
		return err
	}
	if index == nil {
		return s.walkByScan(ctx, order, visit)
	}
	if done, _ := s.catchUp(ctx, index, listSteps); !done { // catchUpWholly reports the error
		// A build can take minutes, and must not hold up the instances that are known.
		if err := s.walkIndex(ctx, index, list, order, visit); err != nil {
			return err
		}
		if err := s.catchUpWholly(ctx, index); err != nil {
			return err
		}
	}
	return s.walkIndex(ctx, index, list, order, visit)
}

// walkIndex visits the entries of a list that the metadata confirms, and repairs the others.
func (s *Store) walkIndex(ctx context.Context, index instanceindex.Index, list instanceindex.List, order orderIn, visit func(instanceindex.Position) bool) error {
	r := instanceindex.Range{List: list, From: instanceindex.Position{Order: math.MinInt64}, To: math.MaxInt64}
	for size := minDuePage; ; size = min(2*size, maxDuePage) {
		hits, err := index.Read(ctx, r, size)
		if err != nil {
			return err
		}
		confirmed := make([]bool, len(hits))
		err = each(ctx, len(hits), func(ctx context.Context, i int) error {
			item, err := s.backend.GetActorKey(ctx, s.actorType, hits[i].ID, metadataKey)
			m, damage := decodeMetadata(item.Data)
			at, member := order(&m)
			confirmed[i] = damage == nil && member && at == hits[i].Order
			return err
		})
		if err != nil {
			return err
		}
		s.correct(ctx, index, hits, func(i int) bool { return !confirmed[i] })
		for i, hit := range hits {
			if confirmed[i] && !visit(hit.Position) {
				return nil
			}
		}
		if len(hits) < size {
			return nil
		}
		r.From = hits[len(hits)-1].Next()
	}
}

func (s *Store) walkByScan(ctx context.Context, order orderIn, visit func(instanceindex.Position) bool) error {
	var members []instanceindex.Position
	err := s.backend.ScanActors(ctx, s.actorType, metadataKey, func(id string, row []byte) {
		m, damage := decodeMetadata(row)
		if at, member := order(&m); damage == nil && member {
			members = append(members, instanceindex.Position{Order: at, ID: strings.Clone(id)})
		}
	})
	if err != nil {
		return err
	}
	slices.SortFunc(members, instanceindex.Position.Compare)
	for _, p := range slices.Compact(members) {
		if !visit(p) {
			break
		}
	}
	return nil
}
