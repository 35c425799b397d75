package sidecarapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
)

// Subscribe returns the events of a topic as they pass through the sidecar of the app, which
// still gets every event. Each line is a CloudEvent as JSON, or the number of events that came
// too fast. The caller closes the lines. They end with ctx or with the sidecar.
func Subscribe(ctx context.Context, l layout.Layout, call Call, pubsub, topic string) (lines io.ReadCloser, err error) {
	res, err := call.send(ctx, l, http.MethodGet, "/v1.0-alpha1/watch/"+url.PathEscape(pubsub)+"/"+url.PathEscape(topic), "")
	if errors.Is(err, ErrAppNotFound) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("error subscribing to %s in %s: %w", topic, pubsub, err)
	}
	if res.StatusCode == http.StatusOK {
		return res.Body, nil
	}
	defer res.Body.Close()
	return nil, fmt.Errorf("unexpected status code %d on subscribing to %s in %s%s", res.StatusCode, topic, pubsub, reason(res))
}
