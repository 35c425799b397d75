// Package printable makes text from files, spans and other programs safe to print on a terminal.
package printable

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Line returns s as one line that cannot control a terminal. Control characters, line breaks, the characters
// that change the direction of text, and bytes that are not UTF-8 become escapes as in Go: \n, \x1b, \u202e.
// A backslash stays as it is, so Windows paths are readable and a second call changes nothing.
func Line(s string) string { return escape(s, "") }

// Text is like Line, but keeps line feeds and tabs. It is for a message of several lines.
func Text(s string) string { return escape(s, "\n\t") }

func escape(s, keep string) string {
	var b strings.Builder
	done := 0
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		var shown string
		switch {
		case r == utf8.RuneError && size == 1:
			shown = fmt.Sprintf(`\x%02x`, s[i])
		case unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) && !strings.ContainsRune(keep, r):
			shown = strings.Trim(strconv.QuoteRuneToASCII(r), "'")
		}
		if shown != "" {
			b.WriteString(s[done:i])
			b.WriteString(shown)
			done = i + size
		}
		i += size
	}
	if done == 0 {
		return s
	}
	return b.String() + s[done:]
}
