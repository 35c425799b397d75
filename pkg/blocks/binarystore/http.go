package binarystore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/urlquery"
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
	list := route("ListBinaryFiles", b.list, http.MethodGet)
	list.Path = "/v1.0-alpha1/binarystore/{store}"
	return []httpapi.Route{
		set, list, route("GetBinaryFile", b.get, http.MethodGet), route("HeadBinaryFile", b.head, http.MethodHead),
		route("DeleteBinaryFile", b.remove, http.MethodDelete),
	}
}

// names returns the store and the file of a request. httpapi.Param would resolve "//" and "..", and so name another file.
func names(r *http.Request) (store, name string) {
	_, rest, _ := strings.Cut(r.URL.Path, "/"+group+"/")
	store, name, _ = strings.Cut(rest, "/")
	return store, name
}

func (b *Block) set(w http.ResponseWriter, r *http.Request) error {
	body := &sharedBody{body: httpapi.StreamBody(r)}
	u := Upload{Overwrite: r.Method == http.MethodPut && !createsOnly(r), Content: body, Size: r.ContentLength}
	u.Store, u.Name = names(r)
	err := checkWriteHeaders(r)
	if err == nil {
		err = b.Set(r.Context(), u)
	}
	if err == nil {
		return httpapi.Empty(w)
	}
	if r.ProtoMajor == 1 && (r.Header.Get("Expect") != "" || !body.discard()) {
		w.Header().Set("Connection", "close")
	}
	// A POST would have failed without the condition too, so it keeps its status (RFC 9110, 13.2.1).
	if r.Method == http.MethodPut && apierror.From(err).Code == codeExists {
		return errNotAbsent(u.Store, u.Name)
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

func (b *Block) remove(w http.ResponseWriter, r *http.Request) error {
	if err := checkWriteHeaders(r); err != nil {
		return err
	}
	store, name := names(r)
	if err := b.Delete(r.Context(), store, name); err != nil {
		return err
	}
	return httpapi.Empty(w)
}

func (b *Block) list(w http.ResponseWriter, r *http.Request) error {
	// An app that appends a user's text to the store's path must not get a listing for an empty text.
	if strings.HasSuffix(r.URL.Path, "/") {
		return errMalformed(fmt.Errorf("%w: it is empty or ends with a slash; to list files, end the path with the store's name", ErrName))
	}
	store, name := names(r)
	if name != "" { // the router has resolved its ".." segments
		return b.get(w, r)
	}
	l, err := parseListing(r.URL.RawQuery)
	if err != nil {
		return errMalformed(err)
	}
	l.Store = store
	page, err := b.List(r.Context(), l)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, page)
}

// parseListing ignores no parameter, because a listing that has lost its prefix would have all files.
func parseListing(rawQuery string) (Listing, error) {
	query := urlquery.Values(rawQuery)
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains([]string{"prefix", "pageSize", "continuationToken"}, name) {
			return Listing{}, fmt.Errorf("the parameter %q is unknown: use prefix, pageSize and continuationToken", name)
		}
		if len(query[name]) > 1 {
			return Listing{}, fmt.Errorf("the parameter %s is repeated: pass it once", name)
		}
	}
	size, err := strconv.ParseUint(cmp.Or(query.Get("pageSize"), "0"), 10, 32)
	if errors.Is(err, strconv.ErrSyntax) { // a number that is too large is the largest one
		return Listing{}, fmt.Errorf("pageSize is %q: write a number from 1 to %d", query.Get("pageSize"), maxPageSize)
	}
	return Listing{Prefix: query.Get("prefix"), PageSize: uint32(size), Token: query.Get("continuationToken")}, nil
}
