package credential

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
)

// minLength is the size of the shortest value that is hidden, in bytes. Shorter ones are in every text.
const minLength = 3

// Hider replaces the secrets of one component with asterisks. A nil Hider changes nothing. It is safe for
// concurrent use.
type Hider struct {
	values func() []string // most components never fail, so it looks for them on its first use
}

// NewHider returns the Hider for the settings of a component, which must not change afterwards. It knows the values
// of the settings that are named in fromStore, those of settings such as redisPassword, and the credentials within
// all values, such as the password in a URL.
func NewHider(settings, fromStore map[string]string) *Hider {
	return &Hider{sync.OnceValue(func() (values []string) {
		for name, value := range settings {
			if _, secret := fromStore[name]; secret || sensitive(name, value) {
				values = append(values, spellings(value)...)
			}
			for _, found := range within(value) {
				values = append(values, spellings(found)...)
			}
		}
		slices.Sort(values)
		return slices.DeleteFunc(slices.Compact(values), func(v string) bool { return len(v) < minLength })
	})}
}

// sensitive reports whether a setting is a credential as a whole.
func sensitive(name, value string) bool {
	name = strings.ReplaceAll(strings.ToLower(name), "_", "")
	endsWith := func(endings ...string) bool {
		return slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(name, ending) })
	}
	switch {
	case strings.Contains(value, "PRIVATE KEY"):
		return true
	case value == "true", value == "false", endsWith("partitionkey", "orderingkey", "routingkey", "sentinelkey", "publickey"),
		endsWith("clientkey"): // without a private key in it, it is the path of a file
		return false
	}
	return endsWith("password", "passphrase", "secret", "token", "key", "jwt", "azurecertificate")
}

// within returns the credentials in a connection string or a list of URLs.
func within(value string) (found []string) {
	for _, part := range slices.Compact(append(strings.Split(value, ","), value)) {
		for _, pattern := range forms() {
			for _, match := range pattern.FindAllStringSubmatch(part, -1) {
				found = append(found, strings.Trim(match[1], `'"{}`))
			}
		}
	}
	return found
}

// spellings returns the ways in which drivers write a value.
func spellings(value string) []string {
	value = strings.TrimSpace(value)      // drivers drop the line break after a secret from a file
	decoded, _ := url.PathUnescape(value) // empty if the value is no part of a URL
	quoted := strconv.Quote(value)
	return []string{value, decoded, quoted[1 : len(quoted)-1], url.QueryEscape(value)}
}

// Text returns the text without the secrets.
func (h *Hider) Text(text string) string {
	if h == nil || text == "" {
		return text
	}
	var secret []bool // for each byte, because secrets can overlap
	for _, value := range h.values() {
		for from := 0; ; from++ {
			at := strings.Index(text[from:], value)
			if at < 0 {
				break
			}
			if from += at; inLongerWord(text, from, from+len(value)) {
				continue
			}
			if secret == nil {
				secret = make([]bool, len(text))
			}
			for i := range len(value) {
				secret[from+i] = true
			}
		}
	}
	if secret == nil {
		return text
	}
	var b strings.Builder
	for i := range len(text) {
		if !secret[i] {
			b.WriteByte(text[i])
		} else if i == 0 || !secret[i-1] {
			b.WriteString("***")
		}
	}
	return b.String()
}

// inLongerWord reports whether text[from:to] is a plain word or number that goes on before or after it. So the
// password "postgres" leaves the type state.postgresql readable.
func inLongerWord(text string, from, to int) bool {
	for _, is := range []func(rune) bool{unicode.IsLower, unicode.IsDigit} {
		if strings.TrimFunc(text[from:to], is) == "" {
			return from > 0 && is(rune(text[from-1])) || to < len(text) && is(rune(text[to]))
		}
	}
	return false
}

// Err returns an error whose text has no secrets. It wraps err, so errors.Is and errors.As work as before.
func (h *Hider) Err(err error) error {
	if h == nil || err == nil {
		return err
	}
	text := err.Error()
	if clean := h.Text(text); clean != text {
		return &hidden{clean, err}
	}
	return err
}

type hidden struct {
	text  string
	cause error
}

func (e *hidden) Error() string { return e.text }
func (e *hidden) Unwrap() error { return e.cause }
