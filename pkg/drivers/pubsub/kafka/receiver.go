package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dapr/kit/logger"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// checkInterval is how often a receiver checks its topics and partitions while all of them work.
	checkInterval = 10 * time.Second
	// checkTimeout is how long a broker has to respond to such a check.
	checkTimeout = 5 * time.Second
	// A member joins with all topics at once. For that, it waits subscriptionGap for another subscription, and
	// creationPatience for a new topic.
	subscriptionGap, creationPatience = 100 * time.Millisecond, 3 * time.Second
)

// receiver keeps one member in the consumer group for all subscribed topics that can be read, and reports why the
// others cannot. A member for each topic would cost more connections and rebalances.
type receiver struct {
	log      logger.Logger
	settings *settings
	codec    *codec
	cluster  *cluster
	// sender asks for metadata. It is the producer's, because there is no member while no topic can be read.
	sender *sender
	memory *memory

	cancel  context.CancelFunc // ends run
	running sync.WaitGroup
	wake    chan struct{}
	// workers has the goroutines of all members' partitions.
	workers sync.WaitGroup

	mu     sync.Mutex
	wanted map[string]*subscription

	// Only run uses these.
	topics map[string]*topic
	member *member // nil while it would have no topic
}

// topic is the state of a subscribed topic. Another subscription to it gets a new one.
type topic struct {
	subscription *subscription
	subscribed   time.Time
	problems     problems
	// consumed says that the member reads it.
	consumed bool
	// partitions is 0 until the brokers have described it.
	partitions int
	// err is what the last request for its metadata has failed with.
	err error
}

func newReceiver(c *cluster, sender *sender, s *settings, codec *codec, log logger.Logger) *receiver {
	return &receiver{
		log: log, settings: s, codec: codec, cluster: c, sender: sender, memory: newMemory(),
		wake: make(chan struct{}, 1), wanted: make(map[string]*subscription), topics: make(map[string]*topic),
	}
}

// start follows the subscriptions until stop is called.
func (r *receiver) start() {
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	r.running.Go(func() { r.run(ctx) })
}

// stop leaves the group, and waits until no handler runs.
func (r *receiver) stop() {
	r.cancel()
	r.running.Wait()
	r.workers.Wait()
}

// subscribe replaces other subscriptions to the topics. The subscription ends with the context.
func (r *receiver) subscribe(ctx context.Context, s *subscription, topics ...string) error {
	if r.settings.ConsumerGroup == "" && !r.settings.groupless {
		return errors.New("the component cannot receive events without the setting consumerGroup")
	}
	s.ctx = ctx
	s.memory = eventmemory.Of(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range topics {
		r.wanted[name] = s
	}
	r.checkSoon()
	context.AfterFunc(ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		maps.DeleteFunc(r.wanted, func(_ string, other *subscription) bool { return other == s })
		r.checkSoon()
	})
	return nil
}

// checkSoon does not block.
func (r *receiver) checkSoon() { goroutine.Wake(r.wake) }

func (r *receiver) run(ctx context.Context) {
	defer r.leave()
	pauses := backoff.Doubling{First: 100 * time.Millisecond, Longest: checkInterval / 2}
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-due:
		case <-r.wake:
			// Subscriptions often change together, and each change would be a rebalance.
			if r.member != nil && !backoff.Sleep(ctx, r.settings.ConsumeRetryInterval) {
				return
			}
		}
		switch healthy := r.check(ctx); {
		case len(r.topics) == 0:
			pauses.Reset()
			due = nil
		case healthy:
			pauses.Reset()
			due = time.After(checkInterval)
		default:
			due = time.After(pauses.Next())
		}
	}
}

// check brings the member in line with the subscriptions and the brokers, and reports what fails.
func (r *receiver) check(ctx context.Context) (healthy bool) {
	r.followSubscriptions()
	if len(r.topics) == 0 {
		r.leave()
		return true
	}
	r.describeTopics(ctx)
	if r.member == nil && r.expectsTopics() {
		return false
	}
	if ctx.Err() == nil {
		r.consumeReadable()
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(r.topics)), func(t *topic) bool { return t.consumed }) {
		r.leave()
	}
	var found map[string][]problem
	if r.member != nil {
		found = r.member.check(ctx)
	}
	if ctx.Err() != nil {
		return false
	}
	healthy = true
	for name, t := range r.topics {
		own := found[name]
		if t.err != nil { // it is the cause of all others
			own = []problem{t.problem(name)}
		}
		t.problems.update(t.subscription.ctx, r.log, own)
		healthy = healthy && len(own) == 0
	}
	return healthy
}

