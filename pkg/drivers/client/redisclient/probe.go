package redisclient

import (
	"context"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// probe asks whether all primaries respond, and how full the fullest is.
func (c *Client) probe(ctx context.Context) symptom.Server {
	var mu sync.Mutex
	result := symptom.Server{Product: "redis"}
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
