package dashboard

import (
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// withStoresOf returns a read-only server whose app has a store of each kind. routes has the responses of its sidecar,
// by the path below /v1.0-alpha1/. The browser's tests use real sidecars; these cover what those do not send.
func withStoresOf(t *testing.T, routes map[string]http.HandlerFunc) *Server {
	t.Helper()
	s := newTestServer(t, Options{ReadOnly: true})
	register(t, s, 1, func(w http.ResponseWriter, r *http.Request) {
		assert.NotEmpty(t, r.Header.Get(symptom.IntrospectionHeader), "%s would count as the app's traffic", r.URL)
		if r.URL.Path == "/v1.0/metadata" {
			io.WriteString(w, `{"components":[{"name":"s","type":"search.x"},{"name":"v","type":"vector.x"},{"name":"b","type":"binarystore.x"},{"name":"other","type":"state.x"}]}`)
		} else if route := routes[strings.TrimPrefix(r.URL.Path, "/v1.0-alpha1/")]; route != nil {
			route(w, r)
		} else { // as a sidecar without the route responds
			respond(http.StatusNotFound, `{"errorCode":"ERR_DIRECT_INVOKE","message":"failed getting app id either from the URL path or the header dapr-app-id"}`)(w, r)
		}
	})
	return s
}

func respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

// viewOf returns a view of the app, with all its parts.
func viewOf(t *testing.T, s *Server, path string, pairs ...string) string {
	t.Helper()
	page := call(s, "/"+link(path, append(pairs, "app", "app-00", "_wait", "1")...), nil).Body.String()
	require.NotContains(t, page, "data-bug")
	return page
}

func TestABrokenStoreHidesNoOther(t *testing.T) {
	s := withStoresOf(t, map[string]http.HandlerFunc{
		"search/s/indexes":      respond(200, `{"indexes":["good","bad"]}`),
		"search/s/indexes/good": respond(200, `{"documentCount":"1234","properties":{"language":"de","dapr.rebuild":"Half is rebuilt.","url":"http://me:swordfish@db"}}`),
		"search/s/indexes/bad":  respond(500, `{"errorCode":"INTERNAL","message":"cannot count postgres://me:swordfish@db"}`),
		"vector/v/collections":  respond(503, `{"errorCode":"UNAVAILABLE","message":"cannot reach postgres://me:swordfish@db"}`),
		"binarystore/b":         respond(200, `{"files":[{"name":"a.txt","size":"2048"}]}`),
	})
	page := viewOf(t, s, "stores")
	for _, text := range []string{"1,234", "language</span> de", "Half is rebuilt.", "cannot count postgres://me:***@db", "cannot reach postgres://me:***@db", "a.txt", "2 KiB"} {
		assert.Contains(t, page, text)
	}
	assert.NotContains(t, page, "state.x")
	index := viewOf(t, s, "index", "store", "s", "id", "good")
	assert.Regexp(t, `class="alert info">.*Half is rebuilt\.`, index)
	assert.NotContains(t, index, "<dt>dapr.rebuild", "it is no setting")
	assert.NotContains(t, page+index, "swordfish")
}

func TestASidecarThatCannotList(t *testing.T) {
	s := withStoresOf(t, map[string]http.HandlerFunc{
		"search/s/indexes/i":     respond(200, `{"documentCount":"1"}`),
		"vector/v/collections/c": respond(200, `{"recordCount":"1","dimensions":3}`),
	})
	assert.Regexp(t, `(?s)name="q".*This sidecar cannot list documents`, viewOf(t, s, "index", "store", "s", "id", "i"))
	assert.Regexp(t, `(?s)name="vector".*This sidecar cannot list records`, viewOf(t, s, "collection", "store", "v", "id", "c"))
	assert.Regexp(t, `(?s)This sidecar cannot list files.*Exact name`, viewOf(t, s, "files", "store", "b"))
}

func TestHighlightsAreNotTrusted(t *testing.T) {
	s := withStoresOf(t, map[string]http.HandlerFunc{
		"search/s/indexes/i":       respond(200, `{}`),
		"search/s/indexes/i/query": respond(200, `{"hits":[{"document":{"id":"1"},"highlights":{"<u>":"<img src=x> &lt;b&gt; <em><u>tea</em>"}}]}`),
	})
	page := viewOf(t, s, "index", "store", "s", "id", "i", "q", "tea")
	assert.Contains(t, page, "&lt;img src=x&gt; &lt;b&gt; <mark>&lt;u&gt;tea</mark>")
	assert.NotContains(t, page, "<u>")
}

func TestTextFields(t *testing.T) {
	deep := strings.Repeat(`{"a":`, 40) + `"text"` + strings.Repeat("}", 40)
	content := fmt.Sprintf(`{"body":"the longest text","author":{"name":"Ann"},"tags":["ab",["cd"],{"x":"y"}],"year":1,"ok":true,"a.b":"c","":"d","%s":"e","deep":%s}`,
		strings.Repeat("k", 2000), deep)
	hit := func(content string) stores.Hit { return stores.Hit{Item: stores.Item{Content: []byte(content)}} }
	assert.Equal(t, []string{"body", "tags", "author.name", "tags.x", "year"}, textFields([]stores.Hit{hit(content), hit("[]")}))

	wide := map[string]string{}
	for i := range 40 {
		wide[fmt.Sprint("f", i)] = strings.Repeat("x", i)
	}
	encoded, err := json.Marshal(wide)
	require.NoError(t, err)
	fields := textFields([]stores.Hit{hit(string(encoded))})
	assert.Len(t, fields, maxHighlighted)
	assert.Equal(t, "f39", fields[0])
}

func TestParseVector(t *testing.T) {
	for _, text := range []string{"[1,-0.5,2e-3]", "1 -.5 0.002", "[ 1.   -0.5\n 2.0e-03]", "(1, -0.5, 0.002,)", "[[1, -0.5, 0.002]]"} {
		values, err := parseVector(text)
		require.NoError(t, err, text)
		assert.Equal(t, []float32{1, -0.5, 0.002}, values, text)
	}
	for text, want := range map[string]string{"[]": `"[]" has none`, "1 ... 2": `value 2 is "..."`, "NaN": `value 1 is "NaN"`, "0 1e39": `value 2 is "1e39"`, "[1] [2]": `value 1 is "1]"`} {
		_, err := parseVector(text)
		assert.EqualError(t, err, want)
	}
}

func TestADownloadIsAnAttachment(t *testing.T) {
	const name, content = "Invoice \"#12\" é\u202e.html", "<script>alert(1)</script>"
	s := withStoresOf(t, map[string]http.HandlerFunc{
		"binarystore/b/2026/" + name: func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/html")
			io.WriteString(w, content)
		},
		"binarystore/b/missing": respond(404, `{"errorCode":"ERR_BINARY_STORE_FILE_NOT_FOUND","message":"no such file"}`),
		"binarystore/b/broken":  respond(500, `{"errorCode":"ERR_BINARY_STORE_GET","message":"cannot reach https://me:swordfish@s3"}`),
	})
	target := "/file?app=app-00&store=b&id="
	w := call(s, target+url.QueryEscape("2026/"+name), nil)
	assert.Equal(t, content, w.Body.String())
	assert.Equal(t, "application/octet-stream", w.Header().Get("Content-Type"))
	assert.Equal(t, "nosniff", w.Header().Get("X-Content-Type-Options"))
	disposition, params, err := mime.ParseMediaType(w.Header().Get("Content-Disposition"))
	require.NoError(t, err)
	assert.Equal(t, "attachment", disposition)
	assert.Equal(t, `Invoice "#12" é\u202e.html`, params["filename"])

	assert.Equal(t, http.StatusUnauthorized, call(s, target+"missing", nil, "Cookie", "").Code)
	assert.Equal(t, http.StatusForbidden, call(s, target+"missing", nil, "Sec-Fetch-Site", "same-site", "Sec-Fetch-Dest", "script").Code)
	for name, want := range map[string]string{"": "The URL names no file", "missing": "no such file", "broken": "https://me:***@s3"} {
		w := call(s, target+name, nil)
		assert.GreaterOrEqual(t, w.Code, http.StatusBadRequest, name)
		assert.Contains(t, w.Body.String(), want)
		assert.Empty(t, w.Header().Get("Content-Disposition"), name)
	}
}

func TestADownloadThatBreaksOffFails(t *testing.T) {
	s := withStoresOf(t, map[string]http.HandlerFunc{"binarystore/b/f": func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "the start of a file of unknown size")
		http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}})
	server := httptest.NewServer(s)
	defer server.Close()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/file?app=app-00&store=b&id=f", nil)
	require.NoError(t, err)
	r.AddCookie(&http.Cookie{Name: "dapr-dashboard-" + r.URL.Port(), Value: s.session})
	res, err := server.Client().Do(r)
	require.NoError(t, err)
	defer res.Body.Close()
	_, err = io.ReadAll(res.Body)
	assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
}
