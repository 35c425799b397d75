package sidecarapi

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Subscribe returns the events of a topic as they pass through the sidecar, whose app
// still gets every event. Each line is a CloudEvent as JSON, or the number of events that came
// too fast. The caller closes the lines. They end with ctx or with the sidecar.
func (c Client) Subscribe(ctx context.Context, pubsub, topic string) (lines io.ReadCloser, err error) {
	res, err := c.send(Untraced(ctx), request{method: http.MethodGet, path: "/v1.0-alpha1/watch" + segments(pubsub, topic)})
	if err != nil {
		return nil, fmt.Errorf("error subscribing to %s in %s: %w", topic, pubsub, err)
	}
	if res.StatusCode == http.StatusOK {
		return res.Body, nil
	}
	defer res.Body.Close()
	err = failed(res, fmt.Sprintf("unexpected status code %d on subscribing to %s in %s", res.StatusCode, topic, pubsub))
	return nil, c.lacking(err, instances.DefaultComponent(pubsub), instances.DefaultPubSub)
}
