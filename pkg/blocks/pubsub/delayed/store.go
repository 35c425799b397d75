package delayed

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const (
	// maxStoring is how many entries of a bulk request are sent to the scheduler concurrently, so that the scheduler can
	// write several entries together.
	maxStoring = 64
	// headerRoom is how many bytes are allowed for protocol overhead when a message is checked against the broker's
	// size limit.
	headerRoom = 256
)

// Request asks the scheduler to store a delayed event or, if Cancel is set, to delete the event with the same key.
type Request struct {
	delayedevent.Event
	Cancel bool
	// Optional gives the event a low priority: the scheduler rejects it once half of the namespace's quota is used,
	// which leaves room for other work.
	Optional bool
	// EntryID is the ID of the entry in a bulk request.
	EntryID string
}

// Store saves a delayed event in the scheduler, or deletes it if r.Cancel is set, and waits for the scheduler's
// confirmation. The error has a gRPC status.
func (p *Publisher) Store(ctx context.Context, br *broker.Broker, r *Request) error {
	if p.o.Scheduler == nil {
		return status.Error(codes.FailedPrecondition, cmp.Or(p.o.WhyNoScheduler, "this sidecar has no scheduler"))
	}
	if r.Cancel {
		err := p.Stored().Delete(ctx, r.PubSub, r.Topic, r.Key)
		p.o.Report.Metrics.Delay(r.PubSub, r.Topic, "cancel", err)
		return err
	}
	req, err := p.Stored().Request(&r.Event)
	if err == nil {
		err = checkSize(br, &r.Event)
	}
	if err == nil {
		if r.Optional {
			schedulerapi.SetOptional(req)
		}
		err = p.o.Scheduler.Schedule(ctx, req)
	}
	p.o.Report.Metrics.Delay(r.PubSub, r.Topic, "store", err)
	return err
}

// checkSize refuses a delayed event that is too large for the broker. The check runs before the event is stored,
// because at the due time the app's request is over, and the broker's error could no longer be returned to the app.
func checkSize(br *broker.Broker, e *delayedevent.Event) error {
	if br.MaxSize == nil {
		return nil
	}
	size := len(e.Data) + headerRoom
	for name, value := range e.Metadata {
		size += len(name) + len(value)
	}
	if limit := br.MaxSize(); limit > 0 && size > limit {
		return status.Errorf(codes.InvalidArgument, "the event has %d bytes with its envelope, and the broker's limit is %d; keep large data in a state store", size, limit)
	}
	return nil
}

// StoreAll stores the delayed events of a bulk request, whose keys must differ, and returns an error or nil for each.
// Once the scheduler is unavailable or times out, the remaining events fail with the same error and are not sent,
// because each of them would wait just as long.
func (p *Publisher) StoreAll(ctx context.Context, br *broker.Broker, all []*Request) []error {
	responding, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	errs := make([]error, len(all))
	var group errgroup.Group
	group.SetLimit(maxStoring)
	for i, r := range all {
		group.Go(func() error {
			if errs[i] = context.Cause(responding); errs[i] == nil {
				errs[i] = p.Store(ctx, br, r)
			}
			if code := status.Code(errs[i]); code == codes.Unavailable || code == codes.DeadlineExceeded {
				giveUp(errs[i])
			}
			return nil
		})
	}
	_ = group.Wait() // the goroutines always return nil, and put their errors into errs
	return errs
}
