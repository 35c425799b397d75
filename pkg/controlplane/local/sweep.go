package local

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// The history of a topic is its events up to the first one that a subscriber has not acknowledged. Without subscribers,
// it is those up to the first dead letter. A sweep deletes only history: what is older than historyAge, and what exceeds
// half of the space that the other events leave.

const (
	// historyAge is how long a topic keeps its history for later subscribers.
	historyAge = 7 * 24 * time.Hour
	// maxScanBatch is the most headers that a sweep fetches at a time.
	maxScanBatch = 2000
	// recordOverhead is what the server stores for a message besides its subject, header and data, in bytes.
	recordOverhead = 34
)

// sweepResult describes the stream after a sweep. Its sizes are in bytes.
type sweepResult struct {
	at time.Time
	// left is the size of the stream, and held is the part that is no history.
	left, held int64
	// holders has the topics with such events.
	holders map[string]topicapi.Holder
}

// largest returns the holder with the most bytes, or the zero value.
func (r sweepResult) largest() (largest topicapi.Holder) {
	for _, h := range r.holders {
		if h.Bytes > largest.Bytes {
			largest = h
		}
	}
	return largest
}

// history is the part of a topic that a sweep may delete.
type history struct {
	topic      string
	subscribed bool
	events     []storedEvent
	size       int64
	// heldSize is the mean size of some of the events after the history, or 0 if there are none.
	heldSize int64
}

type storedEvent struct {
	number uint64
	size   int64
	isOld  bool
}

func (s *sweeper) sweep(ctx context.Context, stream jetstream.Stream) (sweepResult, error) {
	info, err := stream.Info(ctx, jetstream.WithSubjectFilter(">"))
	if err != nil {
		return sweepResult{}, err
	}
	consumers, err := listConsumers(ctx, stream)
	if err != nil {
		return sweepResult{}, err
	}
	result := sweepResult{held: int64(info.State.Bytes), holders: make(map[string]topicapi.Holder)}
	var all []history
	for topic, count := range info.State.Subjects {
		slowest := slowestOf(consumers, topic)
		h, err := readHistory(ctx, stream, topic, slowest, info.State.LastSeq)
		if err != nil {
			return result, fmt.Errorf("read the topic %s: %w", topic, err)
		}
		all = append(all, h)
		result.held -= h.size
		result.holders[topic] = holderOf(topic, slowest, (int64(count)-int64(len(h.events)))*h.heldSize)
	}
	// The smallest histories come first, and leave the rest of their shares to the others.
	slices.SortFunc(all, func(a, b history) int { return cmp.Compare(a.size, b.size) })
	budget := (s.broker.maxBytes - result.held) / 2
	result.left = result.held
	for i, h := range all {
		kept, err := s.shorten(ctx, stream, h, budget/int64(len(all)-i))
		if err != nil {
			return result, fmt.Errorf("trim the topic %s: %w", h.topic, err)
		}
		budget -= kept
		result.left += kept
	}
	result.at = time.Now()
	return result, nil
}

// shorten deletes the old events of a history, and those that exceed its share. It returns the size of the rest.
func (s *sweeper) shorten(ctx context.Context, stream jetstream.Stream, h history, share int64) (kept int64, err error) {
	kept = h.size
	deleted := 0
	for _, e := range h.events {
		if kept <= share && !e.isOld {
			break
		}
		kept -= e.size
		deleted++
	}
	if deleted == 0 {
		return kept, nil
	}
	if !h.subscribed {
		s.unreadWarning.Do(func() {
			s.broker.log.Warn("the broker deletes the oldest events of a topic without subscribers", "topic", h.topic, "events", deleted)
		})
	}
	s.broker.mu.Lock() // the server removes files of messages
	defer s.broker.mu.Unlock()
	return kept, stream.Purge(ctx, jetstream.WithPurgeSubject(h.topic), jetstream.WithPurgeSequence(h.events[deleted-1].number+1))
}

