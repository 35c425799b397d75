package app

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCutResponses(t *testing.T) {
	responses := map[string]string{
		"/header":  "Content-Length: 1000\r\n\r\n",
		"/small":   "Content-Length: 1000\r\n\r\nthe beginning",
		"/large":   "Content-Length: 100000\r\n\r\n" + strings.Repeat("x", 99999),
		"/chunked": "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n",
		"/whole":   "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
	}
	c := rawApp(t, func(conn net.Conn, path string) {
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\n"+responses[path])
		conn.Close()
	})
	for path := range responses {
		resp, err := post(t.Context(), c, path)
		if err == nil {
			err = resp.Discard()
			require.NoError(t, resp.Close())
		}
		if path == "/whole" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, "the response was cut off", path)
		}
	}
}

func TestEndlessResponseIsNotDiscarded(t *testing.T) {
	c := rawApp(t, func(conn net.Conn, _ string) {
		part := make([]byte, 1<<20)
		for _, err := io.WriteString(conn, "HTTP/1.0 200 OK\r\n\r\n"); err == nil; {
			_, err = conn.Write(part)
		}
	})
	resp, err := post(t.Context(), c, "")
	require.NoError(t, err)
	defer resp.Close()
	require.ErrorContains(t, resp.Discard(), "larger than 64 MiB")
}

// The length in these responses is that of a body which is not sent.
func TestLengthWithoutABody(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		w.WriteHeader(http.StatusNotModified)
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	resp, err := channelTo(t, server.URL, Options{Protocol: HTTPS}).Invoke(t.Context(), &Request{Verb: http.MethodGet, Header: http.Header{}})
	require.NoError(t, err)
	require.Equal(t, http.StatusNotModified, resp.Status)
	require.Empty(t, body(t, resp))
}
