package redis

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/runtime/redisclient"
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
		info, err := primary.Info(ctx, "replication").Result()
		connected, copying := redisclient.Replicas(info)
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

// runAndWait runs the script as Store.run does, and waits until the replicas have the writes. It uses a connection
// of its own, because WAIT waits for the writes of its connection, and keeps it busy.
func (s *Store) runAndWait(ctx context.Context, c call) (failed int, err error) {
	var waited error // not for WhileRefused: the script has run
	err = s.client.WhileRefused(ctx, func() error {
		primary, err := s.client.Primary(ctx, c.keys[0])
		if err != nil {
			return err
		}
		conn := primary.Conn()
		defer conn.Close()
		if failed, err = redisclient.Send(ctx, conn, c.eval()...).Int(); err == nil && failed == 0 {
			waited = s.wait(ctx, conn)
		}
		return err
	})
	if waited != nil {
		return 0, fmt.Errorf("the primary has executed the write, but strong consistency needs its replicas too: %w", waited)
	}
	return failed, err
}

// wait returns nil if all replicas that are in sync have the writes of the connection. If there have been replicas, at least one
// must have them. So the store outlasts the loss of one of several replicas, but does not go on unnoticed without any.
func (s *Store) wait(ctx context.Context, conn *redis.Conn) error {
	info, err := conn.Info(ctx, "replication").Result()
	if err != nil {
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
