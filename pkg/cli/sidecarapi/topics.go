package sidecarapi

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// Topics returns the subscriptions of the app or, with the name of a component, all that its broker knows. A topic
// that is not "" selects those that have it as their topic or their dead-letter topic.
func (c Client) Topics(ctx context.Context, pubsub, topic string) (l topicapi.Listing, err error) {
	path := ""
	if pubsub != "" {
		path = segments(pubsub)
	}
	err = c.readTopics(ctx, path, url.Values{"topic": {topic}}, &l)
	return l, err
}

// TopicEvents returns a page of one of the sets of topicapi. The consumer counts only for topicapi.Waiting.
func (c Client) TopicEvents(ctx context.Context, pubsub, topic, set, consumer, after string, limit int) (p topicapi.Page, err error) {
	query := url.Values{"topic": {topic}, "of": {set}, "consumer": {consumer}, "after": {after}, "limit": {strconv.Itoa(limit)}}
	err = c.readTopics(ctx, segments(pubsub, "events"), query, &p)
	return p, err
}

// ReplayTopic sends some dead letters to the app, and waits as long as ctx allows.
func (c Client) ReplayTopic(ctx context.Context, pubsub string, req topicapi.Replay) (r topicapi.Replayed, err error) {
	err = c.changeTopics(ctx, "subscribe", segments(pubsub, "replay"), req, &r)
	return r, err
}

// PurgeTopic removes the waiting events of the app, and waits as long as ctx allows.
func (c Client) PurgeTopic(ctx context.Context, pubsub string, req topicapi.Purge) (p topicapi.Purged, err error) {
	err = c.changeTopics(ctx, "subscribe", segments(pubsub, "purge"), req, &p)
	return p, err
}

// UnsubscribeTopic removes a subscriber from the broker, and waits as long as ctx allows.
func (c Client) UnsubscribeTopic(ctx context.Context, pubsub string, req topicapi.Unsubscribe) (p topicapi.Purged, err error) {
	err = c.changeTopics(ctx, "subscribe", segments(pubsub, "unsubscribe"), req, &p)
	return p, err
}

// DelayedTopics counts the delayed events of the app.
func (c Client) DelayedTopics(ctx context.Context, topic string) (l topicapi.Listing, err error) {
	err = c.readTopics(ctx, "", url.Values{"topic": {topic}, "delayed": {"true"}}, &l)
	return l, err
}

// DelayedEvents returns the app's delayed events for a topic that are due first. A key that is not "" selects one.
func (c Client) DelayedEvents(ctx context.Context, pubsub, topic, key string, limit int) (p topicapi.DelayedPage, err error) {
	err = c.readTopics(ctx, segments(pubsub, "delayed"), url.Values{"topic": {topic}, "key": {key}, "limit": {strconv.Itoa(limit)}}, &p)
	return p, err
}

// CancelDelayed removes delayed events of the app, and waits as long as ctx allows.
func (c Client) CancelDelayed(ctx context.Context, pubsub string, req topicapi.Cancel) (done topicapi.Canceled, err error) {
	err = c.changeTopics(ctx, "publish", segments(pubsub, "cancel"), req, &done)
	return done, err
}

func (c Client) readTopics(ctx context.Context, path string, query url.Values, response any) error {
	_, err := c.call(ctx, request{method: http.MethodGet, path: topicapi.Path + path + "?" + query.Encode(), group: "subscribe"}, response)
	return err
}

func (c Client) changeTopics(ctx context.Context, group, path string, req, response any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	_, err = c.call(ctx, request{method: http.MethodPost, path: topicapi.Path + path, body: body, group: group, patient: true}, response)
	return err
}
