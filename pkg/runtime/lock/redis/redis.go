// Package redis is the lock store for Redis. The driver of components-contrib sends a command again if the answer
// is late or lost. It then says that a lock is taken although the caller has got it, or that a lock which it has
// released did not exist.
//
// The format is the same as the driver's: the key of a lock has its owner as a string.
package redis

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	library "github.com/dapr/components-contrib/common/component/redis"
	"github.com/dapr/components-contrib/lock"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/runtime/redisclient"
)

// unlockScript returns a lock.Status.
const unlockScript = `local owner = redis.call("GET", KEYS[1])
if not owner then return 1 end
if owner ~= ARGV[1] then return 2 end
redis.call("DEL", KEYS[1])
return 0`

type store struct{ client *redisclient.Client }

// New returns a store. Call InitLockStore before other methods.
func New(logger.Logger) lock.Store { return new(store) }

// InitLockStore connects to the server.
func (s *store) InitLockStore(ctx context.Context, md lock.Metadata) (err error) {
	if redisType, _ := md.GetProperty("redisType"); redisType == library.ClusterType {
		return errors.New("redisType is cluster, but locks do not work on a Redis Cluster: use one server, or Sentinel")
	}
	if s.client, err = redisclient.ForStore(ctx, md.Properties); err != nil {
		return err
	}
	if err := s.client.Ping(ctx).Err(); err != nil {
		return fmt.Errorf("connect to Redis: %w", err)
	}
	// Some servers refuse INFO. They count as servers without replicas.
	if replicas, _ := redisclient.Replicas(s.client.Info(ctx, "replication").Val()); replicas > 0 && !s.client.Settings.Failover {
		return errors.New("the server has replicas: use one without, or set failover and sentinelMasterName")
	}
	return nil
}

// TryLock implements lock.Store.
func (s *store) TryLock(ctx context.Context, r *lock.TryLockRequest) (*lock.TryLockResponse, error) {
	err := s.client.Once(ctx, "set", r.ResourceID, r.LockOwner, "ex", r.ExpiryInSeconds, "nx").Err()
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	return &lock.TryLockResponse{Success: err == nil}, nil
}

// Unlock implements lock.Store.
func (s *store) Unlock(ctx context.Context, r *lock.UnlockRequest) (*lock.UnlockResponse, error) {
	status, err := s.client.Once(ctx, "eval", unlockScript, 1, r.ResourceID, r.LockOwner).Int()
	if err != nil {
		return nil, err
	}
	return &lock.UnlockResponse{Status: lock.Status(status)}, nil
}

// GetComponentMetadata returns the names of the settings.
func (*store) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[library.Settings](), &names, metadata.LockStoreType)
	return names
}

// Close closes the connections.
func (s *store) Close() error {
	if s.client == nil {
		return nil
	}
	return s.client.Close()
}
