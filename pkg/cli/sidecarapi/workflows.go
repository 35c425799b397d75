package sidecarapi

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Workflows calls a route of package workflowapi. It sends body as JSON, and reads the response into response;
// either may be nil.
func (c Client) Workflows(ctx context.Context, method, path string, body, response any) (err error) {
	r := request{method: method, path: path, group: "workflows"}
	if body != nil {
		if r.body, err = json.Marshal(body); err != nil {
			return fmt.Errorf("encode the request: %w", err)
		}
	}
	_, err = c.call(ctx, r, response)
	return c.lacking(err, instances.DefaultActorState)
}
