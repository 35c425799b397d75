// Package printable makes text from files, spans and other programs safe to print on a terminal, and shortens it.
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

// JSON returns a JSON text with the same value that cannot control a terminal. JSON itself escapes only the control
// characters below the space. Bytes that are not UTF-8 become U+FFFD.
func JSON(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r > ' ' && controls(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func controls(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control)
}

func escape(s, keep string) string {
	var b strings.Builder
	done := 0
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		var shown string
		switch {
		case r == utf8.RuneError && size == 1:
			shown = fmt.Sprintf(`\x%02x`, s[i])
		case controls(r) && !strings.ContainsRune(keep, r):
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
