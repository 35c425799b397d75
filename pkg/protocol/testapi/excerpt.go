package testapi

import (
	"slices"
	"unicode/utf8"
)

// Excerpt returns a copy of at most limit bytes of a body: as text if they are UTF-8, and else as binary. limit is at least
// utf8.UTFMax.
func Excerpt(body []byte, limit int) (text string, binary []byte, truncated bool) {
	if truncated = len(body) > limit; truncated {
		end := limit
		for end > limit-utf8.UTFMax && !utf8.RuneStart(body[end]) { // a cut between two runes lets text stay text
			end--
		}
		body = body[:end]
	}
	if utf8.Valid(body) {
		return string(body), nil, truncated
	}
	return "", slices.Clone(body), truncated
}
