package statetest

import (
	"context"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

type indexedDriver struct{ *modelDriver }

// InstanceIndex implements instanceindex.Driver.
func (d indexedDriver) InstanceIndex(_ context.Context, prefix string) (instanceindex.Index, error) {
	return modelIndex{d.modelDriver, prefix}, nil
}

// modelIndex computes each list from the entries in the rows.
type modelIndex struct {
	driver *modelDriver
	prefix string
}

func (x modelIndex) key(id string) string { return x.prefix + id + instanceindex.Suffix }

// each visits the metadata of all instances, at one moment.
func (x modelIndex) each(ctx context.Context, visit func(id string, r row)) error {
	return x.driver.do(ctx, false, func(m *Model) error {
		for key, r := range m.rows {
			rest, starts := strings.CutPrefix(key, x.prefix)
			if id, ends := strings.CutSuffix(rest, instanceindex.Suffix); starts && ends {
				visit(id, r)
			}
		}
		return nil
	})
}

// hits returns a range in its order.
func (x modelIndex) hits(ctx context.Context, r instanceindex.Range) (hits []instanceindex.Hit, err error) {
	err = x.each(ctx, func(id string, stored row) {
		e := stored.entry
		if e == nil {
			return
		}
		hit, listed := instanceindex.Hit{Position: instanceindex.Position{ID: id}}, false
		switch r.List {
		case instanceindex.ByStatus:
			hit.Order, hit.Status = e.Order, e.Status
			listed = slices.Contains(r.Statuses, e.Status) && (r.Name == nil || *r.Name == e.Name) && (r.Key == 0 || r.Key == e.Key)
		case instanceindex.Working:
			listed = e.Working
		case instanceindex.Expiring:
			hit.Order = e.Expires
			listed = e.Expires != 0
		}
		if listed && hit.Compare(r.From) >= 0 && hit.Order <= r.To {
			hits = append(hits, hit)
		}
	})
	slices.SortFunc(hits, func(a, b instanceindex.Hit) int { return a.Compare(b.Position) })
	return hits, err
}

func (x modelIndex) Read(ctx context.Context, r instanceindex.Range, limit int) ([]instanceindex.Hit, error) {
	hits, err := x.hits(ctx, r)
	return hits[:min(limit, len(hits))], err
}

func (x modelIndex) Count(ctx context.Context, r instanceindex.Range) (map[int32]int, error) {
	r.From.ID = ""
	hits, err := x.hits(ctx, r)
	counts := map[int32]int{}
	for _, hit := range hits {
		counts[hit.Status]++
	}
	return counts, err
}

func (x modelIndex) Stale(ctx context.Context) (marks []instanceindex.Mark, more bool, err error) {
	err = x.each(ctx, func(id string, r row) {
		if r.mark != 0 || r.entry == nil {
			marks = append(marks, instanceindex.Mark{ID: id, Version: r.mark})
		}
	})
	return marks, false, err
}

func (x modelIndex) Mark(ctx context.Context, ids []string) error {
	return x.driver.do(ctx, true, func(m *Model) error {
		m.version++
		for _, id := range ids {
			if r, exists := m.rows[x.key(id)]; exists {
				r.mark = m.version
				m.rows[x.key(id)] = r
			}
		}
		return nil
	})
}

func (x modelIndex) Repair(ctx context.Context, repairs []instanceindex.Repair) error {
	return x.driver.do(ctx, true, func(m *Model) error {
		for _, repair := range repairs {
			r, exists := m.rows[x.key(repair.ID)]
			stillMarked := r.mark == repair.Version && (r.mark != 0 || r.entry == nil)
			if exists && stillMarked {
				r.entry, r.mark = repair.Entry, 0
				m.rows[x.key(repair.ID)] = r
			}
		}
		return nil
	})
}

var _ instanceindex.Verifier = modelIndex{}

func (x modelIndex) Scan(ctx context.Context, _ uint64) (ids []string, next uint64, err error) {
	err = x.each(ctx, func(id string, _ row) { ids = append(ids, id) })
	return ids, 0, err
}

func (x modelIndex) Differing(ctx context.Context, expected map[string]*instanceindex.Entry) (ids []string, err error) {
	err = x.driver.do(ctx, false, func(m *Model) error {
		for id, want := range expected {
			r := m.rows[x.key(id)]
			same := r.entry == want || r.entry != nil && want != nil && *r.entry == *want
			if !same && r.mark == 0 {
				ids = append(ids, id)
			}
		}
		return nil
	})
	return ids, err
}

// Epoch shows no sign of a restore, which returns the entries together with their rows.
func (modelIndex) Epoch(context.Context) (epoch int64, verified bool, err error) { return 0, true, nil }

func (modelIndex) SetVerified(context.Context, int64) error { return nil }
