package secrettext

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// minLength is the size of the shortest value that is hidden, in bytes. Shorter ones are in every text.
const minLength = 3

// Values is a set of known secrets. A nil Values finds nothing. It is safe for concurrent use.
type Values struct {
	spellings []string
	parts     parts
	encoded   []encoded
}

// InSettings returns the secrets of a component: the values of the settings that are named in fromStore, those of
// settings such as redisPassword, and the credentials within all values, such as the password in a URL. Of the last two,
// it also finds the parts that a parser has split off.
func InSettings(settings, fromStore map[string]string) *Values {
	var whole, passwords []string
	for name, value := range settings {
		_, stored := fromStore[name]
		switch kind := kindOf(name, value); {
		case kind == SingleName, kind == AmbiguousName:
			passwords = append(passwords, value)
		case kind == CompoundName, stored:
			whole = append(whole, value) // it may be a connection string, whose host must stay readable
		}
		whole = append(whole, within(value)...)
		passwords = append(passwords, passwordsIn(value)...)
	}
	v := new(Values)
	for _, value := range slices.Concat(whole, passwords) {
		v.spellings = append(v.spellings, spellings(value)...)
	}
	for _, password := range passwords {
		v.parts.add(spellings(password))
	}
	slices.Sort(v.spellings)
	v.spellings = slices.DeleteFunc(slices.Compact(v.spellings), func(s string) bool { return len(s) < minLength })
	return v
}

// InAnyEncoding returns Values that also find the secrets in Base64, with any escapes, and line by line. It does not look
// for other parts of a secret: an error repeats its argument, so its mask would confirm a guess.
func InAnyEncoding(secrets []string) *Values {
	secrets = slices.Compact(slices.Sorted(slices.Values(secrets)))
	numbered := make(map[string]string, len(secrets)) // a number is the name of no password
	for i, secret := range secrets {
		numbered[strconv.Itoa(i)] = secret
	}
	v := InSettings(numbered, numbered)
	for _, secret := range secrets {
		v.encoded = append(v.encoded, encodingsOf(secret)...)
	}
	slices.SortStableFunc(v.encoded, func(a, b encoded) int { return b.size - a.size }) // one may contain another
	return v
}

// kindOf is NameKindOf with the exceptions for the settings of components.
func kindOf(name, value string) NameKind {
	lower := strings.ReplaceAll(strings.ToLower(name), "_", "")
	endsWith := func(endings ...string) bool {
		return slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(lower, ending) })
	}
	switch {
	case strings.Contains(value, "PRIVATE KEY"):
		return SingleName
	case value == "true", value == "false", endsWith("partitionkey", "orderingkey", "routingkey", "sentinelkey", "publickey"),
		endsWith("clientkey"),        // without a private key in it, it is the path of a file
		endsWith("connectionstring"): // it may have no credential, and within finds those that it has
		return NoSecretName
	}
	return NameKindOf(name)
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

// Hide returns the text with Placeholder for each secret.
func (v *Values) Hide(text string) string {
	if v == nil {
		return text
	}
	text = v.hideSpellings(text)
	for _, e := range v.encoded {
		if strings.Contains(text, e.longest) {
			text = e.pattern().ReplaceAllLiteralString(text, Placeholder)
		}
	}
	return text
}

// hideSpellings replaces the spellings of the secrets, and the parts of passwords.
func (v *Values) hideSpellings(text string) string {
	var secret []bool // for each byte, because secrets can overlap
	hide := func(from, to int) {
		if secret == nil {
			secret = make([]bool, len(text))
		}
		for i := from; i < to; i++ {
			secret[i] = true
		}
	}
	for _, value := range v.spellings {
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
	v.parts.find(text, hide)
	if secret == nil {
		return text
	}
	var b strings.Builder
	for i := range len(text) {
		if !secret[i] {
			b.WriteByte(text[i])
		} else if i == 0 || !secret[i-1] {
			b.WriteString(Placeholder)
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
