package app

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// resending is a transport that loses the first copy of a body, and responds with the second.
type resending struct{}

func (resending) RoundTrip(r *http.Request) (*http.Response, error) {
	_, _ = io.Copy(io.Discard, r.Body)
	second, err := r.GetBody()
	return &http.Response{Request: r, Body: second, ContentLength: r.ContentLength}, err
}

func TestDetachedDataCanBeResentUntilItIsAbandoned(t *testing.T) {
	text := strings.Repeat("x", SmallBody+1)
	req := &Request{Data: []byte(text), ContentLength: int64(len(text))}
	abandon := req.DetachData()
	resp, err := RoundTrip(t.Context(), resending{}, new(url.URL), req)
	require.NoError(t, err)
	require.Equal(t, text, body(t, resp))
	abandon()
	_, err = RoundTrip(t.Context(), resending{}, new(url.URL), req)
	require.ErrorContains(t, err, "its caller has left")
}
