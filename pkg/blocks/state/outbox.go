package state

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/dapr/components-contrib/contenttype"
	contrib "github.com/dapr/components-contrib/state"
	kitstrings "github.com/dapr/kit/strings"
	"github.com/google/uuid"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// An outbox publishes an event for each value that a transaction saves. The events are published
// if and only if the values are saved, whenever a sidecar is killed:
//
//  1. The sidecar sends the events to an internal topic.
//  2. The transaction saves the values and creates one more key, the marker.
//  3. A sidecar of the app receives the events. If the marker is there, the sidecar publishes the
//     events and then deletes the marker.
//  4. If the marker is still missing after outboxLimit, the sidecar itself creates it, with the
//     value refused. Only one of them can create it. So the transaction cannot succeed later, and
//     the sidecar drops the events.

// Broker sends the messages of outboxes. Its methods return when ctx ends.
type Broker interface {
	// MayPublish returns an error if the app cannot publish to the topic.
	MayPublish(pubsub, topic string) error
	// PublishCloudEvent publishes an event and adds the fields that it lacks.
	PublishCloudEvent(ctx context.Context, pubsub, topic string, event []byte) error
	// SendInternal sends a message to the sidecars of this app. One of them gets it.
	SendInternal(ctx context.Context, pubsub, topic string, data []byte) error
	// ReceiveInternal calls handle with these messages until ctx ends. A message arrives again
	// if handle returns an error, unless that has an events.DropReason: then the broker reports the message as dropped.
	ReceiveInternal(ctx context.Context, pubsub, topic string, handle func(context.Context, []byte) error)
}

const (
	// outboxLimit is how long a transaction may take, together with the message before it. Both have timeouts, which
	// are shorter by default.
	outboxLimit = 15 * time.Second
	// refusedTTL is how long the marker of a refused transaction stays, in seconds. No database
	// executes the transaction after that.
	refusedTTL = "3600"
)

// outbox says where the events of a store go.
type outbox struct {
	pubsub, topic string
	shared        topicName // the internal topic for all databases
	named         bool      // the user has chosen its name

	database atomic.Pointer[database] // nil until its ID is known
	newID    chan struct{}            // signals to Work that the ID has changed
	ownFails atomic.Bool              // the broker takes messages for the shared topic only
}

type topicName struct{ pubsub, topic string }

// newOutbox returns the outbox of a store, or nil.
func (b *Block) newOutbox(spec component.Spec) (*outbox, error) {
	property := func(name string) string {
		value, _ := spec.Property(name)
		return strings.TrimSpace(value)
	}
	o := &outbox{pubsub: property("outboxPublishPubsub"), topic: property("outboxPublishTopic"), newID: make(chan struct{}, 1)}
	switch {
	case o.pubsub == "" && o.topic == "":
		return nil, nil //nolint:nilnil // an outbox is optional
	case o.topic == "":
		return nil, errors.New("metadata outboxPublishTopic is missing: write the topic that gets the events")
	case o.pubsub == "":
		return nil, errors.New("metadata outboxPublishPubsub is missing: write the name of the pub/sub component that gets the events")
	}
	o.named = property("outboxInternalTopic") != ""
	o.shared = topicName{
		cmp.Or(property("outboxPubsub"), o.pubsub),
		// Dapr's default has no hyphen. While an app moves from Dapr, its sidecars must not share the topic.
		cmp.Or(property("outboxInternalTopic"), b.namespace+b.appID+o.topic+"-outbox"),
	}
	return o, nil
}

// announcement is a message of the internal topic: the events of one transaction.
type announcement struct {
	ID     string            `json:"id"` // of the transaction
	Time   time.Time         `json:"time"`
	Store  string            `json:"store"`
	Pubsub string            `json:"pubsub"`
	Topic  string            `json:"topic"`
	Events []json.RawMessage `json:"events"`
	// PartitionKey is from the metadata of the transaction.
	PartitionKey string `json:"partitionKey"`
	// Database is the ID of the store's database. It is empty if the sender knows no IDs.
	Database string `json:"database,omitempty"`
}

// marker returns the key of the transaction's marker.
func (a *announcement) marker() string { return store.MarkerPrefix + a.ID }

// partition returns the metadata to read, save and delete the marker. Cosmos DB keeps it in the partition of the
// transaction, and would look for it in another one, also if the transaction names no partition.
func (a *announcement) partition() map[string]string {
	return map[string]string{"partitionKey": a.PartitionKey}
}

