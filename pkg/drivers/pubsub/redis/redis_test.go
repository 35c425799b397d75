package redis

import (
	"bytes"
	"context"
	"io"
	"iter"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func open(t *testing.T, address, timeout string) *driver {
	t.Helper()
	return openWith(t, address, map[string]string{"processingTimeout": timeout})
}

func openWith(t *testing.T, address string, settings map[string]string) *driver {
	t.Helper()
	d := New(telemetry.ForDriver(telemetry.Discard())).(*driver)
	t.Cleanup(func() { _ = d.Close() })
	settings = broker.WithDefaults(settings, map[string]string{"redisHost": address, "consumerID": "app", "redeliverInterval": "50ms", "readTimeout": "1m"})
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}}))
	return d
}

// The connection ends while Redis sends the first event, and before the second one is published.
func TestALostAnswerDoesNotChangeTheOrder(t *testing.T) {
	t.Parallel()
	server := servers.Redis(t)
	publisher := open(t, server, "1m")
	publish := func(event string) {
		assert.NoError(t, publisher.Publish(context.WithoutCancel(t.Context()), &contrib.PublishRequest{Topic: "t", Data: []byte(event)}))
	}
	var lose sync.Once
	relay := servers.Relay(t, server, func(client, server net.Conn) {
		go func() {
			_, _ = io.Copy(server, client)
			_ = server.Close()
		}()
		go func() {
			defer client.Close()
			response := make([]byte, 4096)
			for {
				n, err := server.Read(response)
				lost := false
				if bytes.Contains(response[:n], []byte("first")) {
					lose.Do(func() {
						lost = true
						publish("second")
					})
				}
				if err != nil || lost {
					return
				}
				_, _ = client.Write(response[:n])
			}
		}()
	})
	subscriber := open(t, relay, "1m")
	publish("first")
	for {
		events, end, err := subscriber.Receive(t.Context(), contrib.SubscribeRequest{Topic: "t"}, true)
		require.NoError(t, err)
		var first *broker.Delivery
		for event, err := range events {
			if err == nil {
				first = event
			}
			break
		}
		end()
		if first != nil {
			require.Equal(t, "first", string(first.Data))
			return
		}
	}
}

// subscribe returns a function that waits for the next event.
func subscribe(t *testing.T, d *driver, ordered bool) (next func() *broker.Delivery, end func()) {
	t.Helper()
	return subscribeTo(t, d, contrib.SubscribeRequest{Topic: "t"}, ordered)
}

func subscribeTo(t *testing.T, d *driver, req contrib.SubscribeRequest, ordered bool) (next func() *broker.Delivery, end func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	events, unsubscribe, err := d.Receive(ctx, req, ordered)
	require.NoError(t, err)
	pull, stop := iter.Pull2(events)
	end = sync.OnceFunc(func() {
		cancel()
		stop()
		unsubscribe()
	})
	t.Cleanup(end)
	return func() *broker.Delivery {
		t.Helper()
		event, err, ok := pull()
		require.True(t, ok, "no event arrives")
		require.NoError(t, err)
		return event
	}, end
}

func publish(t *testing.T, d *driver, events ...string) {
	t.Helper()
	for _, event := range events {
		require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: "t", Data: []byte(event)}))
	}
}

// In a rolling update, the next instance runs before the last one ends.
func TestEventsOfAnInstanceThatEnds(t *testing.T) {
	t.Parallel()
	server := servers.Redis(t)
	d := open(t, server, "1m")
	last, end := subscribe(t, d, false)
	publish(t, d, "failed", "running")
	require.NoError(t, last().Postpone(time.Hour))
	require.Equal(t, "running", string(last().Data))

	next, endNext := subscribe(t, open(t, server, "1m"), false)
	end()
	for _, want := range []string{"failed", "running"} {
		event := next()
		require.Equal(t, want, string(event.Data))
		require.NoError(t, event.Acknowledge())
	}
	endNext()
	client := redis.NewClient(&redis.Options{Addr: server})
	defer client.Close()
	consumers, err := client.XInfoConsumers(t.Context(), "t", "app").Result()
	require.NoError(t, err)
	require.Len(t, consumers, 1, "sessions leave no consumer behind")
}