func (t *topic) problem(name string) problem {
	p := problem{part: wholeTopic(name), err: t.err, patience: glitch}
	if t.partitions == 0 && isUnready(t.err) { // the server may be creating it
		p.patience = topicPatience
	}
	if isMissing(t.err) {
		p.err = fmt.Errorf("it does not exist, so create it (%w)", t.err)
	}
	return p
}

func (r *receiver) followSubscriptions() {
	r.mu.Lock()
	wanted := maps.Clone(r.wanted)
	r.mu.Unlock()
	if len(wanted) == 0 {
		r.leave() // removing the topics one by one would cost a rebalance
	}
	for name, t := range r.topics {
		if wanted[name] != t.subscription {
			r.stopConsuming(name, t)
			delete(r.topics, name)
		}
	}
	for name, s := range wanted {
		if r.topics[name] == nil {
			r.topics[name] = &topic{subscription: s, subscribed: time.Now()}
		}
	}
}

// describeTopics asks the brokers for the metadata of all topics. They may create those that are missing.
func (r *receiver) describeTopics(ctx context.Context) {
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation = true
	for name := range r.topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	// The client can need dialTimeout to give up on a broker, and only then tries another one.
	ctx, cancel := context.WithTimeout(ctx, min(r.settings.DialTimeout+checkTimeout, r.settings.MetadataTimeout))
	defer cancel()
	response, err := request.RequestWith(ctx, r.sender.client)
	if errors.Is(err, context.DeadlineExceeded) {
		err = r.sender.dialer.explain(anyBroker, err)
	}
	if err != nil {
		for _, t := range r.topics {
			t.err = fmt.Errorf("the brokers do not describe it: %w", err)
		}
		return
	}
	for _, description := range response.Topics {
		if name := description.Topic; name != nil && r.topics[*name] != nil {
			r.update(*name, r.topics[*name], description)
		}
	}
}

// update applies the metadata of a topic.
func (r *receiver) update(name string, t *topic, description kmsg.MetadataResponseTopic) {
	previous := t.err
	t.err = kerr.ErrorForCode(description.ErrorCode)
	if t.err != nil {
		// One broker's response can be outdated, so a topic is given up only if the next one agrees.
		if !t.consumed || errors.Is(previous, t.err) {
			// A tail has no commits that would undo a mistaken restart, so it waits for another ID of the topic.
			if isMissing(t.err) && !r.settings.groupless {
				r.memory.restart(name)
			}
			r.stopConsuming(name, t)
		}
		return
	}
	if r.memory.see(name, description.TopicID, len(description.Partitions)) {
		r.log.Warnf("the topic %q was deleted and created again, so its events that the app had not handled are lost; it continues with the oldest event of the new one", name)
		r.stopConsuming(name, t)
	}
	if t.consumed && len(description.Partitions) != t.partitions {
		r.member.client.ForceMetadataRefresh()
		if r.settings.groupless { // no rebalance would add the new partitions
			r.leave()
		}
	}
	t.partitions = len(description.Partitions)
}

// expectsTopics reports whether more topics will probably be readable in a moment. An app's subscriptions arrive one by
// one, and the brokers may be creating a topic. Each late topic would be a rebalance, which interrupts the retries of all.
func (r *receiver) expectsTopics() bool {
	for _, t := range r.topics {
		age := time.Since(t.subscribed)
		beingCreated := t.partitions == 0 && isUnready(t.err) && age < creationPatience
		if beingCreated || age < subscriptionGap {
			return true
		}
	}
	return false
}

// consumeReadable adds the topics that can be read to the member, which it creates if necessary.
func (r *receiver) consumeReadable() {
	added := make(map[string]*subscription)
	for name, t := range r.topics {
		if t.err == nil && !t.consumed {
			added[name] = t.subscription
		}
	}
	if len(added) == 0 {
		return
	}
	var err error
	if r.member == nil {
		r.member, err = newMember(r)
	}
	if err == nil {
		r.member.add(added)
	}
	for name := range added {
		r.topics[name].err = err
		r.topics[name].consumed = err == nil
		if err == nil && r.settings.groupless {
			r.member.assignAll(name, r.topics[name].partitions)
		}
	}
}

func (r *receiver) stopConsuming(name string, t *topic) {
	if r.settings.groupless { // the member has no other topic
		r.leave()
	}
	if t.consumed {
		r.member.remove(name)
		t.consumed = false
	}
}

func (r *receiver) leave() {
	if r.member == nil {
		return
	}
	r.member.close()
	r.member = nil
	for _, t := range r.topics {
		t.consumed = false
	}
}
