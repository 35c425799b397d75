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
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// fetchWait is how long a broker holds a fetch that finds no records. A resumed partition has to wait for its end.
	fetchWait = 500 * time.Millisecond
	// rebalanceTimeout is how long the group waits for a member. handlerPatience is how long a rebalance waits for running
	// handlers. After that, their events can arrive twice, but the other partitions continue.
	rebalanceTimeout = time.Minute
	handlerPatience  = 45 * time.Second
	// leaveTimeout is how long the coordinator has for the last commit, and again for the request to leave.
	leaveTimeout = 5 * time.Second
	// memberRefreshPause limits the requests for metadata while a partition has no leader.
	memberRefreshPause = 2 * time.Second
	// longestRetryPause limits the backoff of a failed request, unless consumeRetryInterval is longer.
	longestRetryPause = 2500 * time.Millisecond
)

// member is a member of the consumer group. Its protocols are eager, as those of the component library are: each
// rebalance revokes all its partitions. The member of a tail joins no group, and has all partitions of one topic.
type member struct {
	log       logger.Logger
	settings  *settings
	codec     *codec
	memory    *memory
	checkSoon func()
	client    *kgo.Client

	// abort ends the client's requests, and stop ends the goroutines in loops.
	abort, stop context.CancelFunc
	loops       sync.WaitGroup
	// workers has the goroutines of the partitions, also of revoked ones.
	workers *sync.WaitGroup
	// committing keeps a commit from being sent after the revocation of its partitions.
	committing sync.Mutex
	commitLog  rate.Sometimes
	rejoin     rate.Sometimes

	mu            sync.Mutex
	subscriptions map[string]*subscription
	partitions    map[partitionID]*partition
	// previous is the last assignment.
	previous map[string][]int32
	// refused has the assigned partitions whose offset the coordinator has not returned. The client leaves them out.
	refused map[partitionID]error
	// groupErr is why the member is not in the group, or nil.
	groupErr error
	closed   bool
}

func newMember(r *receiver) (*member, error) {
	s := r.settings
	m := &member{
		log: r.log, settings: s, codec: r.codec, memory: r.memory, checkSoon: r.checkSoon, workers: &r.workers,
		subscriptions: make(map[string]*subscription), refused: make(map[partitionID]error),
		commitLog: rate.Sometimes{Interval: time.Minute}, rejoin: rate.Sometimes{Interval: time.Minute},
	}
	alive, abort := context.WithCancel(context.Background())
	d := r.cluster.newDialer()
	d.suitsAnyBroker = func(context.Context) bool { return d.respondedAt.Load() == nil } // until then it knows only the bootstrap servers
	options := []kgo.Opt{
		kgo.WithContext(alive), kgo.RetryBackoffFn(m.retryPause),
		kgo.FetchMinBytes(s.FetchMin), kgo.FetchMaxPartitionBytes(s.FetchDefault), kgo.FetchMaxWait(fetchWait), kgo.FetchIsolationLevel(s.isolation),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), // initialOffset is only for a new group
		kgo.KeepControlRecords(),                          // the position must pass the markers of transactions, or they would count as lag
	}
	if !s.groupless {
		options = append(options,
			kgo.ConsumerGroup(s.ConsumerGroup), kgo.Balancers(remembering{s.balancer, m}),
			kgo.HeartbeatInterval(s.HeartbeatInterval), kgo.SessionTimeout(s.SessionTimeout), kgo.RebalanceTimeout(rebalanceTimeout),
			kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
			kgo.OnPartitionsAssigned(m.joined), kgo.AdjustFetchOffsetsFn(m.assign), kgo.OnPartitionsRevoked(m.revoked), kgo.OnPartitionsLost(m.lost),
		)
	}
	client, err := r.cluster.newClient(d, memberRefreshPause, options...)
	if err != nil {
		abort()
		return nil, err
	}
	ctx, stop := context.WithCancel(alive)
	m.client = client
	m.abort = abort
	m.stop = stop
	m.loops.Go(func() { m.poll(ctx) })
	if !s.groupless {
		m.loops.Go(func() { m.commitRegularly(ctx) })
	}
	return m, nil
}

// retryPause returns the pause after a request has failed so many times.
func (m *member) retryPause(failures int) time.Duration {
	return doubledPause(m.settings.ConsumeRetryInterval, longestRetryPause, failures)
}

// add starts one rebalance for the subscriptions, whose keys are their topics.
func (m *member) add(subscriptions map[string]*subscription) {
	m.mu.Lock()
	maps.Copy(m.subscriptions, subscriptions)
	m.mu.Unlock()
	if !m.settings.groupless {
		m.client.AddConsumeTopics(slices.Collect(maps.Keys(subscriptions))...)
	}
}

// remove starts a rebalance, which commits and revokes the topic's partitions.
func (m *member) remove(topic string) {
	m.mu.Lock()
	delete(m.subscriptions, topic)
	for id, p := range m.partitions {
		if id.topic == topic {
			p.stop()
		}
	}
	m.mu.Unlock()
	m.client.PurgeTopicsFromConsuming(topic)
}

