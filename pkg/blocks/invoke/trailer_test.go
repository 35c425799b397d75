package invoke

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// responseTrailer responds with the body of the request, and with a trailer that shows the one of the request.
func responseTrailer(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	prefix := http.TrailerPrefix
	if r.URL.RawQuery == "announced" {
		prefix = ""
		w.Header().Set("Trailer", "X-Got")
	} else {
		_ = http.NewResponseController(w).Flush()
	}
	_, _ = w.Write(body)
	w.Header().Set(prefix+"X-Got", fmt.Sprint(r.Trailer))
}

func TestTrailers(t *testing.T) {
	url := serve(t, responseTrailer)
	h2 := httptest.NewUnstartedServer(http.HandlerFunc(responseTrailer))
	h2.EnableHTTP2 = true
	h2.StartTLS()
	defer h2.Close()
	dir := t.TempDir()
	caller := start(t, dir, "caller", withApp(t, app.HTTP, url))
	start(t, dir, "http", withApp(t, app.HTTP, url))
	start(t, dir, "h2", withApp(t, app.HTTPS, h2.URL))
	start(t, dir, "passing", withApp(t, app.HTTP, url), withMiddleware(passOn))
	start(t, dir, "watching", withApp(t, app.HTTP, url), withMiddleware(watch))
	for _, version := range []int{1, 2} {
		transport := &http.Transport{Protocols: new(http.Protocols)}
		transport.Protocols.SetHTTP1(version == 1)
		transport.Protocols.SetUnencryptedHTTP2(version == 2)
		defer transport.CloseIdleConnections()
		for _, target := range []string{"caller", "http", "h2", "passing", "watching", url} {
			for _, tt := range []struct{ verb, query, body string }{
				{http.MethodPost, "announced", "small"}, {http.MethodPost, "", strings.Repeat("large", 20000)}, {http.MethodDelete, "announced", "small"}, {http.MethodPost, "", ""},
			} {
				name := fmt.Sprintf("HTTP/%d to %s, %s %s, %d bytes", version, target, tt.verb, tt.query, len(tt.body))
				req, err := http.NewRequestWithContext(t.Context(), tt.verb, caller.url+"/v1.0/invoke/"+target+"/method/m?"+tt.query, io.NopCloser(strings.NewReader(tt.body)))
				require.NoError(t, err)
				if version == 2 { // it allows a length beside a trailer
					req.ContentLength = int64(len(tt.body))
				}
				req.Trailer = http.Header{"X-Sum": {"1", "2"}, "Dapr-Caller-App-Id": {"forged"}}
				resp, err := transport.RoundTrip(req)
				require.NoError(t, err, name)
				_, announced := resp.Trailer["X-Got"]
				body, err := io.ReadAll(resp.Body)
				require.NoError(t, err, name)
				resp.Body.Close()
				require.Equal(t, tt.body, string(body), name)
				require.Equal(t, tt.query != "", announced, name)
				require.Equal(t, http.Header{"X-Got": {"map[X-Sum:[1 2]]"}}, resp.Trailer, name)
			}
		}
	}
}