func listConsumers(ctx context.Context, stream jetstream.Stream) (all []*jetstream.ConsumerInfo, err error) {
	consumers := stream.ListConsumers(ctx)
	for consumer := range consumers.Info() {
		all = append(all, consumer)
	}
	return all, consumers.Err()
}

// slowestOf returns the consumer of a topic that is furthest behind, or nil if the topic has none.
func slowestOf(consumers []*jetstream.ConsumerInfo, topic string) (slowest *jetstream.ConsumerInfo) {
	includes := func(filter string) bool { return natsserver.SubjectsCollide(filter, topic) }
	for _, c := range consumers {
		filters := c.Config.FilterSubjects
		if len(filters) == 0 {
			filters = []string{cmp.Or(c.Config.FilterSubject, ">")}
		}
		isScan := c.Config.HeadersOnly // that of a sweep
		if isScan || !slices.ContainsFunc(filters, includes) {
			continue
		}
		if slowest == nil || ackFloor(c) < ackFloor(slowest) {
			slowest = c
		}
	}
	return slowest
}

// ackFloor returns the number up to which a consumer needs no event.
func ackFloor(c *jetstream.ConsumerInfo) uint64 {
	if c.NumAckPending == 0 {
		return c.Delivered.Stream
	}
	return c.AckFloor.Stream
}

func holderOf(topic string, slowest *jetstream.ConsumerInfo, bytes int64) topicapi.Holder {
	holder := topicapi.Holder{Topic: topic, Bytes: bytes}
	if slowest != nil {
		holder.Consumer = cmp.Or(slowest.Config.Description, slowest.Name) // a sidecar describes a consumer by its consumerID
		holder.Broadcast = slowest.Config.Durable == ""
	}
	return holder
}

// isDeadLetter looks for the header in which a sidecar says where the event has failed.
func isDeadLetter(header nats.Header) bool { return header.Get(topicapi.DeadLetterOriginKey) != "" }

// readHistory reads the headers of a topic's history, up to the message with the number last. slowest may be nil.
func readHistory(ctx context.Context, stream jetstream.Stream, topic string, slowest *jetstream.ConsumerInfo, last uint64) (history, error) {
	h := history{topic: topic, subscribed: slowest != nil}
	if h.subscribed {
		last = min(last, ackFloor(slowest))
	}
	name := "sweep_" + rand.Text()
	scan, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{
		Name: name, FilterSubjects: []string{topic}, AckPolicy: jetstream.AckNonePolicy, HeadersOnly: true, MemoryStorage: true, InactiveThreshold: diskTimeout,
	})
	if err != nil {
		return h, err
	}
	defer func() { _ = stream.DeleteConsumer(ctx, name) }() // otherwise it expires
	// The batches start small, because the first event may already be one that waits, and the server reads all of its data.
	for batch := 8; ctx.Err() == nil; batch = min(2*batch, maxScanBatch) {
		fetched, err := scan.FetchNoWait(batch)
		if err != nil {
			return h, err
		}
		var read, held, heldBytes int64
		for m := range fetched.Messages() {
			read++
			e := describe(m)
			waits := e.number > last || (!h.subscribed && isDeadLetter(m.Headers()))
			if waits || held > 0 {
				held++
				heldBytes += e.size
				continue
			}
			h.events = append(h.events, e)
			h.size += e.size
		}
		if held > 0 || read == 0 || fetched.Error() != nil {
			h.heldSize = heldBytes / max(held, 1)
			return h, fetched.Error()
		}
	}
	return h, ctx.Err()
}

// describe reads a message without its data. One without a number counts as the newest, and so is never deleted.
func describe(m jetstream.Msg) storedEvent {
	about, err := m.Metadata()
	if err != nil {
		return storedEvent{number: math.MaxUint64}
	}
	size, _ := strconv.Atoi(m.Headers().Get(nats.MsgSize)) // the server has written it
	size += recordOverhead + len(m.Subject())
	for name, values := range m.Headers() {
		size += len(name) + len(values[0]) + len(": \r\n")
	}
	return storedEvent{number: about.Sequence.Stream, size: int64(size), isOld: time.Since(about.Timestamp) > historyAge}
}
