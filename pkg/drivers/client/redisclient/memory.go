package redisclient

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

// Contents describes the keys of a component.
type Contents struct {
	// Name completes "it evicts", as "locks that are held" does.
	Name string
	// Expiring says that the keys have a time to live, and must last until its end. Only then are the policies volatile-*
	// harmful, which are the default of the managed services.
	Expiring bool
}

// WatchMemory has the sidecar warn while a server can evict the component's keys, or is full, and lets it ask whether
// the servers are up. Call it once, with the context that opens the component.
func (c *Client) WatchMemory(ctx context.Context, contents Contents) {
	c.probed = driverreport.WatchServer(ctx, c.probe)
	c.risks = driverreport.WatchRisks(ctx, func(ctx context.Context) ([]driverreport.Risk, error) {
		var mu sync.Mutex
		var harmful []string
		var full atomic.Bool
		err := c.EachPrimary(ctx, func(ctx context.Context, server *redis.Client) error {
			info := server.InfoMap(ctx, "memory") // managed services have no CONFIG
			policy := info.Item("Memory", "maxmemory_policy")
			limited := info.Item("Memory", "maxmemory") != "0" // some services have a limit that they do not show
			if limited && contents.evictedBy(policy) {
				mu.Lock()
				defer mu.Unlock()
				harmful = append(harmful, policy)
			}
			if memoryShare(info) >= fullShare {
				full.Store(true)
			}
			return info.Err()
		})
		if len(harmful) == 0 && full.Load() {
			const advice = "Redis uses all or nearly all of its maxmemory, and refuses writes at that limit. Raise it, or delete data"
			return []driverreport.Risk{{Setting: "maxmemory", Advice: advice}}, nil
		}
		if len(harmful) == 0 {
			return nil, err
		}
		return []driverreport.Risk{{Setting: "maxmemory-policy", Advice: fmt.Sprintf(
			"Redis has the maxmemory-policy %.40s, so when its memory is full, it evicts %s. Set the policy to noeviction, and keep caches on another server",
			slices.Min(harmful), contents.Name)}}, nil
	})
}

func (c Contents) evictedBy(policy string) bool {
	if strings.HasPrefix(policy, "volatile-") {
		return c.Expiring
	}
	return strings.HasPrefix(policy, "allkeys-")
}

// fullShare is below 1 because a server that has just refused a write frees the buffer of that request.
const fullShare = 0.95

// memoryShare returns the used share of a server's memory limit. It is 0 without a limit, and for a server that evicts
// keys, which is full by design.
func memoryShare(info *redis.InfoCmd) float64 {
	// A missing field counts as 0.
	used, _ := strconv.ParseFloat(info.Item("Memory", "used_memory"), 64)
	limit, _ := strconv.ParseFloat(info.Item("Memory", "maxmemory"), 64)
	if limit == 0 || info.Item("Memory", "maxmemory_policy") != "noeviction" {
		return 0
	}
	return used / limit
}
