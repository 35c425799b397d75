package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// commitInterval is the time for which a crash can repeat handled events.
const commitInterval = time.Second

func (m *member) commitRegularly(ctx context.Context) {
	for backoff.Sleep(ctx, commitInterval) {
		limited, cancel := context.WithTimeout(ctx, leaveTimeout) // a rebalance waits for it
		m.commit(limited)
		cancel()
	}
}

// commit stores the positions that have changed, each with the origin of its topic. The next call repeats those that fail.
func (m *member) commit(ctx context.Context) {
	if m.settings.groupless {
		return
	}
	m.committing.Lock()
	defer m.committing.Unlock()
	changed := make(map[partitionID]*partition)
	offsets := make(map[string]map[int32]kgo.EpochOffset)
	for _, p := range m.assigned() {
		next, uncommitted := p.position.uncommitted()
		if !uncommitted {
			continue
		}
		changed[p.id] = p
		if offsets[p.id.topic] == nil {
			offsets[p.id.topic] = make(map[int32]kgo.EpochOffset)
		}
		offsets[p.id.topic][p.id.number] = next
	}
	ctx = kgo.PreCommitFnContext(ctx, func(request *kmsg.OffsetCommitRequest) error {
		for _, t := range request.Topics {
			for i, each := range t.Partitions {
				t.Partitions[i].Metadata = &changed[partitionID{t.Topic, each.Partition}].note
			}
		}
		return nil
	})
	var failure error
	m.client.CommitOffsetsSync(ctx, offsets, func(_ *kgo.Client, request *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, err error) {
		if err != nil {
			failure = err
			return
		}
		for _, t := range response.Topics {
			for _, result := range t.Partitions {
				id := partitionID{topicName(request, t), result.Partition}
				if err := kerr.ErrorForCode(result.ErrorCode); err != nil {
					failure = fmt.Errorf("%s: %w", id, err)
				} else if p := changed[id]; p != nil {
					p.position.setCommitted(offsets[id.topic][id.number].Offset)
				}
			}
		}
	})
	if failure != nil && !errors.Is(failure, context.Canceled) {
		m.commitLog.Do(func() {
			m.log.Warnf("cannot commit the position of the consumer group %q, so handled events can arrive again: %v", m.settings.ConsumerGroup, failure)
		})
	}
}

// topicName returns the name of a topic in a response, which has only the ID since Kafka 4.2.
func topicName(request *kmsg.OffsetCommitRequest, t kmsg.OffsetCommitResponseTopic) string {
	for _, sent := range request.Topics {
		if t.Topic == "" && sent.TopicID == t.TopicID {
			return sent.Topic
		}
	}
	return t.Topic
}
