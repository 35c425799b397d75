package mqtt

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// A server closes the connection of a client that sends a name which breaks one of these rules.
const (
	// maxName is in bytes. A client ID has two names, and at most 65535 bytes.
	maxName = 32_000
	// maxLevels is the limit of the most common server.
	maxLevels = 200
)

func checkText(name string) error {
	if len(name) > maxName {
		return fmt.Errorf("a name in MQTT has at most %d bytes", maxName)
	}
	if strings.ContainsFunc(name, func(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Noncharacter_Code_Point, r) }) {
		return errors.New("a name in MQTT must not contain control characters or Unicode's noncharacters")
	}
	return nil
}

func checkTopic(topic string, subscribe bool) error {
	if err := checkText(topic); err != nil {
		return err
	}
	levels := strings.Split(topic, "/")
	switch first := levels[0]; {
	case len(levels) > maxLevels:
		return fmt.Errorf("a topic in MQTT has at most %d levels", maxLevels)
	case subscribe && first == "$share" && malformedShare(topic, levels):
		return errors.New("a shared subscription in MQTT has the form $share/GROUP/TOPIC")
	case subscribe:
	case strings.HasPrefix(first, "$SYS") || strings.HasPrefix(first, "$CONTROL") || strings.HasPrefix(first, "$share"):
		return errors.New("a topic in MQTT must not begin with $SYS, $CONTROL or $share, because such names are for the server itself")
	case strings.ContainsAny(topic, "+#"):
		return errors.New("+ and # are wildcards in MQTT, which only subscriptions can have")
	}
	for i, level := range levels {
		finalHash := level == "#" && i == len(levels)-1
		if strings.ContainsAny(level, "+#") && level != "+" && !finalHash {
			return errors.New("a wildcard in MQTT is a whole level between slashes, and # must be the last one")
		}
	}
	return nil
}

// malformedShare reports whether a shared subscription lacks a valid group or a topic.
func malformedShare(topic string, levels []string) bool {
	return len(levels) < 3 || levels[1] == "" || strings.ContainsAny(levels[1], "+#") || filter(topic) == ""
}

// filter returns the topic of a subscription without the part that makes several clients share it.
func filter(pattern string) string {
	if rest, shared := strings.CutPrefix(pattern, "$share/"); shared {
		_, pattern, _ = strings.Cut(rest, "/")
	}
	return strings.TrimPrefix(pattern, "$queue/")
}

// matches reports whether a subscription includes the topic. + stands for one level, and # for all the rest.
func matches(pattern, topic string) bool {
	if pattern == topic {
		return true
	}
	levels := strings.Split(topic, "/")
	wanted := strings.Split(filter(pattern), "/")
	for i, level := range wanted {
		switch {
		case level == "#":
			return true
		case i == len(levels), level != "+" && level != levels[i]:
			return false
		}
	}
	return len(wanted) == len(levels)
}
