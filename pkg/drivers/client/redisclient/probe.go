package redisclient

import (
	"context"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// NoteLostTopic makes each later probe report that the server has lost a topic, although the driver has created it again.
func (c *Client) NoteLostTopic(topic string) { c.lostTopic.Store(&topic) }

// probe asks whether all primaries respond, and how full the fullest is.
func (c *Client) probe(ctx context.Context) symptom.Server {
	var mu sync.Mutex
	result := symptom.Server{Product: "redis"}
	if topic := c.lostTopic.Load(); topic != nil {
		result.MissingTable = *topic
	}
	err := c.EachPrimary(ctx, func(ctx context.Context, server *redis.Client) error {
		if err := server.Ping(ctx).Err(); err != nil {
			return err
		}
		share := memoryShare(server.InfoMap(ctx, "memory")) // A user who may not run INFO gets 0.
		mu.Lock()
		defer mu.Unlock()
		result.MemoryShare = max(result.MemoryShare, share)
		return nil
	})
	if err != nil {
		result.Down = err.Error()
	}
	return result
}
