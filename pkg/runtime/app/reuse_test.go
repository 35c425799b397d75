package app

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConnectionIsNotReusedAfter500(t *testing.T) {
	for protocol, serve := range map[Protocol]func(http.Handler) *httptest.Server{HTTP: httptest.NewServer, HTTPS: httptest.NewTLSServer} {
		server := serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			status, _ := strconv.Atoi(r.URL.Path[1:])
			w.WriteHeader(status)
			_, _ = io.WriteString(w, r.RemoteAddr)
		}))
		t.Cleanup(server.Close)
		c := channelTo(t, server.URL, Options{Protocol: protocol})
		for _, size := range []int64{1, SmallBody + 1} {
			connection := func(status string) string {
				resp, err := c.Invoke(t.Context(), &Request{Verb: "POST", Path: status, Header: http.Header{}, Data: make([]byte, size), ContentLength: size})
				require.NoError(t, err)
				return body(t, resp)
			}
			require.NotEqual(t, connection("500"), connection("200"), "%v with %d bytes", protocol, size)
		}
	}
}
