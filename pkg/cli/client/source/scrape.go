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
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/metrics", nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept-Encoding", "identity") // to compress would cost the server more than to send
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }}
	res, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("read the metrics: status %s", res.Status)
	}
	return io.ReadAll(io.LimitReader(res.Body, limit))
}
