package driver

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// This file lets the driver of a state store say which keys its database cannot take. The
// building block responds to a request for such a key with status 400 and the driver's rule.

// KeyChecker is a driver whose database cannot take every key.
type KeyChecker interface {
	// CheckKey returns an error that states the rule if the key breaks it. The key is given as stored in the
	// database, with its prefix. The building block calls CheckKey after Init, concurrently, for all keys
	// of a request before it executes any part of it. CheckKey must not block.
	CheckKey(key string) error
}

// KeyError says that a key breaks a rule. Every method of a driver may return or wrap it, for the rules that only the
// server can check.
type KeyError struct {
	// Rule is a sentence, such as "a key must be valid UTF-8".
	Rule string
}

// Error returns the rule.
func (e *KeyError) Error() string { return e.Rule }

// KeyErrorf returns an *Error with a formatted rule.
func KeyErrorf(format string, args ...any) error {
	return &KeyError{Rule: fmt.Sprintf(format, args...)}
}

// KeyRule is a KeyChecker for the usual rules. A driver embeds it. The zero value allows every key.
type KeyRule struct {
	// MaxBytes and MaxCharacters limit the length. 0 means no limit.
	MaxBytes, MaxCharacters int
	// UTF8 demands valid UTF-8.
	UTF8 bool
	// NoControl forbids the control characters of ASCII: U+0000 to U+001F, and U+007F.
	NoControl bool
	// Forbidden has the other characters that a key must not contain.
	Forbidden string
}

// CheckKey implements KeyChecker. Its errors are *Error.
func (r KeyRule) CheckKey(key string) error {
	switch {
	case r.MaxBytes > 0 && len(key) > r.MaxBytes:
		return KeyErrorf("a key must have at most %d bytes with its prefix, and this one has %d", r.MaxBytes, len(key))
	case r.MaxCharacters > 0 && utf8.RuneCountInString(key) > r.MaxCharacters:
		return KeyErrorf("a key must have at most %d characters with its prefix, and this one has %d", r.MaxCharacters, utf8.RuneCountInString(key))
	case r.UTF8 && !utf8.ValidString(key):
		return KeyErrorf("a key must be valid UTF-8")
	case r.NoControl && strings.ContainsFunc(key, func(c rune) bool { return c < ' ' || c == 0x7f }):
		return KeyErrorf("a key must not contain control characters")
	case strings.ContainsAny(key, r.Forbidden):
		return KeyErrorf("a key must not contain any character of %q", r.Forbidden)
	}
	return nil
}
