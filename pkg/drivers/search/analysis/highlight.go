package analysis

import (
	"html"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// Highlight returns text as HTML, with <em> around the tokens that have one of the stems, and around the codes whose
// key is among those.
func (a Analyzer) Highlight(text string, stems map[string]bool) string {
	// Normalization changes lengths, so each byte of its result remembers the character that it came from.
	var normalized strings.Builder
	var starts, ends []int
	for start := 0; start < len(text); {
		end := start + norm.NFKC.NextBoundaryInString(text[start:], true)
		normalized.WriteString(a.normalize(text[start:end]))
		for len(starts) < normalized.Len() {
			starts = append(starts, start)
			ends = append(ends, end)
		}
		start = end
	}
	var marks []span
	matches := make(map[string]bool)
	for token := range split(normalized.String()) {
		match, known := matches[token.Text]
		if !known {
			match = slices.ContainsFunc(a.Stems(token.Text), func(stem string) bool { return stems[stem] })
			matches[token.Text] = match
		}
		if match {
			marks = append(marks, span{starts[token.start], ends[token.end-1]})
		}
	}
	for _, code := range findCodes(normalized.String()) {
		if stems[code.Key()] {
			marks = append(marks, span{starts[code.start], ends[code.start+len(code.Text)-1]})
		}
	}
	var b strings.Builder
	done := 0
	for _, mark := range union(marks) {
		b.WriteString(html.EscapeString(text[done:mark.from]) + "<em>" + html.EscapeString(text[mark.from:mark.to]) + "</em>")
		done = mark.to
	}
	return b.String() + html.EscapeString(text[done:])
}

// union sorts spans, and joins those that touch.
func union(spans []span) (joined []span) {
	slices.SortFunc(spans, func(a, b span) int { return a.from - b.from })
	for _, s := range spans {
		if last := len(joined) - 1; last >= 0 && joined[last].to >= s.from {
			joined[last].to = max(joined[last].to, s.to)
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}
