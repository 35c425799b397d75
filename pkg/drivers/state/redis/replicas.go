package redis

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
)

const (
	// replicaTimeout limits the wait for replicas.
	replicaTimeout = time.Second
	// recountAfter is how often writes with strong consistency look for replicas, until each primary has had one.
	recountAfter = time.Second
)

// replication says what the store has seen of replicas since it was opened.
type replication struct {
	some    atomic.Bool  // a primary has had a replica
	all     atomic.Bool  // all primaries have had one in sync
	counted atomic.Int64 // when, in nanoseconds of Unix time
}

// countReplicas updates s.replication.
func (s *Store) countReplicas(ctx context.Context) error {
	r := &s.replication
	now, last := time.Now().UnixNano(), r.counted.Load()
	if r.all.Load() || time.Duration(now-last).Abs() < recountAfter || !r.counted.CompareAndSwap(last, now) {
		return nil
	}
	var alone atomic.Bool
	err := s.client.EachPrimary(ctx, func(ctx context.Context, primary *redis.Client) error {
		connected, copying, err := replicasOf(ctx, primary, last == 0)
		if connected > 0 {
			r.some.Store(true)
		}
		if connected == copying { // a backup looks like a replica that is copying
			alone.Store(true)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("redis: read the number of replicas: %w", err)
	}
	r.all.CompareAndSwap(false, !alone.Load())
	return nil
}

// replicasOf returns how many replicas a server has, and how many of them are still copying the data. A user who may
// not call INFO learns only of those that WAIT counts. With patient, WAIT gives them time to catch up.
func replicasOf(ctx context.Context, server *redis.Client, patient bool) (connected, copying int, err error) {
	info, err := server.Info(ctx, "replication").Result()
	if !isResponse(err) {
		connected, copying = redisclient.Replicas(info)
		return connected, copying, err
	}
	want := 0
	if patient {
		want = 1
	}
	confirmed, err := server.Wait(ctx, want, replicaTimeout).Result()
	if isResponse(err) {
		return 0, 0, nil
	}
	return int(confirmed), 0, err
}

// hasReplicas reports whether a write with strong consistency must wait.
func (s *Store) hasReplicas(ctx context.Context) bool {
	_ = s.countReplicas(ctx) // a primary that is down must not stop the writes to the others
	return s.replication.some.Load()
}

// wait returns nil if all replicas that are in sync have the writes of the connection. If there have been replicas, at least one
// must have them. So the store outlasts the loss of one of several replicas, but does not go on unnoticed without any.
func (s *Store) wait(ctx context.Context, conn *redis.Conn) error {
	info, err := conn.Info(ctx, "replication").Result()
	if err != nil && !isResponse(err) { // the user may have no right to INFO
		return err
	}
	connected, copying := redisclient.Replicas(info)
	want := connected - copying
	if s.replication.all.Load() {
		want = max(want, 1)
	}
	got, err := conn.Wait(ctx, want, replicaTimeout).Result()
	if err == nil && int(got) < want {
		err = fmt.Errorf("%d of %d have confirmed it within %s", got, want, replicaTimeout)
	}
	return err
}
