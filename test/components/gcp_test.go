package components

import (
	"encoding/json"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"slices"
	"sync"
	"testing"

	"cloud.google.com/go/pubsub/pstest"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// startPubSub starts Google's emulator. With its variable, the client looks for no credentials.
func startPubSub(t *testing.T, options ...pstest.ServerReactorOption) *pstest.Server {
	t.Helper()
	server := pstest.NewServerWithAddress("127.0.0.1:0", options...)
	t.Cleanup(func() { _ = server.Close() })
	t.Setenv("PUBSUB_EMULATOR_HOST", server.Addr)
	return server
}

func TestGCPPubSubBinding(t *testing.T) {
	server := startPubSub(t)
	const topic = "projects/shop/topics/jobs"
	_, err := server.GServer.CreateTopic(t.Context(), &pubsubpb.Topic{Name: topic})
	require.NoError(t, err)
	_, err = server.GServer.CreateSubscription(t.Context(), &pubsubpb.Subscription{Name: "projects/shop/subscriptions/worker", Topic: topic, AckDeadlineSeconds: 10})
	require.NoError(t, err)
	b := openBinding(t, "bindings.gcp.pubsub", settings{"projectID": "shop", "topic": "jobs", "subscription": "worker"})
	// If the client confirms the receipt after the failure, the event comes again only after 10 seconds.
	testQueue(t, b, func() bool { return len(server.Messages()[0].Modacks) > 0 })
	eventually.True(t, func() bool { return server.Messages()[0].Acks > 0 }, "the event is acknowledged")
}

func TestGCPBucket(t *testing.T) {
	t.Setenv("STORAGE_EMULATOR_HOST", serve(t, mockBucket())) // with it, the client looks for no credentials
	b := openBinding(t, "bindings.gcp.bucket", settings{"projectID": "shop", "bucket": "files"})
	testFiles(t, b, settings{"key": "a b.txt"})

	b.call(t, "create", `"1"`, settings{"key": "a"})
	b.call(t, "create", `"2"`, settings{"key": "b"})
	type object struct {
		Name  string
		Data  []byte
		Attrs struct{ Bucket string }
	}
	var objects []object
	require.NoError(t, json.Unmarshal([]byte(b.call(t, "bulkGet", "", nil)), &objects))
	attrs := struct{ Bucket string }{"files"}
	assert.Equal(t, []object{{"a", []byte("1"), attrs}, {"b", []byte("2"), attrs}}, objects)

	missing := openBinding(t, "bindings.gcp.bucket", settings{"projectID": "shop", "bucket": "missing"})
	missing.fails(t, "list", "", nil, "cannot list the bucket")
	missing.fails(t, "bulkGet", "", nil, "cannot list the bucket")
}

// mockBucket is the API of Cloud Storage for the bucket "files".
func mockBucket() http.Handler {
	objects := make(map[string][]byte)
	describe := func(name string) settings { return settings{"bucket": "files", "name": name} }
	mux := http.NewServeMux()
	mux.HandleFunc("POST /upload/storage/v1/b/files/o", func(w http.ResponseWriter, r *http.Request) {
		_, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
		parts, name := multipart.NewReader(r.Body, parameters["boundary"]), r.URL.Query().Get("name")
		for part, err := parts.NextPart(); err == nil; part, err = parts.NextPart() {
			objects[name], _ = io.ReadAll(part) // the last part is the content
		}
		_ = json.NewEncoder(w).Encode(describe(name))
	})
	mux.HandleFunc("GET /storage/v1/b/files/o", func(w http.ResponseWriter, _ *http.Request) {
		var items []settings
		for _, name := range slices.Sorted(maps.Keys(objects)) {
			items = append(items, describe(name))
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"items": items})
	})
	mux.HandleFunc("DELETE /storage/v1/b/files/o/{name}", func(_ http.ResponseWriter, r *http.Request) { delete(objects, r.PathValue("name")) })
	mux.HandleFunc("GET /files/{name}", func(w http.ResponseWriter, r *http.Request) {
		data, ok := objects[r.PathValue("name")]
		if !ok {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write(data)
	})
	var mu sync.Mutex
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		mux.ServeHTTP(w, r)
	})
}
