package joinapi

import (
	"fmt"
	"strings"
)

// BaggageKey is the member of W3C Baggage whose value is the name of a session.
const BaggageKey = "dapr-session"

// CheckName returns an error unless name has 1 to MaxName lower-case letters, digits and hyphens, with no hyphen
// at either end.
func CheckName(name string) error {
	if name == "" || len(name) > MaxName || strings.ContainsFunc(name, notInName) || strings.Trim(name, "-") != name {
		return fmt.Errorf("the session name %.80q is not valid: use 1 to %d lower-case letters, digits and hyphens, and begin and end with a letter or digit", name, MaxName)
	}
	return nil
}

func notInName(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '-' }

// NameFor turns a user's name into the name of a session. It is empty if no letter or digit remains.
func NameFor(user string) string {
	name := strings.Join(strings.FieldsFunc(strings.ToLower(user), notInName), "-")
	return strings.Trim(name[:min(len(name), MaxName)], "-")
}

// Marked returns the session that the values of the header baggage name, or "". The first member with BaggageKey
// counts. The name may be invalid.
func Marked(baggage ...string) string {
	for _, value := range baggage {
		for member := range strings.SplitSeq(value, ",") {
			if name, ok := mark(member); ok {
				return name
			}
		}
	}
	return ""
}

// Mark returns one value for the header baggage: the mark of the session, and the other members of baggage. The
// mark is first, because members beyond the size limit are dropped.
func Mark(name string, baggage ...string) string {
	members := []string{BaggageKey + "=" + name}
	for _, value := range baggage {
		for member := range strings.SplitSeq(value, ",") {
			if _, isMark := mark(member); !isMark && strings.TrimSpace(member) != "" {
				members = append(members, strings.TrimSpace(member))
			}
		}
	}
	return strings.Join(members, ",")
}

func mark(member string) (name string, ok bool) {
	member, _, _ = strings.Cut(member, ";") // properties
	key, value, _ := strings.Cut(member, "=")
	return strings.TrimSpace(value), strings.TrimSpace(key) == BaggageKey
}
