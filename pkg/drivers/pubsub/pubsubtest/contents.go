package pubsubtest

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// cloudEvent is what an HTTP app reads from an event.
type cloudEvent struct {
	Topic  string
	Data   json.RawMessage
	Base64 []byte `json:"data_base64"`
	header http.Header
}

// events returns the last delivery of each event, by ID.
func (f *fixture) events(t *testing.T) map[string]cloudEvent {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	all := make(map[string]cloudEvent)
	for id, r := range f.requests {
		e := cloudEvent{header: r.header}
		require.NoError(t, json.Unmarshal(r.body, &e))
		all[id] = e
	}
	return all
}

func (b *Broker) contents(t *testing.T) {
	const binary, baggage = "\x08\x96\x01\xff\x00", "tenant=blue,user=a%20b"
	raw := to("raw")
	raw.Metadata = map[string]string{"rawPayload": "true"}
	f := startWith(t, "contents", b.Component, "", to("bytes"), raw)
	defer f.receive(t)()
	publish := func(topic, contentType, data string, metadata map[string]string) {
		t.Helper()
		require.NoError(t, f.Publish(t.Context(), "pubsub", topic, envelope.Event{Data: []byte(data), ContentType: contentType, Metadata: metadata, Baggage: baggage}))
	}
	types := []string{"application/octet-stream", "application/x-protobuf", "image/png", "text/plain", "application/json"}
	for _, contentType := range types {
		publish("bytes", contentType, binary, map[string]string{"cloudevent.id": contentType})
	}
	publish("bytes", "application/problem+json", `{"n":1}`, map[string]string{"cloudevent.id": "problem"})
	for _, source := range []string{"/shop/eu", "/shop/us"} {
		publish("bytes", "", "x", map[string]string{"cloudevent.id": "same", "cloudevent.source": source})
	}
	publish("raw", "text/plain", "as it is", map[string]string{"rawPayload": "true"})
	f.wait(t, "/bytes", len(types)+2)
	f.wait(t, "/raw", 1)
	within(t, patience, "an event is lost, because another source has used its id", func() bool {
		_, deliveries := f.count("/bytes", "same")
		return deliveries == 2
	})
	for id, e := range f.events(t) {
		switch {
		case slices.Contains(types, id):
			require.Equal(t, binary, string(e.Base64), id)
		case id == "problem":
			require.JSONEq(t, `{"n":1}`, string(e.Data))
		case e.Topic == "raw":
			require.Equal(t, "as it is", string(e.Base64))
			if b.NoHeaders {
				continue
			}
		}
		require.Equal(t, baggage, e.header.Get("Baggage"), id)
	}
}

// oddNames are commands, wildcards or mistakes for one broker or another.
var oddNames = []string{
	"new orders", "Odd", "odd", "a:b", `a<"|?\b`, "con", "ünï-😀", "a\r\nPUB x 0\r\n", "a\x00b", "\xff", "\uffff", "a..b", ".", "a.", "/", "a//b", "a.*", "a.>", ">.a",
	"sms/+49", "#", "a/#/b", "$JS.API.STREAM.PURGE.events", "$JS.API.STREAM.DELETE.events", "$SYS.REQ.SERVER.PING", "_INBOX.a", "$SYS/broker", "$share/a",
	"$CONTROL/dynamic-security/v1", "amq.odd", "__consumer_offsets", "app||key", "{a}", "a;EntityPath=b", "%s%d",
	strings.Repeat("n", 250), strings.Repeat("n", 300), strings.Repeat("a/", 250) + "a", strings.Repeat("n", 5000), strings.Repeat("n", 70_000),
}

// names subscribes and publishes to each odd name, with an app ID that is odd, too.
func (b *Broker) names(t *testing.T) {
	subscriptions, appID := []resource.SubscriptionSpec{to("names")}, "names"
	if !b.FixedTopics {
		appID = `Odd: <app> "1"?`
		for i, name := range oddNames {
			subscriptions = append(subscriptions, resource.SubscriptionSpec{PubsubName: "pubsub", Topic: name, Routes: resource.Routes{Default: "/" + strconv.Itoa(i)}})
		}
		// Wildcards would get the events of other tests.
		subscriptions = slices.DeleteFunc(subscriptions, func(s resource.SubscriptionSpec) bool { return s.Topic == "#" })
	}
	f := startWith(t, appID, b.Component, "", subscriptions...)
	defer f.receive(t)()
	for i, name := range oddNames {
		id := "odd" + strconv.Itoa(i) + "."
		err := f.Publish(t.Context(), "pubsub", name, envelope.Event{Data: []byte("x"), Metadata: map[string]string{"cloudevent.id": id}})
		var refusal *apierror.Error
		switch {
		case errors.As(err, &refusal) && refusal.HTTP == http.StatusBadRequest:
			require.Regexp(t, `is not possible in pubsub pubsub: .{20}`, refusal.Message)
		case b.FixedTopics || name == "#":
		default:
			require.NoError(t, err, "%.40q", name)
			within(t, patience, "no event arrives from "+strconv.Quote(name[:min(len(name), 40)]), func() bool {
				n, _ := f.count("/"+strconv.Itoa(i), id)
				return n == 1
			})
		}
		f.send(t, "names", "after-"+id, 1)
	}
	require.Equal(t, len(oddNames), f.wait(t, "/names", len(oddNames)))
	if !b.FixedTopics {
		require.NotContains(t, f.log.String(), "trying again", "a subscription works or is refused")
	}
}

func (b *Broker) wildcard(t *testing.T) {
	if b.Wildcard == "" {
		t.Skip("the broker has no wildcards")
	}
	open, secret := "wild"+b.Separator+"open", "wild"+b.Separator+"secret"
	spec := b.Component
	spec.Metadata = maps.Clone(spec.Metadata)
	spec.Metadata["protectedTopics"], spec.Metadata["publishingScopes"] = secret, "wild="+secret+","+open
	f := startWith(t, "wild", spec, "", resource.SubscriptionSpec{
		PubsubName: "pubsub", Topic: b.Wildcard, Routes: resource.Routes{Default: "/"}, Metadata: map[string]string{"rawPayload": "true", "orderedBy": "type"},
	})
	pause := f.receive(t)
	for _, topic := range []string{secret, open} {
		require.NoError(t, f.Publish(t.Context(), "pubsub", topic, envelope.Event{Data: []byte(topic), Metadata: map[string]string{"rawPayload": "true"}}))
	}
	f.wait(t, "/", 1)
	for _, e := range f.events(t) {
		require.Equal(t, open, string(e.Base64))
		require.Equal(t, open, e.Topic)
	}
	pause()
	b.wildcardOverGRPC(t, open)
}
