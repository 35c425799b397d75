package rabbitmq

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
)

// RabbitMQ limits a consumer's unacknowledged messages only by their number, and cannot change that prefetch count. So in a
// sidecar with a memory limit, a queue is read with a count of 1 at first, and by a new consumer whenever another count fits.
// Usually only a full consumer is replaced, because no message can be on its way to it. So none is lost, and their order stays.
// If the memory is full first, as when small events give way to large ones, the consumer is interrupted where that is safe.

// A quick app can keep a consumer from ever being full. If that needs another count after fillEvery messages, the
// messages are held back until it is full, for at most fillTime.
const (
	fillEvery = 200
	fillTime  = 200 * time.Millisecond
)

// feed has the messages of one queue.
type feed struct {
	session *session
	queue   string
	// most is the highest prefetch count. adaptive says that the count follows the memory.
	most     int
	adaptive bool
	current  *consumer
}

// consumer is a consumer at the server. It counts its unacknowledged messages, as their amqp.Acknowledger.
type consumer struct {
	amqp.Acknowledger
	tag      string
	prefetch int
	messages <-chan amqp.Delivery

	mu      sync.Mutex // held during a replacement, so that the consumer stays full
	pending int
	// limitedBy is the account that keeps the prefetch count of new events low, or nil. endWait is set while such a
	// consumer is full.
	limitedBy *eventmemory.Account
	endWait   func()
}

// Ack implements amqp.Acknowledger, for single messages.
func (c *consumer) Ack(tag uint64, _ bool) error {
	c.count(-1)
	return c.Acknowledger.Ack(tag, false)
}

// Reject implements amqp.Acknowledger.
func (c *consumer) Reject(tag uint64, requeue bool) error {
	c.count(-1)
	return c.Acknowledger.Reject(tag, requeue)
}

// count changes the number of unacknowledged messages.
func (c *consumer) count(change int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending += change
	c.reportWait()
}

// reportWait tells the account whether the server holds events back because of it. The caller holds the lock.
func (c *consumer) reportWait() {
	switch waits := c.limitedBy != nil && c.pending >= c.prefetch; {
	case waits && c.endWait == nil:
		c.endWait = c.limitedBy.BeginWait()
	case !waits && c.endWait != nil:
		c.endWait()
		c.endWait = nil
	}
}

// retire ends the reports of a consumer that gets no more messages.
func (c *consumer) retire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limitedBy = nil
	c.reportWait()
}

// consume starts a consumer of a queue. The prefetch count is for this consumer alone.
func (c channel) consume(queue string, prefetch int) (started *consumer, err error) {
	if err := c.Qos(prefetch, 0, false); err != nil {
		return nil, err
	}
	started = &consumer{Acknowledger: c.Channel, tag: uuid.NewString(), prefetch: prefetch}
	started.messages, err = c.Consume(queue, started.tag, false, false, false, false, nil)
	return started, err
}

// openFeed begins to consume a queue. Unless mayAdapt is set, the prefetch count is always most.
func (s *session) openFeed(queue string, most int, mayAdapt bool) (*feed, error) {
	f := &feed{session: s, queue: queue, most: most, adaptive: mayAdapt && s.memory != nil}
	prefetch := most
	if f.adaptive {
		prefetch = 1
	}
	if err := f.consume(prefetch); err != nil {
		return nil, err
	}
	return f, nil
}

// consume starts the feed's next consumer.
func (f *feed) consume(prefetch int) error {
	s := f.session
	next, err := s.channel.consume(f.queue, prefetch)
	if err != nil {
		return err
	}
	if f.queue == s.queue && prefetch < f.most {
		next.limitedBy = s.memory
	}
	f.current = next
	return nil
}

// messages returns the messages of all its consumers, and counts their memory. The result is closed when the feed is lost.
func (f *feed) messages(ctx context.Context, running *sync.WaitGroup) <-chan amqp.Delivery {
	if f.session.memory == nil {
		return f.current.messages
	}
	all := make(chan amqp.Delivery)
	running.Go(func() {
		defer close(all)
		defer func() { f.current.retire() }()
		for n := 1; ; n++ {
			next, ok := f.next(ctx, n%fillEvery == 0)
			if !ok {
				return
			}
			for _, m := range next {
				select {
				case all <- m:
				case <-ctx.Done():
					return
				}
			}
		}
	})
	return all
}

// next waits for a message, and adapts the prefetch count. With fill, it may collect further messages for that. ok is
// false if ctx or the consumer has ended.
func (f *feed) next(ctx context.Context, fill bool) (all []amqp.Delivery, ok bool) {
	var timeout <-chan time.Time
	for {
		select {
		case m, open := <-f.current.messages:
			if !open {
				return nil, false
			}
			all = append(all, f.arrived(m))
		case <-timeout:
			return all, true
		case <-ctx.Done():
			return nil, false
		}
		if f.overflows() {
			rest, err := f.interrupt()
			return append(all, rest...), err == nil
		}
		fits, err := f.adapt()
		if fits || !fill || err != nil {
			return all, err == nil
		}
		if timeout == nil {
			timeout = time.After(fillTime)
		}
	}
}

// arrived counts a message of the current consumer.
func (f *feed) arrived(m amqp.Delivery) amqp.Delivery {
	m.Acknowledger = f.current
	f.current.count(1)
	f.session.memory.Arrived(len(m.Body))
	return m
}

// overflows reports whether the consumer can and must be replaced before it is full.
func (f *feed) overflows() bool {
	s := f.session
	return slices.Contains(s.interruptible, f.queue) && s.memory.Level() != eventmemory.Free && f.wantedPrefetch() < f.current.prefetch
}

// interrupt replaces the consumer at once, and returns the messages that were on their way to it. The new consumer
// starts afterwards, so that the order stays.
func (f *feed) interrupt() (rest []amqp.Delivery, err error) {
	s := f.session
	s.requesting.Lock()
	defer s.requesting.Unlock()
	if err := s.channel.Cancel(f.current.tag, false); err != nil {
		return nil, err
	}
	f.current.retire()
	for m := range f.current.messages {
		rest = append(rest, f.arrived(m))
	}
	return rest, f.consume(s.memory.Window(f.most))
}

// adapt replaces the consumer if it is full and needs another prefetch count. fits says that no such change is left.
func (f *feed) adapt() (fits bool, err error) {
	s := f.session
	old := f.current
	prefetch := f.wantedPrefetch()
	if prefetch == old.prefetch {
		return true, nil
	}
	old.mu.Lock()
	defer old.mu.Unlock()
	if old.pending < old.prefetch {
		return false, nil
	}
	old.limitedBy = nil
	old.reportWait()
	s.requesting.Lock()
	defer s.requesting.Unlock()
	// The new consumer comes first, because the server deletes an auto-delete queue with its last consumer.
	if err := f.consume(prefetch); err != nil {
		return false, err
	}
	return true, s.channel.Cancel(old.tag, false)
}

// wantedPrefetch returns the prefetch count that fits into the memory. It ignores small changes, because a new consumer
// gets its messages in addition to those that the old one still has.
func (f *feed) wantedPrefetch() int {
	memory := f.session.memory
	current := f.current.prefetch
	if !f.adaptive {
		return current
	}
	fitting := memory.Window(f.most)
	shrinks := fitting <= current/2
	grows := fitting >= min(2*current, f.most) && memory.Level() == eventmemory.Free
	if shrinks || grows {
		return fitting
	}
	return current
}
