package analysis

import (
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxWordBytes is how much of a word counts.
const maxWordBytes = 64

// Kind says whether other tokens cover the same text.
type Kind int

// Only the plain tokens add to a document's length, and only those of a query must all match or are corrected.
const (
	// Plain is a word, a symbol, or a pair of characters.
	Plain Kind = iota
	// Joined is several words with punctuation between them, such as "wi-fi", as one.
	Joined
	// Part is a piece of a plain token. In a query it raises the score of a match, but selects none.
	Part
	// Sound is a character within a word that has no meaning of its own, such as a kana. A query ignores it.
	Sound
)

// Token is a piece of normalized text that an index can find.
type Token struct {
	Text string
	Kind Kind

	start, end int // in the normalized text
}

// Tokens yields the tokens of a text.
func (a Analyzer) Tokens(text string) iter.Seq[Token] { return split(a.normalize(text)) }

// inPairs reports whether a character belongs to a script that is split into overlapping pairs: those without spaces
// between words, and Korean, whose words carry particles.
func inPairs(r rune) bool {
	const longVowel = 'ー' // both kinds of kana use it, so it has no script
	if r < '\u0e00' {
		return false
	}
	return r == longVowel || !unicode.IsDigit(r) && inWord(r) &&
		unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar)
}

func inWord(r rune) bool { return unicode.IsLetter(r) || unicode.IsNumber(r) || unicode.IsMark(r) }

func split(text string) iter.Seq[Token] {
	return func(yield func(Token) bool) {
		s := splitter{text: text, yield: yield}
		done := 0
		for start, end := range runs(text, inPairs) {
			s.words(done, start)
			s.pairs(start, end)
			done = end
		}
		s.words(done, len(text))
	}
}

// runs yields the start and the end of each longest run of characters that pass a test.
func runs(text string, passes func(rune) bool) iter.Seq2[int, int] {
	return func(yield func(int, int) bool) {
		start := -1
		for i, r := range text {
			switch inside := passes(r); {
			case inside && start < 0:
				start = i
			case !inside && start >= 0:
				if !yield(start, i) {
					return
				}
				start = -1
			}
		}
		if start >= 0 {
			yield(start, len(text))
		}
	}
}

type splitter struct {
	text    string
	yield   func(Token) bool
	stopped bool
}

func (s *splitter) emit(text string, start, end int, kind Kind) {
	if len(text) > maxWordBytes {
		text = strings.ToValidUTF8(text[:maxWordBytes], "")
	}
	s.stopped = s.stopped || !s.yield(Token{Text: text, Kind: kind, start: start, end: end})
}

// pairs emits each pair of neighbouring characters, and each character, so that a query of one character matches. The
// first and the last are also paired with their neighbours outside, because a word begins or ends there.
func (s *splitter) pairs(start, end int) {
	before, _ := utf8.DecodeLastRuneInString(s.text[:start])
	after, _ := utf8.DecodeRuneInString(s.text[end:])
	previous := -1
	for at := start; at < end; {
		r, size := utf8.DecodeRuneInString(s.text[at:end])
		next := end - len(strings.TrimLeftFunc(s.text[at+size:end], unicode.IsMark)) // a character has its marks
		if previous >= 0 {
			s.emit(s.text[previous:next], previous, next, Plain)
		} else {
			s.emit(neighbour(before)+s.text[at:next], at, next, Part)
		}
		kind := Sound
		if at == start && next == end {
			kind = Plain
		} else if unicode.In(r, unicode.Han, unicode.Hangul) {
			kind = Part
		}
		s.emit(s.text[at:next], at, next, kind)
		if next == end {
			s.emit(s.text[at:next]+neighbour(after), at, next, Part)
		}
		previous, at = at, next
	}
}

// neighbour returns a letter or a digit, and a space for all else.
func neighbour(r rune) string {
	if inWord(r) {
		return string(r)
	}
	return " "
}

// IsWord reports whether a token has only letters of a script with spaces. Only such a token is stemmed or corrected:
// the others are numbers, identifiers and pairs.
func IsWord(token string) bool {
	return !strings.ContainsFunc(token, func(r rune) bool { return unicode.IsNumber(r) || !inWord(r) || inPairs(r) })
}
