package kafka

import (
	"context"
	"hash/fnv"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kgo"
)

// choice is the partition that the publisher has chosen for a record.
type choice struct {
	partition int
	// wraps says that a number beyond the topic's partitions starts again at the first one, instead of failing.
	wraps bool
}

type choiceKey struct{}

func withChoice(ctx context.Context, c choice) context.Context {
	return context.WithValue(ctx, choiceKey{}, c)
}

// byKey is the hash of sarama, the client of the component library. It differs from that of Kafka's own client.
var byKey = kgo.SaramaCompatHasher(func(key []byte) uint32 {
	hash := fnv.New32a()
	hash.Write(key)
	return hash.Sum32()
})

// partitioner follows the publisher's choice or the key. It sends other records to any partition that has a leader.
type partitioner struct{}

// ForTopic implements kgo.Partitioner.
func (p partitioner) ForTopic(string) kgo.TopicPartitioner { return p }

// RequiresConsistency implements kgo.TopicPartitioner.
func (partitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Key != nil || r.Context.Value(choiceKey{}) != nil
}

// Partition implements kgo.TopicPartitioner.
func (partitioner) Partition(r *kgo.Record, partitions int) int {
	switch c, chosen := r.Context.Value(choiceKey{}).(choice); {
	case chosen && c.wraps:
		return c.partition % partitions
	case chosen:
		return c.partition
	case r.Key != nil:
		return byKey(r.Key, partitions)
	}
	return rand.IntN(partitions)
}
