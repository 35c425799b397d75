// Package analysis turns text into the tokens and stems of a search index. Documents and queries pass through the same
// chain: normalization, segmentation, stemming and accent folding.
//
// Indexes store the results, so a change of them, also by a new version of a library, needs a new version of package
// inverted's format. Additional terms only need a new revision.
package analysis

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
	"golang.org/x/text/unicode/norm"
)

// Analyzer analyzes the text of one index. The zero value chooses each word's stemmer by its script.
type Analyzer struct {
	language string
	script   *unicode.RangeTable // of the language, if that script has a default stemmer
}

// New returns the analyzer for an ISO 639-1 code, which may be empty.
func New(code string) (Analyzer, error) {
	if code == "" {
		return Analyzer{}, nil
	}
	tag, err := language.Raw.Parse(code)
	if err != nil || len(code) != 2 {
		return Analyzer{}, fmt.Errorf("%.20q is not an ISO 639-1 code: use two letters, such as \"en\" or \"de\"", code)
	}
	script, _ := tag.Script()
	return Analyzer{language: tag.String(), script: scripts[script.String()].letters}, nil
}

// normalize returns text in NFKC, with full case folding and without invisible characters.
func (a Analyzer) normalize(text string) string {
	dotless := a.language == "tr" || a.language == "az"
	if isASCII(text) && !dotless {
		return strings.ToLower(text)
	}
	text = strings.Map(func(r rune) rune {
		switch {
		case r == 'I' && dotless:
			return 'ı'
		case r == 'İ': // its full folding has a combining dot
			return 'i'
		case r == 'ʼ': // Unicode counts this apostrophe as a letter
			return '\''
		case r == '\u200b': // a zero-width space separates words
			return ' '
		case r == '\u0640', r >= utf8.RuneSelf && unicode.In(r, unicode.Cf, unicode.Variation_Selector): // the first is Arabic's tatweel
			return -1
		}
		return r
	}, text)
	return norm.NFC.String(cases.Fold().String(norm.NFKC.String(text)))
}

func isASCII(text string) bool {
	for i := range len(text) {
		if text[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// accents are the marks that people leave out when they type: those of Latin, Greek and Cyrillic letters, and the vowel
// marks of Hebrew, Arabic and Syriac. The marks of other scripts are part of a word's spelling.
var accents = &unicode.RangeTable{R16: []unicode.Range16{{Lo: 0x0300, Hi: 0x074f, Stride: 1}}}

// variants are the letters that Unicode does not decompose, with what people type for them.
var variants = map[rune]string{
	'æ': "ae", 'ð': "d", 'đ': "d", 'ħ': "h", 'ı': "i", 'ł': "l", 'ŋ': "n", 'ø': "o", 'œ': "oe", 'ŧ': "t", 'þ': "th", 'ə': "e",
	'ٱ': "ا", 'ة': "ه", 'ى': "ي", 'ی': "ي", 'ک': "ك",
}

// Fold returns a normalized word without accents, and with ASCII digits.
func Fold(word string) string {
	if isASCII(word) {
		return word
	}
	var b strings.Builder
	for _, r := range norm.NFD.String(word) {
		switch variant, found := variants[r]; {
		case found:
			b.WriteString(variant)
		case unicode.IsDigit(r):
			b.WriteRune(asciiDigit(r))
		case !unicode.Is(accents, r) || !unicode.IsMark(r):
			b.WriteRune(r)
		}
	}
	return norm.NFC.String(b.String())
}

// asciiDigit relies on Unicode's rule that the digits of a script are consecutive, from 0 to 9.
func asciiDigit(digit rune) rune {
	zero := digit
	for unicode.IsDigit(zero - 1) {
		zero--
	}
	return '0' + (digit-zero)%10
}
