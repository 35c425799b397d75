package printable

import (
	"strings"
	"unicode/utf8"
)

// Cut returns the first characters of a text. If there are more, the mark follows them.
func Cut(text string, characters int, mark string) string {
	for i := range text {
		if characters == 0 {
			return text[:i] + mark
		}
		characters--
	}
	return text
}

// Fit is like Cut, but the mark counts among the characters.
func Fit(text string, characters int, mark string) string {
	if utf8.RuneCountInString(text) <= characters {
		return text
	}
	return Cut(text, characters-utf8.RuneCountInString(mark), mark)
}

// CutBytes returns a text of at most so many bytes as it is. Of a longer one, it returns the Head and the mark.
func CutBytes(text string, bytes int, mark string) string {
	if len(text) <= bytes {
		return text
	}
	return Head(text, bytes) + mark
}

// Head returns the first bytes of a text, without those that are not UTF-8, such as a part of a character. It does not
// keep the memory of the rest.
func Head(text string, bytes int) string {
	if len(text) > bytes {
		text = strings.Clone(text[:bytes])
	}
	return strings.ToValidUTF8(text, "")
}
