package traces_test

import (
	"bytes"
	"compress/gzip"
	"database/sql"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdkresource "go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/traces"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

func open(t *testing.T) *traces.Store {
	t.Helper()
	s, err := traces.Open(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// serve starts the server and returns its address.
func serve(t *testing.T, s *traces.Store) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := s.NewServer()
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return l.Addr().String()
}

func span(app, trace, id, parent string, tags map[string]string) zipkin.Span {
	return zipkin.Span{
		TraceID: trace, ID: id, ParentID: parent, Name: "get " + id, Timestamp: time.Now().UnixMicro(), Duration: 2000,
		LocalEndpoint: &zipkin.Endpoint{ServiceName: app}, Tags: tags,
	}
}

func TestZipkin(t *testing.T) {
	base := "http://" + serve(t, open(t)) + "/api/v2/"
	spans, err := json.Marshal([]zipkin.Span{
		span("web", "AB", "1", "", nil), span("orders", "ab", "2", "1", map[string]string{"error": "Code(500)"}), span("web", "cd", "3", "", nil),
	})
	require.NoError(t, err)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write(spans)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	req, err := http.NewRequest(http.MethodPost, base+"spans", &packed)
	require.NoError(t, err)
	req.Header.Set("Content-Encoding", "gzip")
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusAccepted, resp.StatusCode)

	get := func(path string, result any) int {
		resp, err := http.Get(base + path)
		require.NoError(t, err)
		defer resp.Body.Close()
		if resp.StatusCode == http.StatusOK {
			require.NoError(t, json.NewDecoder(resp.Body).Decode(result))
		}
		return resp.StatusCode
	}
	var names []string
	get("services", &names)
	require.Equal(t, []string{"orders", "web"}, names)
	get("spans?serviceName=web", &names)
	require.Equal(t, []string{"get 1", "get 3"}, names)
	for query, want := range map[string][]int{
		"": {1, 2}, "limit=1": {1}, "serviceName=orders": {2}, "annotationQuery=error": {2}, "minDuration=3000": {}, "spanName=get+3": {1}, "serviceName=Web&spanName=GET+3": {1}, "endTs=1000": {},
	} {
		var found [][]zipkin.Span
		get("traces?"+query, &found)
		counts := []int{}
		for _, spans := range found {
			counts = append(counts, len(spans))
		}
		require.Equal(t, want, counts, query)
	}
	resp, err = http.Get(strings.TrimSuffix(base, "api/v2/")) // what somebody tries who knows Zipkin
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusOK, resp.StatusCode)

	var trace []zipkin.Span
	get("trace/a", &trace)
	require.Equal(t, []string{"ab", "1", "web"}, []string{trace[0].TraceID, trace[0].ID, trace[0].Service()})
	require.Equal(t, "1", trace[1].ParentID)
	require.Equal(t, http.StatusNotFound, get("trace/ff", nil))
	var links []traces.Link
	get("dependencies", &links)
	require.Equal(t, []traces.Link{{Parent: "web", Child: "orders", Calls: 1, Errors: 1}}, links)
}

// Programs for Zipkin look for names in lower case. "dapr trace" and the dashboard show them as they were sent.
func TestCaseOfNames(t *testing.T) {
	s := open(t)
	spans := []zipkin.Span{span("Web", "ab", "1", "", nil), span("Orders", "ab", "2", "1", nil), span("Orders", "ab", "3", "2", nil)}
	spans[1].Name, spans[2].Name = "CallLocal/new", "calllocal/new"
	require.NoError(t, s.Add(t.Context(), spans))
	get := func(h http.Handler, path string) string {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/api/v2/"+path, nil))
		return w.Body.String()
	}
	for path, want := range map[string]string{
		"traces":                   `"name":"calllocal/new"`,
		"trace/ab":                 `"serviceName":"orders"`,
		"services":                 `["orders","web"]`,
		"spans?serviceName=orders": `["calllocal/new"]`,
		"dependencies":             `"parent":"web","child":"orders"`,
	} {
		got := get(s.NewServer().Handler, path)
		require.Contains(t, got, want, path)
		require.NotRegexp(t, "Web|Orders|CallLocal", got, path)
		require.Regexp(t, "Orders|CallLocal", get(s.API(), path), path)
	}
}

