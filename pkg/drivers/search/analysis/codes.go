package analysis

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"
	"unicode"
)

// CodeMark begins the key of a code. No token begins with it.
const CodeMark = "~"

const (
	// maxTrimmed is how many groups or words at an end of a code can be left out, such as "https://www." or "+49".
	maxTrimmed = 2
	// maxValueBytes is the length up to which a whole text with a digit is a code, whatever its words are.
	maxValueBytes = 64
	// Two numbers with fewer digits than minJoinedDigits are not one number: 3.14 is not 314.
	minJoinedDigits = 5

	hyphens = "-‐‒–"
	// innerSeparators do not end a code within a longer one, such as an invoice number in a URL.
	innerSeparators = hyphens + "._@+"
	// spacedSeparators can stand between the words of a code, as in "(555) 123 - 4567".
	spacedSeparators = hyphens + " ()/"
)

// Code is text that may identify something: a word with a digit, words that punctuation joins, or numbers with the
// words beside them. Examples are "4711", "ann@acme.example" and "iPhone 14".
type Code struct {
	// Text is normalized, and begins and ends with a letter or a digit.
	Text string
	// Groups are the folded letters and digits between the separators.
	Groups []string
	// Whole says that the code is not cut out of a longer one, as "1.2" is out of "1.2.3".
	Whole bool
	// Alone says that the text has no other words.
	Alone bool

	start int // in the normalized text
}

// Compact returns the code without its separators.
func (c Code) Compact() string {
	compact := strings.Join(c.Groups, "")
	if len(c.Groups) == 2 && len(compact) < minJoinedDigits && !strings.ContainsFunc(compact, unicode.IsLetter) {
		return strings.Join(c.Groups, ".")
	}
	return compact
}

// Key is the same for codes that differ only in their separators.
func (c Code) Key() string {
	digest := sha256.Sum256([]byte(c.Compact()))
	return CodeMark + string(digest[:8])
}

// IsHyphenated reports whether the code has only letters and hyphens, as "well-known" has.
func (c Code) IsHyphenated() bool {
	return !strings.ContainsFunc(c.Text, func(r rune) bool { return unicode.IsDigit(r) || !inWord(r) && !strings.ContainsRune(hyphens, r) })
}

// Codes returns the codes of a text. They overlap, because a text does not show where a code begins and ends. Their
// number is linear in the length of the text.
func (a Analyzer) Codes(text string) []Code { return findCodes(a.normalize(text)) }

// span is a half-open range.
type span struct{ from, to int }

type codeFinder struct {
	text string
	// groups are ranges of bytes. All other spans are ranges of groups.
	groups []span
	// whole has the codes so far, with the value of Code.Whole.
	whole map[span]bool
}

func findCodes(text string) []Code {
	f := codeFinder{text: text, groups: groupsOf(text), whole: make(map[span]bool)}
	if len(f.groups) == 0 {
		return nil
	}
	all := span{0, len(f.groups)}
	words := f.cut(all, func(r rune) bool { return unicode.IsSpace(r) || inPairs(r) })
	for _, word := range words {
		f.addWord(word)
	}
	f.addSpaced(words)
	hasPairs := strings.ContainsFunc(text, inPairs)
	if len(text) <= maxValueBytes && !hasPairs && f.hasDigit(all) {
		f.add(all, true)
	}
	codes := make([]Code, 0, len(f.whole))
	for s, whole := range f.whole {
		c := Code{Text: f.textOf(s), Whole: whole, Alone: s == all && !hasPairs, start: f.groups[s.from].from}
		for _, group := range f.groups[s.from:s.to] {
			c.Groups = append(c.Groups, Fold(text[group.from:group.to]))
		}
		codes = append(codes, c)
	}
	slices.SortFunc(codes, func(a, b Code) int { return cmp.Or(a.start-b.start, len(a.Text)-len(b.Text)) })
	return codes
}

// groupsOf returns the runs of letters and digits. Letters before a number are a group, so "v1.2" contains "1.2".
func groupsOf(text string) (groups []span) {
	for from, to := range runs(text, func(r rune) bool { return inWord(r) && !inPairs(r) }) {
		letters := strings.TrimRightFunc(text[from:to], unicode.IsDigit)
		if number := from + len(letters); from < number && number < to && IsWord(letters) {
			groups = append(groups, span{from, number})
			from = number
		}
		groups = append(groups, span{from, to})
	}
	return groups
}

func (f *codeFinder) textOf(s span) string { return f.text[f.groups[s.from].from:f.groups[s.to-1].to] }

func (f *codeFinder) hasDigit(s span) bool { return strings.ContainsFunc(f.textOf(s), unicode.IsDigit) }

func (f *codeFinder) separatorBefore(group int) string {
	return f.text[f.groups[group-1].to:f.groups[group].from]
}

// cut divides a span at each separator that has a character for which divides is true.
func (f *codeFinder) cut(s span, divides func(rune) bool) []span {
	parts := make([]span, 0, s.to-s.from)
	for group := s.from + 1; group < s.to; group++ {
		if strings.ContainsFunc(f.separatorBefore(group), divides) {
			parts = append(parts, span{s.from, group})
			s.from = group
		}
	}
	return append(parts, s)
}

// add ignores a single group within a code, which its token finds.
func (f *codeFinder) add(s span, whole bool) {
	if whole || s.to-s.from > 1 {
		f.whole[s] = f.whole[s] || whole
	}
}

// addWord adds the codes in a span without spaces.
func (f *codeFinder) addWord(word span) {
	size := word.to - word.from
	isProse := size == 1 || size == 2 && strings.ContainsAny(f.textOf(word), "'’")
	fitsToken := len(f.textOf(word)) <= maxWordBytes // a longer word may be a URL without its separators
	if isProse && fitsToken && !f.hasDigit(word) {
		return
	}
	f.add(word, true)
	for n := 1; n <= maxTrimmed; n++ {
		f.add(span{word.from + n, word.to}, false)
		f.add(span{word.from, word.to - n}, false)
	}
	for _, part := range f.cut(word, func(r rune) bool { return !strings.ContainsRune(innerSeparators, r) }) {
		f.add(part, false)
	}
}

// addSpaced adds each run of words with digits, with and without the word at either side. "call 555 123 4567 now" has
// the whole codes "555 123 4567" and "call 555 123 4567", and the part "123 4567", among others.
func (f *codeFinder) addSpaced(words []span) {
	continues := func(i int) bool {
		return 0 < i && i < len(words) && strings.Trim(f.separatorBefore(words[i].from), spacedSeparators) == ""
	}
	add := func(first, last int, whole bool) {
		if first < last {
			f.add(span{words[first].from, words[last].to}, whole)
		}
	}
	previousFirst, previousRight := 0, -1
	for first := 0; first < len(words); first++ {
		if !f.hasDigit(words[first]) {
			continue
		}
		last := first
		for continues(last+1) && f.hasDigit(words[last+1]) {
			last++
		}
		left, right := first, last
		if continues(first) {
			left--
		}
		if continues(last + 1) {
			right++
		}
		for from := left; from <= left+maxTrimmed; from++ {
			for to := right - maxTrimmed; to <= right; to++ {
				add(from, to, from <= first && to >= last)
			}
		}
		add(left, first, false)
		add(last, right, false)
		if left == previousRight { // letters stand between two runs, as in "GB29 NWBK 6016 1331"
			add(previousFirst, last, true)
		}
		previousFirst, previousRight = first, right
		first = last
	}
}
