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

	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// topicPatience is how long the server may take to create a topic or to elect a leader before that counts as an error.
const topicPatience = 15 * time.Second

// producer publishes records. It repeats those that its sender fails although they may succeed.
type producer struct {
	*sender
	cluster *cluster

	forgetting sync.Mutex
	// forgotten counts the calls of forget that have had an effect.
	forgotten atomic.Int64
}

// newProducer fails if no broker accepts a connection.
func newProducer(ctx context.Context, c *cluster) (*producer, error) {
	s, err := newSender(c, c.settings.MaxMessageBytes)
	if err != nil {
		return nil, err
	}
	err = dryrun.Stop(ctx)
	if err == nil {
		err = c.probe(ctx)
	}
	if err != nil {
		s.client.Close()
		return nil, err
	}
	s.client.ForceMetadataRefresh() // it learns of the other brokers while a bootstrap server responds
	return &producer{sender: s, cluster: c}, nil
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

// send publishes records of one topic in their order, and returns the result of each. A failed record is not sent
// afterwards, and its error says if a broker may have stored it.
func (p *producer) send(ctx context.Context, records []*kgo.Record) []error {
	ctx, cancel := beforeDeadline(ctx)
	defer cancel()
	outcomes := p.sendWhenReady(ctx, records)
	if slices.ContainsFunc(outcomes, func(o outcome) bool { return refusesRecord(o.err) }) {
		p.sendAlone(ctx, records, outcomes)
	}
	results := make([]error, len(records))
	for i, o := range outcomes {
		results[i] = o.err
		if o.err != nil && o.unconfirmed {
			results[i] = fmt.Errorf("%w; the broker may have stored the event", o.err)
		}
	}
	return results
}

// update applies the outcome of a later attempt.
func (o *outcome) update(latest outcome) {
	o.unconfirmed = o.unconfirmed || latest.unconfirmed
	earlierSaysMore := isUnready(o.err) && isAny(latest.err, context.DeadlineExceeded, context.Canceled)
	if !earlierSaysMore {
		o.err = latest.err
	}
}

// sendWhenReady repeats the records while their topic is not ready or other calls interrupt them, for topicPatience.
func (p *producer) sendWhenReady(ctx context.Context, records []*kgo.Record) []outcome {
	start := time.Now()
	outcomes, again := p.sendOnce(ctx, start, records)
	for again != nil && time.Since(start) < topicPatience {
		interrupted := errors.Is(outcomes[again[0]].err, errInterrupted) // nothing is wrong with such a record
		if !interrupted && !backoff.Sleep(ctx, 50*time.Millisecond) {
			break
		}
		failed := again
		repeated := make([]*kgo.Record, len(failed))
		for j, i := range failed {
			repeated[j] = records[i]
		}
		var latest []outcome
		latest, again = p.sendOnce(ctx, start, repeated)
		for j, o := range latest {
			outcomes[failed[j]].update(o)
		}
		for k, j := range again {
			again[k] = failed[j]
		}
	}
	return outcomes
}

// sendOnce sends the records once, apart from the client's retries. again has the indexes of those that may succeed later.
func (p *producer) sendOnce(ctx context.Context, start time.Time, records []*kgo.Record) (outcomes []outcome, again []int) {
	forgotten := p.forgotten.Load()
	outcomes = p.produce(ctx, start, records)
	stale := false
	for i, o := range outcomes {
		purged := o.err != nil && ctx.Err() == nil && p.forgotten.Load() != forgotten
		if isUnready(o.err) || errors.Is(o.err, errInterrupted) || purged {
			again = append(again, i)
		}
		stale = stale || isMissing(o.err) || errors.Is(o.err, kerr.TopicAuthorizationFailed)
	}
	if stale {
		p.forget(records[0].Topic, forgotten)
	}
	return outcomes, again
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

// sendAlone repeats each refused record in a request of its own, and updates its outcome. A broker refuses a whole
// batch, which can have the records of several calls.
func (p *producer) sendAlone(ctx context.Context, records []*kgo.Record, outcomes []outcome) {
	alone, err := newSender(p.cluster, max(maxRequest, p.cluster.settings.MaxMessageBytes))
	if err == nil {
		defer alone.client.Close()
	}
	start := time.Now()
	for i := range outcomes {
		switch {
		case !refusesRecord(outcomes[i].err):
		case err != nil:
			outcomes[i].err = err
		default:
			outcomes[i].update(alone.produce(ctx, start, records[i:i+1])[0])
		}
	}
}
