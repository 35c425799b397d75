package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/semaphore"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// maxBufferedBytes is the size of the records that may wait for the brokers. A larger call has the buffer to itself.
	maxBufferedBytes = 32 << 20
	// maxRequest is the size limit of a request, unless maxMessageBytes needs more. It is Kafka's default.
	maxRequest = 100 << 20
	// producerRefreshPause is also the pause between the retries of a record whose leader has changed.
	producerRefreshPause = 400 * time.Millisecond
	// The pause after a failed request doubles from firstProducerPause to longestProducerPause.
	firstProducerPause, longestProducerPause = 100 * time.Millisecond, time.Second
	// reconnectPatience is how long a publish waits for a broker that cannot be reached, for each of producerRetryMax.
	reconnectPatience = 200 * time.Millisecond
)

var (
	errUnreachable = errors.New("the broker is not available")
	errInterrupted = errors.New("another event for the same broker has failed")
)

// sender is a client that publishes, and that sends no record after its caller has given up. It has one request in
// flight for each broker, so retries keep their order.
//
// The client cannot drop a single record. Before it builds a request, it checks the context of each partition's oldest
// record, and fails all of them if that has ended. So the records of a partition share one context, the lane, which ends
// when any of them is withdrawn. The others fail with errInterrupted, and their callers repeat them. A request in flight
// is never canceled, because its records would then be stored twice.
type sender struct {
	client *kgo.Client
	dialer *dialer
	// patience is how long a call waits for a broker that cannot be reached.
	patience time.Duration
	room     *semaphore.Weighted
	// withdrawals counts the withdrawn records. It changes only under the lock.
	withdrawals atomic.Int64

	mu    sync.Mutex
	lanes map[partitionID]*lane
	// open has the broker of each connection that carries records, and closedAt when the last one of a broker has closed.
	open     map[net.Conn]int32
	closedAt map[int32]time.Time
}

type lane struct {
	ctx context.Context //nolint:containedctx // the records of a partition share it
	end context.CancelFunc
}

// attempt is one stay of a record in the client's buffer.
type attempt struct {
	began time.Time
	// withdrawals is the sender's count at the beginning.
	withdrawals int64
	// cancelRequest ends the request whose first record this is.
	cancelRequest context.CancelFunc

	// The sender's lock guards these. lane is nil until the record has a partition, whose leader was broker.
	lane      *lane
	partition partitionID
	broker    int32
	withdrawn bool
}

type attemptKey struct{}

func attemptOf(ctx context.Context) *attempt {
	a, _ := ctx.Value(attemptKey{}).(*attempt)
	return a
}

// outcome is the result of a record.
type outcome struct {
	err error
	// unconfirmed says that a broker may have stored the record in spite of an error.
	unconfirmed bool
}

// newSender connects to nothing.
func newSender(c *cluster, batchSize int) (s *sender, err error) {
	const smallest, largest = 512, 1 << 30 // the client's range
	settings := c.settings
	s = &sender{
		dialer: c.newDialer(), patience: time.Duration(settings.RetryMax) * reconnectPatience, room: semaphore.NewWeighted(maxBufferedBytes),
		lanes: make(map[partitionID]*lane), open: make(map[net.Conn]int32), closedAt: make(map[int32]time.Time),
	}
	s.dialer.suitsAnyBroker = func(ctx context.Context) bool { return attemptOf(ctx) == nil } // the others ask for metadata
	s.client, err = c.newClient(s.dialer, producerRefreshPause,
		kgo.DisableIdempotentWrite(), // before Kafka 3, that needs a permission of its own
		kgo.RequiredAcks(settings.acks), kgo.RecordRetries(settings.RetryMax), kgo.RetryBackoffFn(producerPause), kgo.RecordPartitioner(partitioner{}),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(settings.codec), kgo.WithHooks(s),
		kgo.MaxBufferedRecords(maxBufferedBytes), // room is the limit
		kgo.ProducerBatchMaxBytes(int32(min(max(batchSize, smallest), largest))),
		kgo.BrokerMaxWriteBytes(int32(min(max(batchSize, maxRequest), largest))),
	)
	return s, err
}

