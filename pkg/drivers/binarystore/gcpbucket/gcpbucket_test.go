package gcpbucket_test

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/binarystoretest"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/gcpbucket"
)

const typ = "binarystore.gcp.bucket"

func init() { binarystore.Drivers.Register(typ, gcpbucket.New) }

func TestWithMock(t *testing.T) {
	server := httptest.NewServer((&bucket{objects: make(map[string]object), sessions: make(map[string]*session)}).handler(t))
	defer server.Close()
	t.Setenv("GCE_METADATA_HOST", server.Listener.Addr().String()) // a request for it fails the test
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	settings := map[string]string{
		"bucket": "files", "endpoint": server.URL + "/storage/v1/", "partSize": "5Mi", "project_id": "shop", "client_email": "shop@example.com",
		"tokenURI": server.URL + "/token", "privateKey": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
	}
	binarystoretest.Run(t, typ, settings)

	settings["partSize"] = "1000"
	_, err = binarystoretest.TryOpen(t, nil, typ, settings)
	require.ErrorContains(t, err, "partSize")
}

// bucket is the JSON API of Cloud Storage for the bucket "files".
type bucket struct {
	mu       sync.Mutex
	objects  map[string]object
	writes   int
	sessions map[string]*session
}

type object struct {
	data       []byte
	generation string
}

// session is an upload.
type session struct {
	Name       string
	onlyCreate bool
	data       []byte
}

func (b *bucket) handler(t *testing.T) http.Handler {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unexpected request %s %s", r.Method, r.URL) })
	mux.HandleFunc("POST /token", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"access_token": "token", "token_type": "Bearer", "expires_in": 3600}`)
	})
	for pattern, h := range map[string]http.HandlerFunc{
		"/storage/v1/b/files/o/{name}": b.object, "POST /upload/storage/v1/b/files/o": b.begin, "/sessions/{id}": b.resume,
		"GET /storage/v1/b/files/o": b.list,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ") {
				refuse(w, http.StatusUnauthorized)
				return
			}
			h(w, r)
		})
	}
	return mux
}

func refuse(w http.ResponseWriter, status int) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"error": {"code": %d, "message": %q}}`, status, http.StatusText(status))
}

func (b *bucket) object(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	o, exists := b.objects[r.PathValue("name")]
	if r.Method == http.MethodDelete {
		delete(b.objects, r.PathValue("name"))
	}
	b.mu.Unlock()
	switch {
	case !exists:
		refuse(w, http.StatusNotFound)
	case r.Method == http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	case r.FormValue("alt") != "media":
		json.NewEncoder(w).Encode(map[string]string{"size": strconv.Itoa(len(o.data)), "generation": o.generation})
	case len(o.data) == 0 && r.Header.Get("Range") != "": // ServeContent would ignore the range
		refuse(w, http.StatusRequestedRangeNotSatisfiable)
	default:
		w.Header().Set("X-Goog-Generation", o.generation)
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(o.data))
	}
}

func (b *bucket) list(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var page struct {
		Items         []map[string]string `json:"items"`
		NextPageToken string              `json:"nextPageToken"`
	}
	for _, name := range slices.Sorted(maps.Keys(b.objects)) {
		if !strings.HasPrefix(name, r.FormValue("prefix")) || name < r.FormValue("pageToken") {
			continue
		}
		if strconv.Itoa(len(page.Items)) == r.FormValue("maxResults") {
			page.NextPageToken = name
			break
		}
		page.Items = append(page.Items, map[string]string{"name": name, "size": strconv.Itoa(len(b.objects[name].data))})
	}
	json.NewEncoder(w).Encode(page)
}

func (b *bucket) begin(w http.ResponseWriter, r *http.Request) {
	s := &session{Name: r.URL.Query().Get("name"), onlyCreate: r.URL.Query().Get("ifGenerationMatch") == "0"}
	if r.URL.Query().Get("uploadType") == "resumable" {
		id := rand.Text()
		b.mu.Lock()
		defer b.mu.Unlock()
		b.sessions[id] = s
		w.Header().Set("Location", "http://"+r.Host+"/sessions/"+id)
		return
	}
	_, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	parts := multipart.NewReader(r.Body, parameters["boundary"])
	for range 2 { // the attributes, and then the content
		part, err := parts.NextPart()
		if err == nil {
			s.data, err = io.ReadAll(part)
		}
		if err != nil {
			refuse(w, http.StatusBadRequest)
			return
		}
	}
	b.commit(w, s)
}

func (b *bucket) resume(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	s := b.sessions[r.PathValue("id")]
	b.mu.Unlock()
	chunk, err := io.ReadAll(r.Body)
	if err != nil {
		refuse(w, http.StatusBadRequest)
		return
	}
	s.data = append(s.data, chunk...)
	if strings.HasSuffix(r.Header.Get("Content-Range"), "/*") {
		w.Header().Set("X-Http-Status-Code-Override", "308")
		return
	}
	b.commit(w, s)
}

func (b *bucket) commit(w http.ResponseWriter, s *session) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, exists := b.objects[s.Name]; exists && s.onlyCreate {
		refuse(w, http.StatusPreconditionFailed)
		return
	}
	b.writes++
	b.objects[s.Name] = object{s.data, strconv.Itoa(b.writes)}
	json.NewEncoder(w).Encode(map[string]string{"bucket": "files", "name": s.Name})
}
