package stores

import (
	"context"
	"strings"
	"testing"
	"time"

	contriblock "github.com/dapr/components-contrib/lock"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/lock"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// locks is a block with one store, whose keys are "lock||RESOURCE".
type locks struct {
	*lock.Block
	t *testing.T
}

func redisLocks(address string) component.Spec {
	return spec("lock.redis", "v1", map[string]string{"redisHost": address, "keyPrefix": "none"})
}

func tryOpenLocks(t *testing.T, s component.Spec) (locks, error) {
	t.Helper()
	s.Name = "locks"
	b := lock.New(lock.Options{AppID: "app", Rules: statetest.Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	t.Cleanup(func() { require.NoError(t, b.Components().Close(context.WithoutCancel(t.Context()), s.Name)) })
	return locks{b, t}, b.Components().Open(t.Context(), s)
}

func openLocks(t *testing.T, s component.Spec, replicas string) locks {
	t.Helper()
	l, err := tryOpenLocks(t, with(s, "waitForReplicas", replicas))
	require.NoError(t, err)
	return l
}

// take tries again after an error as an app does, because a failover or a busy machine can delay the replica.
func (l locks) take(resource, owner string) (taken bool) {
	l.t.Helper()
	eventually.True(l.t, func() bool {
		var err error
		if taken, err = l.TryLock(l.t.Context(), "locks", resource, owner, 600); err != nil {
			_, _ = l.Unlock(l.t.Context(), "locks", resource, owner)
		}
		return err == nil
	}, "the store decides who has %s", resource)
	return taken
}

func (l locks) release(resource, owner string) {
	l.t.Helper()
	status, err := l.Unlock(l.t.Context(), "locks", resource, owner)
	require.NoError(l.t, err)
	require.Equal(l.t, contriblock.Success, status)
}

// Settings of lock.redis: waitForReplicas.
func TestRedisLockWithAReplica(t *testing.T) {
	t.Parallel()
	pair := servers.RedisWithReplica(t)
	name := newName(t, pair.Primary)
	s := name.in(redisLocks(pair.Primary), "redisHost")
	for _, refused := range []component.Spec{s, with(s, "redisType", "cluster"), with(s, "waitForReplicas", "-1"), with(s, "waitForReplicas", "true")} {
		_, err := tryOpenLocks(t, refused)
		require.ErrorContains(t, err, "set waitForReplicas to the number of replicas", refused.Metadata)
	}
	safe, fast := openLocks(t, s, "1"), openLocks(t, s, "0")
	require.True(t, safe.take("kept", "ann"))
	require.False(t, safe.take("kept", "bob"))

	// The replica takes over, while the sidecars still reach the former primary.
	require.Equal(t, "+OK", ask(t, pair.Replica, "REPLICAOF NO ONE"))
	_, err := safe.TryLock(t.Context(), "locks", "refused", "ann", 600)
	require.ErrorContains(t, err, "0 of 1 have confirmed it")
	require.Equal(t, ":0", ask(t, pair.Primary, "EXISTS lock||refused"), "a lock that was not granted blocks nobody")
	impatient, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond) // it ends during the wait for the replica
	defer cancel()
	_, err = safe.TryLock(impatient, "locks", "abandoned", "ann", 600)
	require.Error(t, err)
	eventually.True(t, func() bool { return ask(t, pair.Primary, "EXISTS lock||abandoned") == ":0" }, "the lock of a caller that has given up is released")
	require.True(t, fast.take("lost", "ann"))

	require.Equal(t, "+OK", ask(t, pair.Primary, "REPLICAOF "+strings.Replace(pair.Replica, ":", " ", 1)))
	name.point(pair.Replica)
	require.False(t, safe.take("kept", "bob"), "a confirmed lock outlasts the failover")
	require.True(t, fast.take("lost", "bob"), "without the wait, a lock can have two owners")
	safe.release("kept", "ann")
	require.True(t, safe.take("kept", "bob"))
}

func TestRedisLockInACluster(t *testing.T) {
	t.Parallel()
	pairs := servers.RedisCluster(t)
	s := with(redisLocks(pairs[0].Primary+","+pairs[1].Primary), "redisType", "cluster")
	safe, fast := openLocks(t, s, "1"), openLocks(t, s, "0")
	resources := []string{"{b}", "{a}"} // of the first and the second primary
	for i, resource := range resources {
		require.True(t, safe.take(resource, "ann"))
		require.False(t, fast.take(resource, "bob"))
		require.Equal(t, ":1", ask(t, pairs[i].Replica, "DBSIZE"))
	}

	require.Equal(t, "+OK", ask(t, pairs[0].Replica, "CLUSTER FAILOVER TAKEOVER"))
	former := redisClient(t, pairs[0].Primary)
	eventually.True(t, func() bool {
		return strings.Contains(former.Info(t.Context(), "replication").Val(), "master_link_status:up")
	}, "the former primary is the replica")
	for _, resource := range resources {
		require.False(t, safe.take(resource, "bob"), "a confirmed lock outlasts the failover")
		safe.release(resource, "ann")
		require.True(t, safe.take(resource, "bob"))
		fast.release(resource, "bob")
	}
}
