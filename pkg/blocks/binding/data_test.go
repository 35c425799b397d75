package binding_test

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/bindings"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/webservice"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	binding.Drivers.Register("bindings.http", func(l *slog.Logger) binding.Driver { return webservice.New(telemetry.ForDriver(l)) })
}

// Settings of bindings.kubernetes: direction, route.
func TestEventsKeepTheirDataAndType(t *testing.T) {
	got := make(chan string, 1)
	_, handle, _ := receivingWith(t, map[string]string{"direction": "output, input", "route": "inbox"}, 0, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- r.URL.Path + " " + r.Header.Get("Content-Type") + " " + string(body)
	})
	const exact = `{"id": 12345678901234567891, "at": "2026-01-02T03:04:05.123456789+02:00", "price": 1.10}`
	for _, tt := range []struct{ data, field, header, want string }{
		{"<order/>", "application/xml", "text/html", "application/xml"},
		{"a;b", "", "text/csv; charset=latin1", "text/csv; charset=latin1"},
		{exact, "application/cloudevents+json", "", "application/cloudevents+json"},
		{exact, "text/plain", "", "application/json"},
		{exact, "", "", "application/json"},
		{"", "", "", "application/json"},
		{"hello", "text/plain", "", "text/plain"},
		{"hello", "json", "", "text/plain; charset=utf-8"},
		{"hello", "text/xml;\na=b", "", "text/plain; charset=utf-8"},
		{"\xff\x00", "", "", "application/octet-stream"},
	} {
		_, err := handle(t.Context(), &contrib.ReadResponse{Data: []byte(tt.data), ContentType: &tt.field, Metadata: map[string]string{"content-type": tt.header}})
		require.NoError(t, err)
		require.Equal(t, "/inbox "+tt.want+" "+tt.data, <-got)
	}
}

func openService(t *testing.T, settings map[string]string) *binding.Block {
	t.Helper()
	b := binding.New(binding.Options{Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: "web", Type: "bindings.http", Version: "v1", Metadata: settings}))
	return b
}

// Settings of bindings.http: url, maxResponseBodySize, direction.
func TestWebService(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/old" {
			http.Redirect(w, r, "new", http.StatusFound)
			return
		}
		_, password, _ := r.BasicAuth()
		w.Header().Set("Content-Type", "text/csv")
		_, _ = io.WriteString(w, password+r.RequestURI)
	}))
	defer server.Close()
	withPassword := func(password string) string { return strings.Replace(server.URL, "//", "//ann:"+password+"@", 1) }
	for _, tt := range []struct{ url, path, limit, want string }{
		{server.URL + "/api?code=a%2Fb==", "orders", "", "/api/orders?code=a%2Fb=="},
		{server.URL + "/api/?code=abc#top\n", "/orders?page=2", "", "/api/orders?code=abc&page=2"},
		{server.URL + "/api?code=abc", "", "0", "/api?code=abc"},
		{server.URL + "/api?code=abc", "old", "1Gi", "/api/new"},
		{withPassword("a@b%20c"), "x", "", "a@b c/x"},
		{withPassword("hunter2/x"), "", "", "error: the metadata url is not a URL: percent-encode characters such as / ? # and spaces in its password"},
		{server.URL, "1234", "5", "/1234"},
		{server.URL, "12345", "5", "error: the response has more than 5 bytes: raise maxResponseBodySize"},
	} {
		settings := map[string]string{"url": tt.url, "direction": "output"}
		if tt.limit != "" {
			settings["maxResponseBodySize"] = tt.limit
		}
		api := openService(t, settings).Methods().Server
		out, err := api.InvokeBinding(t.Context(), &runtimev1.InvokeBindingRequest{Name: "web", Operation: "get", Metadata: map[string]string{"path": tt.path}})
		if want, fails := strings.CutPrefix(tt.want, "error: "); fails {
			require.ErrorContains(t, err, want)
			require.NotContains(t, err.Error(), "hunter2")
			continue
		}
		require.NoError(t, err, tt.url)
		require.Equal(t, tt.want, string(out.GetData()))
		require.Equal(t, "text/csv", out.GetMetadata()["Content-Type"])
	}

	b := openService(t, map[string]string{"url": server.URL + "/hooks/hunter2?code=abc"})
	mux := http.NewServeMux()
	route := b.Routes()[0]
	mux.HandleFunc(route.Path, func(w http.ResponseWriter, r *http.Request) { require.NoError(t, route.Handler(w, r)) })
	response := httptest.NewRecorder()
	mux.ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/v1.0/bindings/web", strings.NewReader(`{"operation":"get"}`)))
	require.Equal(t, "text/csv", response.Header().Get("Content-Type"))

	server.Close()
	_, err := b.Invoke(t.Context(), "web", contrib.InvokeRequest{Operation: "get"})
	require.Error(t, err)
	require.NotRegexp(t, "hunter2|abc", err.Error())
}

func TestTextOfHTTPCallsHasNoQuotes(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }))
	defer server.Close()
	api := httpapi.New(httpapi.Options{Routes: openService(t, map[string]string{"url": server.URL}).Routes()})
	for _, tt := range []struct{ metadata, data, want string }{
		{`"Content-Type": "application/x-www-form-urlencoded"`, `"a=1\u0026b=2"`, "a=1&b=2"},
		{`"Content-type": "text/xml; charset=utf-8"`, `"<a b=\"\ud83d\ude00\"\/>\n"`, "<a b=\"😀\"/>\n"},
		{`"Content-Type": "text/csv"`, `"\"a\""`, `"a"`},
		{`"Content-Type": "text/plain"`, `null`, ""},
		{`"Content-Type": "text/plain"`, `{"a": 1.0}`, `{"a": 1.0}`},
		{`"Content-Type": "application/json"`, `"a"`, `"a"`},
		{`"Content-Type": "application/merge-patch+json"`, `null`, "null"},
		{`"content-type": "text/plain"`, `"a"`, `"a"`}, // this is no header, so the body is labeled as JSON
		{``, `"a"`, `"a"`},
	} {
		response := httptest.NewRecorder()
		body := `{"operation": "post", "data": ` + tt.data + `, "metadata": {` + tt.metadata + `}}`
		api.ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/v1.0/bindings/web", strings.NewReader(body)))
		require.Equal(t, http.StatusOK, response.Code, response.Body.String())
		require.Equal(t, tt.want, response.Body.String(), tt)
	}
}

func TestEventsKeepTheirMetadata(t *testing.T) {
	got := make(chan http.Header, 1)
	_, handle, _ := receiving(t, 0, func(_ http.ResponseWriter, r *http.Request) { got <- r.Header })
	_, err := handle(t.Context(), &contrib.ReadResponse{Metadata: map[string]string{
		"city": "Zürich", "empty": "", "a b": "c\nd", "dapr-app-id": "other", "metadata.dapr-encoded": "city=forged",
	}})
	require.NoError(t, err)
	h := <-got
	require.Equal(t, []string{"Zürich"}, h["City"])
	require.Equal(t, []string{""}, h["Empty"])
	require.Equal(t, "a+b=c%0Ad&dapr-app-id=other&metadata.dapr-encoded=city%3Dforged", h.Get("metadata.dapr-encoded"))
}
