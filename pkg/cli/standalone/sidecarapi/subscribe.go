package sidecarapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
)

// notSampled is a trace context for which a sidecar records no span. Watching is not the work of an app.
const notSampled = "00-00000000000000000000000000000001-0000000000000001-00"

// Subscribe returns the events of a topic as they pass through the sidecar of the app, which
// still gets every event. Each line is a CloudEvent as JSON, or the number of events that came
// too fast. The caller closes the lines. They end with ctx or with the sidecar.
func Subscribe(ctx context.Context, l layout.Layout, call Call, pubsub, topic string) (lines io.ReadCloser, err error) {
	c, err := call.client(l)
	if err != nil {
		return nil, err
	}
	c.Token = call.Token
	res, err := c.do(ctx, http.MethodGet, "/v1.0-alpha1/watch/"+url.PathEscape(pubsub)+"/"+url.PathEscape(topic), http.Header{"Traceparent": {notSampled}}, nil)
	if err != nil {
		return nil, fmt.Errorf("error subscribing to %s in %s: %w", topic, pubsub, err)
	}
	if res.StatusCode == http.StatusOK {
		return res.Body, nil
	}
	defer res.Body.Close()
	return nil, fmt.Errorf("unexpected status code %d on subscribing to %s in %s%s", res.StatusCode, topic, pubsub, reason(res))
}
