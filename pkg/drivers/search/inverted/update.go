package inverted

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sort"
)

// A merge runs inside a write, so these limit the segment that it produces.
const (
	maxSegmentBytes     = 8 << 20
	maxSegmentDocuments = 1 << 14
)

// Update deletes the documents in some slots, and adds others, which get consecutive slots from NextSlot.
func (ix *Index) Update(ctx context.Context, slots []int64, documents []map[string]any) error {
	changed := make(map[int64][]byte)
	if err := ix.markDeleted(ctx, slots, changed); err != nil {
		return err
	}
	if len(documents) > 0 {
		b := newBuilder()
		for _, document := range documents {
			b.addDocument(ix.analyzer, ix.NextSlot, document)
			ix.NextSlot++
		}
		ix.Segments = append(ix.Segments, ix.encode(b, changed))
	}
	for i, s := range slices.Backward(ix.Segments) {
		if s.Live == 0 {
			if err := ix.replace(ctx, i, i+1, changed); err != nil {
				return err
			}
		}
	}
	if from, to := nextMerge(ix.Segments); from < to {
		if err := ix.merge(ctx, from, to, changed); err != nil {
			return err
		}
	}
	var err error
	if changed[manifestPage], err = json.Marshal(ix.manifest); err != nil {
		return err
	}
	return ix.pages.WritePages(ctx, changed)
}

func (ix *Index) encode(b *builder, changed map[int64][]byte) segment {
	s := b.encode(ix.NextPage, changed)
	ix.NextPage = s.end()
	return s
}

func (ix *Index) markDeleted(ctx context.Context, slots []int64, changed map[int64][]byte) error {
	bySegment := make(map[int][]int64)
	var numbers []int64
	for _, slot := range slots {
		i := sort.Search(len(ix.Segments), func(i int) bool { return ix.Segments[i].FirstSlot > slot }) - 1
		if i < 0 {
			return errDamaged
		}
		if bySegment[i] == nil {
			numbers = append(numbers, ix.Segments[i].lengthsPage(), ix.Segments[i].slotsPage())
		}
		bySegment[i] = append(bySegment[i], slot)
	}
	pages, err := ix.read(ctx, numbers)
	if err != nil {
		return err
	}
	for i, slots := range bySegment {
		s := &ix.Segments[i]
		codes := pages[s.lengthsPage()]
		all, err := s.decodeSlots(pages[s.slotsPage()])
		if err != nil || len(codes) != s.Size {
			return errDamaged
		}
		for _, slot := range slots {
			ordinal, found := slices.BinarySearch(all, slot)
			if !found || codes[ordinal] == deleted {
				return errDamaged
			}
			s.Live--
			s.Words -= lengths[codes[ordinal]]
			codes[ordinal] = deleted
		}
		changed[s.lengthsPage()] = codes
	}
	return nil
}

// liveBytes estimates the size of a segment without its deleted documents.
func (s segment) liveBytes() int { return int(int64(s.Bytes) * int64(s.Live) / int64(s.Size)) }

// nextMerge returns the neighbouring segments that a write merges, as a half-open range, which may be empty.
//
// A segment takes in the one before it unless that is more than twice as large. So the sizes fall geometrically, and a
// document is rewritten a logarithmic number of times. A segment of which a fifth is deleted is also rewritten alone.
func nextMerge(segments []segment) (from, to int) {
	for to = len(segments); to > 0; to-- {
		last := segments[to-1]
		size, documents := last.liveBytes(), last.Live
		for from = to - 1; from > 0; from-- {
			before := segments[from-1]
			fits := size+before.liveBytes() <= maxSegmentBytes && documents+before.Live <= maxSegmentDocuments
			if !fits || before.liveBytes() > 2*size {
				break
			}
			size += before.liveBytes()
			documents += before.Live
		}
		if to-from > 1 || 5*(last.Size-last.Live) >= last.Size {
			return from, to
		}
	}
	return 0, 0
}

func (ix *Index) merge(ctx context.Context, from, to int, changed map[int64][]byte) error {
	var numbers []int64
	for _, s := range ix.Segments[from:to] {
		for number := s.Page; number < s.end(); number++ {
			if _, found := changed[number]; !found {
				numbers = append(numbers, number)
			}
		}
	}
	pages, err := ix.read(ctx, numbers)
	if err != nil {
		return err
	}
	maps.Copy(pages, changed)
	b := newBuilder()
	for _, s := range ix.Segments[from:to] {
		if err := b.addSegment(s, pages); err != nil {
			return err
		}
	}
	return ix.replace(ctx, from, to, changed, ix.encode(b, changed))
}

// replace deletes a range of segments, and puts others in their place.
func (ix *Index) replace(ctx context.Context, from, to int, changed map[int64][]byte, others ...segment) error {
	for _, s := range ix.Segments[from:to] {
		maps.DeleteFunc(changed, func(number int64, _ []byte) bool { return s.Page <= number && number < s.end() })
		if err := ix.pages.DeletePages(ctx, s.Page, s.end()); err != nil {
			return err
		}
	}
	ix.Segments = slices.Replace(ix.Segments, from, to, others...)
	return nil
}
