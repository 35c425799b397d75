package testhooks

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// Transport returns a transport that records the calls of an HTTPEndpoint, whose base URL has basePath. It passes a
// body on only when that is complete, or too large for a recording.
func (c *MockClient) Transport(next http.RoundTripper, basePath string) http.RoundTripper {
	return &transport{c, next, strings.TrimSuffix(basePath, "/") + "/"}
}

type transport struct {
	client *MockClient
	next   http.RoundTripper
	prefix string
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	req = req.WithContext(ctx)
	req.Header = req.Header.Clone()
	req.Header.Del("Accept-Encoding") // nobody could review a compressed body, or find a secret in it
	x := testapi.Exchange{Question: testapi.Question{
		Verb: req.Method, Method: strings.TrimPrefix(req.URL.Path, t.prefix), Query: req.URL.RawQuery, Header: req.Header,
	}}
	defer func() { t.client.Record(ctx, x) }()
	x.Question.Body = peek(&req.Body, &x.Lost)
	res, err := t.next.RoundTrip(req)
	if err != nil {
		x.Lost = "the server has not responded"
		return nil, err
	}
	x.Response = testapi.Response{Status: res.StatusCode, Headers: make(map[string]string), Body: peek(&res.Body, &x.Lost)}
	for name, values := range res.Header {
		x.Response.Headers[strings.ToLower(name)] = strings.Join(values, ", ")
	}
	return res, nil
}

// peek returns the content of a body, and replaces the body by one that still has all of it. If it cannot read all, it
// puts the reason into lost.
func peek(body *io.ReadCloser, lost *string) string {
	if *body == nil || *body == http.NoBody {
		return ""
	}
	data, err := io.ReadAll(io.LimitReader(*body, testapi.MaxBody+1))
	rest := io.Reader(*body)
	switch {
	case err != nil:
		*lost, rest = "a body is incomplete", failingReader{err}
	case len(data) > testapi.MaxBody:
		*lost = fmt.Sprintf("a body has more than %d MiB", testapi.MaxBody>>20)
	}
	*body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(data), rest), *body}
	return string(data)
}

type failingReader struct{ err error }

func (r failingReader) Read([]byte) (int, error) { return 0, r.err }