// transactAndPublish executes a transaction of a store with an outbox.
func (b *Block) transactAndPublish(ctx context.Context, s *storeComponent, operations []Operation, metadata map[string]string) error {
	operations, events, err := b.events(operations, tracing.FromContext(ctx))
	if err != nil {
		return stateerr.Transaction(s.Name, err)
	}
	if len(events) == 0 || s.Can.Transactional == nil {
		return s.Transact(ctx, operations, metadata)
	}
	if option := delayOption(metadata, events); option != "" {
		return apierror.New(stateerr.CodeMalformed, http.StatusBadRequest, codes.InvalidArgument,
			"the outbox of state store %s cannot delay or cancel events: remove the metadata %s, and publish that event yourself", s.Name, option)
	}
	a := announcement{
		ID: uuid.NewString(), Store: s.Name, Pubsub: s.outbox.pubsub, Topic: s.outbox.topic, PartitionKey: metadata["partitionKey"],
	}
	for i, event := range events {
		if own, given := event["baggage"].(string); given {
			event["baggage"] = joinapi.Carry(tracing.Baggage(ctx), own)
		} else if tracing.Baggage(ctx) != "" {
			event["baggage"] = tracing.Baggage(ctx)
		}
		if _, given := event["id"]; !given {
			event["id"] = a.marker()
			if i > 0 {
				event["id"] = fmt.Sprintf("%s-%d", a.marker(), i)
			}
		}
		data, err := json.Marshal(event)
		if err != nil {
			return stateerr.Transaction(s.Name, err)
		}
		a.Events = append(a.Events, data)
	}
	if err := b.broker.MayPublish(a.Pubsub, a.Topic); err != nil {
		return stateerr.Outbox(s.Name, a.Pubsub, err)
	}
	if err := s.Target.CheckRoom(ctx); err != nil {
		return stateerr.Transaction(s.Name, err)
	}
	if a.Database, err = s.databaseID(ctx); err != nil {
		return stateerr.Transaction(s.Name, err)
	}
	if err := b.announce(ctx, s, &a); err != nil {
		return stateerr.Outbox(s.Name, s.outbox.shared.pubsub, err)
	}
	create := Operation{Type: string(contrib.OperationUpsert), SaveRequest: createMarker(&a, store.MarkerSaved)}
	if err := s.Transact(ctx, append(operations, create), metadata); err != nil {
		// Refusing the transaction now saves its events from waiting for outboxLimit. If this write fails, they wait.
		_ = s.refuse(context.WithoutCancel(ctx), &a)
		return err
	}
	return nil
}

// delayOption returns the name of an option of delayed events that a transaction has, or "". The metadata of its
// operations has become fields of the events.
func delayOption(metadata map[string]string, events []map[string]any) string {
	option := delayedevent.Named(metadata)
	for _, event := range events {
		for name := range event {
			option = cmp.Or(option, delayedevent.Option(name))
		}
	}
	return option
}

func createMarker(a *announcement, value string) SaveRequest {
	return SaveRequest{Key: a.marker(), Value: []byte(value), JSON: true, Condition: Condition{Concurrency: contrib.FirstWrite, Metadata: a.partition()}}
}

// refuse creates the marker that keeps a transaction from succeeding. In a store without expiry, that marker stays.
func (s *storeComponent) refuse(ctx context.Context, a *announcement) error {
	marker := createMarker(a, store.MarkerRefused)
	if s.Can.Has(contrib.FeatureTTL) {
		marker.Metadata[store.TTLKey] = refusedTTL
	}
	return s.Save(ctx, []SaveRequest{marker})
}

// refuse refuses a transaction in the store that its announcement names.
func (b *Block) refuse(ctx context.Context, a *announcement) error {
	open, err := b.open(a.Store)
	if err != nil {
		return err
	}
	defer open.Release()
	return open.Component.refuse(ctx, a)
}

// projection is the metadata of an operation that saves nothing. Its value is published instead of
// the one that another operation saves under the same key.
const projection = "outbox.projection"

// events returns the operations without projections, and an event for each value that they save.
func (b *Block) events(operations []Operation, link tracing.Link) (rest []Operation, events []map[string]any, err error) {
	projections := make(map[string]*Operation)
	for i := range operations {
		o := &operations[i]
		switch {
		case !kitstrings.IsTruthy(o.Metadata[projection]):
			rest = append(rest, *o)
		case projections[o.Key] == nil:
			projections[o.Key] = o
		}
	}
	for i := range rest {
		if contrib.OperationType(rest[i].Type) == contrib.OperationUpsert {
			events = append(events, b.event(cmp.Or(projections[rest[i].Key], &rest[i]), link))
		}
		delete(projections, rest[i].Key)
	}
	for key := range projections {
		return nil, nil, fmt.Errorf("no operation saves the key %q of an operation with the metadata %s", key, projection)
	}
	return rest, events, nil
}

// notFields are metadata of operations that do not become fields of the event.
var notFields = []string{
	projection, "contentType", "ttlInSeconds", "partitionKey",
	"id", "source", "type", "subject", "time", "specversion", "datacontenttype", "data", "data_base64",
}

