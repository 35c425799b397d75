// Package fulltext splits text into words, for the drivers that keep their index in a SQL database. So they all find
// the same documents, and no character of the user's text reaches the database's query language.
//
// A token has only letters, digits, marks and underscores. The tokens are stored, so a change of them needs a new
// version of the drivers' formats.
package fulltext

import (
	"crypto/sha256"
	"encoding/hex"
	"html"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/filter"
)

// maxWordBytes is how much of a word counts.
const maxWordBytes = 64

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

// Words returns the different words of a query, folded and sorted.
func Words(text string) []string {
	var words []string
	for start, end := range spans(text) {
		if word := fold(text[start:end]); word != "" {
			words = append(words, word)
		}
	}
	slices.Sort(words)
	return slices.Compact(words)
}

// Tokens calls add twice for each word in the strings and numbers of a document: with the word, and with the word
// and its field.
func Tokens(document map[string]any, add func(token string)) { tokens(document, "_", 0, add) }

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
		text := Text(value)
		for start, end := range spans(text) {
			if word := fold(text[start:end]); word != "" {
				add(word)
				add(word + field)
			}
		}
	}
}

// InField returns the prefix of the tokens that a word has in a field, and in the fields below it.
func InField(word string, path []string) string {
	word += "_"
	for _, key := range path {
		word += digest(key)
	}
	return word
}

func digest(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:4])
}

// Text returns a string or a number as text, the elements of an array with commas, and "" for other values.
func Text(value any) string {
	switch v := value.(type) {
	case string:
		return v
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case []any:
		var parts []string
		for _, element := range v {
			if text := Text(element); text != "" {
				parts = append(parts, text)
			}
		}
		return strings.Join(parts, ", ")
	}
	return ""
}

// Highlight returns text as HTML, with <em> around the words, which are a result of Words.
func Highlight(text string, words []string) string {
	var b strings.Builder
	done := 0
	for start, end := range spans(text) {
		if _, found := slices.BinarySearch(words, fold(text[start:end])); found {
			b.WriteString(html.EscapeString(text[done:start]) + "<em>" + text[start:end] + "</em>")
			done = end
		}
	}
	return b.String() + html.EscapeString(text[done:])
}
