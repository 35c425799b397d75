package engine

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
)

// A broker or the scheduler may deliver something again at any time, and to any replica. So the event that a delivery
// adds to an instance has a delivery key, in a field that SDKs, Dapr and earlier releases do not know. The key is committed
// and signed with its event, and the start of the next execution carries the most recent keys on.

const (
	// maxCarriedKeys limits the keys that an execution takes over from earlier ones.
	maxCarriedKeys = 1000
	// redeliveryWindow is the least retention of an instance with delivery keys, because a purge forgets them.
	redeliveryWindow = 10 * time.Minute
)

// deliveryKey is the beginning of the SHA-256 of the text that names a delivery.
type deliveryKey [deliveryKeySize]byte

const deliveryKeySize = 12

func newDeliveryKey(text string) deliveryKey {
	sum := sha256.Sum256([]byte(text))
	return deliveryKey(sum[:])
}

// deliveryKeysOf returns the keys of an event, oldest first.
func deliveryKeysOf(e *event) (keys []deliveryKey) {
	if e.GetEventRaised() == nil && e.GetExecutionStarted() == nil {
		return nil
	}
	value := workflowhistory.AddedField(e, raised.DeliveryKeysField, raised.DeliveryKeysVersion)
	keys = slices.Grow(keys, len(value)/deliveryKeySize)
	for ; len(value) >= deliveryKeySize; value = value[deliveryKeySize:] {
		keys = append(keys, deliveryKey(value))
	}
	return keys
}

func hasDeliveryKeys(e *event) bool { return len(deliveryKeysOf(e)) > 0 }

// addDeliveryKeys gives keys to an event that has none.
func addDeliveryKeys(e *event, keys ...deliveryKey) {
	if len(keys) == 0 || hasDeliveryKeys(e) {
		return
	}
	var value []byte
	for _, key := range keys {
		value = append(value, key[:]...)
	}
	workflowhistory.AddField(e, raised.DeliveryKeysField, raised.DeliveryKeysVersion, value)
}

// deliveries has the delivery keys of a history. The zero value is empty.
type deliveries struct {
	ordered []deliveryKey
	known   map[deliveryKey]bool
}

func (d *deliveries) add(keys []deliveryKey) {
	for _, key := range keys {
		if d.known == nil {
			d.known = make(map[deliveryKey]bool, len(keys))
		}
		if !d.known[key] {
			d.known[key] = true
			d.ordered = append(d.ordered, key)
		}
	}
}

func (d *deliveries) recent() []deliveryKey { return d.ordered[max(len(d.ordered)-maxCarriedKeys, 0):] }

// carry gives the start of the next execution the most recent keys of the history, and of the events that follow that.
func (d *deliveries) carry(start *event, following []*event) {
	all := deliveries{ordered: slices.Clip(d.recent())}
	for _, e := range following {
		all.add(slices.DeleteFunc(deliveryKeysOf(e), func(key deliveryKey) bool { return d.known[key] }))
	}
	addDeliveryKeys(start, all.recent()...)
}

// leastRetention returns how long an instance is kept in any case, if its history ends with more events.
func (d *deliveries) leastRetention(more []*event) time.Duration {
	if len(d.ordered) > 0 || slices.ContainsFunc(more, hasDeliveryKeys) {
		return redeliveryWindow
	}
	return minRetention
}

// redeliveryWait returns how much longer an instance must be kept for the deliveries that an outage has held up, or 0.
func (in *instance) redeliveryWait() time.Duration {
	await := in.engine.opts.AwaitRedeliveries
	if await == nil || len(in.data.index.deliveries.ordered) == 0 {
		return 0
	}
	return await()
}

// leastRetention returns how long after its end an instance that has ended is kept in any case.
func (in *instance) leastRetention() time.Duration {
	d := in.data
	least := d.index.deliveries.leastRetention(nil)
	if wait := in.redeliveryWait(); wait > 0 {
		least = max(least, in.engine.opts.Clock.Since(d.index.Ended.GetTimestamp().AsTime())+wait)
	}
	return least
}

// checkExpired returns nil if retention may purge an instance now. Otherwise it gives the instance a later expiry.
func (in *instance) checkExpired() error {
	// The purger has read the expiry before this instance got its request, so a commit may have come in between.
	early := in.data.rec.Summary().Expires.After(in.engine.opts.Clock.Now())
	if !early && in.redeliveryWait() == 0 {
		return nil
	}
	if err := in.applyRetention(); err != nil {
		return err
	}
	return refuse(codes.FailedPrecondition, "the workflow instance %s has not expired, or its deliveries may be repeated", in.id)
}

// Effect says what a delivery has done.
type Effect string

const (
	// Stored is a delivery that has taken effect, now or before.
	Stored Effect = ""
	// AfterEnd is a new delivery for an instance that has ended.
	AfterEnd Effect = "ended"
	// AlreadyRunning is a new start for an instance that has not ended.
	AlreadyRunning Effect = "running"
)

