package smtp

import (
	"encoding/base64"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// A line of a header should have at most goodLine bytes (RFC 2047), and must have at most maxLine
	// (RFC 5322).
	goodLine = 76
	maxLine  = 998
	// wordBytes is how much text an encoded word holds that fits in the first line of the subject.
	wordBytes = 39
)

// fold returns a header field whose lines are broken at spaces.
func fold(name, value string) string {
	var out strings.Builder
	out.WriteString(name + ":")
	line := out.Len()
	for i, word := range strings.Split(value, " ") {
		if i > 0 && word != "" && line+1+len(word) > goodLine {
			out.WriteString("\r\n")
			line = 0
		}
		out.WriteString(" " + word)
		line += 1 + len(word)
	}
	return out.String() + "\r\n"
}

// subjectField returns the field Subject. The package mime cannot be used: it leaves ASCII of any
// length as it is, and its words are too long for the first line.
func subjectField(subject string) string {
	plain := fold("Subject", subject)
	if !strings.ContainsFunc(subject, func(r rune) bool { return r < ' ' || r > '~' }) &&
		!slices.ContainsFunc(strings.Split(plain, "\r\n"), func(line string) bool { return len(line) > maxLine }) {
		return plain
	}
	var words []string
	for rest := strings.ToValidUTF8(subject, "\uFFFD"); rest != ""; {
		n := min(len(rest), wordBytes)
		for n < len(rest) && !utf8.RuneStart(rest[n]) {
			n--
		}
		words = append(words, "=?UTF-8?b?"+base64.StdEncoding.EncodeToString([]byte(rest[:n]))+"?=")
		rest = rest[n:]
	}
	return fold("Subject", strings.Join(words, " "))
}
