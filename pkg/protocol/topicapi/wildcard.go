package topicapi

import (
	"slices"
	"strings"
)

// HasWildcard reports whether a subscription's topic has a wildcard of NATS, which Redis shares: a part * between dots, or
// a last part >.
func HasWildcard(topic string) bool {
	parts := strings.Split(topic, ".")
	return slices.Contains(parts, "*") || parts[len(parts)-1] == ">"
}

// Matches reports whether a subscription with such wildcards includes the topic. * stands for one part, and > for all the rest.
func Matches(pattern, topic string) bool {
	parts := strings.Split(topic, ".")
	wanted := strings.Split(pattern, ".")
	for i, part := range wanted {
		switch {
		case i == len(parts):
			return false
		case part == ">" && i == len(wanted)-1:
			return true
		case part != "*" && part != parts[i]:
			return false
		}
	}
	return len(wanted) == len(parts)
}
