package app

import (
	"context"
	"errors"
	"net/http"
)

// StatusForStranger sends a GET without the token, as a caller other than the sidecar would, and returns the status of
// the response. No limit, metric or state of the channel counts the request.
func (c *Channel) StatusForStranger(ctx context.Context, path string) (int, error) {
	a := c.http
	if a == nil {
		return 0, errors.New("the app does not speak HTTP")
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.scheme+"://"+a.address+path, nil)
	if err != nil {
		return 0, err
	}
	resp, err := a.transport.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	return resp.StatusCode, nil
}