// close commits and leaves the group.
func (m *member) close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.stop()
	m.loops.Wait()
	m.release(true)
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	_ = m.client.LeaveGroupContext(ctx) // otherwise the group drops the member after sessionTimeout
	m.abort()
	m.client.Close()
}

func (m *member) assigned() []*partition {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.partitions))
}

func (m *member) joined(_ context.Context, _ *kgo.Client, assignment map[string][]int32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.previous = assignment
	clear(m.refused)
	if len(assignment) == 0 { // otherwise assign follows, which can fail
		m.setGroupErr(nil)
	}
}

// setGroupErr needs the lock.
func (m *member) setGroupErr(err error) {
	if (err == nil) != (m.groupErr == nil) {
		m.checkSoon()
	}
	m.groupErr = err
}

func (m *member) revoked(context.Context, *kgo.Client, map[string][]int32) { m.release(true) }

func (m *member) lost(context.Context, *kgo.Client, map[string][]int32) { m.release(false) }

// release stops all partitions. If the member still owns them, it waits for their handlers, and commits.
func (m *member) release(owned bool) {
	all := m.assigned()
	for _, p := range all {
		p.stop()
	}
	if owned {
		m.awaitHandlers(all)
		ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
		defer cancel()
		m.commit(ctx)
	}
	m.committing.Lock()
	defer m.committing.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.partitions = nil
}

func (m *member) awaitHandlers(stopped []*partition) {
	ctx, cancel := context.WithTimeout(context.Background(), handlerPatience)
	defer cancel()
	for _, p := range stopped {
		select {
		case <-p.done:
		case <-ctx.Done():
			if !goroutine.IsClosed(p.done) {
				m.log.Warnf("the app has not finished an event of %s within %s of a rebalance, so that event can arrive again", p.id, handlerPatience)
			}
		}
	}
}

// poll passes fetched records to their partitions. It never waits for one of them.
func (m *member) poll(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := m.client.PollFetches(ctx)
		if ctx.Err() == nil {
			fetches.EachPartition(m.dispatch)
			m.pauseExhausted(fetches)
		}
		m.client.AllowRebalance()
	}
}

func (m *member) dispatch(fetch kgo.FetchTopicPartition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	id := partitionID{fetch.Topic, fetch.Partition}
	switch session, _ := errors.AsType[*kgo.ErrGroupSession](fetch.Err); {
	case session != nil:
		m.setGroupErr(session.Err)
	case m.partitions[id] != nil:
		m.partitions[id].receive(fetch.FetchPartition)
	case fetch.Err == nil:
	case id.topic == "": // a whole fetch has failed
		for _, p := range m.partitions {
			p.receive(kgo.FetchPartition{Err: fetch.Err})
		}
	case slices.Contains(m.previous[id.topic], id.number):
		m.refused[id] = fetch.Err
		m.checkSoon()
	}
}

// check asks the leader of each partition for its first offset. That shows whether it can be read, and whether retention
// has passed its position. It returns the problems by topic.
func (m *member) check(ctx context.Context) map[string][]problem {
	found := m.groupProblems()
	all := slices.DeleteFunc(m.assigned(), (*partition).isStopped)
	queries := make(map[partitionID]int64, len(all))
	for _, p := range all {
		queries[p.id] = queryStart
	}
	starts := listOffsets(ctx, m.client, m.settings.isolation, queries)
	var reachable []*partition
	for _, p := range all {
		err := starts[p.id].err
		if err == nil {
			reachable = append(reachable, p)
			p.setLogStart(starts[p.id].offset)
			err = p.failure()
		}
		if err != nil {
			found[p.id.topic] = append(found[p.id.topic], problem{part: p.id.String(), err: err, patience: glitch})
		}
	}
	m.findBeginnings(ctx, reachable)
	return found
}

// groupProblems returns what the coordinator refuses, by topic. It also rejoins for refused partitions, but rarely,
// because a rebalance interrupts all others.
func (m *member) groupProblems() map[string][]problem {
	found := make(map[string][]problem)
	m.mu.Lock()
	groupErr := m.groupErr
	topics := slices.Collect(maps.Keys(m.subscriptions))
	refused := maps.Clone(m.refused)
	m.mu.Unlock()
	if groupErr != nil {
		err := fmt.Errorf("cannot join the consumer group %q: %w", m.settings.ConsumerGroup, groupErr)
		for _, topic := range topics {
			found[topic] = []problem{{part: wholeTopic(topic), err: err, patience: glitch}}
		}
		return found
	}
	for id, err := range refused {
		found[id.topic] = append(found[id.topic], problem{part: id.String(), err: fmt.Errorf("cannot read its offset: %w", err), patience: glitch})
		m.rejoin.Do(m.client.ForceRebalance)
	}
	return found
}

// remembering tells the group's leader the member's last assignment, which the strategy sticky needs. With an eager
// protocol, the client has forgotten it by then.
type remembering struct {
	kgo.GroupBalancer
	member *member
}

// JoinGroupMetadata implements kgo.GroupBalancer.
func (b remembering) JoinGroupMetadata(topics []string, _ map[string][]int32, generation int32) []byte {
	b.member.mu.Lock()
	defer b.member.mu.Unlock()
	return b.GroupBalancer.JoinGroupMetadata(topics, b.member.previous, generation)
}
