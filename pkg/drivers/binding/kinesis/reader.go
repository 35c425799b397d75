package kinesis

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/dapr/components-contrib/bindings"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// leaseTime is how long a shard stays with a replica that has vanished.
	leaseTime = 20 * time.Second
	// renewInterval is the time between the writes of a lease, each of which has the checkpoint.
	renewInterval = 5 * time.Second
	// searchInterval is the longest time between two searches for shards without an owner.
	searchInterval = 10 * time.Second
	// releaseTimeout limits each request of a sidecar that stops.
	releaseTimeout = 5 * time.Second
)

// reader reads every shard that it can lease. Only the goroutine of run changes its fields.
type reader struct {
	*driver
	handler bindings.Handler
	since   time.Time

	streamARN string
	shards    []types.Shard
	outdated  bool // a shard has ended, so the stream has new ones
	active    map[string]bool
	// finished has the shards that were read to their end, each with its position.since.
	finished map[string]time.Time
}

func (r *reader) listShards(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var shards []types.Shard
	request := &kinesis.DescribeStreamInput{StreamName: &r.settings.StreamName}
	for {
		page, err := r.client.DescribeStream(ctx, request)
		if err != nil {
			return fmt.Errorf("list the shards of %s: %w", r.settings.StreamName, err)
		}
		stream := page.StreamDescription
		if stream == nil || len(shards)+len(stream.Shards) == 0 {
			return fmt.Errorf("the stream %s has no shards yet", r.settings.StreamName)
		}
		shards = append(shards, stream.Shards...)
		if !aws.ToBool(stream.HasMoreShards) || len(stream.Shards) == 0 {
			r.streamARN = aws.ToString(stream.StreamARN)
			r.shards = shards
			r.outdated = stream.StreamStatus == types.StreamStatusUpdating
			return nil
		}
		request.ExclusiveStartShardId = shards[len(shards)-1].ShardId
	}
}

// run returns when the context has ended and all shards are released.
func (r *reader) run(ctx context.Context) {
	var consumers sync.WaitGroup
	defer consumers.Wait()
	stopped := make(chan string)
	start := func(shard string, from position) {
		r.active[shard] = true
		streamARN := r.streamARN
		consumers.Go(func() {
			if !r.consume(ctx, streamARN, shard, from) {
				backoff.Sleep(ctx, renewInterval) // the same error may come again
			}
			select {
			case stopped <- shard:
			case <-ctx.Done():
			}
		})
	}
	for {
		err := r.search(ctx, start)
		if err != nil && ctx.Err() == nil {
			r.log.Errorf("cannot take shards; trying again: %v", err)
		}
		driverreport.Report(ctx, "leases", err)
		pause := searchInterval
		if r.outdated && err == nil {
			pause = time.Second
		}
		select {
		case <-ctx.Done():
			return
		case shard := <-stopped:
			delete(r.active, shard)
			r.outdated = true
		case <-time.After(backoff.Jitter(pause)):
		}
	}
}

// search calls start for each shard that it can lease.
func (r *reader) search(ctx context.Context, start func(shard string, from position)) error {
	if r.outdated {
		if err := r.listShards(ctx); err != nil {
			return err
		}
	}
	listed := make(map[string]bool, len(r.shards))
	for _, shard := range r.shards {
		listed[aws.ToString(shard.ShardId)] = true
	}
	for _, shard := range r.shards {
		id := aws.ToString(shard.ShardId)
		_, finished := r.finished[id]
		since, ready := r.startOf(shard, listed)
		if r.active[id] || finished || !ready {
			continue
		}
		from, taken, err := r.leases.take(ctx, id, since)
		switch {
		case err != nil:
			return err
		case from.checkpoint == shardEnd:
			r.finished[id] = from.since
			r.outdated = true
		case taken:
			start(id, from)
		}
	}
	return nil
}

// startOf returns from when a shard without a checkpoint is read. It is ready once its parents are finished or have
// expired, which keeps the records of a partition key in order.
func (r *reader) startOf(shard types.Shard, listed map[string]bool) (since time.Time, ready bool) {
	since = r.since
	for _, parent := range []string{aws.ToString(shard.ParentShardId), aws.ToString(shard.AdjacentParentShardId)} {
		parentSince, finished := r.finished[parent]
		if listed[parent] && !finished {
			return since, false
		}
		if finished && parentSince.Before(since) {
			since = parentSince
		}
	}
	return since, true
}

