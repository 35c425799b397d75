package inverted

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/drivers/search/analysis"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

const (
	// maxCorrected limits the words of a query that are replaced, and maxReplacements the replacements of each.
	maxCorrected    = 16
	maxReplacements = 1024
	// A word needs this many letters for one edit, and for two.
	oneEditLetters = 4
	twoEditLetters = 8
)

// vocabularyKeys returns the keys under which a folded word is listed. One edit rarely changes both of them.
func vocabularyKeys(word string) []string {
	letters := []rune(word)
	if len(letters) < 2 {
		return nil
	}
	return []string{beginningMark + string(letters[:2]), endingMark + string(letters[len(letters)-2:])}
}

func isVocabulary(key []byte) bool {
	return bytes.HasPrefix(key, []byte(beginningMark)) || bytes.HasPrefix(key, []byte(endingMark))
}

// vocabulary returns the folded words of the segment by their keys.
func (b *builder) vocabulary() map[string][]string {
	lists := make(map[string][]string)
	seen := make(map[string]bool)
	for t := range b.terms {
		if isCode(t.key) {
			continue
		}
		if word := analysis.Fold(t.form); !seen[word] && analysis.IsWord(word) {
			seen[word] = true
			for _, key := range vocabularyKeys(word) {
				lists[key] = append(lists[key], word)
			}
		}
	}
	return lists
}

// correct scores the replacements of words: the index's words that begin with one, or else those within one edit, or
// else those within two. A word whose stem has matches is no typo, so it is only completed.
func (s *scorer) correct(ctx context.Context, words []word) error {
	words = slices.DeleteFunc(slices.Clone(words), func(w word) bool { return !analysis.IsWord(w.form) })
	// The limit drops the words that have found the most already.
	slices.SortStableFunc(words, func(a, b word) int { return a.stemMatches - b.stemMatches })
	s.Incomplete = len(words) > maxCorrected
	words = words[:min(len(words), maxCorrected)]
	var keys []string
	for _, w := range words {
		ofWord := vocabularyKeys(analysis.Fold(w.form))
		s.Incomplete = s.Incomplete || ofWord == nil // a single letter is not completed
		keys = append(keys, ofWord...)
	}
	vocabulary, err := s.lookup(ctx, keys)
	if err != nil {
		return err
	}
	for _, w := range words {
		for _, replacements := range similar(analysis.Fold(w.form), w.stemMatches == 0, vocabulary) {
			if len(replacements) > maxReplacements {
				replacements = replacements[:maxReplacements]
				s.Incomplete = true
			}
			unknown, err := s.score(ctx, []word{s.replace(w, replacements)})
			if err != nil {
				return err
			}
			if len(unknown) == 0 {
				break
			}
		}
	}
	return nil
}

// replace returns the replacements of a word as one word. It leaves out the word's own stems, which are scored already.
func (s *scorer) replace(w word, replacements []string) word {
	replaced := word{weight: w.weight * replacedWeight, selects: true, covered: w.covered, stemMatches: w.stemMatches}
	for _, text := range replacements {
		replaced.stems = append(replaced.stems, s.analyzer.Stems(text)...)
	}
	replaced.stems = slices.DeleteFunc(replaced.stems, func(stem string) bool { return slices.Contains(w.stems, stem) })
	return replaced
}

// similar returns the words that begin with a folded word and, if it may be a typo, those within one edit and those
// within two. Each group begins with its shortest words.
func similar(word string, mayBeTypo bool, vocabulary map[string][]list) (groups [3][]string) {
	letters := utf8.RuneCountInString(word)
	edits := 0
	switch {
	case letters >= twoEditLetters:
		edits = 2
	case letters >= oneEditLetters:
		edits = 1
	}
	seen := make(map[string]bool) // most words are in many segments
	for _, key := range vocabularyKeys(word) {
		for _, l := range vocabulary[key] {
			for other := range strings.SplitSeq(string(l.data), " ") {
				if seen[other] {
					continue
				}
				seen[other] = true
				difference := utf8.RuneCountInString(other) - letters
				if strings.HasPrefix(other, word) {
					groups[0] = append(groups[0], other)
				} else if mayBeTypo && max(difference, -difference) <= edits {
					if n := nearest.Distance(word, other); n <= edits {
						groups[n] = append(groups[n], other)
					}
				}
			}
		}
	}
	for _, group := range groups {
		slices.SortFunc(group, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	}
	return groups
}
