package binarystore

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxName is the length of the longest name with its prefix, in bytes. It is the limit of the object stores.
const maxName = 1024

// checkName returns an error that wraps ErrName unless the name is a clean relative path of at most limit bytes.
func checkName(name string, limit int) error {
	switch {
	case name == "":
		return fmt.Errorf("%w: it is empty", ErrName)
	case len(name) > limit:
		return fmt.Errorf("%w: it has %d bytes, and the limit in this store is %d", ErrName, len(name), limit)
	case !utf8.ValidString(name), strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf("%w %q: it must be UTF-8 without control characters", ErrName, name)
	case strings.Contains(name, `\`): // Azure Blob Storage and Windows take it for a slash
		return fmt.Errorf("%w %q: it must not contain a backslash; separate directories with a slash", ErrName, name)
	}
	for segment := range strings.SplitSeq(name, "/") {
		if segment == "" || segment == "." || segment == ".." {
			return fmt.Errorf(`%w %q: it must be a relative path such as "2026/report.pdf", without empty, "." or ".." segments`, ErrName, name)
		}
	}
	return nil
}

// checkPrefix returns an error if no valid name of at most limit bytes can begin with the prefix.
func checkPrefix(prefix string, limit int) error {
	if checkName(prefix, limit) == nil || checkName(prefix+"x", limit) == nil {
		return nil
	}
	return fmt.Errorf("no name can begin with the prefix: %w", checkName(prefix, limit))
}
