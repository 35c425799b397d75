package local

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// The server deletes no message by itself, and refuses new ones at the stream's limit. This file decides when the broker
// sweeps the stream, and tells sidecars whether their topics have room.

const (
	// sweepCheckInterval is how often the broker looks whether a sweep is due, for the clients that do not ask for room.
	sweepCheckInterval = 5 * time.Second
	// minSweepInterval is the least time between two sweeps of a full broker.
	minSweepInterval = 200 * time.Millisecond
	// ageSweepInterval is the least time between two sweeps that only look for old events.
	ageSweepInterval = time.Hour
)

// sweeper keeps room in the stream.
type sweeper struct {
	broker  *broker
	conn    *nats.Conn
	js      jetstream.JetStream
	stop    context.CancelFunc
	running sync.WaitGroup

	// mu is held during a sweep.
	mu   sync.Mutex
	last sweepResult

	failureWarning, unreadWarning rate.Sometimes
}

// startSweeper serves the requests of sidecars, and sweeps in the background, until close.
func startSweeper(ctx context.Context, b *broker) (*sweeper, error) {
	conn, err := b.connect()
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	s := &sweeper{broker: b, conn: conn, stop: stop}
	s.failureWarning.Interval = time.Minute
	s.unreadWarning.Interval = time.Minute
	s.js, err = jetstream.New(conn, jetstream.WithDefaultTimeout(diskTimeout))
	_, roomErr := conn.Subscribe(localbroker.RoomSubject, func(m *nats.Msg) { s.serveRoom(ctx, m) })
	_, releaseErr := conn.Subscribe(localbroker.ReleaseSubject, func(m *nats.Msg) { s.serveRelease(ctx, m) })
	if err := errors.Join(err, roomErr, releaseErr, conn.FlushTimeout(brokerTimeout)); err != nil {
		s.close()
		return nil, err
	}
	s.running.Go(func() {
		for ctx.Err() == nil {
			s.makeRoom(ctx, "") // an earlier release may have left the stream full
			backoff.Sleep(ctx, sweepCheckInterval)
		}
	})
	return s, nil
}

func (s *sweeper) close() {
	s.stop()
	s.running.Wait()
	s.conn.Close()
}

func (s *sweeper) serveRoom(ctx context.Context, m *nats.Msg) {
	response, _ := json.Marshal(s.makeRoom(ctx, string(m.Data))) // strings and numbers cannot fail
	_ = m.Respond(response)                                      // the sidecar may have given up
}

// makeRoom sweeps if that is due, and returns what the last sweep has found for a topic, which may be "".
func (s *sweeper) makeRoom(ctx context.Context, topic string) localbroker.Room {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.sweepIfDue(ctx, topic); err != nil && ctx.Err() == nil {
		s.failureWarning.Do(func() { s.broker.log.Warn("the broker cannot delete its handled events", "error", err) })
	}
	return localbroker.Room{Available: s.hasRoom(topic), Largest: s.last.largest()}
}

func (s *sweeper) hasRoom(topic string) bool {
	return topicapi.HasRoom(s.last.holders[topic].Bytes, s.broker.maxBytes-s.last.held)
}

// sweepIfDue sweeps when half of the space that the last sweep left free is used. So a sweep, which reads the events
// that it may delete, costs little for each published byte.
func (s *sweeper) sweepIfDue(ctx context.Context, topic string) error {
	if s.broker.refuses() {
		return nil // the server cannot write
	}
	stream, err := s.js.Stream(ctx, streamName)
	if err != nil {
		return err
	}
	state := stream.CachedInfo().State
	stored := int64(state.Bytes)
	s.last.left = min(s.last.left, stored)
	free := s.broker.maxBytes - stored
	since := time.Since(s.last.at)
	hasGrown := stored-s.last.left >= free
	mayRefuse := topic != "" && (free < maxMessage || !s.hasRoom(topic))
	hasOldEvents := state.Msgs > 0 && time.Since(state.FirstTime) > historyAge
	isDue := hasGrown || (mayRefuse && since >= minSweepInterval) || (hasOldEvents && since >= ageSweepInterval)
	if !isDue {
		return nil
	}
	result, err := s.sweep(ctx, stream)
	if err != nil {
		return err
	}
	s.last = result
	return nil
}

// serveRelease deletes a dead letter that was replayed or discarded. Clients may not delete messages themselves.
func (s *sweeper) serveRelease(ctx context.Context, m *nats.Msg) {
	var response []byte
	if err := s.releaseAll(ctx, strings.Fields(string(m.Data))); err != nil {
		response = []byte(err.Error())
	}
	_ = m.Respond(response) // the sidecar may have given up
}

func (s *sweeper) releaseAll(ctx context.Context, numbers []string) error {
	stream, err := s.js.Stream(ctx, streamName)
	if err != nil {
		return err
	}
	consumers, err := listConsumers(ctx, stream)
	if err != nil {
		return err
	}
	for _, text := range numbers {
		number, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return err
		}
		if err := s.release(ctx, stream, consumers, number); err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
			return err
		}
	}
	return nil
}

func (s *sweeper) release(ctx context.Context, stream jetstream.Stream, consumers []*jetstream.ConsumerInfo, number uint64) error {
	letter, err := stream.GetMsg(ctx, number)
	if err != nil || !isDeadLetter(letter.Header) || slowestOf(consumers, letter.Subject) != nil {
		return err
	}
	s.broker.mu.Lock() // the server may remove a file of messages
	defer s.broker.mu.Unlock()
	return stream.DeleteMsg(ctx, number)
}
