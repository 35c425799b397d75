package secrettext

import (
	"regexp"
	"strings"
	"sync"
	"unicode"
)

// This file has the one list of names that indicate a secret, for errors, logs, the dashboard, "dapr mcp" and
// recordings. Each of those keeps its own exceptions, such as cursors in a recording.

// The list, as regular expressions that need the flag i.
const (
	passwords = `pass[_.-]?(?:word|wd|phrase)`
	// keyKinds come before "key".
	keyKinds = `(?:api|access|account|private|master|secret|encryption|signing|seed|ssh|subscription)`
	// nouns also occur in sentences, such as "invalid token: expired".
	nouns       = `secret|token|jwt`
	secretWords = passwords + `|` + keyKinds + `[_. -]?key|encryption[_. -]?keys|` + nouns + `|azure[_.-]?certificate`
	// abbreviations count only at the end of a name.
	abbreviations = `pwd|[_.-]pass`
	compounds     = `credentials?|authorization|cookie|connection[_.-]?string`
	signatures    = `signature|\bsig`
	ambiguous     = `key|auth|session|sessionid|` + signatures
)

// These regular expressions find the end of a name within a text. They have no groups, and need the flag i.
const (
	// NameInText is for a name before "=", or in JSON. Its value is one credential.
	NameInText = `(?:` + secretWords + `|` + abbreviations + `|` + signatures + `)`
	// CompoundNameInText is for a name of the kind CompoundName. Its value can have spaces and separators.
	CompoundNameInText = `(?:` + compounds + `)`
	// NameInProse is for a name before a colon and a space. It leaves out what can be a part of a sentence.
	NameInProse = `(?:` + passwords + `|api key|` + keyKinds + `[_.-]?key|[_-](?:` + nouns + `)|(?:` + nouns + `)')`
)

// A NameKind says what a name tells about its value.
type NameKind int

const (
	// NoSecretName is a name that indicates no secret.
	NoSecretName NameKind = iota
	// AmbiguousName is a name such as "key" or "session". It has a credential in a setting, a header or a variable, but
	// often not in an app's data.
	AmbiguousName
	// CompoundName is a name such as "cookie" or "connectionString", whose value has credentials among other parts.
	CompoundName
	// SingleName is a name such as "password" or "apiKey", whose value is one credential.
	SingleName
)

type patterns struct{ single, compound, ambiguous, anywhere *regexp.Regexp }

var compiled = sync.OnceValue(func() patterns {
	ending := func(names string) *regexp.Regexp { return regexp.MustCompile(`(?i)(?:` + names + `)$`) }
	return patterns{
		single:    ending(secretWords + `|` + abbreviations),
		compound:  ending(compounds),
		ambiguous: ending(ambiguous),
		anywhere:  regexp.MustCompile(`(?i)` + secretWords + `|` + compounds + `|(?:` + abbreviations + `)$`),
	}
})

// NameKindOf judges a name by its end, with and without its separators. So "max_tokens" and "tokenURL" are NoSecretName.
func NameKindOf(name string) NameKind {
	plain := PlainName(name)
	switch p := compiled(); {
	case p.single.MatchString(name), p.single.MatchString(plain):
		return SingleName
	case p.compound.MatchString(plain):
		return CompoundName
	case name == "DESKTOP_SESSION", name == "GDMSESSION": // these variables name a desktop
		return NoSecretName
	case p.ambiguous.MatchString(plain):
		return AmbiguousName
	}
	return NoSecretName
}

// MentionsName reports whether a SingleName or CompoundName name is anywhere in a name, such as in "passwordHash". It suits output
// that only people and models read, where hiding too much breaks nothing.
func MentionsName(name string) bool {
	return compiled().anywhere.MatchString(strings.ReplaceAll(strings.ToLower(name), "secretar", " ")) // a secretary is none
}

// PlainName returns a name in lower case, without its separators.
func PlainName(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}
