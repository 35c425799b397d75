package delivery

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/pubsub"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/google/uuid"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
)

// pubsubNameKey is the metadata key under which a bulk request tells the app the name of the pub/sub component.
const pubsubNameKey = "pubsubName"

// callHTTP sends a batch to an HTTP app, and sets the result of each entry. An error applies to the whole batch.
func (a *appCaller) callHTTP(ctx context.Context, s *subscription.Subscription, path string, entries []*entry) error {
	type item struct {
		EntryID     string            `json:"entryId"`
		Event       any               `json:"event"`
		ContentType string            `json:"contentType"`
		Metadata    map[string]string `json:"metadata"`
	}
	body := struct {
		ID         string            `json:"id"`
		Entries    []item            `json:"entries"`
		Metadata   map[string]string `json:"metadata"`
		PubsubName string            `json:"pubsubname"`
		Topic      string            `json:"topic"`
		Type       string            `json:"type"`
	}{
		ID: uuid.NewString(), Metadata: map[string]string{pubsubNameKey: s.PubsubName}, PubsubName: s.PubsubName,
		Topic: entries[0].event.Topic, Type: contrib.DefaultBulkEventType,
	}
	for _, e := range entries {
		i := item{e.id, json.RawMessage(e.event.Body), envelope.ContentType, e.event.Metadata()}
		if s.Raw {
			i.Event = e.event.Message.Data
			i.ContentType = envelope.OctetStream
		}
		body.Entries = append(body.Entries, i)
	}
	data, err := json.Marshal(&body)
	if err != nil {
		return err
	}
	response, err := a.post(ctx, path, entries[0].event.BatchHeader(s.PubsubName), "application/json", data)
	if err != nil {
		return err
	}
	var result struct {
		Statuses []struct{ EntryID, Status string }
	}
	if err := json.Unmarshal(response, &result); err != nil {
		return withResponse(fmt.Errorf("POST %s did not respond with the statuses of the events: %w", path, err), response)
	}
	statuses := make(map[string]string, len(entries))
	for _, s := range result.Statuses {
		statuses[s.EntryID] = s.Status
	}
	setResults(entries, statuses)
	for _, e := range entries {
		e.result = withResponse(e.result, response)
	}
	return nil
}

// callGRPC sends a batch to a gRPC app, and sets the result of each entry. An error applies to the whole batch.
func (a *appCaller) callGRPC(ctx context.Context, s *subscription.Subscription, path string, entries []*entry) error {
	request := &runtimev1.TopicEventBulkRequest{
		Id: uuid.NewString(), Metadata: map[string]string{pubsubNameKey: s.PubsubName}, Topic: entries[0].event.CallbackTopic(), PubsubName: s.PubsubName,
		Type: contrib.DefaultBulkEventType, Path: path,
	}
	for _, e := range entries {
		request.Entries = append(request.Entries, e.message(s))
	}
	response, err := a.onBulkTopicEvent.Call(withHeader(ctx, entries[0].event.BatchHeader(s.PubsubName)), join.AppOf(ctx, a.app), request)
	if status.Code(err) == codes.Unimplemented {
		return fmt.Errorf("%w, or does not implement OnBulkTopicEvent or OnBulkTopicEventAlpha1: %w", errNoHandler, join.Explain(ctx, err))
	}
	if sessionLacksTopic(ctx, s, err, dropsAll(response)) {
		return join.ErrNoRoute
	}
	if err != nil {
		return classifyCallError(ctx, err)
	}
	statuses := make(map[string]string, len(entries))
	for _, s := range response.GetStatuses() {
		statuses[s.GetEntryId()] = s.GetStatus().String()
	}
	setResults(entries, statuses)
	return nil
}

// setResults gives each event of a batch the result that the app's bulk response has for its entry ID. An event that
// the response omits is retried.
func setResults(entries []*entry, statuses map[string]string) {
	for _, e := range entries {
		if status := statuses[e.id]; status == "" {
			e.result = errRetry
		} else {
			e.result = statusToError(status)
		}
	}
}

func dropsAll(response *runtimev1.TopicEventBulkResponse) bool {
	kept := func(e *runtimev1.TopicEventBulkResponseEntry) bool {
		return e.GetStatus() != runtimev1.TopicEventResponse_DROP
	}
	return len(response.GetStatuses()) > 0 && !slices.ContainsFunc(response.GetStatuses(), kept)
}

func (e *entry) message(s *subscription.Subscription) *runtimev1.TopicEventBulkRequestEntry {
	m := &runtimev1.TopicEventBulkRequestEntry{EntryId: e.id, ContentType: envelope.ContentType, Metadata: make(map[string]string)}
	for name, value := range e.event.Metadata() {
		// Invalid UTF-8 in the metadata is replaced, because protobuf cannot marshal such a string.
		m.Metadata[strings.ToValidUTF8(name, "\uFFFD")] = strings.ToValidUTF8(value, "\uFFFD")
	}
	if s.Raw {
		m.ContentType = envelope.OctetStream
		m.Event = &runtimev1.TopicEventBulkRequestEntry_Bytes{Bytes: e.event.Message.Data}
		return m
	}
	single := e.event.Request(s.PubsubName, "")
	m.Event = &runtimev1.TopicEventBulkRequestEntry_CloudEvent{CloudEvent: &runtimev1.TopicEventCERequest{
		Id: single.GetId(), Source: single.GetSource(), Type: single.GetType(), SpecVersion: single.GetSpecVersion(),
		DataContentType: single.GetDataContentType(), Data: single.GetData(), Extensions: single.GetExtensions(),
	}}
	return m
}
