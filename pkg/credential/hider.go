package credential

import (
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"

	"github.com/hyperdapr/dapr/pkg/internal/security/secretname"
)

// minLength is the size of the shortest value that is hidden, in bytes. Shorter ones are in every text.
const minLength = 3

// Hider replaces the secrets of one component with asterisks. A nil Hider changes nothing. It is safe for
// concurrent use.
type Hider struct {
	secrets func() *secrets // most components never fail, so it looks for them on its first use
}

// secrets are what a Hider looks for.
type secrets struct {
	values []string
	parts  parts
}

// NewHider returns the Hider for the settings of a component, which must not change afterwards. It knows the values
// of the settings that are named in fromStore, those of settings such as redisPassword, and the credentials within
// all values, such as the password in a URL. Of the last two, it also hides the parts that a parser has split off.
func NewHider(settings, fromStore map[string]string) *Hider {
	return &Hider{sync.OnceValue(func() *secrets {
		var whole, passwords []string
		for name, value := range settings {
			_, stored := fromStore[name]
			switch kind := kindOf(name, value); {
			case kind == secretname.Single, kind == secretname.Ambiguous:
				passwords = append(passwords, value)
			case kind == secretname.Compound, stored:
				whole = append(whole, value) // it may be a connection string, whose host must stay readable
			}
			whole = append(whole, within(value)...)
			passwords = append(passwords, passwordsIn(value)...)
		}
		s := new(secrets)
		for _, value := range slices.Concat(whole, passwords) {
			s.values = append(s.values, spellings(value)...)
		}
		for _, password := range passwords {
			s.parts.add(spellings(password))
		}
		slices.Sort(s.values)
		s.values = slices.DeleteFunc(slices.Compact(s.values), func(v string) bool { return len(v) < minLength })
		return s
	})}
}

// kindOf is secretname.KindOf with the exceptions for the settings of components.
func kindOf(name, value string) secretname.Kind {
	lower := strings.ReplaceAll(strings.ToLower(name), "_", "")
	endsWith := func(endings ...string) bool {
		return slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(lower, ending) })
	}
	switch {
	case strings.Contains(value, "PRIVATE KEY"):
		return secretname.Single
	case value == "true", value == "false", endsWith("partitionkey", "orderingkey", "routingkey", "sentinelkey", "publickey"),
		endsWith("clientkey"),        // without a private key in it, it is the path of a file
		endsWith("connectionstring"): // it may have no credential, and within finds those that it has
		return secretname.None
	}
	return secretname.KindOf(name)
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
		inJSON, _ := json.Marshal(plain) // a string cannot fail
		all = append(all, plain, quoted[1:len(quoted)-1], string(inJSON[1:len(inJSON)-1]),
			url.QueryEscape(plain), url.PathEscape(plain), url.User(plain).String())
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Text returns the text without the secrets.
func (h *Hider) Text(text string) string {
	if h == nil || text == "" {
		return text
	}
	var secret []bool // for each byte, because secrets can overlap
	hide := func(from, to int) {
		if secret == nil {
			secret = make([]bool, len(text))
		}
		for i := from; i < to; i++ {
			secret[i] = true
		}
	}
	for _, value := range h.secrets().values {
		for from := 0; ; from++ {
			at := strings.Index(text[from:], value)
			if at < 0 {
				break
			}
			from += at
			if !inLongerWord(text, from, from+len(value)) {
				hide(from, from+len(value))
			}
		}
	}
	h.secrets().parts.find(text, hide)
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
