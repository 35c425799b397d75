package pubsub

import (
	"cmp"
	"encoding/json"
	"iter"
	"strings"
	"unicode/utf8"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/topicapi"
)

// maxPageBytes is the size of data after which a page ends.
const maxPageBytes = 8 << 20

// pager fills a page.
type pager struct {
	topicapi.Page
	limit, size int
}

// add returns false if the page is full, so that the event begins the next one.
func (p *pager) add(e topicapi.Event) bool {
	if len(p.Events) == p.limit || p.size >= maxPageBytes {
		p.Next = p.Events[len(p.Events)-1].Position
		return false
	}
	p.Events = append(p.Events, e)
	p.size += len(e.Data) + len(e.Binary)
	return true
}

// peek fills the page with those events of a topic that the app may see.
func (br *broker) peek(topic string, events iter.Seq2[*Stored, error], p *pager) error {
	scanned := 0
	for stored, err := range events {
		if err != nil {
			return err
		}
		published := strings.TrimPrefix(stored.Topic, br.prefix)
		if published == topic || br.scopes.mayReceive(published, br.Matches) {
			e, err := br.describeStored(stored, published)
			if err != nil {
				return err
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

// describeStored returns an event of the topic for a page. That of a dead letter also says where it comes from.
func (br *broker) describeStored(stored *Stored, topic string) (topicapi.Event, error) {
	e, err := toCloudEvent(&stored.Delivery, br.name, topic, false)
	if err != nil {
		return topicapi.Event{}, err
	}
	d := e.describe(stored, "")
	if o := originOf(stored.Metadata); o != nil {
		d.TraceID = cmp.Or(traceID(o.TraceParent), d.TraceID)
		d.Origin = new(o.describe())
	} else if first := e.text(contrib.TopicField); first != "" && first != topic {
		d.Origin = &topicapi.Origin{Topic: first}
	}
	return d, nil
}

// describe returns the event for a page. A traceParent that is not "" takes the place of the event's.
func (e *cloudEvent) describe(stored *Stored, traceParent string) topicapi.Event {
	d := topicapi.Event{
		Position: stored.Position.String(), ID: e.id(), Time: stored.Time, Topic: e.topic, MaybeDone: stored.MaybeDone,
		Source: e.text(contrib.SourceField), Type: e.text(contrib.TypeField), ContentType: e.text(contrib.DataContentTypeField),
		TraceID: traceID(cmp.Or(traceParent, e.trace.Parent)), Data: e.at(contrib.DataField),
	}
	if d.Data != nil {
		return d
	}
	data := e.data()
	if e.at(contrib.SpecVersionField) == nil { // a JSON object that was published as a raw payload
		data = e.body
	}
	switch {
	case len(data) == 0:
	case !utf8.Valid(data):
		d.Binary = data
	case objectOf(data) != nil:
		d.Data = data
	default:
		d.Data, _ = json.Marshal(string(data)) // a string cannot fail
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
