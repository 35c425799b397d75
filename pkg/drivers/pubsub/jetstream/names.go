package jetstream

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// maxTopic is the length limit of a topic in bytes. A server closes the connection after a line of 4096 bytes,
// and the line that creates a consumer has the topic and other names.
const maxTopic = 3000

// reserved begin the subjects through which clients talk to a server, and get its responses.
var reserved = []string{"$JS.", "$JSC.", "$SYS.", "$KV.", "$O.", "$NRG.", "$MQTT.", "$SRV.", "$GR.", "_GR_.", "_R_.", "_INBOX."}

func (s *settings) checkTopic(topic string, subscribe bool) error {
	if len(topic) > maxTopic {
		return fmt.Errorf("a topic in NATS has at most %d bytes", maxTopic)
	}
	if strings.ContainsFunc(topic, func(r rune) bool { return r == ' ' || unicode.IsControl(r) }) {
		return errors.New("a topic in NATS must not contain spaces or control characters")
	}
	for _, prefix := range append([]string{strings.TrimSuffix(s.APIPrefix, ".") + "."}, reserved...) {
		if prefix != "." && strings.HasPrefix(topic, prefix) {
			return fmt.Errorf("a topic in NATS must not begin with %s, because such names are for the server itself", prefix)
		}
	}
	parts := strings.Split(topic, ".")
	for i, part := range parts {
		wildcard := part == "*" || part == ">"
		switch {
		case part == "":
			return errors.New("a topic in NATS must not begin or end with a dot, or have two dots in a row")
		case !subscribe && wildcard:
			return errors.New("the parts * and > of a topic are wildcards in NATS, which only subscriptions can have")
		case part == ">" && i < len(parts)-1:
			return errors.New("the wildcard > must be the last part of a topic in NATS")
		}
	}
	// The client creates no such consumer. Publishers may have the topic, because a wildcard can include it.
	if subscribe && s.isForPull() && strings.Contains(strings.TrimSuffix(topic, ">"), ">") {
		return errors.New("a subscription in NATS can have > only at the end of its topic: rename the topic, or use the wildcard * for that part")
	}
	return nil
}

// consumerName returns the name of an app's consumer for a topic. The server makes a directory of it, so it must be
// short, valid on all systems, and differ from others in more than case. The hash tells names apart, and the rest
// is for people.
func consumerName(app, topic string) string {
	readable := func(name string) string {
		name = strings.Map(func(r rune) rune {
			letter := 'a' <= r && r <= 'z'
			digit := '0' <= r && r <= '9'
			if letter || digit {
				return r
			}
			return '-'
		}, strings.ToLower(name))
		return name[:min(len(name), 20)]
	}
	return readable(app) + "_" + readable(topic) + "_" + hash(app, topic)[:20]
}

var escape = strings.NewReplacer("=", "=3d", ".", "=2e", " ", "=20", "*", "=2a", ">", "=3e", "/", "=2f", `\`, "=5c")

// firstConsumerName returns the name that the first release gave the consumer, or "" if no server has accepted that.
func firstConsumerName(app, topic string) string {
	name := escape.Replace(app + ":" + topic)
	if len(name) > 255 || strings.ContainsFunc(name, unicode.IsControl) {
		return ""
	}
	return name
}
