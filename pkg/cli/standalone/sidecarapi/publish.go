package sidecarapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
)

// Event says where Publish sends the data of a Call.
type Event struct {
	// Pubsub is the name of the pub/sub component.
	Pubsub, Topic string
	// Metadata has the options of the event, such as ttlInSeconds.
	Metadata map[string]string
}

// Publish publishes the data of the call, which is JSON, through the sidecar of the app.
func Publish(ctx context.Context, l layout.Layout, call Call, e Event) error {
	query := make(url.Values)
	for name, value := range e.Metadata {
		query.Set("metadata."+name, value)
	}
	contentType := "application/json"
	if isCloudEvent(call.Data) {
		contentType = "application/cloudevents+json"
	}
	path := "/v1.0/publish/" + url.PathEscape(e.Pubsub) + "/" + url.PathEscape(e.Topic)
	res, err := call.send(ctx, l, http.MethodPost, path+"?"+query.Encode(), contentType)
	if errors.Is(err, ErrAppNotFound) {
		return err
	}
	if err != nil {
		return fmt.Errorf("error publishing to %s in %s: %w", e.Topic, e.Pubsub, err)
	}
	defer res.Body.Close()
	if res.StatusCode < 200 || res.StatusCode > 299 {
		return fmt.Errorf("unexpected status code %d on publishing to %s in %s%s", res.StatusCode, e.Topic, e.Pubsub, reason(res))
	}
	return nil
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
