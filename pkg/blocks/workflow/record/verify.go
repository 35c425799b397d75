package record

import (
	"bytes"
	"context"
	"math"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

// A restore or a replication can change rows without a mark in the index. So the upkeep checks a sample now and then.
// If that has a wrong entry, or the database shows signs of a restore, a pass compares all instances with their entries
// and marks those that differ.

// checkEvery is the least time between two checks. An idle sidecar makes none.
const checkEvery = 5 * time.Minute

// verification is the state of the checks.
type verification struct {
	turn    chan struct{} // full during a step; protects the other fields
	checked time.Time     // zero before the first check
	pass    *pass         // nil unless one is under way
}

// pass is the progress of a comparison of all instances. It goes through the rows, and then through the entries, to
// find those that have no row.
type pass struct {
	epoch    int64
	cursor   uint64
	rowsDone bool
	from     instanceindex.Position
	compared map[int64]bool // by the hash of the ID
}

// verifiedIndex is an index whose upkeep includes the checks.
type verifiedIndex struct {
	instanceindex.Verifier
	store *Store
}

// Stale implements instanceindex.Index.
func (x verifiedIndex) Stale(ctx context.Context) (marks []instanceindex.Mark, more bool, err error) {
	// The marks are read in the same turn. Otherwise a pass could add some and end before this call has noticed it.
	err = x.exclusively(ctx, func(v *verification) (err error) {
		marks, more, err = x.Verifier.Stale(ctx)
		if err != nil || more { // An index that is being built differs from the rows anyway.
			return err
		}
		if v.pass == nil {
			if err := x.check(ctx, v); err != nil {
				return err
			}
		}
		if v.pass == nil {
			return nil
		}
		more = true // The next call returns the marks of this step.
		return x.advance(ctx, v)
	})
	return marks, more, err
}

// verifyAll makes the next calls of Stale compare all instances. A pass that is under way begins again, because it may
// have gone past the rows that the caller is concerned about.
func (x verifiedIndex) verifyAll(ctx context.Context) error {
	return x.exclusively(ctx, func(v *verification) error {
		epoch, _, err := x.Epoch(ctx)
		if err == nil {
			v.pass = newPass(epoch)
		}
		return err
	})
}

func (x verifiedIndex) exclusively(ctx context.Context, f func(*verification) error) error {
	v := &x.store.upkeep.verification
	select {
	case v.turn <- struct{}{}:
		defer func() { <-v.turn }()
		return f(v)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func newPass(epoch int64) *pass {
	return &pass{epoch: epoch, from: instanceindex.Position{Order: math.MinInt64}, compared: make(map[int64]bool)}
}

// check begins a pass if a check is due and finds a reason.
func (x verifiedIndex) check(ctx context.Context, v *verification) error {
	if !v.checked.IsZero() && time.Since(v.checked) < checkEvery {
		return nil
	}
	epoch, trusted, err := x.Epoch(ctx)
	if err == nil && trusted {
		trusted, err = x.sampleAgrees(ctx)
	}
	if err != nil {
		return err
	}
	v.checked = time.Now()
	if !trusted {
		v.pass = newPass(epoch)
	}
	return nil
}

// sampleAgrees compares the instances in which two states of a store differ first. The newest rows lack entries if the
// rows are newer than the index, and the newest entries lack rows if they are older.
func (x verifiedIndex) sampleAgrees(ctx context.Context) (bool, error) {
	ids, _, err := x.Scan(ctx, 0)
	if err != nil {
		return false, err
	}
	ids = ids[:min(len(ids), sampleSize)]
	for _, r := range []instanceindex.Range{allEntries(), unfinishedEntries()} {
		hits, err := x.Read(ctx, r, sampleSize)
		if err != nil {
			return false, err
		}
		ids = append(ids, idsOf(hits)...)
	}
	slices.Sort(ids)
	wrong, err := x.wrongEntries(ctx, slices.Compact(ids))
	return len(wrong) == 0, err
}

// advance does one step of the pass. After an error, the next call repeats that step.
func (x verifiedIndex) advance(ctx context.Context, v *verification) error {
	p := v.pass
	if !p.rowsDone {
		ids, next, err := x.Scan(ctx, p.cursor)
		if err != nil {
			return err
		}
		if err := x.markWrong(ctx, p, ids); err != nil {
			return err
		}
		p.cursor = next
		p.rowsDone = next == 0
		return nil
	}
	rest := allEntries()
	rest.From = p.from
	hits, err := x.Read(ctx, rest, instanceindex.Batch)
	if err != nil {
		return err
	}
	if err := x.markWrong(ctx, p, idsOf(hits)); err != nil {
		return err
	}
	if len(hits) == instanceindex.Batch {
		p.from = hits[len(hits)-1].Next()
		return nil
	}
	if err := x.SetVerified(ctx, p.epoch); err != nil {
		return err
	}
	v.pass = nil
	v.checked = time.Now()
	return nil
}

// markWrong marks the wrong entries of those instances that the pass has not compared yet.
func (x verifiedIndex) markWrong(ctx context.Context, p *pass, ids []string) error {
	ids = slices.DeleteFunc(ids, func(id string) bool { return p.compared[instanceindex.Hash(id)] })
	wrong, err := x.wrongEntries(ctx, ids)
	if err != nil {
		return err
	}
	if len(wrong) > 0 {
		if err := x.Mark(ctx, wrong); err != nil {
			return err
		}
		x.store.upkeep.noteWrong(len(wrong))
	}
	for _, id := range ids {
		p.compared[instanceindex.Hash(id)] = true
	}
	return nil
}

// wrongEntries returns the instances whose entry disagrees with their row and has no mark.
func (x verifiedIndex) wrongEntries(ctx context.Context, ids []string) ([]string, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	s := x.store
	rows := make([][]byte, len(ids))
	entries := make([]*instanceindex.Entry, len(ids))
	err := each(ctx, len(ids), func(ctx context.Context, i int) (err error) {
		entries[i], rows[i], err = s.readEntry(ctx, ids[i])
		return err
	})
	if err != nil {
		return nil, err
	}
	expected := make(map[string]*instanceindex.Entry, len(ids))
	rowOf := make(map[string][]byte, len(ids))
	for i, id := range ids {
		expected[id] = entries[i]
		rowOf[id] = rows[i]
	}
	differing, err := x.Differing(ctx, expected)
	if err != nil {
		return nil, err
	}
	// An entry also differs if a commit came between the two reads. No two commits write the same row.
	wrong := make([]string, len(differing))
	err = each(ctx, len(differing), func(ctx context.Context, i int) error {
		id := differing[i]
		item, err := s.backend.GetActorKey(ctx, s.actorType, id, metadataKey)
		if bytes.Equal(item.Data, rowOf[id]) {
			wrong[i] = id
		}
		return err
	})
	return slices.DeleteFunc(wrong, func(id string) bool { return id == "" }), err
}

func idsOf(hits []instanceindex.Hit) []string {
	ids := make([]string, len(hits))
	for i, hit := range hits {
		ids[i] = hit.ID
	}
	return ids
}
