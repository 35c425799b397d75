package kinesis

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// source reads shards. It is safe for concurrent use.
type source interface {
	// read calls process for the records after a position, one at a time. It returns nil at the end of a closed
	// shard, and the first error of process or of a request otherwise.
	read(ctx context.Context, streamARN, shard string, from position, process processor) error
}

// processor passes events to the app, and then moves the shard's position to the checkpoint.
type processor func(checkpoint string, events ...[]byte) error

func (p position) starting() *types.StartingPosition {
	switch {
	case p.checkpoint != "":
		return &types.StartingPosition{Type: types.ShardIteratorTypeAfterSequenceNumber, SequenceNumber: &p.checkpoint}
	case p.since.IsZero():
		return &types.StartingPosition{Type: types.ShardIteratorTypeTrimHorizon}
	}
	return &types.StartingPosition{Type: types.ShardIteratorTypeAtTimestamp, Timestamp: &p.since}
}

// polling is the source of the mode shared.
type polling struct {
	client *kinesis.Client
	stream string
}

const (
	// busyPoll is the shortest time between two reads of a shard, which serves five a second.
	busyPoll = 200 * time.Millisecond
	idlePoll = time.Second
)

func (p *polling) read(ctx context.Context, _, shard string, from position, process processor) error {
	start := from.starting()
	request, cancel := context.WithTimeout(ctx, requestTimeout)
	first, err := p.client.GetShardIterator(request, &kinesis.GetShardIteratorInput{
		StreamName: &p.stream, ShardId: &shard, ShardIteratorType: start.Type, StartingSequenceNumber: start.SequenceNumber, Timestamp: start.Timestamp,
	})
	cancel()
	if err != nil {
		return err
	}
	for iterator := first.ShardIterator; iterator != nil; {
		began := time.Now()
		request, cancel := context.WithTimeout(ctx, requestTimeout)
		batch, err := p.client.GetRecords(request, &kinesis.GetRecordsInput{ShardIterator: iterator})
		cancel()
		if err != nil {
			return err
		}
		driverreport.Report(ctx, shard, nil)
		for _, record := range batch.Records {
			if err := process(aws.ToString(record.SequenceNumber), deaggregate(record.Data)...); err != nil {
				return err
			}
		}
		iterator = batch.NextShardIterator
		pause := busyPoll
		if len(batch.Records) == 0 && aws.ToInt64(batch.MillisBehindLatest) == 0 {
			pause = idlePoll
		}
		if iterator != nil && !backoff.Sleep(ctx, pause-time.Since(began)) {
			return ctx.Err()
		}
	}
	return nil
}

// fanOut is the source of the mode extended: a registered consumer, to which Kinesis pushes the records.
type fanOut struct {
	client *kinesis.Client
	name   string

	mu  sync.Mutex
	arn *string // nil unless the consumer is known to be active
}

// subscriptionTimeout ends a subscription that Kinesis has failed to end after its five minutes.
const subscriptionTimeout = 6 * time.Minute

func (f *fanOut) read(ctx context.Context, streamARN, shard string, from position, process processor) error {
	for {
		consumer, err := f.consumer(ctx, streamARN)
		if err != nil {
			return fmt.Errorf("register the consumer %s: %w", f.name, err)
		}
		began := time.Now()
		ended, err := f.subscribe(ctx, consumer, shard, &from, process)
		if _, gone := errors.AsType[*types.ResourceNotFoundException](err); gone { // a replica that stops deregisters it
			f.mu.Lock()
			f.arn = nil
			f.mu.Unlock()
		}
		if ended || err != nil {
			return err
		}
		if !backoff.Sleep(ctx, time.Second-time.Since(began)) { // Kinesis allows one subscription a second
			return ctx.Err()
		}
	}
}

// subscribe follows one subscription, and advances the position. It reports whether the shard has ended.
func (f *fanOut) subscribe(ctx context.Context, consumer *string, shard string, at *position, process processor) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, subscriptionTimeout)
	defer cancel()
	subscription, err := f.client.SubscribeToShard(ctx, &kinesis.SubscribeToShardInput{ConsumerARN: consumer, ShardId: &shard, StartingPosition: at.starting()})
	if err != nil {
		return false, err
	}
	driverreport.Report(ctx, shard, nil)
	stream := subscription.GetStream()
	defer func() { _ = stream.Close() }() // it returns the same error as Err
	for event := range stream.Events() {
		batch, ok := event.(*types.SubscribeToShardEventStreamMemberSubscribeToShardEvent)
		if !ok {
			continue
		}
		for _, record := range batch.Value.Records {
			if err := process(aws.ToString(record.SequenceNumber), record.Data); err != nil {
				return false, err
			}
		}
		if batch.Value.ContinuationSequenceNumber == nil {
			return true, nil
		}
		at.checkpoint = *batch.Value.ContinuationSequenceNumber
		if err := process(at.checkpoint); err != nil {
			return false, err
		}
	}
	return false, stream.Err()
}

// consumer returns the ARN of the consumer. It registers the consumer if necessary, and waits until it is active.
func (f *fanOut) consumer(ctx context.Context, streamARN string) (*string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for f.arn == nil {
		found, err := f.client.DescribeStreamConsumer(ctx, &kinesis.DescribeStreamConsumerInput{StreamARN: &streamARN, ConsumerName: &f.name})
		if _, missing := errors.AsType[*types.ResourceNotFoundException](err); missing {
			_, err = f.client.RegisterStreamConsumer(ctx, &kinesis.RegisterStreamConsumerInput{StreamARN: &streamARN, ConsumerName: &f.name})
		}
		if _, byAnother := errors.AsType[*types.ResourceInUseException](err); err != nil && !byAnother {
			return nil, err
		}
		if found != nil && found.ConsumerDescription != nil && found.ConsumerDescription.ConsumerStatus == types.ConsumerStatusActive {
			f.arn = found.ConsumerDescription.ConsumerARN
		} else if !backoff.Sleep(ctx, time.Second) {
			return nil, fmt.Errorf("it is not active yet: %w", ctx.Err())
		}
	}
	return f.arn, nil
}

// deregister removes the consumer, as Dapr does: it costs money, and a stream can have only a few.
func (f *fanOut) deregister(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.arn == nil {
		return nil
	}
	_, err := f.client.DeregisterStreamConsumer(ctx, &kinesis.DeregisterStreamConsumerInput{ConsumerARN: f.arn})
	f.arn = nil
	if _, gone := errors.AsType[*types.ResourceNotFoundException](err); gone {
		return nil
	}
	return err
}
