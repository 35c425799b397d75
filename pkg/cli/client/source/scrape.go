package source

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
)

// Scrape returns the first limit bytes of the metrics at the other end of dial, in the text format of Prometheus.
func Scrape(ctx context.Context, dial func(context.Context) (net.Conn, error), limit int64) ([]byte, error) {
	res, err := get(ctx, dial, "/metrics")
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("read the metrics: status %s", res.Status)
	}
	return io.ReadAll(io.LimitReader(res.Body, limit))
}

// get sends one request for a path, with its query, to the other end of dial.
func get(ctx context.Context, dial func(context.Context) (net.Conn, error), path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost"+path, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept-Encoding", "identity") // to compress would cost the server more than to send
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }}
	return transport.RoundTrip(req)
}
