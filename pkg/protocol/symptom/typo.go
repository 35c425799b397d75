package symptom

import (
	"slices"
	"strings"
	"unicode"

	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// Meant returns the known name of which name is a misspelling, or "". It is stricter than package nearest, because
// name may well exist too: the two differ only in case, separators and one letter, and have the same digits.
func Meant(name string, known []string) string {
	if slices.Contains(known, name) {
		return ""
	}
	letters, digits := split(name)
	for _, other := range known {
		otherLetters, otherDigits := split(other)
		// One letter is what tells short names apart, and the last capital those of a series, such as stepA.
		tolerance := 1
		if min(len(letters), len(otherLetters)) < 4 || endsInCapital(name) && endsInCapital(other) {
			tolerance = 0
		}
		if digits == otherDigits && nearest.Distance(letters, otherLetters) <= tolerance {
			return other
		}
	}
	return ""
}

func split(name string) (letters, digits string) {
	only := func(keep func(rune) bool) string {
		return strings.Map(func(r rune) rune {
			if keep(r) {
				return unicode.ToLower(r)
			}
			return -1
		}, name)
	}
	return only(unicode.IsLetter), only(unicode.IsDigit)
}

func endsInCapital(name string) bool {
	return strings.TrimRightFunc(name, unicode.IsUpper) != name && strings.ToUpper(name) != name
}