func TestOpenTelemetry(t *testing.T) {
	s := open(t)
	address := serve(t, s)
	overGRPC, err := otlptracegrpc.New(t.Context(), otlptracegrpc.WithEndpoint(address), otlptracegrpc.WithInsecure())
	require.NoError(t, err)
	overHTTP, err := otlptracehttp.New(t.Context(), otlptracehttp.WithEndpoint(address), otlptracehttp.WithInsecure())
	require.NoError(t, err)
	for name, exporter := range map[string]sdktrace.SpanExporter{"grpc": overGRPC, "http": overHTTP} {
		provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter), sdktrace.WithResource(sdkresource.NewSchemaless(attribute.String("service.name", name))))
		_, span := provider.Tracer("").Start(t.Context(), "work")
		span.SetAttributes(attribute.Int("n", 7), attribute.StringSlice("list", []string{"a"}))
		span.AddEvent("began")
		span.SetStatus(codes.Error, "broken")
		span.End()
		require.NoError(t, provider.Shutdown(t.Context()))
		found, err := s.Traces(t.Context(), traces.Query{Service: name, Failed: true, Limit: 2})
		require.NoError(t, err)
		require.Len(t, found, 1, name)
		got := found[0][0]
		require.Equal(t, "work", got.Name)
		require.Equal(t, "broken", got.Tags["error"])
		require.Equal(t, "7", got.Tags["n"])
		require.Contains(t, got.Tags["list"], `"a"`)
		require.Equal(t, "began", got.Annotations[0].Value)
	}
}

// OpenTelemetry's JSON has hexadecimal IDs, unlike that of other messages. JavaScript apps send it.
func TestOpenTelemetryJSON(t *testing.T) {
	s := open(t)
	resp, err := http.Post("http://"+serve(t, s)+"/v1/traces", "application/json", strings.NewReader(`{"resourceSpans":[{
		"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"web"}}]},"scopeSpans":[{"spans":[{
			"traceId":"4BF92F3577b34da6a3ce929d0e0e4736","spanId":"00f067aa0ba902b7","parentSpanId":"","name":"work","kind":2,
			"startTimeUnixNano":"`+strconv.FormatInt(time.Now().UnixNano(), 10)+`","later":"ignored"}]}]}]}`))
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusAccepted, resp.StatusCode)
	spans, err := s.Trace(t.Context(), "4bf92f3577b34da6a3ce929d0e0e4736")
	require.NoError(t, err)
	require.Len(t, spans, 1)
	require.Equal(t, []string{"00f067aa0ba902b7", "", "work", "SERVER"}, []string{spans[0].ID, spans[0].ParentID, spans[0].Name, spans[0].Kind})
}