// DeliverStart starts an instance of this app, unless one of the same workflow has the id, even one that has ended. It
// returns once either is stored. The key tells a repetition from a new start. Its error has the code AlreadyExists if
// the id belongs to another workflow's instance.
func (e *Engine) DeliverStart(ctx context.Context, req *protos.CreateInstanceRequest, key string) (Effect, error) {
	id := req.GetInstanceId()
	if err := checkIDLength(id, maxNewID); err != nil {
		return "", err
	}
	start := startEvent(e.opts.Clock.Now(), &protos.ExecutionStartedEvent{
		Name: req.GetName(), Input: req.GetInput(), WorkflowInstance: newExecution(id), ParentTraceContext: req.GetParentTraceContext(),
	})
	start.Router = &protos.TaskRouter{SourceAppID: e.opts.AppID}
	// The prefix keeps the start apart from an event that a changed rule raises for the same delivery.
	return e.addOnce(ctx, id, start, "start "+key)
}

// DeliverEvent is Raise for an instance of this app, unless that has had an event with the key. A stalled instance takes
// the event too, because its sender cannot wait for a deployment.
func (e *Engine) DeliverEvent(ctx context.Context, req *protos.RaiseEventRequest, key string) (Effect, error) {
	return e.addOnce(ctx, req.GetInstanceId(), e.raisedEvent(req), key)
}

func (e *Engine) addOnce(ctx context.Context, id string, added *event, key string) (Effect, error) {
	addDeliveryKeys(added, newDeliveryKey(key))
	var effect wrapperspb.StringValue
	err := e.call(ctx, address{id: id}, methodAddOnce, added, &effect)
	return Effect(effect.GetValue()), err
}

// serveAddOnce serves methodAddOnce.
func (e *Engine) serveAddOnce(ctx context.Context, id string, added *event) (proto.Message, error) {
	keys := deliveryKeysOf(added)
	if len(keys) != 1 {
		return nil, refuse(codes.InvalidArgument, "%s needs a start or a raised event with one delivery key", methodAddOnce)
	}
	r := &request{caller: e.opts.AppID, isDelivery: true, source: fromDelivery, size: proto.Size(added)}
	r.do = func(in *instance) error { return in.admitRaiseOnce(r, added, keys[0]) }
	if added.GetExecutionStarted() != nil {
		if err := e.authorize(r.caller, resource.WorkflowSchedule, nameOf(added)); err != nil {
			return nil, err
		}
		e.assignKey(ctx, added)
		r.do = func(in *instance) error { return in.admitStartOnce(r, added, keys[0]) }
	}
	if err := e.submitDelivery(ctx, id, r); err != nil {
		return nil, err
	}
	return wrapperspb.String(string(r.effect)), nil
}

// submitDelivery is submitStart, but removes the code from an error of the scheduler or the store. The caller would take it
// for a refusal of the instance.
func (e *Engine) submitDelivery(ctx context.Context, id string, r *request) error {
	_, err := e.submitStart(ctx, id, r)
	if s, hasCode := status.FromError(err); err != nil && hasCode && !isRefusal(err) && !admission.IsBusy(err) {
		return errors.New(s.Message())
	}
	return err
}

func (in *instance) admitStartOnce(r *request, start *event, key deliveryKey) error {
	d := in.data
	switch {
	case !d.exists():
		return in.admitStart(r, start, nil, false, false)
	case !d.rec.Exists():
		// The delivery must not be acknowledged before the other start is committed.
		return errParked
	case nameOf(d.start) != nameOf(start):
		return in.errOtherWorkflow()
	case d.index.deliveries.known[key] || slices.Contains(deliveryKeysOf(d.start), key):
		r.effect = Stored
	case d.index.Ended != nil:
		r.effect = AfterEnd
	default:
		r.effect = AlreadyRunning
	}
	return nil
}

func (in *instance) errOtherWorkflow() error {
	return refuse(codes.AlreadyExists, "the ID %.200q is that of an instance of the workflow %.200q: use other IDs for this one, or purge that instance", in.id, nameOf(in.data.start))
}

func (key deliveryKey) isOf(e *event) bool { return slices.Contains(deliveryKeysOf(e), key) }

// hasDelivery reports whether the record has a key, other than in a late event, which only a retry would deliver.
func (d *mutableState) hasDelivery(key deliveryKey) bool {
	waits := func(e *event) bool { return key.isOf(e) && (d.index.Ended == nil || raised.IsPassedOn(e)) }
	return d.index.deliveries.known[key] || slices.ContainsFunc(d.rec.Inbox, waits)
}

func (in *instance) admitRaiseOnce(r *request, added *event, key deliveryKey) error {
	d := in.data
	if d.hasDelivery(key) {
		return nil
	}
	if slices.ContainsFunc(d.unsaved, func(other *request) bool { return key.isOf(other.event) }) {
		return errParked
	}
	return in.admitSignal(r, expectation{force: true}, added)
}
