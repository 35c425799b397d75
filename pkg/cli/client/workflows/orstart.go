package workflows

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
)

// raiseOrStart uses the route of the management API, which an older sidecar refuses.
func (a *App) raiseOrStart(ctx context.Context, c Change, id string) error {
	path := fmt.Sprintf("/v1.0/workflows/dapr/%s/raiseEvent/%s/orStart/%s", url.PathEscape(id), url.PathEscape(c.Event), url.PathEscape(c.OrStart))
	if c.StartInput != nil {
		path += "?input=" + url.QueryEscape(*c.StartInput)
	}
	var data any
	if c.Data != nil {
		data = json.RawMessage(*c.Data)
	}
	return a.client.Workflows(ctx, http.MethodPost, path, data, nil)
}
