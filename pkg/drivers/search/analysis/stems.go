package analysis

import (
	"unicode"
	"unicode/utf8"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/arabic"
	"github.com/blevesearch/snowballstem/danish"
	"github.com/blevesearch/snowballstem/dutch"
	"github.com/blevesearch/snowballstem/english"
	"github.com/blevesearch/snowballstem/finnish"
	"github.com/blevesearch/snowballstem/french"
	"github.com/blevesearch/snowballstem/german"
	"github.com/blevesearch/snowballstem/hungarian"
	"github.com/blevesearch/snowballstem/irish"
	"github.com/blevesearch/snowballstem/italian"
	"github.com/blevesearch/snowballstem/norwegian"
	"github.com/blevesearch/snowballstem/portuguese"
	"github.com/blevesearch/snowballstem/romanian"
	"github.com/blevesearch/snowballstem/russian"
	"github.com/blevesearch/snowballstem/spanish"
	"github.com/blevesearch/snowballstem/swedish"
	"github.com/blevesearch/snowballstem/tamil"
	"github.com/blevesearch/snowballstem/turkish"
)

// stemLetters is the length of a stem in a language without a stemmer. Truncation ranks about as well as Snowball does
// (McNamee, Nicholas and Mayfield, "Addressing morphological variation in alphabetic languages", 2009).
const stemLetters = 5

type stemmer = func(*snowballstem.Env) bool

var stemmers = map[string]stemmer{
	"ar": arabic.Stem, "da": danish.Stem, "de": german.Stem, "en": english.Stem, "es": spanish.Stem, "fi": finnish.Stem,
	"fr": french.Stem, "ga": irish.Stem, "hu": hungarian.Stem, "it": italian.Stem, "nb": norwegian.Stem, "nl": dutch.Stem,
	"nn": norwegian.Stem, "no": norwegian.Stem, "pt": portuguese.Stem, "ro": romanian.Stem, "ru": russian.Stem,
	"sv": swedish.Stem, "ta": tamil.Stem, "tr": turkish.Stem,
}

// scripts have the stemmers for words outside the script of an index's language, by ISO 15924 code.
var scripts = map[string]struct {
	letters *unicode.RangeTable
	stem    stemmer
}{
	"Latn": {unicode.Latin, english.Stem}, "Cyrl": {unicode.Cyrillic, russian.Stem},
	"Arab": {unicode.Arabic, arabic.Stem}, "Taml": {unicode.Tamil, tamil.Stem},
}

// Stems returns the folded stems of a token. Stemmers rely on accents, so a word has a second stem if it would get
// another one without them. Two tokens match if they share a stem.
func (a Analyzer) Stems(token string) []string {
	folded := Fold(token)
	if folded == "" || !IsWord(token) {
		return []string{folded}
	}
	stems := []string{a.stem(token)}
	if folded != token {
		if other := a.stem(folded); other != stems[0] {
			stems = append(stems, other)
		}
	}
	return stems
}

func (a Analyzer) stem(word string) string {
	first, _ := utf8.DecodeRuneInString(word)
	stem := a.stemmerOf(first)
	if stem == nil {
		letters := []rune(Fold(word))
		return string(letters[:min(len(letters), stemLetters)])
	}
	env := snowballstem.NewEnv(word)
	stem(env)
	if env.Current() == "" {
		return Fold(word)
	}
	return Fold(env.Current())
}

// stemmerOf returns the stemmer of the words that begin with a letter, or nil.
func (a Analyzer) stemmerOf(letter rune) stemmer {
	if a.script != nil && unicode.Is(a.script, letter) {
		return stemmers[a.language]
	}
	for _, s := range scripts {
		if unicode.Is(s.letters, letter) {
			return s.stem
		}
	}
	return nil
}