// An instance keeps its events for longer than processingTimeout, also those that wait for a retry.
func TestEventsOfAnInstanceThatRuns(t *testing.T) {
	t.Parallel()
	server := servers.Redis(t)
	d := open(t, server, longestLease.String())
	first, _ := subscribe(t, d, false)
	publish(t, d, "failed", "failed too", "running")
	require.NoError(t, first().Postpone(time.Hour))
	require.NoError(t, first().Postpone(time.Hour))
	require.Equal(t, "running", string(first().Data))

	ctx, cancel := context.WithCancel(t.Context()) // a deadline would reach the socket, and be its error
	defer cancel()
	events, end, err := open(t, server, longestLease.String()).Receive(ctx, contrib.SubscribeRequest{Topic: "t"}, false)
	require.NoError(t, err)
	defer end()
	defer time.AfterFunc(longestLease+time.Second, cancel).Stop()
	for event, err := range events {
		require.NoError(t, err)
		t.Fatalf("the second instance has taken %q", event.Data)
	}
}

// The events of a killed sidecar come first. The consumer "app" is used by Dapr and by our first release.
//
// Settings of pubsub.redis: processingTimeout.
func TestEventsOfAKilledInstance(t *testing.T) {
	t.Parallel()
	for _, consumer := range []string{"app", "app-killed"} {
		server := servers.Redis(t)
		d := open(t, server, "500ms")
		client := redis.NewClient(&redis.Options{Addr: server})
		defer client.Close()
		require.NoError(t, client.XGroupCreateMkStream(t.Context(), "t", "app", "0").Err())
		publish(t, d, "1", "deleted", "2", "3")
		read, err := client.XReadGroup(t.Context(), &redis.XReadGroupArgs{Group: "app", Consumer: consumer, Streams: []string{"t", ">"}, Count: 3}).Result()
		require.NoError(t, err)
		require.NoError(t, client.XDel(t.Context(), "t", read[0].Messages[1].ID).Err())
		next, _ := subscribe(t, d, true)
		for _, want := range []string{"1", "2", "3"} {
			require.Equal(t, want, string(next().Data), consumer)
		}
	}
}

// At its start, Redis replays the last XCLAIM of a killed consumer. The event keeps its idle time, but the consumer does not.
func TestARestartOfRedisIsNoHeartbeat(t *testing.T) {
	t.Parallel()
	d := open(t, servers.Redis(t), "1m")
	publish(t, d, "x")
	other, err := d.newSession(t.Context(), contrib.SubscribeRequest{Topic: "t"}, d.consumerID)
	require.NoError(t, err)
	events, err := other.readNew(t.Context())
	require.NoError(t, err)
	successor, err := d.newSession(t.Context(), contrib.SubscribeRequest{Topic: "t"}, d.consumerID)
	require.NoError(t, err)
	overtakes := func(idle time.Duration) bool {
		_, err := other.claim(t.Context(), other.name, 0, []string{events[0].ID}, "IDLE", idle.Milliseconds())
		require.NoError(t, err)
		reclaimed, unsure, err := successor.reclaim(t.Context(), true, time.Minute)
		require.NoError(t, err)
		return !unsure && len(reclaimed) == 0
	}
	require.False(t, overtakes(time.Hour))
	require.True(t, overtakes(0), "nobody waits for a consumer that is alive")
}

// owners returns how many events each consumer has.
func owners(t *testing.T, server string) map[string]int64 {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: server, ReadTimeout: time.Minute})
	defer client.Close()
	pending, err := client.XPending(t.Context(), "t", "app").Result()
	require.NoError(t, err)
	return pending.Consumers
}

func TestAnEventThatKeepsFailingIsOfferedToAll(t *testing.T) {
	t.Parallel()
	const lease = 200 * time.Millisecond
	server := servers.Redis(t)
	publish(t, open(t, server, "1m"), "x")
	for failures := range 3 {
		d := open(t, server, lease.String())
		d.interval = time.Hour // it reclaims the event only when it begins
		next, _ := subscribe(t, d, false)
		event := next()
		require.Equal(t, failures, event.Failures)
		require.NoError(t, event.Postpone(lease))
		eventually.True(t, func() bool { return owners(t, server)["app"] == 1 }, "the event is offered")
	}
}

