package inverted

import (
	"encoding/binary"
	"strings"

	"github.com/hyperdapr/dapr/pkg/drivers/search/analysis"
)

// A word counts titleWeight times in a short field, such as a title. That has at most 1/titleRatio of a document's text.
const titleWeight, titleRatio = 2, 4

// builder collects the content of a new segment.
type builder struct {
	slots   []int64
	lengths []byte
	terms   map[term]*postings
	// lists has the postings of each stem of a token in a field, so that a repeated token is not stemmed again.
	lists map[term][]*postings
}

func newBuilder() *builder {
	return &builder{terms: make(map[term]*postings), lists: make(map[term][]*postings)}
}

func (b *builder) postingsOf(t term) *postings {
	p := b.terms[t]
	if p == nil {
		p = new(postings)
		b.terms[t] = p
	}
	return p
}

// addDocument indexes the strings and numbers of a document for queries, and its values for filters.
func (b *builder) addDocument(a analysis.Analyzer, slot int64, document map[string]any) {
	ordinal := len(b.slots)
	texts := make(map[string][]string)
	b.addValue(ordinal, document, field{}, valueMark, texts)
	b.postingsOf(term{key: revisionKey}).add(ordinal, 1)
	sizes, size := make(map[string]int), 0
	for id, list := range texts {
		for _, text := range list {
			sizes[id] += len(text)
			size += len(text)
		}
	}
	length := 0
	for id, list := range texts {
		weight := 1
		if sizes[id]*titleRatio <= size {
			weight = titleWeight
		}
		for _, text := range list {
			for _, code := range a.Codes(text) {
				b.postingsOf(term{key: code.Key(), form: formOf(code), field: id}).add(ordinal, 1)
			}
			for token := range a.Tokens(text) {
				for _, p := range b.listsOf(a, token.Text, id) {
					p.add(ordinal, weight)
				}
				if token.Kind == analysis.Plain {
					length++
				}
			}
		}
	}
	b.slots = append(b.slots, slot)
	b.lengths = append(b.lengths, lengthCode(length))
}

// addValue collects the texts by their fields. mark begins the key by which a filter finds the value. It is empty if no
// filter reaches the value.
func (b *builder) addValue(ordinal int, value any, f field, mark string, texts map[string][]string) {
	switch v := value.(type) {
	case map[string]any:
		for key, element := range v {
			b.addValue(ordinal, element, f.child(key), mark, texts)
		}
	case []any:
		for _, element := range v {
			b.addValue(ordinal, element, f, markOfElement(element, mark), texts)
		}
	default:
		if mark != "" {
			b.postingsOf(term{key: f.valueKey(mark, value)}).add(ordinal, 1)
		}
		texts[f.id] = append(texts[f.id], Text(value))
	}
}

// markOfElement returns the mark for an element of an array.
func markOfElement(element any, ofArray string) string {
	if _, isArray := element.([]any); isArray || ofArray == "" {
		return ""
	}
	if _, isObject := element.(map[string]any); isObject {
		return listedMark
	}
	return ofArray
}

func (b *builder) listsOf(a analysis.Analyzer, token, field string) []*postings {
	t := term{form: token, field: field}
	lists, found := b.lists[t]
	if !found {
		for _, stem := range a.Stems(token) {
			lists = append(lists, b.postingsOf(term{key: stem, form: token, field: field}))
		}
		b.lists[t] = lists
	}
	return lists
}

// addSegment copies the documents of a segment that are not deleted.
func (b *builder) addSegment(s segment, pages map[int64][]byte) error {
	slots, err := s.decodeSlots(pages[s.slotsPage()])
	if err != nil || len(pages[s.lengthsPage()]) != s.Size {
		return errDamaged
	}
	ordinals := make([]int, s.Size)
	for old, code := range pages[s.lengthsPage()] {
		ordinals[old] = -1
		if code != deleted {
			ordinals[old] = len(b.slots)
			b.slots = append(b.slots, slots[old])
			b.lengths = append(b.lengths, code)
		}
	}
	var list []posting
	copyEntry := func(e entry) (err error) {
		if isVocabulary(e.key) { // encode derives it from the terms
			return nil
		}
		list, err = decodePostings(list, e.data, s.Size)
		var target *postings
		for _, p := range list {
			if ordinals[p.ordinal] < 0 {
				continue
			}
			if target == nil {
				target = b.postingsOf(term{key: string(e.key), form: string(e.form), field: string(e.field)})
			}
			target.add(ordinals[p.ordinal], int(p.frequency))
		}
		return err
	}
	for number := s.firstBucket(); number < s.end(); number++ {
		if err := eachEntry(pages[number], copyEntry); err != nil {
			return err
		}
	}
	return nil
}

// encode adds the pages of a segment with at least one document to pages, from the number first.
func (b *builder) encode(first int64, pages map[int64][]byte) segment {
	s := segment{Page: first, FirstSlot: b.slots[0], Size: len(b.slots), Live: len(b.slots)}
	var slots []byte
	previous := s.FirstSlot
	for ordinal, slot := range b.slots {
		slots = binary.AppendVarint(slots, slot-previous)
		previous = slot
		s.Words += lengths[b.lengths[ordinal]]
	}
	pages[s.lengthsPage()] = b.lengths
	pages[s.slotsPage()] = slots

	for t, p := range b.terms {
		s.Bytes += len(t.key) + len(t.form) + len(t.field) + len(p.data)
	}
	s.Buckets = s.Bytes/bucketBytes + 1
	for number := s.firstBucket(); number < s.end(); number++ {
		pages[number] = []byte{}
	}
	add := func(t term, data []byte) {
		number := s.bucketOf(t.key)
		pages[number] = appendEntry(pages[number], t, data)
	}
	for t, p := range b.terms {
		add(t, p.data)
	}
	for key, words := range b.vocabulary() {
		add(term{key: key}, []byte(strings.Join(words, " ")))
	}
	return s
}
