package httpapi

import (
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/hyperdapr/dapr/pkg/runtime/urlquery"
)

// Param returns a path parameter, unescaped ("+" stays a plus). It
// is empty if the route has no such parameter. Param reads the URL on every
// call, so that finding a route allocates nothing.
func Param(r *http.Request, name string) string {
	raw := RawParam(r, name)
	value, err := url.PathUnescape(raw)
	if err != nil { // net/http has refused such a URL
		return raw
	}
	return value
}

// RawParam returns a path parameter as the client sent it, without unescaping.
// Repeated slashes inside a "{name...}" remain.
func RawParam(r *http.Request, name string) string {
	pattern, rest := r.Pattern, SentPath(r.URL)
	if !strings.HasPrefix(rest, "/") || hasDotSegment(rest) {
		rest = cleanPath(rest)
	}
	for pattern != "" && rest != "" {
		for strings.HasPrefix(rest, "//") {
			rest = rest[1:]
		}
		var want, got string
		tail := rest[1:]
		want, pattern = nextSegment(pattern)
		got, rest = nextSegment(rest)
		if !isParam(want) {
			continue
		}
		switch want = want[1 : len(want)-1]; {
		case want == name:
			return got
		case strings.TrimSuffix(want, "...") == name:
			return tail
		}
	}
	return ""
}

// Query returns the first value of a query parameter, unescaped, or "". Without
// a query it allocates nothing, unlike r.URL.Query().
func Query(r *http.Request, name string) string {
	for key, value := range urlquery.All(r.URL.RawQuery) {
		if key == name {
			return value
		}
	}
	return ""
}

// QueryAll returns all values of a query parameter, unescaped, or nil.
func QueryAll(r *http.Request, name string) []string {
	var all []string
	for key, value := range urlquery.All(r.URL.RawQuery) {
		if key == name {
			all = append(all, value)
		}
	}
	return all
}

// Metadata returns the query's "metadata.x=y" pairs as {"x": "y"}, or nil. If a
// key is repeated, its first value counts.
func Metadata(r *http.Request) map[string]string {
	var m map[string]string
	for key, value := range urlquery.All(r.URL.RawQuery) {
		key, ok := strings.CutPrefix(key, "metadata.")
		if !ok {
			continue
		}
		if m == nil {
			m = make(map[string]string)
		}
		if _, dup := m[key]; !dup {
			m[key] = value
		}
	}
	return m
}

// nextSegment splits "/a/b" into "a" and "/b".
func nextSegment(p string) (segment, rest string) {
	p = p[1:]
	if i := strings.IndexByte(p, '/'); i >= 0 {
		return p[:i], p[i:]
	}
	return p, ""
}

// cleanPath resolves "//", "." and ".." in an escaped path. It keeps a trailing
// slash.
func cleanPath(p string) string {
	if p == "" || p[0] != '/' {
		p = "/" + p
	}
	if !strings.Contains(p, "//") && !strings.Contains(p, "/.") {
		return p
	}
	cleaned := path.Clean(p)
	if cleaned != "/" && (strings.HasSuffix(p, "/") || strings.HasSuffix(p, "/.") || strings.HasSuffix(p, "/..")) {
		cleaned += "/"
	}
	return cleaned
}
