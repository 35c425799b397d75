package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// assign starts the partitions of an assignment. It gets their committed offsets, and returns those to fetch from.
//
// It commits where each partition without an offset begins. Otherwise a quiet partition would begin at its end after
// each restart, and skip the events that came meanwhile. KEDA would also count it as lag, and never stop the app.
func (m *member) assign(ctx context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	origins, err := m.fetchOrigins(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	var all []*partition
	for topic, commits := range offsets {
		all = append(all, m.newPartitions(topic, commits, origins[topic])...)
	}
	m.findBeginnings(ctx, all)
	for _, p := range all {
		offsets[p.id.topic][p.id.number] = p.firstFetch()
	}
	m.limitFetches(all)
	m.start(all)
	limited, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	m.commit(limited)
	return offsets, nil
}

// fetchOrigins returns the origins in all commits of the group, by topic and partition.
func (m *member) fetchOrigins(ctx context.Context) (map[string]map[int32]origin, error) {
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = m.settings.ConsumerGroup
	response, err := request.RequestWith(ctx, m.client)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	origins := make(map[string]map[int32]origin)
	for _, t := range response.Topics {
		origins[t.Topic] = make(map[int32]origin)
		for _, p := range t.Partitions {
			if o, ok := parseOrigin(p.Metadata); ok {
				origins[t.Topic][p.Partition] = o
			}
		}
	}
	return origins, nil
}

// newPartitions returns the assigned partitions of a topic, or none if its subscription has just ended.
func (m *member) newPartitions(topic string, commits map[int32]kgo.Offset, origins map[int32]origin) (all []*partition) {
	m.mu.Lock()
	s := m.subscriptions[topic]
	m.mu.Unlock()
	if s == nil {
		return nil
	}
	o, isNew := m.memory.originOf(topic, origins)
	for number, offset := range commits {
		commit := offset.EpochOffset()
		commit.Offset = max(commit.Offset, unknown)
		// sarama commits each offset with the epoch that it has found at its start. That would look like a truncated log.
		if _, ours := origins[number]; !ours {
			commit.Epoch = unknown
		}
		id := partitionID{topic, number}
		p := newPartition(m, id, s, m.memory.resume(id, commit))
		p.note = o.note()
		p.beginning = o.Since
		switch {
		case m.settings.oldest || int(number) >= o.Partitions:
			p.beginning = queryStart
		case isNew:
			p.beginsAtEnd = true
		}
		all = append(all, p)
	}
	return all
}

// findBeginnings sets the positions that are unknown, unless the leader of their partition fails.
func (m *member) findBeginnings(ctx context.Context, partitions []*partition) {
	ends := make(map[partitionID]int64)
	queries := make(map[partitionID]int64)
	for _, p := range partitions {
		if p.position.offset() != unknown {
			continue
		}
		if p.beginning != queryStart {
			ends[p.id] = queryEnd
		}
		if !p.beginsAtEnd {
			queries[p.id] = p.beginning
		}
	}
	// The ends come first, because a record can arrive between the two requests.
	atEnd := listOffsets(ctx, m.client, m.settings.isolation, ends)
	found := listOffsets(ctx, m.client, m.settings.isolation, queries)
	for _, p := range partitions {
		end, hasEnd := atEnd[p.id]
		first, asked := found[p.id]
		switch {
		case first.err != nil:
		case asked && first.offset != unknown:
			p.position.begin(first.offset)
		case hasEnd && end.err == nil:
			p.position.begin(end.offset)
		}
		p.beginsAtEnd = false // a later end would skip events
	}
}

// firstFetch returns where the client begins. If the position is unknown, it looks the offset up once there is a leader.
func (p *partition) firstFetch() kgo.Offset {
	switch next, _ := p.position.get(); {
	case next.Offset != unknown:
		return kgo.NewOffset().At(next.Offset).WithEpoch(next.Epoch)
	case p.beginning == queryStart:
		return kgo.NewOffset().AtStart()
	}
	return kgo.NewOffset().AfterMilli(p.beginning)
}

// start makes the partitions the member's assignment, and starts their goroutines.
func (m *member) start(all []*partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setGroupErr(nil)
	m.partitions = make(map[partitionID]*partition, len(all))
	for _, p := range all {
		if m.closed || m.subscriptions[p.id.topic] != p.subscription {
			continue
		}
		m.partitions[p.id] = p
		delete(m.refused, p.id)
		ctx, cancel := context.WithCancel(context.Background())
		p.cancel = cancel
		m.workers.Go(func() { p.run(ctx) })
	}
	m.checkSoon() // it finds partitions without a leader, and events that retention has removed
}
