package security

import (
	"net/url"
	"strings"
)

// AllowPath is Allow for an HTTP app, which gets the escaped path as it is. The rules decide on the
// unescaped path. A path that servers read in different ways is denied, because the app could take it for
// another operation than the rules do.
func (p *Policy) AllowPath(caller *ID, escaped, verb string) Decision {
	plain, err := url.PathUnescape(escaped)
	if err != nil {
		return Decision{Reason: "the path has an invalid escape"}
	}
	decision := p.Allow(caller, plain, verb)
	if !decision.Allowed || !p.readsPaths {
		return decision
	}
	bare := withoutParameters(plain)
	if cause := secondReading(escaped, plain, bare); cause != "" {
		return Decision{ByApp: decision.ByApp, Reason: "the path has " + cause + ", which servers read in different ways: send such a value in the query or the body"}
	}
	if bare != plain {
		return p.Allow(caller, bare, verb)
	}
	return decision
}

// secondReading returns what gives a path a second reading, or "".
func secondReading(escaped, plain, bare string) string {
	escaped, lower := strings.ToLower(escaped), strings.ToLower(plain)
	switch {
	case strings.Contains(escaped, "%2f"):
		return "an escaped slash"
	case strings.Contains(plain, `\`):
		return "a backslash"
	case strings.ContainsAny(plain, "?#"):
		return `an escaped "?" or "#"`
	case strings.Contains(lower, "%2f"), strings.Contains(lower, "%2e"), strings.Contains(lower, "%5c"):
		return "a slash, backslash or dot that is escaped twice"
	case strings.Contains(bare, "//"):
		return "an empty segment"
	case strings.Contains(bare+"/", "/../"), strings.Contains(bare+"/", "/./"):
		return "a dot segment"
	}
	return ""
}

// withoutParameters returns a path as servers read it that ignore the part of a segment after a semicolon.
func withoutParameters(path string) string {
	if !strings.Contains(path, ";") {
		return path
	}
	segments := strings.Split(path, "/")
	for i, segment := range segments {
		segments[i], _, _ = strings.Cut(segment, ";")
	}
	return strings.Join(segments, "/")
}
