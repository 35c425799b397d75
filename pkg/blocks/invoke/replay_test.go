package invoke

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

const retryOnce = `{policies: {retries: {DefaultAppRetryPolicy: {duration: 1ms, maxRetries: 1}}}}`

func TestDeclaredRetriesRepeatLargeBodies(t *testing.T) {
	address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(repeatedHeader) != "" {
			mirror(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	dir := t.TempDir()
	start(t, dir, "other", withApp(t, app.HTTP, address))
	caller := start(t, dir, "caller", withApp(t, app.HTTP, address), withRules(t, retryOnce), func(o *Options) { o.MaxBodySize = 200_000 })
	require.NoError(t, caller.block.OpenEndpoint(t.Context(), Endpoint{Name: "out", BaseURL: address}))
	for _, id := range []string{"other", "caller", "out"} {
		for size, want := range map[int]int{40_000: http.StatusOK, 200_000: http.StatusOK, 200_010: http.StatusServiceUnavailable} {
			body := strings.Repeat("0123456789", size/10)
			for _, from := range []io.Reader{strings.NewReader(body), io.MultiReader(strings.NewReader(body))} { // the second is chunked
				req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, caller.url+"/v1.0/invoke/"+id+"/method/m", from)
				require.NoError(t, err)
				resp, err := caller.http.Client().Do(req)
				require.NoError(t, err)
				got, err := io.ReadAll(resp.Body)
				require.NoError(t, err)
				require.NoError(t, resp.Body.Close())
				require.Equal(t, want, resp.StatusCode, "%s, %d bytes", id, size)
				if want == http.StatusOK {
					require.Equal(t, body, string(got))
				}
			}
		}
	}
}

func TestABodyThatCannotBeReadIsNotRepeated(t *testing.T) {
	caller := start(t, t.TempDir(), "caller", withRules(t, retryOnce))
	tooLarge, sent := errors.New("stream too large"), 0
	req := &app.Request{Header: http.Header{}, Body: io.MultiReader(strings.NewReader("start"), iotest.ErrReader(tooLarge))}
	_, err := caller.block.callServer(t.Context(), "other", req, func(_ context.Context, req *app.Request) (*app.Response, error) {
		sent++
		_, err := io.Copy(io.Discard, req.Body)
		return nil, err
	})
	require.ErrorIs(t, err, tooLarge)
	require.Equal(t, 1, sent)
}

func TestReplayOfAStreamThatGoesOn(t *testing.T) {
	source, client := io.Pipe()
	r := &replay{source: source, limit: 100}
	first, ended := r.reader(), make(chan error)
	go func() {
		_, err := io.Copy(io.Discard, first)
		ended <- err
	}()
	_, err := io.WriteString(client, "one ")
	require.NoError(t, err)
	second := r.reader()
	r.finish()
	go func() {
		_, _ = io.WriteString(client, "two ")
		_, _ = io.WriteString(client, "three")
		_ = client.Close()
	}()
	got, err := io.ReadAll(second)
	require.NoError(t, err)
	require.Equal(t, "one two three", string(got))
	require.ErrorIs(t, <-ended, errNotKept)
}

func TestBreakerCountsWhatTheRetryPolicyMatches(t *testing.T) {
	var calls atomic.Int32
	address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		mirror(w, r)
	})
	caller := start(t, t.TempDir(), "caller", withApp(t, app.HTTP, address), withRules(t, `{policies: {
		retries: {DefaultAppRetryPolicy: {maxRetries: 0, matching: {httpStatusCodes: "500-599"}}},
		circuitBreakers: {DefaultAppCircuitBreakerPolicy: {trip: "consecutiveFailures >= 2", timeout: 1h}}}}`))
	for _, status := range []string{"404", "404", "404", "503", "404", "503", "503"} {
		resp, _ := call(t, http.MethodGet, caller.url+"/m?status="+status, "", appIDHeader, "caller")
		require.Equal(t, status, resp.Status[:3])
	}
	_, body := call(t, http.MethodGet, caller.url+"/m", "", appIDHeader, "caller")
	require.Contains(t, body, "circuit breaker is open")
	require.EqualValues(t, 7, calls.Load())
}
