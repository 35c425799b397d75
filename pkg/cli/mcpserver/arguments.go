package mcpserver

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// inPath checks the arguments that become part of a path, given as pairs of name and value. With a segment "..", a call
// could reach another API of the sidecar, such as that of secrets, or another directory than that of the logs.
func inPath(pairs ...string) error {
	for pair := range slices.Chunk(pairs, 2) {
		if slices.Contains(segments(pair[1]), "..") {
			return usage(`%s has the path segment "..", which these tools refuse`, pair[0])
		}
	}
	return nil
}

// maxDecodings is how often a path may be percent-encoded. Each hop decodes it at most once.
const maxDecodings = 8

var escape = regexp.MustCompile(`%[0-9a-fA-F]{2}`)

// segments divides a path as the most lenient server would, in lower case.
func segments(path string) []string {
	for range maxDecodings {
		path = escape.ReplaceAllStringFunc(path, func(escaped string) string {
			plain, _ := url.PathUnescape(escaped) // it is valid
			return plain
		})
	}
	return strings.FieldsFunc(strings.ToLower(path), func(c rune) bool { return strings.ContainsRune(`/\?#;`, c) })
}

// oneOf checks an argument that has a few values, or is empty.
func oneOf(name, value string, values ...string) error {
	if value != "" && !slices.Contains(values, value) {
		return usage("%s is %q: use one of %s", name, value, strings.Join(values, ", "))
	}
	return nil
}

// given checks that arguments are not empty. It takes pairs of name and value.
func given(pairs ...string) error {
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] == "" {
			return usage("%s is required", pair[0])
		}
	}
	return nil
}
