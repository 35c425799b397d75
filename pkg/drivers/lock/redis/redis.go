// Package redis is the lock store for Redis. The driver of components-contrib sends a command again if the response
// is late or lost. It then says that a lock is taken although the caller has got it, or that a lock which it has
// released did not exist.
//
// The format is the same as the driver's: the key of a lock has its owner as a string.
package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"time"

	library "github.com/dapr/components-contrib/common/component/redis"
	"github.com/dapr/components-contrib/lock"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
)

// unlockScript returns a lock.Status.
const unlockScript = `local owner = redis.call("GET", KEYS[1])
if not owner then return 1 end
if owner ~= ARGV[1] then return 2 end
redis.call("DEL", KEYS[1])
return 0`

// replicasSetting is the number of replicas that must have a lock before it is granted. A component without it
// refuses replicas, except behind Sentinel.
const replicasSetting = "waitForReplicas"

// replicasAdvice names the way to hold locks on a server that can fail over.
const replicasAdvice = "set " + replicasSetting + ` to the number of replicas of each primary, such as "1", so that a lock is granted only once they have it, ` +
	`or to "0" to accept that a failover can give a lock to two owners`

// replicaTimeout limits the wait for replicas.
const replicaTimeout = time.Second

type store struct {
	log      logger.Logger
	client   *redisclient.Client
	replicas int // the value of replicasSetting
}

// New returns a store. Call InitLockStore before other methods.
func New(log logger.Logger) lock.Store { return &store{log: log} }

// InitLockStore connects to the server.
func (s *store) InitLockStore(ctx context.Context, md lock.Metadata) (err error) {
	replicas, _ := md.GetProperty(replicasSetting)
	allowsReplicas := replicas != ""
	if s.replicas, err = strconv.Atoi(cmp.Or(replicas, "0")); err != nil || s.replicas < 0 {
		return fmt.Errorf("%s is %.40q: %s", replicasSetting, replicas, replicasAdvice)
	}
	if redisType, _ := md.GetProperty("redisType"); redisType == library.ClusterType && !allowsReplicas {
		return errors.New("redisType is cluster, and a failover in a Redis Cluster can lose locks: " + replicasAdvice)
	}
	if s.client, err = redisclient.ForStore(ctx, md.Properties); err != nil {
		return err
	}
	s.client.SetLogger(s.log)
	if err := s.client.Ping(ctx).Err(); err != nil {
		return fmt.Errorf("connect to Redis: %w", err)
	}
	s.client.WatchMemory(ctx, redisclient.Contents{Name: "locks that are held", Expiring: true})
	if allowsReplicas || s.client.Settings.Failover {
		return nil
	}
	// Some servers refuse INFO. They count as servers without replicas.
	if connected, _ := redisclient.Replicas(s.client.Info(ctx, "replication").Val()); connected > 0 {
		return errors.New("the server has replicas, and a failover can lose locks: " + replicasAdvice)
	}
	return nil
}

// TryLock implements lock.Store.
func (s *store) TryLock(ctx context.Context, r *lock.TryLockRequest) (_ *lock.TryLockResponse, err error) {
	set := []any{"set", r.ResourceID, r.LockOwner, "ex", r.ExpiryInSeconds, "nx"}
	if s.replicas == 0 {
		err = s.client.Once(ctx, set...).Err()
	} else {
		err = s.setReplicated(ctx, r, set)
	}
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	return &lock.TryLockResponse{Success: err == nil}, nil
}

// setReplicated sends the command that takes a lock, and releases the lock again unless the replicas confirm it.
func (s *store) setReplicated(ctx context.Context, r *lock.TryLockRequest, set []any) error {
	var unconfirmed error
	err := s.client.WhileRefused(ctx, func() error {
		primary, err := s.client.Primary(ctx, r.ResourceID)
		if err != nil {
			return err
		}
		// WAIT covers only the writes of its own connection.
		return s.client.WithConn(ctx, primary, func(ctx context.Context, conn *redis.Conn) error {
			if err := redisclient.Send(ctx, conn, set...).Err(); err != nil {
				return err
			}
			unconfirmed = s.confirmOrRelease(ctx, conn, r)
			return nil
		})
	})
	if unconfirmed == nil {
		return err
	}
	return fmt.Errorf("the lock has not reached the replicas: %w: try again, or lower %s if the server has fewer replicas", unconfirmed, replicasSetting)
}

// confirmOrRelease waits for the replicas of a lock that conn has just taken. It releases the lock if they do not confirm it,
// or if the caller has given up. The release needs neither the caller's time nor another connection, because both run out
// when many locks wait for a stalled replica.
func (s *store) confirmOrRelease(caller context.Context, conn *redis.Conn, r *lock.TryLockRequest) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(caller), 2*replicaTimeout)
	defer cancel()
	confirmed, err := conn.Wait(ctx, s.replicas, replicaTimeout).Result()
	if err == nil && int(confirmed) < s.replicas {
		err = fmt.Errorf("%d of %d have confirmed it within %s", confirmed, s.replicas, replicaTimeout)
	}
	if err = cmp.Or(err, caller.Err()); err != nil {
		redisclient.Send(ctx, conn, "eval", unlockScript, 1, r.ResourceID, r.LockOwner) // otherwise the lock expires by itself
	}
	return err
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
	names[replicasSetting] = metadata.MetadataField{Type: "int"}
	return names
}

// MaxInFlight tells the sidecar how many calls to admit.
func (s *store) MaxInFlight() int { return s.client.MaxInFlight() }

// Close closes the connections.
func (s *store) Close() error {
	if s.client == nil {
		return nil
	}
	return s.client.Close()
}