// anyCaseFields are the fields that metadata such as cloudevent.Type sets. Any other field keeps the case of its name.
var anyCaseFields = []string{"id", "source", "type", "subject", "traceid", "traceparent", "tracestate"}

// event returns the CloudEvent for the value of an operation.
func (b *Block) event(o *Operation, link tracing.Link) map[string]any {
	event := map[string]any{"source": b.appID, "time": testhooks.Now(b.hooks).Format(time.RFC3339)}
	if link.Parent != "" {
		event["traceid"], event["traceparent"], event["tracestate"] = link.Parent, link.Parent, tracing.WithoutTurn(link.State)
	}
	for name, value := range o.Metadata {
		field, overrides := events.OverriddenField(name)
		lower := strings.ToLower(field)
		switch {
		case slices.Contains(anyCaseFields, lower):
			event[lower] = events.Override(o.Metadata, lower)
		case overrides:
			event[field] = value
		case !slices.Contains(notFields, name):
			event[name] = value
		}
	}
	delete(event, "data")
	delete(event, "data_base64")
	contentType := cmp.Or(o.Metadata["datacontenttype"], o.ContentType, o.Metadata["contentType"], "text/plain")
	event["datacontenttype"] = contentType
	var text string
	switch {
	case !utf8.Valid(o.Value), contenttype.IsBinaryContentType(contentType):
		event["data_base64"] = o.Value
	case jsonbody.IsType(contentType) && json.Valid(o.Value):
		event["data"] = json.RawMessage(o.Value)
	case o.JSON && json.Unmarshal(o.Value, &text) == nil:
		event["data"] = text
	default:
		event["data"] = string(o.Value)
	}
	return event
}

// errForDapr makes the broker deliver a message again.
var errForDapr = errors.New("this message of an outbox is for a sidecar of Dapr: change outboxInternalTopic, so that old and new sidecars do not share it")

// errForeign makes the broker deliver a message again, maybe to a sidecar that has its database.
var errForeign = errors.New("this message of an outbox is for another database: give each project its own app ID or outboxInternalTopic")

// deliver publishes the events of a transaction if it has succeeded.
func (b *Block) deliver(ctx context.Context, data []byte) error {
	var a announcement
	err := json.Unmarshal(data, &a)
	if strings.HasPrefix(a.ID, store.MarkerPrefix) {
		return errForDapr
	}
	if err != nil || uuid.Validate(a.ID) != nil {
		return events.Drop(events.Foreign, "a message in the internal topic of an outbox is ignored, because no sidecar has sent it")
	}
	result, err := b.result(ctx, &a)
	if err != nil {
		return err
	}
	if result == "" {
		return events.Drop(events.Foreign, fmt.Sprintf("the events of a transaction of %.200s are dropped, because no sidecar with its database has taken them", a.Store))
	}
	if result != store.MarkerSaved {
		b.log.Debug("the events of a failed transaction are dropped", "component", a.Store, "id", a.ID)
		return nil
	}
	for _, event := range a.Events {
		if err := b.broker.PublishCloudEvent(ctx, a.Pubsub, a.Topic, event); err != nil {
			return err
		}
	}
	return b.Delete(ctx, a.Store, DeleteRequest{Key: a.marker(), Condition: Condition{Metadata: a.partition()}})
}

// result returns the value of a transaction's marker. It waits until the transaction has ended. The value
// is empty if the transaction is of another database, and older than foreignLimit.
func (b *Block) result(ctx context.Context, a *announcement) (string, error) {
	limit := time.Now().Add(outboxLimit)
	if sent := a.Time.Add(outboxLimit); sent.Before(limit) {
		limit = sent
	}
	delays := backoff.Doubling{First: 5 * time.Millisecond, Longest: 500 * time.Millisecond}
	for {
		item, err := b.Get(ctx, a.Store, GetRequest{Key: a.marker(), Consistency: contrib.Strong, Metadata: a.partition()})
		if err != nil || len(item.Data) > 0 {
			return string(item.Data), err
		}
		// The marker counts first: if the key with the ID was deleted, the sidecars of one database have different IDs.
		switch foreign, err := b.isForeign(ctx, a); {
		case err != nil:
			return "", err
		case foreign && time.Since(a.Time) < foreignLimit:
			return "", errForeign
		case foreign:
			return "", nil
		}
		if time.Now().After(limit) {
			err := b.refuse(ctx, a)
			if err == nil {
				return store.MarkerRefused, nil
			}
			// The transaction may have created the marker since.
			b.log.Debug("cannot refuse a transaction; trying again", "component", a.Store, "id", a.ID, "error", err)
		}
		if err := delays.Wait(ctx); err != nil {
			return "", err
		}
	}
}
