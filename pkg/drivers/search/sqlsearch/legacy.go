package sqlsearch

import (
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/drivers/search/inverted"
)

// This file has the tokens of the first format of the SQL search stores. Older sidecars search only these, and a
// newer one searches them while it rebuilds an index. They are stored, so they must not change.
//
// A token has only letters, digits, marks and underscores, so no character of the user's text reaches the database's
// query language.

const (
	// maxWordBytes is how much of a word counts.
	maxWordBytes = 64
	// maxWords limits the different words of a query.
	maxWords = 128
)

func inWord(r rune) bool { return unicode.IsLetter(r) || unicode.IsNumber(r) || unicode.IsMark(r) }

// spans yields the start and the end of each word. Chinese and Japanese have no spaces, so each character is a word.
func spans(text string) iter.Seq2[int, int] {
	return func(yield func(int, int) bool) {
		start, alone := -1, false
		for i, r := range text {
			wasAlone := alone
			alone = r >= utf8.RuneSelf && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana)
			ends := !inWord(r) || alone || wasAlone && !unicode.IsMark(r)
			if start >= 0 && ends {
				if !yield(start, i) {
					return
				}
				start = -1
			}
			if start < 0 && inWord(r) {
				start = i
			}
		}
		if start >= 0 {
			yield(start, len(text))
		}
	}
}

// fold removes the case and the accents of a word. The result may be empty.
func fold(word string) string {
	word = strings.Map(func(r rune) rune {
		if isAccent := '\u0300' <= r && r <= '\u036f'; isAccent || !inWord(r) {
			return -1
		}
		return unicode.ToLower(unicode.ToUpper(r))
	}, norm.NFKD.String(word))
	if len(word) > maxWordBytes {
		return strings.ToValidUTF8(word[:maxWordBytes], "")
	}
	return word
}

// LegacyWords returns the different words of a query, folded and sorted.
func LegacyWords(text string) ([]string, error) {
	var words []string
	for start, end := range spans(text) {
		if word := fold(text[start:end]); word != "" {
			words = append(words, word)
		}
	}
	slices.Sort(words)
	if words = slices.Compact(words); len(words) > maxWords {
		return nil, status.Errorf(codes.InvalidArgument, "the text has %d different words, and the limit is %d until the index is rebuilt", len(words), maxWords)
	}
	return words, nil
}

// LegacyTokens calls add twice for each word in the strings and numbers of a document: with the word, and with the word
// and its field.
func LegacyTokens(document map[string]any, add func(token string)) { tokens(document, "_", 0, add) }

func tokens(value any, field string, depth int, add func(string)) {
	switch v := value.(type) {
	case map[string]any:
		for key, element := range v {
			inner := field
			if depth < filter.MaxPathKeys { // no query can name a deeper key
				inner += digest(key)
			}
			tokens(element, inner, depth+1, add)
		}
	case []any:
		for _, element := range v {
			tokens(element, field, depth, add)
		}
	default:
		text := inverted.Text(value)
		for start, end := range spans(text) {
			if word := fold(text[start:end]); word != "" {
				add(word)
				add(word + field)
			}
		}
	}
}

// LegacyTerms returns the alternatives that match a word in some fields and below them, in quotes. prefix is what the database
// writes behind a prefix.
func LegacyTerms(word string, fields [][]string, quote, prefix string) []string {
	if len(fields) == 0 {
		return []string{quote + word + quote}
	}
	terms := make([]string, len(fields))
	for i, path := range fields {
		term := word + "_"
		for _, key := range path {
			term += digest(key)
		}
		terms[i] = quote + term + quote + prefix
	}
	return terms
}

func digest(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:4])
}
