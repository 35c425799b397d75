package inverted

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/drivers/search/analysis"
)

const (
	// These are the usual parameters of BM25.
	bm25K1, bm25B = 1.2, 0.75

	// writtenShare is the part of a word's score that only its written form earns. It is accentShare if the index also
	// has the word with other accents, which in Vietnamese make another word.
	writtenShare, accentShare = 0.15, 0.6
	// These weigh a token that is not plain, a stop word and a replaced word of a query against an ordinary one.
	extraWeight, stopWeight, replacedWeight = 0.5, 0.2, 0.7

	// shortWords is the most words of a query that is not a question.
	shortWords = 4
)

// Query selects and ranks documents.
type Query struct {
	// Text matches the documents that have one of its words. If it is blank, it matches all.
	Text string
	// Fields are the paths, with all that is below them, in which Text is searched. nil means all fields.
	Fields [][]string
	Filter *filter.Expr
	// All makes Text match only the documents that have all of its words, or their replacements.
	All bool
}

// word is a token of a query, or the words that replace it.
type word struct {
	// form is the token as it is written. It is empty for replacements.
	form   string
	stems  []string
	weight float32
	// selects says that the word finds documents. Otherwise it only adds to the scores of those that are found.
	selects bool
	// covered has the documents that match the word already, as a part of a code or by its stem. It is empty unless all
	// words must match.
	covered map[int32]bool
	// stemMatches counts the documents that an unknown word finds by its stem, as "johns" finds "John". Its replacements
	// count as at least that common, so that a rare "carpet" does not outrank "cars" in a search for "car".
	stemMatches int
}

// scorer adds up the scores of a query, one word at a time.
type scorer struct {
	*reader
	*Matches

	fields  []string // nil for all
	passing []bool   // nil for all
	// short says that a word is also unknown if the filter excludes all documents that have it. So another tenant's
	// word does not hide a completion. In a whole question, most rare words would be replaced that way.
	short bool
	// saturation is the term of BM25 that depends on a document's length, by its code.
	saturation [256]float32
	// frequencies has the current word's frequency in each document, and touched lists the documents that have it.
	frequencies []frequency
	touched     []int32
	// matched counts the query's words in each document. It is nil unless all must match.
	matched []uint16
	// grades has that of each document if the query is one code, and is nil otherwise.
	grades []uint8
	// ceiling is the most that a document can have scored so far.
	ceiling float32
}

// frequency counts a word in a document, in all forms and as the query writes it.
type frequency struct{ all, written uint16 }

// Search returns the documents that match a query.
func (ix *Index) Search(ctx context.Context, q Query) (*Matches, error) {
	r, err := ix.newReader(ctx)
	if err != nil {
		return nil, err
	}
	s := &scorer{reader: r, Matches: &Matches{Stems: make(map[string]bool), from: r, scores: make([]float32, len(r.lengthCodes))}}
	if s.passing, s.Filtered, err = r.narrow(ctx, q.Filter); err != nil {
		return nil, err
	}
	if strings.TrimSpace(q.Text) == "" {
		s.Unrestricted = s.passing == nil
		s.selectAll()
		return s.Matches, nil
	}
	s.prepare(q)
	words, extras := s.parse(q.Text)
	s.short = len(words) <= shortWords
	if err := s.scoreCodes(ctx, s.codesOf(q.Text), words); err != nil {
		return nil, err
	}
	unknown, err := s.score(ctx, words)
	if err != nil {
		return nil, err
	}
	if err := s.scoreCodes(ctx, asCodes(unknown), unknown); err != nil {
		return nil, err
	}
	if err := s.correct(ctx, unknown); err != nil {
		return nil, err
	}
	if q.All {
		s.documents = slices.DeleteFunc(s.documents, func(document int32) bool { return int(s.matched[document]) < len(words) })
		s.matched = nil
	}
	_, err = s.score(ctx, extras)
	s.rankByGrade()
	return s.Matches, err
}

func (s *scorer) selectAll() {
	for document, code := range s.lengthCodes {
		if code != deleted && (s.passing == nil || s.passing[document]) {
			s.documents = append(s.documents, int32(document))
		}
	}
}

func (s *scorer) prepare(q Query) {
	if q.All {
		s.matched = make([]uint16, len(s.lengthCodes))
	}
	for _, path := range q.Fields {
		s.fields = append(s.fields, fieldAt(path).id)
	}
	words := 0
	for _, segment := range s.Segments {
		words += segment.Words
	}
	average := float32(words) / float32(max(s.Documents(), 1))
	for code, length := range lengths {
		s.saturation[code] = bm25K1 * (1 - bm25B + bm25B*float32(length)/average)
	}
	s.frequencies = make([]frequency, len(s.lengthCodes))
	s.touched = make([]int32, 0, len(s.lengthCodes))
	s.documents = make([]int32, 0, len(s.lengthCodes))
}

