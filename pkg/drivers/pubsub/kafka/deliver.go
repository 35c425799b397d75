package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/dapr/components-contrib/pubsub"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// maxBatchBytes is the size of the values after which a batch takes no more messages. gRPC apps accept 4 MiB by default.
const maxBatchBytes = 2 << 20

// run delivers one event or batch after the other, until the partition is stopped or its subscription ends.
func (p *partition) run(ctx context.Context) {
	defer close(p.done)
	select {
	case p.position.turn <- struct{}{}: // a handler from an earlier assignment may still run
		defer func() { <-p.position.turn }()
	case <-ctx.Done():
		return
	}
	for !p.ended(ctx) {
		first, logStart := p.take()
		if first == nil {
			p.skipRemoved(logStart)
			select {
			case <-p.arrived:
			case <-ctx.Done():
			}
			continue
		}
		if next := p.position.offset(); first.Offset < next {
			p.member.log.Warnf("Kafka has lost or replaced the records of %s before the group's offset %d, so the app continues at offset %d", p.id, next, first.Offset)
			p.position.set(first.Offset, unknown)
		}
		p.skipRemoved(min(logStart, first.Offset))
		p.deliver(ctx, p.collect(ctx, first))
		p.finishTaken()
	}
}

func (p *partition) ended(ctx context.Context) bool {
	return ctx.Err() != nil || p.subscription.ctx.Err() != nil
}

// skipRemoved moves the position to an offset before which the broker has no records, and reports those that it passes.
func (p *partition) skipRemoved(offset int64) {
	next := p.position.offset()
	if next == unknown || next >= offset {
		return
	}
	events.ReportDrop(p.subscription.ctx, events.DropMany(events.Removed, offset-next, fmt.Sprintf(
		"Kafka has removed %d events of %s before the app got them (offsets %d to %d): raise the topic's retention, or process its events sooner",
		offset-next, p.id, next, offset-1)))
	p.position.set(offset, unknown)
}

// collect returns the first record with those that follow it in time. Some of them may be the markers of transactions.
func (p *partition) collect(ctx context.Context, first *kgo.Record) []*kgo.Record {
	batch := []*kgo.Record{first}
	if p.subscription.batchSize == 1 || first.Attrs.IsControl() {
		return batch
	}
	ctx, cancel := context.WithTimeout(ctx, p.subscription.batchWait)
	defer cancel()
	for events, size := 1, len(first.Value); events < p.subscription.batchSize && size < maxBatchBytes; {
		r, logStart := p.peek()
		if r == nil && p.isPaused() {
			break // no record can come before this batch has freed its memory
		}
		if r == nil {
			select {
			case <-p.arrived:
				continue
			case <-ctx.Done():
				return batch
			}
		}
		if next := batch[len(batch)-1].Offset + 1; r.Offset < next || min(logStart, r.Offset) > next {
			break // run accounts for the jump
		}
		p.take()
		batch = append(batch, r)
		if !r.Attrs.IsControl() {
			events++
			size += len(r.Value)
		}
	}
	return batch
}

// deliver processes a batch, unless the partition ends first. A record that fails is retried alone, before the later ones.
func (p *partition) deliver(ctx context.Context, batch []*kgo.Record) {
	for len(batch) > 0 && !p.ended(ctx) {
		done, err := p.attempt(ctx, batch)
		if done > 0 {
			p.pass(batch[done-1])
		}
		batch = batch[done:]
		if err != nil && p.retry(ctx, batch[0], err) {
			p.pass(batch[0])
			batch = batch[1:]
		}
	}
}

func (p *partition) pass(r *kgo.Record) { p.position.set(r.Offset+1, r.LeaderEpoch) }

// attempt returns how many of the first records are done, and the error of the next one if that has failed.
func (p *partition) attempt(ctx context.Context, batch []*kgo.Record) (done int, err error) {
	events := make([]*pubsub.NewMessage, 0, len(batch))
	indexes := make([]int, 0, len(batch))
	decoded := len(batch)
	var decodeErr error
	for i, r := range batch {
		if r.Attrs.IsControl() {
			continue
		}
		e, err := p.member.codec.decode(r, p.subscription.avro)
		if err != nil {
			decoded = i
			decodeErr = fmt.Errorf("cannot decode the record at offset %d: %w", r.Offset, err)
			break
		}
		events = append(events, e)
		indexes = append(indexes, i)
	}
	if len(events) > 0 {
		p.setDecodeErr(nil)
		if handled, err := p.subscription.handle(ctx, events); err != nil {
			return indexes[handled], err
		}
	}
	if decodeErr != nil {
		p.setDecodeErr(decodeErr)
	}
	return decoded, decodeErr
}

// retry repeats a record that has failed with err, as often as the settings say, and then drops it. It returns false
// if the partition has ended first, and then the record arrives again.
func (p *partition) retry(ctx context.Context, r *kgo.Record, err error) bool {
	defer p.setDecodeErr(nil)
	log := p.member.log
	pauses := p.member.settings.retries.NewBackOff()
	pauses.Reset()
	for attempts := 1; !p.ended(ctx); attempts++ {
		pause := pauses.NextBackOff()
		if pause < 0 {
			log.Errorf("message lost: %s: %v. To try again until the app has it, set consumeRetryEnabled to true and backOffMaxRetries to -1", where(r), err)
			events.ReportDrop(p.subscription.ctx, err)
			return true
		}
		if attempts == 1 {
			log.Warnf("message failed; trying again: %s: %v", where(r), err)
		}
		if !backoff.Sleep(ctx, max(pause, time.Millisecond)) || p.ended(ctx) {
			break
		}
		if _, err = p.attempt(ctx, []*kgo.Record{r}); err == nil {
			log.Infof("message processed after a failure: %s", where(r))
			return true
		}
	}
	return false
}

func where(r *kgo.Record) string {
	return fmt.Sprintf("topic %q, partition %d, offset %d", r.Topic, r.Partition, r.Offset)
}
