package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

var newest = values{"initialOffset": "newest"}

// runOnce lets the group begin at the end of orders, and stops it again.
func (s *server) runOnce(offsets ...int64) {
	s.t.Helper()
	c := s.open(newest)
	c.subscribe(nil, nil)
	s.awaitCommits("orders", offsets...)
	require.NoError(s.t, c.Close())
}

// commit sets an offset of the empty group, as another client would.
func (s *server) commit(partition int32, offset int64, epoch int32) {
	s.t.Helper()
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group = "app"
	request.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic: "orders", TopicID: s.TopicInfo("orders").TopicID,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset, LeaderEpoch: epoch}},
	}}
	response, err := request.RequestWith(s.t.Context(), s.client())
	require.NoError(s.t, err)
	require.Zero(s.t, response.Topics[0].Partitions[0].ErrorCode)
}

// Settings of pubsub.kafka and bindings.kafka: initialOffset.
func TestRetentionWhileTheAppIsStopped(t *testing.T) {
	forBoth(t, func(s *server) {
		s.write("orders", 0, "before the group")
		s.runOnce(1, 0)
		s.write("orders", 0, numbers(1, 20)...)
		s.write("orders", 1, "a", "b")
		require.NoError(s.t, s.DeleteRecords("orders", 0, 6))
		require.NoError(s.t, s.DeleteRecords("orders", 1, 2)) // no record shows this gap

		in := s.open(newest).subscribe(nil, nil)
		in.expect(numbers(6, 20)...)
		s.awaitCommits("orders", 21, 2)
		require.EqualValues(s.t, 5+2, in.removed.Load())
		require.Empty(s.t, in.events)
	})
}

func TestRetentionOvertakesASlowApp(t *testing.T) {
	forBoth(t, func(s *server) {
		const events = 30
		for _, n := range numbers(1, events) {
			s.write("orders", 0, n)
		}
		handle, release := holding(s.t, "1")
		in := s.open(values{"consumerFetchDefault": "1", "channelBufferSize": "1"}).subscribe(nil, handle)
		in.expect("1")
		require.NoError(s.t, s.DeleteRecords("orders", 0, 20))
		release()

		s.awaitCommits("orders", events)
		rest := in.take(len(in.events))
		prefetched := len(rest) - 10
		require.Equal(s.t, append(numbers(2, 1+prefetched), numbers(21, events)...), rest)
		require.Less(s.t, prefetched, 10, "the driver has read ahead without a limit")
		require.EqualValues(s.t, 19-prefetched, in.removed.Load())
	})
}

func TestAnOffsetBeyondTheEndOfTheLog(t *testing.T) {
	forBoth(t, func(s *server) {
		s.write("orders", 0, "a", "b")
		s.commit(0, 100, -1)
		c := s.open(newest)
		c.subscribe(nil, nil).expect("a", "b")
		s.awaitCommits("orders", 2)
		require.Contains(s.t, c.log.String(), "offset 100, so the app continues at offset 0")
	})
}

func TestAPartitionThatWasAddedWhileTheAppWasStopped(t *testing.T) {
	forBoth(t, func(s *server) {
		s.runOnce(0, 0)
		request := kmsg.NewPtrCreatePartitionsRequest()
		request.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "orders", Count: 3}}
		_, err := request.RequestWith(s.t.Context(), s.client())
		require.NoError(s.t, err)
		s.write("orders", 2, "a", "b")
		s.open(newest).subscribe(nil, nil).expect("a", "b")
	})
}

func TestARunningSidecarOutlastsTheOffsetsOfItsGroup(t *testing.T) {
	forBoth(t, func(s *server) {
		s.write("orders", 0, "before the group")
		c := s.open(newest)
		in := c.subscribe(nil, nil)
		s.awaitCommits("orders", 1, 0)
		s.write("orders", 0, "handled")
		in.expect("handled")
		s.awaitCommits("orders", 2, 0)
		in.end()
		admin := s.client()
		eventually.True(s.t, func() bool {
			response, err := (&kmsg.DeleteGroupsRequest{Groups: []string{"app"}}).RequestWith(s.t.Context(), admin)
			return err == nil && response.Groups[0].ErrorCode == 0
		}, "the member has left, and the group is deleted")

		s.write("orders", 0, "waiting")
		c.subscribe(nil, nil).expect("waiting")
	})
}

func TestAnOperatorCanRewindAPausedGroup(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.write("orders", 0, "a", "b")
	c := s.open(nil)
	in := c.subscribe(nil, nil)
	s.awaitCommits("orders", 2)
	in.end()
	eventually.True(t, func() bool { return len(s.GroupInfo("app").Members) == 0 }, "the member has left")
	s.commit(0, 1, -1)
	c.subscribe(nil, nil).expect("b")
}

func TestATopicThatIsCreatedAgain(t *testing.T) {
	tier.Second(t, "waits for the driver's checks")
	forBoth(t, func(s *server) {
		c := s.open(newest)
		in := c.subscribe(nil, nil)
		s.awaitCommits("orders", 0, 0)
		first := values{"partitionNumber": "0"}
		require.NoError(s.t, c.publish("old", first))
		in.expect("old")
		s.awaitCommits("orders", 1, 0)

		require.NoError(s.t, s.DeleteTopic("orders"))
		require.NoError(s.t, s.CreateTopic("orders", 1, nil))
		for _, n := range numbers(1, 3) {
			require.NoError(s.t, c.publish(n, first))
		}
		in.expect(numbers(1, 3)...)
		require.Contains(s.t, c.log.String(), "was deleted and created again")
		in.awaitHealth()
	})
}

// The last record of a transaction is followed by its marker, which is no event.
func TestThePositionPassesTheMarkersOfTransactions(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	producer := s.client(kgo.TransactionalID("test"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		require.NoError(t, producer.BeginTransaction())
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr())
		require.NoError(t, producer.EndTransaction(t.Context(), end))
	}
	in := s.open(values{"consumerIsolationLevel": "read_committed"}).subscribe(nil, nil)
	s.awaitCommits("orders", 4)
	require.Len(t, in.events, 1)
	require.Zero(t, in.removed.Load())
}
