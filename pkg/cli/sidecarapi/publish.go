package sidecarapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Event says where Publish sends its data.
type Event struct {
	// Pubsub is the name of the pub/sub component.
	Pubsub, Topic string
	// Metadata has the options of the event, such as ttlInSeconds.
	Metadata map[string]string
	// Session marks the event for a session of "dapr run --join". It may be "".
	Session string
}

// Publish publishes data, which is JSON.
func (c Client) Publish(ctx context.Context, e Event, data []byte) error {
	query := make(url.Values)
	for name, value := range e.Metadata {
		query.Set("metadata."+name, value)
	}
	contentType := "application/json"
	if isCloudEvent(data) {
		contentType = "application/cloudevents+json"
	}
	path := "/v1.0/publish/" + url.PathEscape(e.Pubsub) + "/" + url.PathEscape(e.Topic)
	res, err := c.send(ctx, request{method: http.MethodPost, path: path + "?" + query.Encode(), header: markedHeader(contentType, e.Session), body: data})
	if err != nil {
		return fmt.Errorf("error publishing to %s in %s: %w", e.Topic, e.Pubsub, err)
	}
	defer res.Body.Close()
	if res.StatusCode < 200 || res.StatusCode > 299 {
		err := failed(res, fmt.Sprintf("unexpected status code %d on publishing to %s in %s", res.StatusCode, e.Topic, e.Pubsub))
		return c.lacking(err, instances.DefaultComponent(e.Pubsub), instances.DefaultPubSub)
	}
	return nil
}

// PubSubs returns the sorted names of the app's pub/sub components. For a client from Of, it includes those that are not open.
func (c Client) PubSubs(ctx context.Context) (names []string, err error) {
	add := func(name, componentType string) {
		if strings.HasPrefix(componentType, "pubsub.") {
			names = append(names, name)
		}
	}
	m, err := c.Metadata(ctx)
	for _, open := range m.Components {
		add(open.Name, open.Type)
	}
	if c.instance != nil {
		for _, declared := range c.instance.Components {
			add(declared.Name, declared.Type)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// isCloudEvent reports whether the data is a complete CloudEvent.
func isCloudEvent(data []byte) bool {
	var fields map[string]json.RawMessage
	if json.Unmarshal(data, &fields) != nil {
		return false
	}
	for _, name := range []string{"id", "source", "specversion", "type", "data"} {
		if fields[name] == nil {
			return false
		}
	}
	return true
}