// parse returns the different plain tokens of a text, and the others. A token that is repeated weighs more.
func (s *scorer) parse(text string) (words, extras []word) {
	var joined []word // they come first, so that the parts add to what they find
	for token := range s.analyzer.Tokens(text) {
		list, weight := &words, float32(1)
		switch {
		case token.Kind == analysis.Sound:
			continue
		case token.Kind == analysis.Joined:
			list, weight = &joined, extraWeight
		case token.Kind == analysis.Part:
			list, weight = &extras, extraWeight
		case s.analyzer.IsStopWord(token.Text):
			weight = stopWeight
		}
		selects := token.Kind == analysis.Plain || token.Kind == analysis.Joined && s.matched == nil
		if i := slices.IndexFunc(*list, func(w word) bool { return w.form == token.Text }); i >= 0 {
			(*list)[i].weight += weight
		} else {
			*list = append(*list, word{form: token.Text, stems: s.analyzer.Stems(token.Text), weight: weight, selects: selects, covered: make(map[int32]bool)})
		}
	}
	return words, append(joined, extras...)
}

// score adds the scores of words, and returns the unknown ones, which documents have only in other inflections or not at all.
func (s *scorer) score(ctx context.Context, words []word) (unknown []word, _ error) {
	for words := range slices.Chunk(words, wordsAtOnce) {
		var keys []string
		for _, w := range words {
			keys = append(keys, w.stems...)
		}
		lists, err := s.lookup(ctx, keys)
		if err != nil {
			return nil, err
		}
		for _, w := range words {
			found, err := s.count(w, lists)
			if err != nil {
				return nil, err
			}
			s.add(w, found)
			if !found.known {
				unknown = append(unknown, s.withStemMatches(w))
			}
		}
	}
	return unknown, nil
}

// withStemMatches records the touched documents in an unknown word.
func (s *scorer) withStemMatches(w word) word {
	if !slices.ContainsFunc(s.touched, s.counts) {
		return w
	}
	w.stemMatches = len(s.touched)
	if s.matched != nil {
		for _, document := range s.touched {
			w.covered[document] = true
		}
	}
	return w
}

// counts reports whether a document that has a word makes it known.
func (s *scorer) counts(document int32) bool {
	return !s.short || s.passing == nil || s.passing[document]
}

// searches reports whether the query searches the field with an identifier.
func (s *scorer) searches(field string) bool {
	return s.fields == nil || slices.ContainsFunc(s.fields, func(id string) bool { return strings.HasPrefix(field, id) })
}

// rarity is the inverse document frequency of a term that so many documents have.
func (s *scorer) rarity(documents int) float32 {
	return float32(math.Log(1 + (float64(s.Documents()-documents)+0.5)/(float64(documents)+0.5)))
}

// forms describes the forms of a word in the index.
type forms struct {
	written      int // the documents that have it as the query writes it
	otherAccents bool
	// known says that a document has the word itself, with any accents. For replacements, any inflection is enough.
	known bool
}

// count fills frequencies and touched.
func (s *scorer) count(w word, lists map[string][]list) (found forms, _ error) {
	type place struct {
		segment     int
		form, field string
	}
	counted := make(map[place]bool) // a form with two stems has two equal lists
	frequencies, codes, touched := s.frequencies, s.lengthCodes, s.touched[:0]
	for _, stem := range w.stems {
		for _, l := range lists[stem] {
			at := place{l.segment, string(l.form), string(l.field)}
			if counted[at] || !s.searches(at.field) {
				continue
			}
			counted[at] = true
			base, postings, err := s.postingsOf(l)
			if err != nil {
				return found, err
			}
			asWritten := at.form == w.form
			sameLetters := asWritten || analysis.Fold(at.form) == analysis.Fold(w.form)
			found.otherAccents = found.otherAccents || sameLetters && !asWritten
			if !found.known && (sameLetters || w.form == "") {
				found.known = slices.ContainsFunc(postings, func(p posting) bool { return codes[base+p.ordinal] != deleted && s.counts(base+p.ordinal) })
			}
			for _, p := range postings {
				document := base + p.ordinal
				if codes[document] == deleted {
					continue
				}
				f := &frequencies[document]
				if f.all == 0 {
					touched = append(touched, document)
				}
				f.all = min(f.all, math.MaxInt16) + p.frequency
				if asWritten {
					if f.written == 0 {
						found.written++
					}
					f.written = min(f.written, math.MaxInt16) + p.frequency
				}
			}
		}
	}
	s.touched = touched
	return found, nil
}

// add adds the score of the word that count has counted. It is a mix of BM25 for its stem and for its written form.
func (s *scorer) add(w word, found forms) {
	weightOf := func(documents int) float32 { return w.weight * s.rarity(documents) * (bm25K1 + 1) }
	share := float32(writtenShare)
	if found.otherAccents && found.written > 0 {
		share = accentShare
	}
	ofStem, ofForm := (1-share)*weightOf(max(len(s.touched), w.stemMatches)), share*weightOf(found.written)
	s.ceiling += ofStem + ofForm
	frequencies, codes, scores, passing := s.frequencies, s.lengthCodes, s.scores, s.passing
	for _, document := range s.touched {
		f := frequencies[document]
		frequencies[document] = frequency{}
		if passing != nil && !passing[document] {
			continue
		}
		if scores[document] == 0 {
			if !w.selects {
				continue
			}
			s.documents = append(s.documents, document)
		}
		if s.matched != nil && !w.covered[document] {
			s.matched[document]++
		}
		saturation := s.saturation[codes[document]]
		all, written := float32(f.all), float32(f.written)
		scores[document] += ofStem*all/(all+saturation) + ofForm*written/(written+saturation)
	}
	for _, stem := range w.stems {
		s.Stems[stem] = s.Stems[stem] || w.selects
	}
}
