package retrieval_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/backup/retrieval"
	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// These tests have the stores that are hard to start: slow, asynchronous and failing ones. test/e2e has the real ones.

func storeOf(t *testing.T, kind stores.Kind, sidecar http.HandlerFunc) stores.Store {
	t.Helper()
	var oneAtATime sync.Mutex
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		oneAtATime.Lock()
		defer oneAtATime.Unlock()
		sidecar(w, r)
	}))
	t.Cleanup(server.Close)
	app := stores.App{App: sidecars.App{Client: sidecarapi.At(server.Listener.Addr().String())}}
	store, err := app.Store(t.Context(), kind, "s")
	require.NoError(t, err)
	return store
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"errorCode": %q, "message": "refused with %[1]s"}`, code)
}

func newProgress() (*retrieval.Progress, *[]string) {
	warnings := new([]string)
	return &retrieval.Progress{Warn: func(format string, args ...any) { *warnings = append(*warnings, fmt.Sprintf(format, args...)) }}, warnings
}

// documents returns the export of an index with the settings, and with documents whose IDs are the numbers below count.
func documents(t *testing.T, settings string, count, size int) *retrieval.Reader {
	t.Helper()
	var export strings.Builder
	fmt.Fprintf(&export, `{"format":"dapr-store-export","version":1,"kind":"search"}`+"\n"+`{"collection":{"name":"i","settings":%s}}`+"\n", settings)
	for id := range count {
		fmt.Fprintf(&export, `{"item":{"id":"%d","content":"%s"}}`+"\n", id, strings.Repeat("A", size))
	}
	fmt.Fprintf(&export, `{"end":{"collections":1,"items":%d}}`, count)
	from, err := retrieval.NewReader(strings.NewReader(export.String()), stores.Search)
	require.NoError(t, err)
	return from
}

type write struct {
	Documents []stores.Item
	Options   map[string]string
}

func (in write) has(id string) bool {
	return slices.ContainsFunc(in.Documents, func(d stores.Item) bool { return d.ID == id })
}

// emptyIndex returns a store with an empty index, whose writes go to put.
func emptyIndex(t *testing.T, put func(w http.ResponseWriter, r *http.Request, in write)) stores.Store {
	t.Helper()
	return storeOf(t, stores.Search, func(w http.ResponseWriter, r *http.Request) {
		var in write
		if json.NewDecoder(r.Body).Decode(&in); strings.HasSuffix(r.URL.Path, "/documents") {
			put(w, r, in)
		} else {
			io.WriteString(w, "{}")
		}
	})
}

func TestBatchesAdaptToTheStore(t *testing.T) {
	written, timeouts := make(map[string]bool), 0
	store := emptyIndex(t, func(w http.ResponseWriter, _ *http.Request, in write) {
		switch {
		case len(in.Documents) > 40:
			timeouts++
			refuse(w, http.StatusGatewayTimeout, "DEADLINE_EXCEEDED")
		case in.has("77"):
			refuse(w, http.StatusBadRequest, "ERR_SEARCH_INVALID_REQUEST")
		default:
			for _, d := range in.Documents {
				written[d.ID] = true
			}
			io.WriteString(w, "{}")
		}
	})
	progress, warnings := newProgress()
	require.NoError(t, retrieval.Import(t.Context(), store, documents(t, "{}", 2000, 4), false, progress))
	require.Len(t, written, 1999)
	require.Equal(t, retrieval.Counts{Done: 1999, Rejected: 1}, progress.Counts())
	require.Equal(t, []string{`Not imported: document "77" of the index "i": refused with ERR_SEARCH_INVALID_REQUEST`}, *warnings)
	require.Equal(t, 3, timeouts, "one for each halving of 250")
}

func TestBatchesFitTheDefaultBodyLimit(t *testing.T) {
	var largest int64
	store := emptyIndex(t, func(w http.ResponseWriter, r *http.Request, _ write) {
		largest = max(largest, r.ContentLength)
		io.WriteString(w, "{}")
	})
	progress, _ := newProgress()
	require.NoError(t, retrieval.Import(t.Context(), store, documents(t, "{}", 50, 100_000), true, progress))
	require.EqualValues(t, 50, progress.Counts().Done)
	require.Less(t, largest, int64(4<<20))
}

func TestOutageStopsTheImport(t *testing.T) {
	for _, code := range []string{"UNAVAILABLE", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED"} {
		store := emptyIndex(t, func(w http.ResponseWriter, _ *http.Request, _ write) { refuse(w, http.StatusInternalServerError, code) })
		progress, warnings := newProgress()
		require.ErrorContains(t, retrieval.Import(t.Context(), store, documents(t, "{}", 500, 4), false, progress), code)
		require.Empty(t, *warnings, "no document is to blame")
		require.Zero(t, progress.Counts())
	}
}

func TestQueuedWritesAreAwaited(t *testing.T) {
	store := emptyIndex(t, func(w http.ResponseWriter, _ *http.Request, in write) {
		switch {
		case in.Options["mode"] != "INDEXING_MODE_WAIT_FOR_COMPLETION":
			io.WriteString(w, `{"ack": "INDEX_ACK_QUEUED"}`)
		case in.has("1"):
			io.WriteString(w, `{"ack": "INDEX_ACK_COMPLETED", "failedItems": [{"id": "1", "error": {"message": "the task has failed"}}]}`)
		default:
			io.WriteString(w, `{"ack": "INDEX_ACK_COMPLETED"}`)
		}
	})
	progress, warnings := newProgress()
	require.NoError(t, retrieval.Import(t.Context(), store, documents(t, "{}", 300, 4), false, progress))
	require.Equal(t, retrieval.Counts{Done: 299, Rejected: 1}, progress.Counts())
	require.Equal(t, []string{`Not imported: document "1" of the index "i": the task has failed`}, *warnings)
}

func TestOnlyRejectedSettingsAreDropped(t *testing.T) {
	var created []string
	store := storeOf(t, stores.Search, func(w http.ResponseWriter, r *http.Request) {
		var in struct{ Metadata map[string]string }
		switch json.NewDecoder(r.Body).Decode(&in); {
		case r.Method == http.MethodGet && created == nil:
			refuse(w, http.StatusNotFound, "NOT_FOUND")
		case r.Method == http.MethodGet:
			io.WriteString(w, `{"properties": {"a": "1"}}`)
		case in.Metadata["b"] != "" || in.Metadata["d"] != "":
			refuse(w, http.StatusBadRequest, "INVALID_ARGUMENT")
		default:
			created = slices.Sorted(maps.Keys(in.Metadata))
		}
	})
	progress, warnings := newProgress()
	require.NoError(t, retrieval.Import(t.Context(), store, documents(t, `{"a":"1","b":"2","c":"3","d":"4"}`, 0, 0), false, progress))
	require.Equal(t, []string{"a", "c"}, created)
	require.Equal(t, []string{
		`The index "i" was created without the setting b="2", which this store does not accept`,
		`The index "i" was created without the setting c="3", which this store does not accept`,
		`The index "i" was created without the setting d="4", which this store does not accept`,
	}, *warnings)
}

func TestExportHasSettingsAndAllPages(t *testing.T) {
	store := storeOf(t, stores.Search, func(w http.ResponseWriter, r *http.Request) {
		var page stores.Page
		switch json.NewDecoder(r.Body).Decode(&page); {
		case r.Method == http.MethodGet:
			io.WriteString(w, `{"documentCount": "2", "properties": {"language": "de", "dapr.state": "ready", "primaryKey": "id"}}`)
		case page.Size > 100:
			refuse(w, http.StatusBadRequest, "OUT_OF_RANGE")
		default:
			io.WriteString(w, map[string]string{
				"":  `{"documents": [{"id": "a", "content": "e30="}], "continuationToken": "1"}`,
				"1": `{"continuationToken": "2"}`,
				"2": `{"documents": [{"id": "b", "content": "e30="}]}`,
			}[page.Token])
		}
	})
	var out strings.Builder
	progress, _ := newProgress()
	require.NoError(t, retrieval.Export(t.Context(), store, []string{"i", "i"}, &out, progress))
	//nolint:testifylint // these are lines of JSON, whose spelling counts
	require.Equal(t, `{"format":"dapr-store-export","version":1,"kind":"search"}
{"collection":{"name":"i","settings":{"language":"de"}}}
{"item":{"id":"a","content":"e30="}}
{"item":{"id":"b","content":"e30="}}
{"end":{"collections":1,"items":2}}
`, out.String())
	require.Equal(t, retrieval.Counts{Done: 2, Expected: 2}, progress.Counts())
}

func TestDownloadThatBreaksOffFailsTheExport(t *testing.T) {
	const size = 1 << 20
	for _, announced := range []bool{true, false} {
		store := storeOf(t, stores.Binary, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case strings.HasSuffix(r.URL.Path, "/s"):
				io.WriteString(w, `{"files": [{"name": "gone"}, {"name": "cut"}]}`)
			case strings.HasSuffix(r.URL.Path, "/gone"):
				refuse(w, http.StatusNotFound, "ERR_BINARY_STORE_FILE_NOT_FOUND")
			default:
				if announced {
					w.Header().Set("Content-Length", strconv.Itoa(size))
				}
				w.Write(make([]byte, size/2))
				panic(http.ErrAbortHandler)
			}
		})
		var out strings.Builder
		progress, warnings := newProgress()
		require.ErrorContains(t, retrieval.Export(t.Context(), store, nil, &out, progress), `file "cut"`)
		require.NotContains(t, out.String(), `"end"`)
		require.Equal(t, []string{`The file "gone" was deleted during the export`}, *warnings)
	}
}

func TestRejectedUploadLeavesTheNextFileWhole(t *testing.T) {
	chunk := `{"chunk":"` + strings.Repeat("A", 1<<16) + "\"}\n"
	export := `{"format":"dapr-store-export","version":1,"kind":"binarystore"}` + "\n"
	for _, name := range []string{"large", "next"} {
		export += fmt.Sprintf(`{"file":{"name":%q,"size":%d}}`+"\n", name, 4*3<<14) + strings.Repeat(chunk, 4)
	}
	from, err := retrieval.NewReader(strings.NewReader(export+`{"end":{"collections":0,"items":2}}`), stores.Binary)
	require.NoError(t, err)
	var received int64
	store := storeOf(t, stores.Binary, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/large") {
			refuse(w, http.StatusRequestEntityTooLarge, "ERR_BINARY_STORE_FILE_TOO_LARGE")
		} else {
			received, _ = io.Copy(io.Discard, r.Body)
		}
	})
	progress, warnings := newProgress()
	require.NoError(t, retrieval.Import(t.Context(), store, from, true, progress))
	require.EqualValues(t, 4*3<<14, received)
	require.Equal(t, []string{`Not imported: file "large": refused with ERR_BINARY_STORE_FILE_TOO_LARGE`}, *warnings)
}
