package topics

import (
	"context"
	"errors"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// FindStopped returns the one selected subscriber. It is an error if a sidecar still has its subscription, or might.
func FindStopped(ctx context.Context, all sidecars.Set, sel Selection) (Subscriber, error) {
	s := collect(ctx, all, sel)
	if s.err != nil {
		return Subscriber{}, errors.Join(errors.New("not all sidecars have responded, so the subscriber may still run"), s.err)
	}
	sub, err := s.one(s.ofTopic())
	if err == nil && sub.Instances > 0 {
		err = fmt.Errorf(`%s still subscribes to the topic %s: remove its subscription first, or remove only its events with "dapr topics purge"`, sub.AppID, sub.Topic)
	}
	return sub, err
}

// Unsubscribe removes a subscriber that FindStopped has returned, so that the broker keeps no events for it.
func (sub Subscriber) Unsubscribe(ctx context.Context) (topicapi.Purged, error) {
	return sidecars.Ask(ctx, sub.via[0], func(c sidecarapi.Client) (topicapi.Purged, error) {
		return c.UnsubscribeTopic(ctx, sub.PubSub, topicapi.Unsubscribe{Topic: sub.Topic, Consumer: sub.Consumer})
	})
}
