package middleware_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/middleware"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/middleware"
	"github.com/hyperdapr/dapr/pkg/drivers/middleware/uppercase"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// mark is middleware that adds its value to the header X-Marks. It works until its context ends.
type mark struct{}

var ended = make(chan string, 10)

func (m mark) GetHandler(ctx context.Context, meta contrib.Metadata) (func(http.Handler) http.Handler, error) {
	value := meta.Properties["value"]
	if value == "" {
		return nil, errors.New("value is missing")
	}
	context.AfterFunc(ctx, func() { ended <- value })
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Add("X-Marks", value)
			next.ServeHTTP(w, r)
			if value == "twice" {
				next.ServeHTTP(w, r)
			}
		})
	}, nil
}

func init() {
	middleware.Drivers.Register("middleware.http.mark", func(*slog.Logger) contrib.Middleware { return mark{} })
	middleware.Drivers.Register("middleware.http.uppercase", func(*slog.Logger) contrib.Middleware { return uppercase.New(logger.NewLogger("test")) })
}

func open(t *testing.T, b *middleware.Block, name, typ, value string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.NoError(t, b.Components().Open(ctx, component.Spec{Name: name, Type: "middleware.http." + typ, Version: "v1", Metadata: map[string]string{"value": value}}))
}

// listing returns a Configuration with middleware of the type mark, except upper.
func listing(names ...string) *resource.Configuration {
	c := resource.NewConfiguration()
	for _, name := range names {
		typ := "middleware.http.mark"
		if name == "upper" {
			typ = "middleware.http.uppercase"
		}
		c.Spec.HTTPPipeline.Handlers = append(c.Spec.HTTPPipeline.Handlers, resource.Handler{Name: name, Type: typ})
	}
	return c
}

func marks(t *testing.T, p httpapi.Pipeline) (seen []string) {
	t.Helper()
	require.NoError(t, p(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil), http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		seen = append(seen, strings.Join(r.Header["X-Marks"], " "))
	})))
	return seen
}

func TestPipeline(t *testing.T) {
	b := middleware.New(telemetry.Discard())
	require.Nil(t, b.ForAPI(listing()), "an empty pipeline costs nothing")
	require.Nil(t, b.ForApp(listing("a")))
	open(t, b, "a", "mark", "1")
	open(t, b, "b", "mark", "2")
	open(t, b, "c", "mark", "twice")
	require.Equal(t, []string{"1 2"}, marks(t, b.ForAPI(listing("a", "b"))))
	require.Equal(t, []string{"2 1 2"}, marks(t, b.ForAPI(listing("b", "a", "b"))))
	require.Equal(t, []string{"twice 1", "twice 1 1"}, marks(t, b.ForAPI(listing("c", "a"))))

	p := b.ForAPI(listing("a", "b"))
	open(t, b, "a", "mark", "new")
	require.Equal(t, "1", <-ended, "the old driver stops")
	require.Equal(t, []string{"new 2"}, marks(t, p))
	require.Error(t, b.Components().Open(t.Context(), component.Spec{Name: "a", Type: "middleware.http.mark", Version: "v1"}))
	require.Equal(t, []string{"new 2"}, marks(t, p), "the old version stays if the new one does not open")

	require.NoError(t, b.Components().Close(t.Context(), "b"))
	require.Equal(t, "2", <-ended)
	err := p(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil), http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the request has passed") }))
	var failed *apierror.Error
	require.ErrorAs(t, err, &failed)
	require.Equal(t, "ERR_MIDDLEWARE_NOT_READY", failed.Code)
	require.ErrorContains(t, err, "the Configuration's spec.httpPipeline lists the middleware b (middleware.http.mark), which is not ready: this app has no such component")
}

// A stream can last for hours. Nobody waits for its end to replace a component.
func TestStreamsDoNotBlockComponents(t *testing.T) {
	b := middleware.New(telemetry.Discard())
	open(t, b, "a", "mark", "1")
	p := b.ForAPI(listing("a"))
	require.NoError(t, p(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		require.NoError(t, b.Components().Close(t.Context(), "a"))
		require.Equal(t, "1", <-ended)
	})))
}

// Middleware changes bodies, but not their announced lengths.
func TestChangedBody(t *testing.T) {
	b := middleware.New(telemetry.Discard())
	open(t, b, "upper", "uppercase", "")
	p := b.ForAPI(listing("upper"))
	large := strings.Repeat("ı", 100_000)
	for name, tt := range map[string]struct {
		body, want   string
		length, then int64
	}{
		"empty":          {"", "", 0, 0},
		"small":          {"ıa", "IA", 3, 2},
		"large":          {large, strings.ToUpper(large), int64(len(large)), -1},
		"unknown length": {"ıa", "IA", -1, -1},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(tt.body))
			r.ContentLength = tt.length
			require.NoError(t, p(httptest.NewRecorder(), r, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				body, err := io.ReadAll(r.Body)
				require.NoError(t, err)
				require.Equal(t, tt.want, string(body))
				require.Equal(t, tt.then, r.ContentLength)
			})))
		})
	}
	open(t, b, "a", "mark", "1")
	body := io.NopCloser(strings.NewReader("same"))
	r := httptest.NewRequest(http.MethodPost, "/", body)
	require.NoError(t, b.ForAPI(listing("a"))(httptest.NewRecorder(), r, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		require.Equal(t, body, r.Body)
	})))
}

func TestOnlyAPipelineInUseCanMissItsMiddleware(t *testing.T) {
	b := middleware.New(telemetry.Discard())
	c := resource.NewConfiguration()
	c.Spec.AppHTTPPipeline = listing("upper").Spec.HTTPPipeline
	require.NoError(t, b.Apply(t.Context(), &resource.Settings{Configuration: c}))
	require.Empty(t, b.Missing(true, false))
	require.Len(t, b.Missing(true, true), 1)
	open(t, b, "upper", "uppercase", "")
	require.Empty(t, b.Missing(true, true))
	require.NoError(t, b.Components().Close(t.Context(), "upper"))
	require.Len(t, b.Missing(true, true), 1)
}
