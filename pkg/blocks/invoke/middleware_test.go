package invoke

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// wrapped is a response that middleware watches.
type wrapped struct{ http.ResponseWriter }

func (w wrapped) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// passOn is middleware that changes the path and adds a header in both directions.
func passOn(w http.ResponseWriter, r *http.Request, next http.Handler) error {
	r.URL.Path += "/changed"
	r.Header.Add("X-Custom", "added")
	w.Header().Set("X-Added", "yes")
	next.ServeHTTP(w, r)
	return nil
}

func watch(w http.ResponseWriter, r *http.Request, next http.Handler) error {
	return passOn(wrapped{w}, r, next)
}

// deaf is a response that cannot be flushed, because the middleware keeps it until its end.
type deaf struct{ http.ResponseWriter }

func keep(w http.ResponseWriter, r *http.Request, next http.Handler) error {
	return passOn(deaf{w}, r, next)
}

func withMiddleware(p httpapi.Pipeline) func(*Options) {
	return func(o *Options) {
		o.Middleware = func(*resource.Configuration) httpapi.Pipeline { return p }
	}
}

// bothWays returns the URLs of an app and of that of another sidecar, which both have the middleware.
func bothWays(t *testing.T, p httpapi.Pipeline, app func(*Options)) []string {
	t.Helper()
	dir := t.TempDir()
	caller := start(t, dir, "caller", app, withMiddleware(p))
	start(t, dir, "other", app, withMiddleware(p))
	return []string{caller.url + "/v1.0/invoke/caller/method/", caller.url + "/v1.0/invoke/other/method/"}
}

func TestMiddlewarePassesOn(t *testing.T) {
	large := strings.Repeat("0123456789abcdef", 20000)
	for name, p := range map[string]httpapi.Pipeline{"plain": passOn, "watching": watch, "keeping": keep} {
		t.Run(name, func(t *testing.T) {
			for _, url := range bothWays(t, p, withApp(t, app.HTTP, serve(t, mirror))) {
				for _, body := range []string{"", "hello", large} {
					resp, got := call(t, "PUT", url+"a%20b?status=418", body)
					require.Equal(t, 418, resp.StatusCode)
					require.Equal(t, body, got)
					require.Equal(t, "PUT", resp.Header.Get("X-Method"))
					require.Equal(t, "/a%20b/changed?status=418", resp.Header.Get("X-Uri"))
					require.Equal(t, "added", resp.Header.Get("Got-X-Custom"))
					require.Equal(t, "yes", resp.Header.Get("X-Added"))
				}
			}
		})
	}
}

// Each event must pass at once, and the app must notice when the caller leaves.
func TestMiddlewareStreams(t *testing.T) {
	for name, p := range map[string]httpapi.Pipeline{"plain": passOn, "watching": watch} {
		t.Run(name, func(t *testing.T) {
			left := make(chan struct{}, 2)
			streaming := serve(t, func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				_, _ = io.WriteString(w, "data: 1\n")
				_ = http.NewResponseController(w).Flush()
				<-r.Context().Done()
				left <- struct{}{}
			})
			for _, url := range bothWays(t, p, withApp(t, app.HTTP, streaming)) {
				resp, err := http.Get(url + "events") //nolint:noctx // the test closes the body
				require.NoError(t, err)
				line, err := bufio.NewReader(resp.Body).ReadString('\n')
				require.NoError(t, err)
				require.Equal(t, "data: 1\n", line)
				require.NoError(t, resp.Body.Close())
				<-left
			}
		})
	}
}

func TestMiddlewareAnswers(t *testing.T) {
	called := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("the app was called") })
	for name, tt := range map[string]struct {
		pipeline httpapi.Pipeline
		status   int
		body     string
	}{
		"refused": {func(w http.ResponseWriter, _ *http.Request, _ http.Handler) error {
			w.WriteHeader(http.StatusEarlyHints)
			http.Error(w, "no token", http.StatusUnauthorized)
			return nil
		}, http.StatusUnauthorized, "no token\n"},
		"nothing written": {func(http.ResponseWriter, *http.Request, http.Handler) error { return nil }, http.StatusOK, ""},
		"not ready": {
			func(http.ResponseWriter, *http.Request, http.Handler) error { return errors.New("not ready") },
			http.StatusInternalServerError, "not ready",
		},
		"panic": {
			func(http.ResponseWriter, *http.Request, http.Handler) error { panic("oh") },
			http.StatusInternalServerError, "the middleware failed: oh",
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, url := range bothWays(t, tt.pipeline, withApp(t, app.HTTP, called)) {
				resp, body := call(t, "GET", url+"x", "")
				require.Equal(t, tt.status, resp.StatusCode)
				if tt.status == http.StatusInternalServerError {
					_, body = errorOf(t, body)
					require.Contains(t, body, tt.body)
					continue
				}
				require.Equal(t, tt.body, body)
			}
		})
	}
}

// A response that the app does not finish must not look complete.
func TestMiddlewareAborts(t *testing.T) {
	aborting := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "half")
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	})
	for name, p := range map[string]httpapi.Pipeline{"plain": passOn, "watching": watch} {
		t.Run(name, func(t *testing.T) {
			for _, url := range bothWays(t, p, withApp(t, app.HTTP, aborting)) {
				resp, err := http.Get(url + "x") //nolint:noctx // it ends at once
				require.NoError(t, err)
				_, err = io.ReadAll(resp.Body)
				require.Error(t, err)
				require.NoError(t, resp.Body.Close())
			}
		})
	}
}

// While new settings replace the middleware, calls do not get past it.
func TestMiddlewareIsReplacedAtOnce(t *testing.T) {
	var s *stack
	asked := 0
	s = start(t, t.TempDir(), "a", withApp(t, app.HTTP, serve(t, mirror)), func(o *Options) {
		o.Middleware = func(*resource.Configuration) httpapi.Pipeline {
			if asked++; asked > 1 {
				resp, _ := call(t, "GET", s.url+"/v1.0/invoke/a/method/m", "")
				require.Equal(t, http.StatusUnauthorized, resp.StatusCode)
			}
			return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) error {
				w.WriteHeader(http.StatusUnauthorized)
				return nil
			}
		}
	})
	require.NoError(t, s.block.Apply(t.Context(), &resource.Settings{Configuration: resource.NewConfiguration()}))
	require.Equal(t, 2, asked)
}
