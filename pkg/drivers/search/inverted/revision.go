package inverted

import (
	"context"
	"strconv"
)

// A revision adds terms, which older sidecars ignore in queries and keep in merges. So they can share an index, which a
// new version would forbid. Revision 2 has added codes, the values in arrays of objects, and long numbers.
//
// A sidecar of the first revision drops the manifest's field Revision with each write. Then revisionKey tells its
// documents from the others, so that only those are indexed again.
const revision = 2

var revisionKey = revisionMark + strconv.Itoa(revision)

// IsOutdated reports whether some documents may lack the terms of this revision. Queries still find their words.
func (ix *Index) IsOutdated() bool { return ix.Revision < revision }

// MarkRevised makes the next Update record that no document is outdated. That Update must replace the last ones.
func (ix *Index) MarkRevised() { ix.Revision = revision }

// Outdated returns the slots of the n oldest documents that lack the terms of this revision.
func (ix *Index) Outdated(ctx context.Context, n int) ([]int64, error) {
	r, err := ix.newReader(ctx)
	if err != nil {
		return nil, err
	}
	revised, err := r.withKeys(ctx, []string{revisionKey})
	if err != nil {
		return nil, err
	}
	m := Matches{from: r, scores: make([]float32, len(revised))}
	for document, length := range r.lengthCodes {
		if length != deleted && !revised[document] && m.Len() < n {
			m.documents = append(m.documents, int32(document))
		}
	}
	slots, _, err := m.Best(ctx, n)
	return slots, err
}
