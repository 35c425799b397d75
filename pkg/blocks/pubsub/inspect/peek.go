package inspect

import (
	"cmp"
	"encoding/json"
	"iter"
	"strings"
	"unicode/utf8"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delivery"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// maxPageBytes limits a page of listed events: once their payloads total this many bytes, no more events are added.
const maxPageBytes = 8 << 20

// Pager collects events until the page has Limit events or maxPageBytes of data.
type Pager struct {
	topicapi.Page
	Limit, size int
	// Consumer gives waiting events their last failures. It may be nil.
	Consumer *delivery.Consumer
	// Drops marks the events that the app has dropped. It is a result of Consumer.Drops, or nil.
	Drops map[string]topicapi.Drop
}

// add appends the event to the page. If the page is full, add returns false, and sets Next so that the next page begins
// with the event.
func (p *Pager) add(e topicapi.Event) bool {
	if len(p.Events) == p.Limit || p.size >= maxPageBytes {
		p.Next = p.Events[len(p.Events)-1].Position
		return false
	}
	p.Events = append(p.Events, e)
	p.size += len(e.Data) + len(e.Binary)
	return true
}

// Peek fills the page with a topic's stored events, without consuming them. If topic is a wildcard, Peek skips the
// events of protected topics that the app may not read.
func Peek(br *broker.Broker, topic string, events iter.Seq2[*broker.Stored, error], p *Pager) error {
	scanned := 0
	for stored, err := range events {
		if err != nil {
			return err
		}
		published := strings.TrimPrefix(stored.Topic, br.Prefix)
		if published == topic || br.Scopes.MayReceive(published, br.Matches) {
			e, err := describeStored(br, stored, published)
			if err != nil {
				return err
			}
			if p.Consumer != nil {
				e.Failure = p.Consumer.LastFailure(stored.ID, e.ID)
			}
			if drop, ok := p.Drops[cmp.Or(stored.ID, e.ID)]; ok {
				e.Drops = []topicapi.Drop{drop}
			}
			added := p.add(e)
			if !added {
				break
			}
		}
		scanned++
		if scanned == maxScanned {
			p.Next = stored.Position.String()
			break
		}
	}
	return nil
}

// describeStored converts an event in the broker to the form that the CLI and the dashboard list. For a dead letter,
// the result also says where and why the event has failed, as far as that is known.
func describeStored(br *broker.Broker, stored *broker.Stored, topic string) (topicapi.Event, error) {
	e, err := envelope.Parse(stored.NewMessage, stored.ID, br.Name, topic, false)
	if err != nil {
		return topicapi.Event{}, err
	}
	d := describeEvent(e, stored, "")
	if o := envelope.OriginOf(stored.Metadata); o != nil {
		d.TraceID = cmp.Or(traceID(o.TraceParent), d.TraceID)
		d.Origin = new(o.Describe())
	} else if first := e.Text(contrib.TopicField); first != "" && first != topic {
		d.Origin = &topicapi.Origin{Topic: first}
	}
	return d, nil
}

// describeEvent converts a CloudEvent to the form that the CLI and the dashboard list. The trace ID is taken from
// traceParent, or from the event if traceParent is empty.
func describeEvent(e *envelope.CloudEvent, stored *broker.Stored, traceParent string) topicapi.Event {
	d := topicapi.Event{
		Position: stored.Position.String(), ID: e.ID(), Time: stored.Time, Topic: e.Topic, MaybeDone: stored.MaybeDone,
		Source: e.Text(contrib.SourceField), Type: e.Text(contrib.TypeField), ContentType: e.Text(contrib.DataContentTypeField),
		TraceID: traceID(cmp.Or(traceParent, e.Trace.Parent)), Data: e.At(contrib.DataField),
	}
	if d.Data != nil {
		return d
	}
	data := e.Data()
	if e.At(contrib.SpecVersionField) == nil { // the message is plain JSON, not a CloudEvent, so all of it is data
		data = e.Body
	}
	switch {
	case len(data) == 0:
	case !utf8.Valid(data):
		d.Binary = data
	case envelope.ObjectOf(data) != nil:
		d.Data = data
	default:
		d.Data, _ = json.Marshal(string(data)) // encoding a string cannot fail
	}
	return d
}

// traceID returns the trace ID in a traceparent, or "" if there is no trace.
func traceID(parent string) string {
	if parts := strings.Split(parent, "-"); len(parts) >= 4 && len(parts[1]) == 32 && strings.Trim(parts[1], "0") != "" {
		return parts[1]
	}
	return ""
}
