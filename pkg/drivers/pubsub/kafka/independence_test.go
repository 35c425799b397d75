package kafka_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// Each fault hits partition 0 of audit, or all of that topic, before the app starts.
func TestAFailureStopsOnlyItsOwnPart(t *testing.T) {
	tier.Second(t, "waits for the driver's checks")
	t.Parallel()
	first := []int32{0}
	for name, tt := range map[string]struct {
		fault kfake.Fault
		part  string
	}{
		"a forbidden topic": {kfake.Fault{Err: kerr.TopicAuthorizationFailed}, `from topic "audit"`},
		"a forbidden fetch": {kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Partitions: first, Err: kerr.TopicAuthorizationFailed}, `partition 0 of topic "audit"`},
		"a failed disk":     {kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch, kmsg.ListOffsets}, Partitions: first, Err: kerr.KafkaStorageError}, `partition 0 of topic "audit"`},
		"a partition is leaderless": {
			kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch, kmsg.ListOffsets}, Partitions: first, Err: kerr.LeaderNotAvailable}, `partition 0 of topic "audit"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			forBoth(t, func(s *server) {
				s.write("audit", 0, "held up")
				s.write("orders", 0, "other topic")
				fault := tt.fault
				fault.Topic, fault.Count = "audit", -1
				if fault.Partitions != nil {
					s.write("audit", 1, "other partition")
				} else {
					s.write("orders", 1, "other partition")
				}
				active := s.Fault(fault)
				c := s.open(values{"topics": "orders,audit"})
				in := c.subscribe(nil, nil)
				require.ElementsMatch(s.t, []string{"other topic", "other partition"}, in.take(2))
				in.awaitProblem(tt.part, fault.Err.Message)
				require.NotContains(s.t, c.log.String(), "orders")
				s.write("orders", 0, "later")
				in.expect("later")

				active.Remove()
				in.expect("held up")
				in.awaitHealth()
			}, kfake.SeedTopics(2, "audit"))
		})
	}
}

func TestAMissingTopicIsReadFromItsFirstEvent(t *testing.T) {
	tier.Second(t, "waits for the server to create a topic")
	forBoth(t, func(s *server) {
		in := s.open(values{"topics": "orders,audit", "initialOffset": "newest"}).subscribe(nil, nil)
		s.awaitCommits("orders", 0, 0)
		s.write("orders", 0, "other topic")
		in.expect("other topic")
		in.awaitProblem(`topic "audit": it does not exist`)

		require.NoError(s.t, s.CreateTopic("audit", 1, nil))
		s.write("audit", 0, "first")
		in.expect("first")
		in.awaitHealth()
	})
}

// A later rebalance would interrupt the retries of the other topic's events.
func TestAMemberJoinsOnceForATopicThatIsBeingCreated(t *testing.T) {
	tier.Second(t, "waits for the driver's checks")
	forBoth(t, func(s *server) {
		joins := watch[*kmsg.JoinGroupRequest](s, kmsg.JoinGroup)
		descriptions := watch[*kmsg.MetadataRequest](s, kmsg.Metadata)
		s.open(values{"topics": "orders,audit"}).subscribe(nil, nil)
		eventually.True(s.t, func() bool {
			withoutBoth := func(r *kmsg.MetadataRequest) bool { return len(r.Topics) < 2 }
			return len(slices.DeleteFunc(descriptions.list(), withoutBoth)) >= 2
		}, "the driver has found that the topic is missing")
		require.NoError(s.t, s.CreateTopic("audit", 1, nil))

		s.awaitCommits("audit", 0)
		for _, join := range joins.list() {
			require.Contains(s.t, string(join.Protocols[0].Metadata), "audit")
		}
	})
}

func TestAForbiddenGroupIsReported(t *testing.T) {
	tier.Second(t, "waits for the driver's checks")
	forBoth(t, func(s *server) {
		s.write("orders", 0, "a")
		fault := s.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.JoinGroup}, Err: kerr.GroupAuthorizationFailed, Count: -1})
		in := s.open(nil).subscribe(nil, nil)
		in.awaitProblem(`consumer group "app"`, "GROUP_AUTHORIZATION_FAILED")
		fault.Remove()
		in.expect("a")
		in.awaitHealth()
	})
}

// Settings of pubsub.kafka and bindings.kafka: channelBufferSize, consumerFetchDefault.
func TestABlockedPartitionIsPaused(t *testing.T) {
	forBoth(t, func(s *server) {
		const events, buffer = 40, 5
		for _, n := range numbers(1, events) {
			s.write("orders", 0, n)
		}
		fetches := watch[*kmsg.FetchRequest](s, kmsg.Fetch)
		handle, release := holding(s.t, "1")
		in := s.open(values{"consumerFetchDefault": "1", "channelBufferSize": "5"}).subscribe(nil, handle)
		in.expect("1")
		for _, data := range numbers(101, 100+events) { // each needs a fetch, which would also advance partition 0
			s.write("orders", 1, data)
			in.expect(data)
		}
		var furthest int64
		for _, fetch := range fetches.list() {
			for _, topic := range fetch.Topics {
				for _, p := range topic.Partitions {
					require.EqualValues(s.t, 1, p.PartitionMaxBytes)
					if p.Partition == 0 {
						furthest = max(furthest, p.FetchOffset)
					}
				}
			}
		}
		require.InDelta(s.t, buffer+1, furthest, 1)
		release()
		in.expect(numbers(2, events)...)
	})
}

// Settings of pubsub.kafka and bindings.kafka: consumeRetryEnabled, backOffMaxRetries.
func TestAnEventThatIsGivenUpIsCountedOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		settings values
		attempts int
	}{"no retries": {values{"consumeRetryEnabled": "false"}, 1}, "two retries": {values{"backOffMaxRetries": "2"}, 3}} {
		t.Run(name, func(t *testing.T) {
			forBoth(t, func(s *server) {
				s.write("orders", 0, "bad")
				in := s.open(tt.settings).subscribe(nil, func(context.Context, string) error { return errors.New("no") })
				s.awaitCommits("orders", 1)
				require.Equal(s.t, strings.Repeat("bad", tt.attempts), strings.Join(in.take(len(in.events)), ""))
				require.EqualValues(s.t, 1, in.dropped.Load())
			})
		})
	}
}

func TestAHungHandlerDelaysARebalanceOnlyForAWhile(t *testing.T) {
	tier.Second(t, "waits 45 seconds for a handler")
	t.Parallel()
	s := newServer(t, kfake.SeedTopics(1, "audit"))
	s.write("orders", 0, "hung", "next")
	s.write("audit", 0, "other topic")
	c := s.open(nil)
	handle, release := holding(t, "hung")
	orders := c.subscribe(nil, handle)
	orders.expect("hung")

	c.topics = []string{"audit"}
	audit := c.subscribe(nil, nil)
	eventually.Within(t, 2*eventually.Limit, func() bool { return len(audit.events) > 0 }, "the rebalance has ended")
	require.Contains(t, c.log.String(), "that event can arrive again")
	require.Empty(t, orders.events, "the partition must wait for its handler")
	release()
	orders.expect("hung", "next")
}