func TestInvalidSpans(t *testing.T) {
	s := open(t)
	handler := s.NewServer().Handler
	post := func(body string, header ...string) (int, string) {
		r := httptest.NewRequest(http.MethodPost, "http://localhost/api/v2/spans", strings.NewReader(body))
		for _, h := range header {
			name, value, _ := strings.Cut(h, ": ")
			r.Header.Set(name, value)
		}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
	for body, want := range map[string]string{
		`{`: "unexpected end of JSON input", `[{"traceId":"xyz","id":"1"}]`: `traceId is "xyz"`, `[{"traceId":"1"}]`: `id is ""`,
		strings.Repeat(" ", 17<<20): "too large",
	} {
		code, text := post(body)
		require.Equal(t, http.StatusBadRequest, code)
		require.Contains(t, text, want)
	}
	code, _ := post(`[]`, "Origin: https://example.com")
	require.Equal(t, http.StatusForbidden, code)

	// Long texts are cut.
	code, _ = post(fmt.Sprintf(`[{"traceId":"1","id":"1","name":"%s","tags":{"a":"%[1]s"}}]`, strings.Repeat("x", 5000)))
	require.Equal(t, http.StatusAccepted, code)
	spans, err := s.Trace(t.Context(), "1")
	require.NoError(t, err)
	require.Len(t, spans[0].Name, 1024)
	require.Len(t, spans[0].Tags["a"], 1024)
}

func TestOldSpansAreDeleted(t *testing.T) {
	s := open(t)
	old := span("a", "1", "1", "", nil)
	old.Timestamp = time.Now().Add(-48 * time.Hour).UnixMicro()
	require.NoError(t, s.Add(t.Context(), []zipkin.Span{old, span("a", "2", "2", "", nil)}))
	found, err := s.Traces(t.Context(), traces.Query{Limit: 10})
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.Equal(t, "2", found[0][0].TraceID)
}

func TestSpansAreReplacedAndDeletedInEachLayout(t *testing.T) {
	const table = `PRAGMA journal_mode = WAL;
		CREATE TABLE spans (trace TEXT, id TEXT, parent TEXT, service TEXT, name TEXT, start INTEGER,
		duration INTEGER, failed INTEGER, json TEXT, PRIMARY KEY (trace, id, service))`
	for name, layout := range map[string]struct {
		schema   string
		pageSize int
	}{
		"new file":              {"SELECT 1", 16384},
		"file with small pages": {table, 4096},
		"file without row IDs":  {table + " WITHOUT ROWID", 4096},
	} {
		t.Run(name, func(t *testing.T) {
			directory := t.TempDir()
			db, err := sql.Open("sqlite", filepath.Join(directory, "spans.db"))
			require.NoError(t, err)
			_, err = db.ExecContext(t.Context(), layout.schema)
			require.NoError(t, err)
			require.NoError(t, db.Close())
			s, err := traces.Open(directory)
			require.NoError(t, err)
			defer s.Close()

			expired := span("a", "1", "1", "", nil)
			expired.Timestamp = time.Now().Add(-48 * time.Hour).UnixMicro()
			require.NoError(t, s.Add(t.Context(), []zipkin.Span{expired, span("a", "2", "2", "", nil)}))
			replacement := span("a", "2", "2", "", map[string]string{"attempt": "2"})
			require.NoError(t, s.Add(t.Context(), []zipkin.Span{replacement}))
			found, err := s.Traces(t.Context(), traces.Query{Limit: 10})
			require.NoError(t, err)
			require.Equal(t, [][]zipkin.Span{{replacement}}, found)

			db, err = sql.Open("sqlite", filepath.Join(directory, "spans.db"))
			require.NoError(t, err)
			defer db.Close()
			var pageSize int
			require.NoError(t, db.QueryRowContext(t.Context(), "PRAGMA page_size").Scan(&pageSize))
			require.Equal(t, layout.pageSize, pageSize)
		})
	}
}

func TestANamespaceHasItsTracesAndThoseThatNameNone(t *testing.T) {
	s := open(t)
	in := func(namespace string) map[string]string { return map[string]string{zipkin.NamespaceTag: namespace} }
	spans := []zipkin.Span{
		span("old", "a", "1", "", nil),
		span("orders", "b", "1", "", in("shop")), span("old", "b", "2", "1", nil),
		span("orders", "c", "1", "", in("shop")), span("stock", "c", "2", "1", in("outlet")),
		span("stock", "d", "1", "", in("outlet")),
	}
	for i := range spans {
		spans[i].Timestamp += int64(i)
	}
	require.NoError(t, s.Add(t.Context(), spans))
	newest := func(namespace string, limit int) (ids string) {
		found, err := s.Traces(t.Context(), traces.Query{Namespace: namespace, Limit: limit})
		require.NoError(t, err)
		for _, spans := range found {
			ids += spans[0].TraceID
		}
		return ids
	}
	require.Equal(t, "dcba", newest("", 10))
	require.Equal(t, "dca", newest("outlet", 10))
	require.Equal(t, "cb", newest("shop", 2))
	require.Equal(t, "a", newest("default", 1))
	apps, err := s.Services(t.Context(), "shop")
	require.NoError(t, err)
	require.Equal(t, []string{"old", "orders"}, apps)
}
