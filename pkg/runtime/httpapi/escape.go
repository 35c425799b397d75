package httpapi

import (
	"fmt"
	"net/url"
	"strings"
)

// SentPath returns the path of a URL with the escapes that the client has sent. URL.EscapedPath
// discards all of them if the path also has a character that needs one, such as "|".
func SentPath(u *url.URL) string {
	if u.RawPath != "" {
		if plain, err := url.PathUnescape(u.RawPath); err == nil && plain == u.Path {
			return EscapeIllegal(u.RawPath)
		}
	}
	return u.EscapedPath()
}

// EscapeIllegal escapes the bytes that the path of a URL cannot have. Percent signs stay as they are.
func EscapeIllegal(path string) string {
	if !strings.ContainsFunc(path, illegal) {
		return path
	}
	var escaped []byte
	for _, c := range []byte(path) {
		if illegal(rune(c)) {
			escaped = fmt.Appendf(escaped, "%%%02X", c)
		} else {
			escaped = append(escaped, c)
		}
	}
	return string(escaped)
}

func illegal(c rune) bool {
	switch c {
	case '"', '#', '<', '>', '?', '\\', '^', '`', '{', '|', '}':
		return true
	}
	return c <= ' ' || c > '~'
}

// hasDotSegment reports whether a path has the segment "." or "..".
func hasDotSegment(path string) bool {
	for segment := range strings.SplitSeq(path, "/") {
		if segment == "." || segment == ".." {
			return true
		}
	}
	return false
}
