package delayed

import (
	"errors"
	"sync"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

const (
	// maxProbes limits the concurrent publishes of delayed events to a topic whose last publish has failed. Further events
	// go back to the scheduler at once, and so do not hold up the events of other topics.
	maxProbes = 4
	// maxSilentProbes limits the concurrent publishes of delayed events, over all topics, to a broker that has timed out.
	maxSilentProbes = 16
	// maxFailing limits the number of failing topics whose last publish error is kept in memory.
	maxFailing = 1000
)

// failingTopics tracks the topics whose last delayed event could not be published, to limit concurrent attempts on
// them. A map key with an empty Topic stands for the whole broker, which counts as unresponsive from a timeout until
// the next successful publish.
type failingTopics struct {
	mu      sync.Mutex
	errs    map[broker.TopicName]error
	running map[broker.TopicName]int // the number of publishes in progress, per topic and per broker
}

func wholeBroker(n broker.TopicName) broker.TopicName { return broker.TopicName{PubSub: n.PubSub} }

// admit decides whether a delayed event may be published to the topic now. If so, the caller publishes and then calls
// end. If the topic or its broker is failing and already has too many publishes in progress, err is the last publish
// error, and the caller must not publish. failing says that the topic's last publish has failed.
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

// set records the result of publishing a delayed event, and reports whether the topic has started to fail or recovered.
func (f *failingTopics) set(name broker.TopicName, err error) (changed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	failed := f.errs[name] != nil
	if err == nil {
		delete(f.errs, name)
		delete(f.errs, wholeBroker(name))
		return failed
	}
	// A full map of errors is cleared. A topic that still fails is added again by its next failed publish.
	if f.errs == nil || !failed && len(f.errs) >= maxFailing {
		f.errs = make(map[broker.TopicName]error)
	}
	f.errs[name] = err
	if errors.Is(err, outbound.ErrTimeout) {
		f.errs[wholeBroker(name)] = err
	}
	return !failed
}

// problem returns the error of the topic's last publish, or else the timeout error of its broker, or nil.
func (f *failingTopics) problem(name broker.TopicName) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.errs[name]; err != nil {
		return err
	}
	return f.errs[wholeBroker(name)]
}
