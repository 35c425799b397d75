package secrettext

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// escapes returns a value as it is, and as it appears in a JSON string, a query and a path.
func escapes(value string) []string {
	return []string{value, inJSON(value), url.QueryEscape(value), url.PathEscape(value)}
}

// inJSON returns a value as encoding/json writes it, without the quotes.
func inJSON(value string) string {
	quoted, _ := json.Marshal(value) // every string has a JSON form
	return string(quoted[1 : len(quoted)-1])
}

// spellings returns the ways in which drivers write a value, without repetitions.
func spellings(value string) []string {
	value = strings.TrimSpace(value)       // drivers drop the line break after a secret from a file
	inPath, _ := url.PathUnescape(value)   // empty if the value is no part of a URL
	inQuery, _ := url.QueryUnescape(value) // it has a plus for a space
	unquoted := strings.NewReplacer(`\\`, `\`, `\'`, `'`, `\"`, `"`, `''`, `'`, `""`, `"`, `}}`, `}`).Replace(value)
	var all []string
	for _, plain := range []string{value, inPath, inQuery, unquoted} {
		if plain == "" {
			continue
		}
		quoted := strconv.Quote(plain)
		all = append(all, escapes(plain)...)
		all = append(all, quoted[1:len(quoted)-1], url.User(plain).String())
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// NewReplacer returns a Replacer for the secrets as they appear in HTTP messages: plain, escaped for JSON or a URL, or in
// Base64. Unlike Values, it replaces only whole secrets, also within a longer word. No secret may be empty.
func NewReplacer(secrets []string, placeholder string) *strings.Replacer {
	var all []string
	for _, secret := range secrets {
		escaped := inJSON(secret)
		minimal := CanonicalJSON(`"`+escaped+`"`, "")
		all = append(all, escapes(secret)...)
		all = append(all, minimal[1:len(minimal)-1], strings.ReplaceAll(escaped, "/", `\/`), base64.StdEncoding.EncodeToString([]byte(secret)))
	}
	slices.SortFunc(all, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }) // one may contain another
	var pairs []string
	for _, spelling := range slices.Compact(all) {
		pairs = append(pairs, spelling, placeholder)
	}
	return strings.NewReplacer(pairs...)
}
