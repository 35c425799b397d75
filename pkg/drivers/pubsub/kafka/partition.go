package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// maxQueueBytes is the size of the waiting records at which a partition is paused, however fast the app is.
	maxQueueBytes = 16 << 20
	// errorPause is how long a partition is paused after a fetch has failed. The client would repeat that at once.
	errorPause = time.Second
	// errorLasts is how long such an error counts if it does not occur again.
	errorLasts = 5 * time.Second
)

type partitionID struct {
	topic  string
	number int32
}

// String returns the name for the user.
func (id partitionID) String() string {
	return fmt.Sprintf("partition %d of topic %q", id.number, id.topic)
}

// partition is an assigned partition, from its assignment to the next rebalance. It queues the fetched records for its
// goroutine, and pauses its own fetches while the queue is full.
type partition struct {
	id           partitionID
	member       *member
	subscription *subscription
	position     *position
	// note is the metadata of its commits.
	note string
	// beginning is the query for its first offset while the position is unknown. beginsAtEnd overrides it once.
	beginning   int64
	beginsAtEnd bool

	cancel  context.CancelFunc // ends the goroutine
	done    chan struct{}      // closed when it has ended
	arrived chan struct{}      // wakes it

	mu    sync.Mutex
	queue []*kgo.Record
	bytes int
	pace  pace
	// takenBytes is the size of the records that are being delivered, and counted what countQueue has last reported.
	takenBytes, counted int
	// endWait is set, and memoryCheck runs, while it has neither records nor memory.
	endWait     func()
	memoryCheck *time.Timer
	// logStart is the offset of the oldest record that the broker has, as last seen.
	logStart        int64
	paused, stopped bool
	// fetchErr is the error of the fetch at failedAt, and decodeErr that of the record which blocks the partition.
	fetchErr, decodeErr error
	failedAt            time.Time
}

func newPartition(m *member, id partitionID, s *subscription, at *position) *partition {
	return &partition{id: id, member: m, subscription: s, position: at, done: make(chan struct{}), arrived: make(chan struct{}, 1)}
}

// stop does not wait for a running handler.
func (p *partition) stop() {
	p.cancel()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	p.queue = nil
	p.bytes = 0
	p.countQueue()
	p.updatePause() // a pause would outlast the assignment
}

func (p *partition) isStopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stopped
}

// receive takes the result of a fetch. It does not block.
func (p *partition) receive(fetch kgo.FetchPartition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return
	}
	if len(fetch.Records) > 0 {
		p.position.begin(fetch.Records[0].Offset)
		p.queue = append(p.queue, fetch.Records...)
		for _, r := range fetch.Records {
			p.bytes += recordSize(r)
			if p.subscription.memory != nil {
				detach(r)
			}
		}
		p.countQueue()
		p.logStart = fetch.LogStartOffset
		p.fetchErr = nil
		goroutine.Wake(p.arrived)
	}
	// After lost data, the client continues where the logs have diverged, and the goroutine notices the lower offsets.
	if _, truncated := errors.AsType[*kgo.ErrDataLoss](fetch.Err); fetch.Err != nil && !truncated {
		p.fail(fetch.Err)
	}
	p.updatePause()
}

// fail notes the error of a fetch. The caller holds the lock.
func (p *partition) fail(err error) {
	if time.Since(p.failedAt) > errorLasts {
		p.member.checkSoon()
	}
	p.fetchErr = err
	p.failedAt = time.Now()
	time.AfterFunc(errorPause, p.reviewPause)
}

// reviewPause is updatePause for a caller without the lock.
func (p *partition) reviewPause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.updatePause()
}

// failure returns why the partition cannot be read although its leader responds, or nil.
func (p *partition) failure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, final := errors.AsType[*kgo.ErrDecompressTooLarge](p.fetchErr) // the client does not fetch again
	if p.fetchErr != nil && (final || time.Since(p.failedAt) < errorLasts) {
		return p.fetchErr
	}
	return p.decodeErr
}

func (p *partition) setDecodeErr(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if (err == nil) != (p.decodeErr == nil) {
		p.member.checkSoon()
	}
	p.decodeErr = err
}

func (p *partition) setLogStart(offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.logStart = offset
	goroutine.Wake(p.arrived)
}

// peek is take without the removal.
func (p *partition) peek() (r *kgo.Record, logStart int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) == 0 {
		return nil, p.logStart
	}
	return p.queue[0], p.logStart
}

// take removes the next record from the queue, or returns nil. It also returns logStart.
func (p *partition) take() (r *kgo.Record, logStart int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) == 0 {
		return nil, p.logStart
	}
	r = p.queue[0]
	p.queue[0] = nil
	p.queue = p.queue[1:]
	p.bytes -= recordSize(r)
	p.takenBytes += recordSize(r)
	p.pace.count()
	if p.paused {
		p.updatePause()
	}
	return r, p.logStart
}

// updatePause pauses or resumes the fetches. The caller holds the lock.
//
// A resumed partition can wait for fetchWait, so the queue holds as many records as the app takes in a second.
func (p *partition) updatePause() {
	s := p.member.settings
	enough := len(p.queue) > max(s.ChannelBufferSize, p.pace.perSecond()) && p.bytes > int(s.FetchDefault)
	full := p.lacksMemory() || enough || p.bytes > maxQueueBytes
	pause := !p.stopped && (full || time.Since(p.failedAt) < errorPause)
	if pause == p.paused {
		return
	}
	p.paused = pause
	own := map[string][]int32{p.id.topic: {p.id.number}}
	if pause {
		p.member.client.PauseFetchPartitions(own)
	} else {
		p.member.client.ResumeFetchPartitions(own)
	}
}

// pace counts the records of the current and the previous second in which there were any.
type pace struct {
	began             time.Time
	current, previous int
}

func (p *pace) count() {
	if time.Since(p.began) > time.Second {
		*p = pace{began: time.Now(), previous: p.current}
	}
	p.current++
}

func (p *pace) perSecond() int { return max(p.current, p.previous) }
