package binarystore

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file has the syntax of RFC 9110 for ranges and entity tags. http.ServeContent cannot do that work: it does not tell
// its reader where a range ends, and rejects the unknown units that a server must ignore.

// oneRange matches a Range header with one range of bytes. A list may have empty elements.
var oneRange = regexp.MustCompile(`^(?i:bytes)=[ \t,]*([0-9]*)-([0-9]*)[ \t,]*$`)

// byteRange has the two numbers of a range. An omitted one is -1.
type byteRange struct{ first, last int64 }

// parseRange returns false for a header that the server ignores: another unit, several ranges, or invalid syntax.
func parseRange(header string) (byteRange, bool) {
	match := oneRange.FindStringSubmatch(header)
	if match == nil {
		return byteRange{}, false
	}
	number := func(digits string) int64 {
		if digits == "" {
			return -1
		}
		n, _ := strconv.ParseInt(digits, 10, 64) // an overflow gives the largest number
		return n
	}
	r := byteRange{number(match[1]), number(match[2])}
	return r, r.first >= 0 || r.last >= 0
}

// within returns the part of a file of that size, or false if the range cannot be satisfied.
func (r byteRange) within(size int64) (Part, bool) {
	if r.first < 0 {
		length := min(r.last, size)
		return Part{Offset: size - length, Length: length}, r.last > 0
	}
	last := size - 1
	if r.last >= 0 {
		last = min(last, r.last)
	}
	return Part{Offset: r.first, Length: last - r.first + 1}, r.first <= last
}

// entityTag returns the strong ETag of a file, or "" if the store has no versions. The hash gives all stores one syntax.
func entityTag(info Info) string {
	if info.Version == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(info.Version))
	return fmt.Sprintf(`"%x"`, sum[:16])
}

// hasTag reports whether the values of If-Match or If-None-Match have "*" or one of the tags.
func hasTag(values []string, tags ...string) bool {
	for listed := range strings.SplitSeq(strings.Join(values, ","), ",") {
		listed = strings.TrimSpace(listed)
		if listed == "*" || listed != "" && slices.Contains(tags, listed) {
			return true
		}
	}
	return false
}