// The session would own an event that it has forgotten, and nobody would reclaim that while the session has others.
func TestASignOfLifeDoesNotTakeAnOfferedEventBack(t *testing.T) {
	t.Parallel()
	server, heartbeating := servers.Redis(t), make(chan struct{}, 1)
	relay := servers.Relay(t, server, func(client, server net.Conn) {
		go func() { _, _ = io.Copy(client, server); _ = client.Close() }()
		go func() {
			defer server.Close()
			command := make([]byte, 4096)
			for n, err := client.Read(command); err == nil; n, err = client.Read(command) {
				if bytes.Contains(command[:n], []byte("XCLAIM")) && !bytes.Contains(command[:n], []byte("IDLE")) {
					heartbeating <- struct{}{}
					time.Sleep(200 * time.Millisecond) // the time in which the offer would overtake
				}
				_, _ = server.Write(command[:n])
			}
		}()
	})
	d := open(t, relay, "1ms")
	publish(t, d, "x")
	s, err := d.newSession(t.Context(), contrib.SubscribeRequest{Topic: "t"}, d.consumerID)
	require.NoError(t, err)
	events, err := s.readNew(t.Context())
	require.NoError(t, err)
	require.NoError(t, events[0].Postpone(time.Millisecond))

	renewed := make(chan error)
	go func() { renewed <- s.heartbeat(t.Context()) }()
	<-heartbeating
	_, err = s.readPostponed(t.Context())
	require.NoError(t, err)
	require.NoError(t, <-renewed)
	require.Equal(t, map[string]int64{"app": 1}, owners(t, server))
}

func TestDurations(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]time.Duration{"500ms": 500 * time.Millisecond, "1m": time.Minute, "250": 250 * time.Millisecond, "0": 0, "30d": 720 * time.Hour, "7776000000": 2160 * time.Hour, "": time.Hour} {
		got, err := duration(map[string]string{"RedeliverInterval": given}, "redeliverInterval", time.Hour)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for _, given := range []string{"soon", "-1s", "-5", "-1d", "d"} {
		_, err := duration(map[string]string{"redeliverInterval": given}, "redeliverInterval", time.Hour)
		require.ErrorContains(t, err, `redeliverInterval is "`+given+`"`)
	}
}

// KEDA wakes an app by the lag of its group, or by the number of its pending events.
func TestRedisCountsTheEventsOfAStoppedApp(t *testing.T) {
	t.Parallel()
	d := open(t, servers.Redis(t), "1m")
	publish := func(n int) {
		for range n {
			require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: "t", Data: []byte("x")}))
		}
	}
	requireCounts := func(lag, pending int64) {
		t.Helper()
		g, err := d.group(t.Context(), broker.Subscriber{Topic: "t", Consumer: "app"})
		require.NoError(t, err)
		require.Equal(t, []int64{lag, pending}, []int64{g.Lag, g.Pending})
	}
	publish(3)
	next, end := subscribe(t, d, false)
	next()
	end()
	requireCounts(0, 3)

	publish(2)
	require.NoError(t, d.Purge(t.Context(), "t"))
	requireCounts(0, 0)
	publish(4)
	requireCounts(4, 0)
}

func TestABroadcastLeavesNothing(t *testing.T) {
	t.Parallel()
	d := open(t, servers.Redis(t), "1m")
	events, end, err := d.Behaviour().Broadcast(contrib.SubscribeRequest{Topic: "t"}).Receive(t.Context())
	require.NoError(t, err)
	defer end()
	require.Equal(t, []string{holdsKey("t")}, d.client.Keys(t.Context(), "*").Val())
	publish(t, d, "x")
	for event, err := range events {
		require.NoError(t, err)
		require.Equal(t, "x", string(event.Data))
		break
	}
	groups, err := d.client.XInfoGroups(t.Context(), "t").Result()
	require.NoError(t, err)
	require.Empty(t, groups)
	end()
	require.Equal(t, []string{"t"}, d.client.Keys(t.Context(), "*").Val())
}

func TestABroadcastNoticesATrimmedStream(t *testing.T) {
	t.Parallel()
	address := servers.Redis(t)
	d, server := open(t, address, "1m"), connect(t, address)
	publish(t, d, "passed")
	reading := &tail{driver: d, req: contrib.SubscribeRequest{Topic: "t"}}
	_, end, err := reading.Receive(t.Context())
	require.NoError(t, err)
	end()
	publish(t, d, "missed", "kept")
	require.False(t, reading.isTrimmed(t.Context(), server))
	require.NoError(t, server.Do(t.Context(), "XTRIM", "t", "MAXLEN", 1).Err())
	require.True(t, reading.isTrimmed(t.Context(), server))
}