// consume reads a leased shard until it ends, the lease is lost, or the context ends. It reports whether the shard has
// ended and that is stored.
func (r *reader) consume(ctx context.Context, streamARN, shard string, from position) bool {
	var reached atomic.Pointer[position]
	reached.Store(&from)
	leased, lose := context.WithCancel(ctx)
	// The lease is kept while the app finishes its last record.
	keeping, stopKeeping := context.WithCancel(context.WithoutCancel(ctx))
	var keeper sync.WaitGroup
	keeper.Go(func() {
		defer lose()
		r.keepLease(keeping, shard, &reached)
	})
	r.follow(leased, streamARN, shard, &reached)
	driverreport.Report(ctx, shard, nil) // it has ended, or the next search says what is wrong
	stopKeeping()
	keeper.Wait()

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	last := *reached.Load()
	err := r.leases.release(ctx, shard, last)
	if err != nil && !errors.Is(err, errLeaseLost) {
		r.log.Warnf("cannot store the checkpoint of %s, so its last records will arrive again: %v", shard, err)
	}
	return err == nil && last.checkpoint == shardEnd
}

// keepLease returns when the context ends, or when another replica has the shard or may take it.
func (r *reader) keepLease(ctx context.Context, shard string, reached *atomic.Pointer[position]) {
	renewed := time.Now()
	for backoff.Sleep(ctx, renewInterval) {
		began := time.Now()
		attempt, cancel := context.WithTimeout(ctx, renewInterval)
		err := r.leases.renew(attempt, shard, *reached.Load())
		cancel()
		expiring := time.Since(renewed) > leaseTime-renewInterval
		switch {
		case err == nil:
			renewed = began
		case ctx.Err() == nil && (expiring || errors.Is(err, errLeaseLost)):
			r.log.Warnf("giving up %s: %v", shard, err)
			return
		}
	}
}

// follow passes the shard's records to the app, and reads on from the position reached after an error.
func (r *reader) follow(ctx context.Context, streamARN, shard string, reached *atomic.Pointer[position]) {
	pauses := backoff.Doubling{First: time.Second, Longest: searchInterval, Jitter: true}
	advance := func(checkpoint string) {
		reached.Store(&position{checkpoint: checkpoint, since: reached.Load().since})
		pauses.Reset()
	}
	for {
		err := r.source.read(ctx, streamARN, shard, *reached.Load(), func(checkpoint string, events ...[]byte) error {
			for _, data := range events {
				if err := r.deliver(ctx, shard, data); err != nil {
					return err
				}
			}
			advance(checkpoint)
			return nil
		})
		if err == nil {
			advance(shardEnd)
			return
		}
		if ctx.Err() != nil {
			return
		}
		r.log.Warnf("cannot read %s; trying again: %v", shard, err)
		driverreport.Report(ctx, shard, fmt.Errorf("read %s: %w", shard, err))
		_, gone := errors.AsType[*types.ResourceNotFoundException](err) // the shard may have expired
		if gone || pauses.Wait(ctx) != nil {
			return
		}
	}
}

// deliver repeats a record until the app has processed it, or the retries are used up. It fails only if the context ends.
func (r *reader) deliver(ctx context.Context, shard string, data []byte) error {
	for retries := 0; ctx.Err() == nil; retries++ {
		_, err := r.handler(ctx, &bindings.ReadResponse{Data: data})
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case retries == r.settings.MaxRetries:
			r.log.Errorf("dropping a record of %s, because backOffMaxRetries is used up: %v", shard, err)
			events.ReportDrop(ctx, err)
			return nil
		}
		r.blocked.Do(func() {
			r.log.Warnf("the topic is blocked: a record fails, and Kinesis has one position for each shard, so the later records of %s wait: %v", shard, err)
		})
		backoff.Sleep(ctx, r.settings.RetryDelay)
	}
	return ctx.Err()
}