func producerPause(failures int) time.Duration {
	return doubledPause(firstProducerPause, longestProducerPause, failures)
}

// doubledPause returns the pause after a request has failed so many times. It is never shorter than first.
func doubledPause(first, longest time.Duration, failures int) time.Duration {
	return max(first, backoff.Jitter(min(first<<min(max(failures-1, 0), 10), longest)))
}

// produce returns the outcome of each record. It withdraws those that have none when ctx ends, or when their brokers
// cannot be reached and the call, which began at start, has used up its patience.
func (s *sender) produce(ctx context.Context, start time.Time, records []*kgo.Record) []outcome {
	attempts, arrivals, err := s.enqueue(ctx, records)
	if err != nil {
		return slices.Repeat([]outcome{{err: err}}, len(records))
	}
	outcomes := make([]outcome, len(records))
	checks := time.NewTicker(reconnectPatience)
	defer checks.Stop()
	for waiting := len(records); waiting > 0 && (err == nil || len(arrivals) > 0); {
		select {
		case r := <-arrivals:
			if errors.Is(r.err, context.Canceled) {
				r.err = errInterrupted
			}
			if r.err != nil {
				outcomes[r.index] = s.fail(attempts[r.index], r.err, false)
			}
			attempts[r.index] = nil
			waiting--
		case <-checks.C:
			if time.Since(start) >= s.patience && s.areUnreachable(attempts, start) {
				err = errUnreachable
			}
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	for i, a := range attempts {
		if a != nil {
			outcomes[i] = s.fail(a, err, true)
		}
	}
	return outcomes
}

// arrival is the client's result for the record with the index.
type arrival struct {
	index int
	err   error
}

// enqueue passes the records to the client, once its buffer has room for all of them.
func (s *sender) enqueue(ctx context.Context, records []*kgo.Record) ([]*attempt, <-chan arrival, error) {
	var size int64
	for _, r := range records {
		size = min(size+int64(recordSize(r)), maxBufferedBytes)
	}
	if err := ctx.Err(); err != nil {
		return nil, nil, s.dialer.explain(anyBroker, err)
	}
	if err := s.room.Acquire(ctx, size); err != nil {
		return nil, nil, s.dialer.explain(anyBroker, fmt.Errorf("%d MiB of earlier events wait for the brokers: %w", maxBufferedBytes>>20, err))
	}
	attempts := make([]*attempt, len(records))
	arrivals := make(chan arrival, len(records))
	began, withdrawals := time.Now(), s.withdrawals.Load()
	buffered := len(records) // the client reports one result at a time
	for i, r := range records {
		a := &attempt{began: began, withdrawals: withdrawals}
		attempts[i] = a
		own := *r // the client writes to it, also after the call has ended
		own.Context = context.WithValue(r.Context, attemptKey{}, a)
		request, cancel := context.WithCancel(own.Context)
		a.cancelRequest = cancel
		s.client.TryProduce(request, &own, func(_ *kgo.Record, err error) {
			arrivals <- arrival{i, err}
			buffered--
			if buffered == 0 {
				s.room.Release(size)
			}
		})
	}
	return attempts, arrivals, nil
}

// OnProduceRecordPartitioned implements kgo.HookProduceRecordPartitioned. The client holds the partition's lock, so it
// does not read the record's context meanwhile.
func (s *sender) OnProduceRecordPartitioned(r *kgo.Record, broker int32) {
	a := attemptOf(r.Context)
	s.mu.Lock()
	defer s.mu.Unlock()
	a.partition = partitionID{r.Topic, r.Partition}
	a.broker = max(broker, anyBroker)
	a.lane = s.lanes[a.partition]
	if a.lane == nil || a.lane.ctx.Err() != nil {
		ctx, end := context.WithCancel(context.Background())
		a.lane = &lane{ctx, end}
		s.lanes[a.partition] = a.lane
	}
	r.Context = a.lane.ctx
	if a.withdrawn {
		s.withdraw(a)
	}
}

// withdraw keeps the client from sending the record. The caller holds the lock.
func (s *sender) withdraw(a *attempt) {
	a.withdrawn = true
	if a.lane != nil {
		a.lane.end()
		s.withdrawals.Add(1)
	}
}

// OnBrokerConnect implements kgo.HookBrokerConnect. The client has built its request before it began to connect, and
// writes it next. If it can have a record that was withdrawn since, the client must build it again.
func (s *sender) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, conn net.Conn, err error) {
	if err != nil {
		return
	}
	first := conn.(*connection).attempt
	if first == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[conn] = broker.NodeID
	if first.withdrawals != s.withdrawals.Load() {
		first.cancelRequest()
	}
}

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (s *sender) OnBrokerDisconnect(_ kgo.BrokerMetadata, conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if broker, ok := s.open[conn]; ok {
		s.closedAt[broker] = time.Now()
		delete(s.open, conn)
	}
}

// leader returns the broker for which the record waits, or anyBroker. The caller holds the lock.
func (s *sender) leader(a *attempt) int32 {
	if a.lane == nil {
		return anyBroker
	}
	leader, _, _ := s.client.PartitionLeader(a.partition.topic, a.partition.number) // with an error, it is the last known one
	return max(leader, anyBroker)
}

// connections reports whether a connection for records to the broker is open, and whether one has closed since the
// time. The broker may be anyBroker. The caller holds the lock.
func (s *sender) connections(broker int32, since time.Time) (open, lost bool) {
	for _, other := range s.open {
		open = open || other == broker || broker == anyBroker
	}
	for other, at := range s.closedAt {
		lost = lost || !at.Before(since) && (other == broker || broker == anyBroker)
	}
	return open, lost
}

// areUnreachable reports whether the client has failed to connect to the broker of each record since the time. It
// skips the attempts that are nil.
func (s *sender) areUnreachable(attempts []*attempt, since time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range attempts {
		if a == nil {
			continue
		}
		leader := s.leader(a)
		open, _ := s.connections(leader, since)
		connected := open && leader != anyBroker
		if connected || !s.dialer.failedSince(leader, since) {
			return false
		}
	}
	return true
}

// fail returns the outcome of a record that has failed with err. It withdraws one that is still buffered.
func (s *sender) fail(a *attempt, err error, buffered bool) outcome {
	s.mu.Lock()
	defer s.mu.Unlock()
	if buffered {
		s.withdraw(a)
	}
	o := outcome{err: err}
	leader := s.leader(a)
	_, fromBroker := errors.AsType[*kerr.Error](err)
	_, wasHungUpOn := errors.AsType[*kgo.ErrFirstReadEOF](err) // also before the record has a partition
	if !fromBroker && (buffered || a.lane != nil || wasHungUpOn) {
		o.err = s.dialer.explain(leader, err)
	}
	hadLeader := a.lane != nil && (a.broker != anyBroker || leader != anyBroker)
	if !hadLeader {
		return o
	}
	if leader != a.broker { // the record has moved, perhaps more than once
		leader = anyBroker
	}
	// Kafka has these errors also for a record that its leader has written, or whose request is still in flight.
	refused := fromBroker && !isAny(err, kerr.RequestTimedOut, kerr.NotEnoughReplicasAfterAppend, kerr.NotLeaderForPartition,
		kerr.LeaderNotAvailable, kerr.KafkaStorageError, kerr.UnknownServerError)
	open, lost := s.connections(leader, a.began)
	o.unconfirmed = lost || open && !refused
	return o
}
