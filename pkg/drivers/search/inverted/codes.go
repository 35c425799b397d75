package inverted

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"
	"unicode"

	"github.com/hyperdapr/dapr/pkg/drivers/search/analysis"
)

// A grade says how closely a document has a code of the query. The examples are for "10.1.11". A code that is whole in
// the document gets one more.
const (
	sameCharacters = 1 // "10.11.1" or "10111"
	sameGroups     = 3 // "10-1-11"
	sameSpelling   = 5
	bestGrade      = sameSpelling + 1
)

const (
	// A long code is less likely to match by chance, and must outweigh more words, which a similar code shares. Each
	// codeBytes of a code weigh as much as a word.
	codeBytes = 8
	// spacedWeight is the factor for a code with spaces and letters. Most are prose, such as "in 2024".
	spacedWeight = 0.25
)

// The form of a code has a mark, the checksum of its groups, and that of its text. The marks are digits, so that no
// sidecar takes a form for a word of the vocabulary.
const (
	partMark, wholeMark  = '0', '1'
	groupsEnd, formBytes = 1 + crc32.Size, 1 + 2*crc32.Size
)

func isCode(key string) bool { return strings.HasPrefix(key, analysis.CodeMark) }

func formOf(c analysis.Code) string {
	form := append(make([]byte, 0, formBytes), partMark)
	if c.Whole {
		form[0] = wholeMark
	}
	form = binary.BigEndian.AppendUint32(form, crc32.ChecksumIEEE([]byte(strings.Join(c.Groups, " "))))
	return string(binary.BigEndian.AppendUint32(form, crc32.ChecksumIEEE([]byte(c.Text))))
}

// gradeOf compares a code of the query with an entry of one of its keys.
func gradeOf(c analysis.Code, e entry) (grade uint8) {
	if isToken := !isCode(string(e.key)) || len(e.form) != formBytes; isToken {
		if string(e.form) == c.Text {
			return sameSpelling
		}
		return sameCharacters
	}
	switch form := formOf(c); {
	case string(e.form[1:]) == form[1:]:
		grade = sameSpelling
	case string(e.form[1:groupsEnd]) == form[1:groupsEnd]:
		grade = sameGroups
	default:
		grade = sameCharacters
	}
	if e.form[0] == wholeMark {
		grade++
	}
	return grade
}

// keysOf includes the token that the code is without separators: "INV-4" finds the "inv4" of "inv4.pdf".
func keysOf(c analysis.Code) []string { return []string{c.Key(), c.Compact()} }

// codesOf returns the different codes that a query asks for. Within a sentence, "well-known" is only words.
func (s *scorer) codesOf(text string) []analysis.Code {
	seen := make(map[string]bool)
	return slices.DeleteFunc(s.analyzer.Codes(text), func(c analysis.Code) bool {
		if !c.Whole || seen[c.Text] || !c.Alone && c.IsHyphenated() {
			return true
		}
		seen[c.Text] = true
		return false
	})
}

// asCodes returns the words without digits as codes, because a word may be an address without its separators.
func asCodes(words []word) (codes []analysis.Code) {
	for _, w := range words {
		if analysis.IsWord(w.form) {
			codes = append(codes, analysis.Code{Text: w.form, Groups: []string{analysis.Fold(w.form)}})
		}
	}
	return codes
}

// scoreCodes selects and scores the documents that have codes. words are the query's words that a code may cover.
func (s *scorer) scoreCodes(ctx context.Context, codes []analysis.Code, words []word) error {
	for codes := range slices.Chunk(codes, wordsAtOnce) {
		var keys []string
		for _, c := range codes {
			keys = append(keys, keysOf(c)...)
		}
		lists, err := s.lookup(ctx, keys)
		if err != nil {
			return err
		}
		grades := make([]uint8, len(s.lengthCodes))
		for _, c := range codes {
			if err := s.grade(c, lists, grades); err != nil {
				return err
			}
			if c.Alone {
				s.grades = slices.Clone(grades)
			}
			s.cover(c, words)
			s.addCode(c, grades)
		}
	}
	return nil
}

// grade fills grades and touched.
func (s *scorer) grade(c analysis.Code, lists map[string][]list, grades []uint8) error {
	s.touched = s.touched[:0]
	for _, key := range keysOf(c) {
		for _, l := range lists[key] {
			isOtherWord := !isCode(key) && analysis.Fold(string(l.form)) != key // it only has the key as its stem
			if isOtherWord || !s.searches(string(l.field)) {
				continue
			}
			base, postings, err := s.postingsOf(l)
			if err != nil {
				return err
			}
			s.Stems[key] = true
			grade := gradeOf(c, l.entry)
			for _, p := range postings {
				document := base + p.ordinal
				if s.lengthCodes[document] == deleted {
					continue
				}
				if grades[document] == 0 {
					s.touched = append(s.touched, document)
				}
				grades[document] = max(grades[document], grade)
			}
		}
	}
	return nil
}

// cover counts the words of a code as matched in the touched documents, if all words must match.
func (s *scorer) cover(c analysis.Code, words []word) {
	if s.matched == nil || len(s.touched) == 0 {
		return
	}
	for token := range s.analyzer.Tokens(c.Text) {
		i := slices.IndexFunc(words, func(w word) bool { return w.form == token.Text })
		if i < 0 {
			continue
		}
		for _, document := range s.touched {
			if !words[i].covered[document] {
				words[i].covered[document] = true
				s.matched[document]++
			}
		}
	}
}

// addCode adds the score of the code that grade has found, and clears grades. Unlike a word, a code counts as much in a
// long document as in a short one. Half of its score depends on the grade.
func (s *scorer) addCode(c analysis.Code, grades []uint8) {
	weight := s.rarity(len(s.touched)) * float32(len(c.Compact())) / codeBytes
	if strings.Contains(c.Text, " ") && strings.ContainsFunc(c.Text, unicode.IsLetter) {
		weight *= spacedWeight
	}
	s.ceiling += weight
	for _, document := range s.touched {
		score := weight * float32(bestGrade+grades[document]) / (2 * bestGrade)
		grades[document] = 0
		if score == 0 || s.passing != nil && !s.passing[document] {
			continue
		}
		if s.scores[document] == 0 {
			s.documents = append(s.documents, document)
		}
		s.scores[document] += score
	}
}

// rankByGrade makes the grade count more than all else, if the query is one code.
func (s *scorer) rankByGrade() {
	for document, grade := range s.grades {
		s.scores[document] += float32(grade) * s.ceiling
	}
}
