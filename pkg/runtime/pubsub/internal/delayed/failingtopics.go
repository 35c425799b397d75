package delayed

import (
	"errors"
	"sync"

	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/broker"
)

const (
	// maxProbes limits the concurrent publishes of delayed events to a topic whose last publish has failed. Further events
	// go back to the scheduler at once, and so do not hold up the events of other topics.
	maxProbes = 4
	// maxSilentProbes limits the concurrent publishes of delayed events, over all topics, to a broker that has timed out.
	maxSilentProbes = 16
	// maxFailing is for how many topics the last error is kept.
	maxFailing = 1000
)

// failingTopics has the topics whose last delayed event could not be published. A name without a topic stands for the
// whole broker, which counts as unresponsive from a timeout until the next success.
type failingTopics struct {
	mu      sync.Mutex
	errs    map[broker.TopicName]error
	running map[broker.TopicName]int // attempts
}

func wholeBroker(n broker.TopicName) broker.TopicName { return broker.TopicName{PubSub: n.PubSub} }

// admit decides whether an event of the topic may make an attempt, after which the caller calls end. failing says that
// the topic's last attempt has failed. If a failing topic or broker has too many running attempts, err is its last
// error, and the caller makes no attempt.
func (f *failingTopics) admit(name broker.TopicName) (end func(), failing bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.errs[name]; err != nil && f.running[name] >= maxProbes {
		return nil, true, err
	}
	if whole := wholeBroker(name); f.errs[whole] != nil && f.running[whole] >= maxSilentProbes {
		return nil, true, f.errs[whole]
	}
	f.count(name, 1)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.count(name, -1)
	}, f.errs[name] != nil, nil
}

func (f *failingTopics) count(name broker.TopicName, attempts int) {
	if f.running == nil {
		f.running = make(map[broker.TopicName]int)
	}
	for _, n := range [...]broker.TopicName{name, wholeBroker(name)} {
		if f.running[n] += attempts; f.running[n] == 0 {
			delete(f.running, n)
		}
	}
}

// set records the result of an attempt, and reports whether the topic has begun or ceased to fail.
func (f *failingTopics) set(name broker.TopicName, err error) (changed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	failed := f.errs[name] != nil
	if err == nil {
		delete(f.errs, name)
		delete(f.errs, wholeBroker(name))
		return failed
	}
	if f.errs == nil || !failed && len(f.errs) >= maxFailing { // the topics that still fail return with their next attempt
		f.errs = make(map[broker.TopicName]error)
	}
	f.errs[name] = err
	if errors.Is(err, outbound.ErrTimeout) {
		f.errs[wholeBroker(name)] = err
	}
	return !failed
}

// problem returns the last error of a topic or of its unresponsive broker, or nil.
func (f *failingTopics) problem(name broker.TopicName) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.errs[name]; err != nil {
		return err
	}
	return f.errs[wholeBroker(name)]
}
