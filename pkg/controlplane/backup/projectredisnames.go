package backup

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// These begin the keys that the driver of pubsub.redis keeps beside a topic. docs/contributing/storage-formats.md has them.
const (
	holdsPrefix    = "||holds-1||"
	replayedPrefix = "||replayed||"
)

// redisNames gives the keys, topics and groups of a backup their names in the target.
type redisNames struct {
	brokers []backupapi.Broker
	apps    []string
	// from and to are the namespaces.
	from, to string
}

// movedBroker renames what belongs to one component.
type movedBroker backupapi.Broker

// stream returns the name of a topic's stream in the target, and the component that has it.
func (n redisNames) stream(db int, key string) (streamKey, movedBroker) {
	var found *backupapi.Broker
	for i, b := range n.brokers {
		isLonger := found == nil || len(b.From) > len(found.From)
		if b.FromDB == db && strings.HasPrefix(key, b.From) && isLonger {
			found = &n.brokers[i]
		}
	}
	if found == nil {
		return streamKey{db, key}, movedBroker{}
	}
	topic := strings.TrimPrefix(key, found.From)
	// The internal topic of an outbox begins with the namespace and the app's ID.
	beginsWithApp := func(appID string) bool { return strings.HasPrefix(topic, n.from+appID) }
	if strings.Contains(topic, "-outbox") && slices.ContainsFunc(n.apps, beginsWithApp) {
		topic = n.to + strings.TrimPrefix(topic, n.from)
	}
	return streamKey{found.ToDB, found.To + topic}, movedBroker(*found)
}

// key returns the name of a key that is no stream.
func (n redisNames) key(db int, key string) streamKey {
	if topic, isHold := strings.CutPrefix(key, holdsPrefix); isHold {
		to, _ := n.stream(db, topic)
		return streamKey{to.db, holdsPrefix + to.key}
	}
	if rest, isMark := strings.CutPrefix(key, replayedPrefix); isMark {
		topic, name, _ := strings.Cut(rest, "||")
		consumer, subscribed, _ := strings.Cut(name, "||")
		to, broker := n.stream(db, topic)
		return streamKey{to.db, replayedPrefix + to.key + "||" + broker.consumer(consumer) + "||" + subscribed}
	}
	return streamKey{db, strings.ReplaceAll(key, string(typesIn(n.from)), string(typesIn(n.to)))}
}

func (b movedBroker) consumer(id string) string { return cmp.Or(b.Consumers[id], id) }

// group renames a consumer group. That of a wildcard subscription ends with its pattern.
func (b movedBroker) group(name string) string {
	consumer, pattern, hasPattern := strings.Cut(name, "||")
	if !hasPattern {
		return b.consumer(name)
	}
	return b.consumer(consumer) + "||" + b.To + strings.TrimPrefix(pattern, b.From)
}

// fields renames the consumer in the origin of a dead letter, without which no subscription would list it.
func (b movedBroker) fields(fields [][]byte) [][]byte {
	const name, value = 2, 3
	if len(b.Consumers) == 0 || len(fields) <= value || string(fields[name]) != "metadata" {
		return fields
	}
	var metadata map[string]string
	var origin map[string]any
	if json.Unmarshal(fields[value], &metadata) != nil || json.Unmarshal([]byte(metadata[topicapi.DeadLetterOriginKey]), &origin) != nil {
		return fields
	}
	consumer, hasConsumer := origin["consumer"].(string)
	if !hasConsumer {
		return fields
	}
	origin["consumer"] = b.consumer(consumer)
	text, _ := json.Marshal(origin) // Both have come from JSON.
	metadata[topicapi.DeadLetterOriginKey] = string(text)
	fields[value], _ = json.Marshal(metadata)
	return fields
}
