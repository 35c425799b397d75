// Package urlquery is the parser for the queries of the HTTP API. Unlike net/url, it takes a semicolon as an ordinary
// character, because clients send values such as "text/plain;charset=utf-8" unescaped.
package urlquery

import (
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"
)

// Check returns an error that names the first parameter that cannot be decoded. The router refuses such a request, so
// the handlers lose no parameter.
func Check(query string) error {
	for pair := range strings.SplitSeq(query, "&") {
		if _, _, ok := decode(pair); !ok {
			name, _, _ := strings.Cut(pair, "=")
			return fmt.Errorf("the parameter %.100q of the URL is not percent-encoded: write a percent sign as %%25", name)
		}
	}
	return nil
}

// All yields the decoded names and values in order. It skips what Check refuses, and values without a name.
func All(query string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for pair := range strings.SplitSeq(query, "&") {
			if name, value, ok := decode(pair); ok && name != "" && !yield(name, value) {
				return
			}
		}
	}
}

// Values returns the parameters that All yields.
func Values(query string) url.Values {
	values := make(url.Values)
	for name, value := range All(query) {
		values.Add(name, value)
	}
	return values
}

// Join concatenates encoded queries, any of which may be empty.
func Join(queries ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(queries), func(q string) bool { return q == "" }), "&")
}

func decode(pair string) (name, value string, ok bool) {
	name, value, _ = strings.Cut(pair, "=")
	name, nameErr := url.QueryUnescape(name)
	value, valueErr := url.QueryUnescape(value)
	return name, value, nameErr == nil && valueErr == nil
}
