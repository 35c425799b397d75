package kafka

import (
	"bytes"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
)

// This file keeps the fetched records within the sidecar's memory for events, if that has a limit.

const (
	// A broker's response may have 1/fetchesInShare of that memory, and at most the client's default of maxFetchBytes.
	fetchesInShare = 8
	maxFetchBytes  = 50 << 20
	// queuedOverhead is about the size of a kgo.Record.
	queuedOverhead = 200
	// memoryPause is how often a partition that lacks memory checks again.
	memoryPause = 50 * time.Millisecond
)

// limitFetches sizes the fetches so that all partitions can have one in memory. A broker still sends a larger batch of
// records, if it is the first of its response.
func (m *member) limitFetches(all []*partition) {
	if len(all) == 0 || all[0].subscription.memory == nil {
		return
	}
	share := all[0].subscription.memory.Share()
	whole := min(share/fetchesInShare, maxFetchBytes)
	each := min(share/int64(len(all)), int64(m.settings.FetchDefault), whole)
	m.client.UpdateFetchMaxBytes(int32(whole), int32(each))
}

// pauseExhausted pauses all partitions without memory, if one that has just received records has none left. Otherwise
// each of them would notice that only after a fetch of its own.
func (m *member) pauseExhausted(fetches kgo.Fetches) {
	m.mu.Lock()
	defer m.mu.Unlock()
	exhausted := false
	fetches.EachPartition(func(fetch kgo.FetchTopicPartition) {
		if s := m.subscriptions[fetch.Topic]; s != nil && s.memory.Level() == eventmemory.Exhausted {
			exhausted = true
		}
	})
	if exhausted {
		for _, p := range m.partitions {
			p.reviewPause()
		}
	}
}

// countQueue brings the subscription's memory in line with the queue. The caller holds the lock.
func (p *partition) countQueue() {
	size := p.bytes + p.takenBytes + len(p.queue)*queuedOverhead
	p.subscription.memory.Queued(size - p.counted)
	p.counted = size
}

// finishTaken frees the memory of the records that the goroutine has taken and delivered.
func (p *partition) finishTaken() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.takenBytes = 0
	p.countQueue()
	if p.paused {
		p.updatePause()
	}
}

// lacksMemory reports whether the partition must not fetch. The caller holds the lock.
func (p *partition) lacksMemory() bool {
	account := p.subscription.memory
	level := account.Level()
	hasRecords := p.counted > 0
	starves := !hasRecords && !p.stopped && level == eventmemory.Exhausted
	switch {
	case starves && p.endWait == nil:
		p.endWait = account.BeginWait()
		p.memoryCheck = time.AfterFunc(memoryPause, p.reviewPause) // No delivery of its own will check again.
	case starves:
		p.memoryCheck.Reset(memoryPause)
	case p.endWait != nil:
		p.endWait()
		p.endWait = nil
	}
	hasEnough := hasRecords && level != eventmemory.Free
	return starves || hasEnough
}

func (p *partition) isPaused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.paused
}

// detach gives a record its own bytes. Otherwise one waiting record would keep a broker's whole response in memory.
func detach(r *kgo.Record) {
	r.Key = bytes.Clone(r.Key)
	r.Value = bytes.Clone(r.Value)
	for i := range r.Headers {
		r.Headers[i].Value = bytes.Clone(r.Headers[i].Value)
	}
}
