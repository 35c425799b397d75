package binarystore

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// discardTime is how long the rest of a refused upload is read.
const discardTime = 2 * time.Second

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	route := func(name string, h httpapi.HandlerFunc, methods ...string) httpapi.Route {
		return httpapi.Route{
			Methods: methods, Path: "/v1.0-alpha1/binarystore/{store}/{name...}", Group: group, Version: "v1alpha1",
			MetricSegments: 3, YieldsToApp: true, Name: name, Handler: h,
		}
	}
	set := route("SetBinaryFile", b.set, http.MethodPost, http.MethodPut)
	set.UnlimitedBody = true
	return []httpapi.Route{set, route("GetBinaryFile", b.get, http.MethodGet), route("DeleteBinaryFile", b.remove, http.MethodDelete)}
}

// names returns the store and the file of a request. httpapi.Param would resolve "//" and "..", and so name another file.
func names(r *http.Request) (store, name string) {
	_, rest, _ := strings.Cut(r.URL.Path, "/"+group+"/")
	store, name, _ = strings.Cut(rest, "/")
	return store, name
}

func (b *Block) set(w http.ResponseWriter, r *http.Request) error {
	body := &sharedBody{body: httpapi.StreamBody(r)}
	u := Upload{Overwrite: r.Method == http.MethodPut, Content: body, Size: r.ContentLength}
	u.Store, u.Name = names(r)
	err := b.Set(r.Context(), u)
	if err == nil {
		return httpapi.Empty(w)
	}
	if r.ProtoMajor == 1 && (r.Header.Get("Expect") != "" || !body.discard()) {
		w.Header().Set("Connection", "close")
	}
	return err
}

// sharedBody is a request body that Set may still be reading after it has failed.
type sharedBody struct {
	mu   sync.Mutex
	body io.Reader
}

func (b *sharedBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.body.Read(p)
}

// discard reports whether it has read the body to its end within discardTime. Many clients read the response only after
// they have sent everything, and would see nothing but a reset connection. The server interrupts a Read that goes on.
func (b *sharedBody) discard() bool {
	done := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, b)
		done <- err
	}()
	select {
	case err := <-done:
		return err == nil
	case <-time.After(discardTime):
		return false
	}
}

func (b *Block) get(w http.ResponseWriter, r *http.Request) error {
	store, name := names(r)
	file, err := b.Get(r.Context(), store, name)
	if err != nil {
		return err
	}
	defer file.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if file.Size >= 0 {
		w.Header().Set("Content-Length", strconv.FormatInt(file.Size, 10))
	}
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	out := &response{w: w}
	_, err = io.CopyBuffer(out, file, buffer[:])
	if err != nil && out.begun {
		return fmt.Errorf("%w: %w", http.ErrAbortHandler, err)
	}
	return err
}

// response drops a client that reads nothing for too long.
type response struct {
	w     http.ResponseWriter
	begun bool
}

func (r *response) Write(p []byte) (int, error) {
	r.begun = true
	_ = http.NewResponseController(r.w).SetWriteDeadline(time.Now().Add(patience)) // fails only in tests without a connection
	return r.w.Write(p)
}

func (b *Block) remove(w http.ResponseWriter, r *http.Request) error {
	store, name := names(r)
	if err := b.Delete(r.Context(), store, name); err != nil {
		return err
	}
	return httpapi.Empty(w)
}
