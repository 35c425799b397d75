package inverted

import (
	"context"
	"maps"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
)

// These bound the pages that a query holds in memory.
const wordsAtOnce, pagesAtOnce = 32, 4096

// reader reads the segments for one query. It numbers the documents of all segments consecutively.
type reader struct {
	*Index

	// bases has the number of each segment's first document, and lengthCodes the length code of each document.
	bases       []int32
	lengthCodes []byte
	buffer      []posting
}

// list is an entry with the segment that it is from.
type list struct {
	entry

	segment int
}

func (ix *Index) newReader(ctx context.Context) (*reader, error) {
	r := &reader{Index: ix}
	var numbers []int64
	size := 0
	for _, s := range ix.Segments {
		numbers = append(numbers, s.lengthsPage())
		size += s.Size
	}
	pages, err := ix.read(ctx, numbers)
	if err != nil {
		return nil, err
	}
	r.lengthCodes = make([]byte, 0, size)
	for _, s := range ix.Segments {
		if len(pages[s.lengthsPage()]) != s.Size {
			return nil, errDamaged
		}
		r.bases = append(r.bases, int32(len(r.lengthCodes)))
		r.lengthCodes = append(r.lengthCodes, pages[s.lengthsPage()]...)
	}
	return r, nil
}

// lookup returns the entries of some keys in all segments.
func (r *reader) lookup(ctx context.Context, keys []string) (map[string][]list, error) {
	lists := make(map[string][]list, len(keys))
	return lists, r.each(ctx, keys, func(l list) error {
		lists[string(l.key)] = append(lists[string(l.key)], l)
		return nil
	})
}

// each calls do for the entries of some keys. It reads each page once, and those of many segments at a time.
func (r *reader) each(ctx context.Context, keys []string, do func(list) error) error {
	wanted := make(map[string]bool, len(keys))
	for _, key := range keys {
		wanted[key] = true
	}
	segmentOf := make(map[int64]int)
	for i, s := range r.Segments {
		for key := range wanted {
			segmentOf[s.bucketOf(key)] = i
		}
	}
	for numbers := range slices.Chunk(slices.Sorted(maps.Keys(segmentOf)), pagesAtOnce) {
		pages, err := r.read(ctx, numbers)
		if err != nil {
			return err
		}
		for _, number := range numbers {
			err := eachEntry(pages[number], func(e entry) error {
				if !wanted[string(e.key)] {
					return nil
				}
				return do(list{entry: e, segment: segmentOf[number]})
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// postingsOf decodes a list. The result is valid until the next call.
func (r *reader) postingsOf(l list) (base int32, _ []posting, err error) {
	r.buffer, err = decodePostings(r.buffer, l.data, r.Segments[l.segment].Size)
	return r.bases[l.segment], r.buffer, err
}

// narrow returns the documents that can pass a filter, judged by its comparisons for equality. nil stands for all.
// exact says that all of them do pass.
func (r *reader) narrow(ctx context.Context, e *filter.Expr) (passing []bool, exact bool, err error) {
	switch {
	case e == nil:
		return nil, true, nil
	case e.Op == filter.In:
		if len(e.Path) > 1 && r.IsOutdated() { // the path may lead into an array, whose values are not all indexed
			return nil, false, nil
		}
		passing, err = r.withKeys(ctx, valueKeys(e.Path, e.Values))
		return passing, true, err
	case e.Op == filter.Not:
		if passing, exact, err = r.narrow(ctx, e.Children[0]); passing == nil || !exact {
			return nil, false, err
		}
		for document := range passing {
			passing[document] = !passing[document]
		}
		return passing, true, err
	case e.Op != filter.And && e.Op != filter.Or:
		return nil, false, nil
	}
	exact = true
	for _, child := range e.Children {
		other, otherIsExact, err := r.narrow(ctx, child)
		if err != nil || other == nil && e.Op == filter.Or {
			return nil, false, err
		}
		exact = exact && otherIsExact
		if passing == nil {
			passing = other
			continue
		}
		for document, passes := range other {
			if decides := passes == (e.Op == filter.Or); decides {
				passing[document] = passes
			}
		}
	}
	return passing, exact, nil
}

// withKeys reports for each document whether it has one of the keys.
func (r *reader) withKeys(ctx context.Context, keys []string) ([]bool, error) {
	passing := make([]bool, len(r.lengthCodes))
	return passing, r.each(ctx, keys, func(l list) error {
		base, postings, err := r.postingsOf(l)
		for _, p := range postings {
			passing[base+p.ordinal] = true
		}
		return err
	})
}
