package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/dryrun"
)

const (
	// topicPatience is how long the server may take to create a topic or to elect a leader before that counts as an error.
	topicPatience = 15 * time.Second
	// producerRefreshPause is also the pause between the retries of a record whose leader has changed.
	producerRefreshPause = 400 * time.Millisecond
	// maxBuffered is how many records may wait for the brokers.
	maxBuffered = 1_000_000
	// maxRequest is the size limit of a request, unless maxMessageBytes needs more. It is Kafka's default.
	maxRequest = 100 << 20
)

// producer publishes records. It has one request in flight for each broker, so retries keep their order.
type producer struct {
	cluster  *cluster
	settings *settings
	client   *kgo.Client

	forgetting sync.Mutex
	// forgotten counts the calls of forget that have had an effect.
	forgotten atomic.Int64
}

// newProducer fails if no broker accepts a connection.
func newProducer(ctx context.Context, c *cluster, s *settings) (p *producer, err error) {
	p = &producer{cluster: c, settings: s}
	if p.client, err = p.newClient(s.MaxMessageBytes); err != nil {
		return nil, err
	}
	if err := dryrun.Stop(ctx); err != nil {
		p.client.Close()
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.MetadataTimeout)
	defer cancel()
	if err := p.client.Ping(ctx); err != nil {
		p.client.Close()
		return nil, fmt.Errorf("connect to the brokers %s: %w", s.Brokers, c.explain(err))
	}
	return p, nil
}

func (p *producer) newClient(batchSize int) (*kgo.Client, error) {
	const smallest, largest = 512, 1 << 30 // the client's range
	s := p.settings
	return p.cluster.newClient(producerRefreshPause,
		kgo.DisableIdempotentWrite(), // before Kafka 3, that needs a permission of its own
		kgo.RequiredAcks(s.acks), kgo.RecordRetries(s.RetryMax), kgo.RecordPartitioner(partitioner{}),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(s.codec), kgo.MaxBufferedRecords(maxBuffered),
		kgo.ProducerBatchMaxBytes(int32(min(max(batchSize, smallest), largest))),
		kgo.BrokerMaxWriteBytes(int32(min(max(batchSize, maxRequest), largest))),
	)
}

// refusesRecord reports whether the broker has refused a record for its size or content, such as one without a key
// in a compacted topic.
func refusesRecord(err error) bool {
	return isAny(err, kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord)
}

func isMissing(err error) bool { return isAny(err, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID) }

// isUnready reports whether a server responds with err while it creates a topic or elects a leader.
func isUnready(err error) bool {
	return isMissing(err) || isAny(err, kerr.LeaderNotAvailable, kerr.NotLeaderForPartition)
}

func isAny(err error, targets ...error) bool {
	return err != nil && slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// send publishes records of one topic in their order, and returns the result of each. A broker can still store one
// after ctx has ended.
func (p *producer) send(ctx context.Context, records []*kgo.Record) []error {
	results := p.sendWhenReady(ctx, records)
	if slices.ContainsFunc(results, refusesRecord) {
		p.sendAlone(ctx, records, results)
	}
	for i, err := range results {
		results[i] = p.cluster.explain(err)
	}
	return results
}

// sendWhenReady repeats the records while their topic is not ready, for at most topicPatience. It gives up a second
// before the deadline of ctx, so that the caller learns the cause.
func (p *producer) sendWhenReady(ctx context.Context, records []*kgo.Record) []error {
	end := time.Now().Add(topicPatience)
	results, again := p.attempt(ctx, records)
	if again == nil {
		return results
	}
	if deadline, ok := ctx.Deadline(); ok && deadline.Add(-time.Second).Before(end) {
		end = deadline.Add(-time.Second)
	}
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	for again != nil && backoff.Sleep(ctx, 50*time.Millisecond) {
		failed := again
		repeated := make([]*kgo.Record, len(failed))
		for j, i := range failed {
			repeated[j] = records[i]
		}
		var latest []error
		latest, again = p.attempt(ctx, repeated)
		for j, err := range latest {
			if !isAny(err, context.DeadlineExceeded, context.Canceled) { // the earlier error says more
				results[failed[j]] = err
			}
		}
		for k, j := range again {
			again[k] = failed[j]
		}
	}
	return results
}

// attempt sends the records once, apart from the client's retries. again has the indexes of those that may succeed later.
func (p *producer) attempt(ctx context.Context, records []*kgo.Record) (results []error, again []int) {
	forgotten := p.forgotten.Load()
	results = produce(ctx, p.client, records)
	stale := false
	for i, err := range results {
		interrupted := err != nil && ctx.Err() == nil && p.forgotten.Load() != forgotten
		if isUnready(err) || interrupted {
			again = append(again, i)
		}
		stale = stale || isMissing(err) || errors.Is(err, kerr.TopicAuthorizationFailed)
	}
	if stale {
		p.forget(records[0].Topic, forgotten)
	}
	return results, again
}

// forget makes the client drop a topic. It would ask for a missing one for ever, and never use another one with its
// name. That fails the topic's records of other calls, so it happens only if forgotten still has the value since.
func (p *producer) forget(topic string, since int64) {
	p.forgetting.Lock()
	defer p.forgetting.Unlock()
	if p.forgotten.Load() != since {
		return
	}
	// It counts before and after, so that every attempt that overlaps with the purge sees a change.
	p.forgotten.Add(1)
	p.client.PurgeTopicsFromProducing(topic)
	p.forgotten.Add(1)
}

// sendAlone repeats each refused record in a request of its own, and replaces its result. A broker refuses a whole
// batch, which can have the records of several calls.
func (p *producer) sendAlone(ctx context.Context, records []*kgo.Record, results []error) {
	client, err := p.newClient(max(maxRequest, p.settings.MaxMessageBytes))
	if err == nil {
		defer client.Close()
	}
	for i := range results {
		switch {
		case !refusesRecord(results[i]):
		case err != nil:
			results[i] = err
		default:
			results[i] = produce(ctx, client, records[i:i+1])[0]
		}
	}
}

// produce returns the client's result for each record, or the error of ctx for those that have none when it ends.
func produce(ctx context.Context, client *kgo.Client, records []*kgo.Record) []error {
	type result struct {
		index int
		err   error
	}
	arrivals := make(chan result, len(records))
	for i, r := range records {
		if ctx.Err() != nil {
			break
		}
		own := *r // the client writes to it, also after ctx has ended
		client.TryProduce(r.Context, &own, func(_ *kgo.Record, err error) { arrivals <- result{i, err} })
	}
	results := slices.Repeat([]error{errPending}, len(records))
	for range records {
		select {
		case r := <-arrivals:
			results[r.index] = r.err
		case <-ctx.Done():
			for len(arrivals) > 0 {
				r := <-arrivals
				results[r.index] = r.err
			}
			for i, err := range results {
				if errors.Is(err, errPending) {
					results[i] = ctx.Err()
				}
			}
			return results
		}
	}
	return results
}

var errPending = errors.New("the broker has not responded")
