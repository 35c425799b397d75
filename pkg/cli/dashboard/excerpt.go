package dashboard

import (
	"html"
	"regexp"
	"unicode/utf8"
)

const (
	// excerptLength is how much of a highlighted field a hit shows, and excerptLead how much of that precedes the first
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

// excerpt returns the part of a highlight around its first match, or nil if it has no match. A highlight is HTML from a
// store, so it never reaches the page as such: any tag but <em> becomes text.
func excerpt(highlight string) []fragment {
	matches := emphasis.FindAllStringSubmatchIndex(highlight, excerptLength)
	if matches == nil {
		return nil
	}
	var all []fragment
	done := 0
	for _, m := range matches {
		all = append(all, fragment{html.UnescapeString(highlight[done:m[0]]), false}, fragment{html.UnescapeString(highlight[m[2]:m[3]]), true})
		done = m[1]
	}
	all = append(all, fragment{html.UnescapeString(highlight[done:]), false})

	if lead := []rune(all[0].Text); len(lead) > excerptLead {
		all[0].Text = cutMark + string(lead[len(lead)-excerptLead:])
	}
	room := excerptLength
	for i, f := range all {
		length := utf8.RuneCountInString(f.Text)
		if length > room {
			all[i].Text = cut(f.Text, room)
			return all[:i+1]
		}
		room -= length
	}
	return all
}

// cut returns at most the first limit characters of a text, and marks a cut.
func cut(text string, limit int) string {
	for i := range text {
		if limit == 0 {
			return text[:i] + cutMark
		}
		limit--
	}
	return text
}

// preview returns the start of a value, for a list.
func preview(data []byte) string { return cut(string(unescaped(data)), previewLength) }
