package dashboard

import (
	"encoding/json"
	"html"
	"regexp"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// excerptLength is how much of a highlighted field a hit shows, and excerptLead how much of that precedes the longest
	// match. Both count characters.
	excerptLength, excerptLead = 300, 60
	// cutMark stands where a text is cut.
	cutMark = "…"
)

// fragment is plain text, which the template escapes.
type fragment struct {
	Text  string
	Match bool
}

var emphasis = regexp.MustCompile(`(?s)<em>(.*?)</em>`)

// excerpt returns the part of a highlight around its longest match, because the short ones are words such as "a". It
// returns nil if there is no match. A highlight is HTML from a store, so it never reaches the page as such: any tag but
// <em> becomes text.
func excerpt(highlight string) []fragment {
	var all []fragment
	done, longest := 0, 1
	for _, m := range emphasis.FindAllStringSubmatchIndex(highlight, -1) {
		match := html.UnescapeString(highlight[m[2]:m[3]])
		all = append(all, fragment{html.UnescapeString(highlight[done:m[0]]), false}, fragment{match, true})
		if len(match) > len(all[longest].Text) {
			longest = len(all) - 1
		}
		done = m[1]
	}
	if all == nil {
		return nil
	}
	all = append(all, fragment{html.UnescapeString(highlight[done:]), false})
	return cutEnd(cutStart(all, longest))
}

// cutStart keeps excerptLead characters before the fragment with an index.
func cutStart(all []fragment, index int) []fragment {
	room := excerptLead
	for i := index - 1; i >= 0; i-- {
		text := []rune(all[i].Text)
		if len(text) > room {
			all[i].Text = cutMark + string(text[len(text)-room:])
			return all[i:]
		}
		room -= len(text)
	}
	return all
}

// cutEnd keeps the first excerptLength characters.
func cutEnd(all []fragment) []fragment {
	room := excerptLength
	for i, f := range all {
		length := utf8.RuneCountInString(f.Text)
		if length > room {
			all[i].Text = printable.Cut(f.Text, room, cutMark)
			return all[:i+1]
		}
		room -= length
	}
	return all
}

// preview returns the start of a value, for a list.
func preview(data []byte) string {
	const longestEscape = len(`\ud83d\ude00`)
	start := data[:min(len(data), longestEscape*(previewLength+1))]
	if json.Valid(data) {
		start = unescape(start)
	}
	return printable.Cut(string(start), previewLength, cutMark)
}
