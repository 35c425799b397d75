package kafka

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A query for an offset is one of these, or a time in Unix milliseconds, which finds the first record that is not older.
const (
	queryEnd   = -1
	queryStart = -2
)

type listedOffset struct {
	// offset is unknown if no record is as new as the time in the query.
	offset int64
	err    error
}

// listOffsets asks all leaders at once, without retries, and returns a result for each query within checkTimeout.
func listOffsets(ctx context.Context, client *kgo.Client, isolation kgo.IsolationLevel, queries map[partitionID]int64) map[partitionID]listedOffset {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	results := make(map[partitionID]listedOffset, len(queries))
	byLeader := make(map[int32][]partitionID)
	for id := range queries {
		switch leader, _, err := client.PartitionLeader(id.topic, id.number); {
		case err != nil || leader < 0:
			results[id] = listedOffset{err: fmt.Errorf("it has no leader, so start a broker that has one of its replicas (%w)", cmp.Or(err, error(kerr.LeaderNotAvailable)))}
		default:
			byLeader[leader] = append(byLeader[leader], id)
		}
	}
	var mu sync.Mutex
	var group sync.WaitGroup
	for leader, ids := range byLeader {
		group.Go(func() {
			response, err := newListRequest(isolation, ids, queries).RequestWith(ctx, client.Broker(int(leader)))
			mu.Lock()
			defer mu.Unlock()
			for _, id := range ids {
				listed := listedOffset{err: err}
				if err == nil {
					listed = findOffset(response, id)
				}
				if listed.err != nil {
					listed.err = fmt.Errorf("its leader, broker %d, fails: %w", leader, listed.err)
					client.ForceMetadataRefresh() // the leader may have changed
				}
				results[id] = listed
			}
		})
	}
	group.Wait()
	return results
}

func newListRequest(isolation kgo.IsolationLevel, ids []partitionID, queries map[partitionID]int64) *kmsg.ListOffsetsRequest {
	byTopic := make(map[string][]kmsg.ListOffsetsRequestTopicPartition)
	for _, id := range ids {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition = id.number
		p.Timestamp = queries[id]
		byTopic[id.topic] = append(byTopic[id.topic], p)
	}
	request := kmsg.NewPtrListOffsetsRequest()
	if isolation == kgo.ReadCommitted() {
		request.IsolationLevel = 1
	}
	for topic, partitions := range byTopic {
		request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: partitions})
	}
	return request
}

func findOffset(response *kmsg.ListOffsetsResponse, id partitionID) listedOffset {
	for _, t := range response.Topics {
		if t.Topic != id.topic {
			continue
		}
		for _, p := range t.Partitions {
			if p.Partition == id.number {
				return listedOffset{p.Offset, kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}
	return listedOffset{err: kerr.UnknownTopicOrPartition}
}
