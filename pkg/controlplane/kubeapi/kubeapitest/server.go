// Package kubeapitest provides a Kubernetes API server for tests. It stores objects
// of any kind in memory and supports get, create, update, patch, delete, list and
// watch. It does not validate objects, set defaults, collect garbage or check rights.
package kubeapitest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
)

// Server is an API server that runs until the test ends.
type Server struct {
	t    testing.TB
	http *httptest.Server

	mu        sync.Mutex
	version   int
	objects   map[place]*unstructured.Unstructured
	events    []event
	happened  chan struct{} // closed and replaced by every event
	responses map[string]http.HandlerFunc
}

// place identifies an object, or all objects of a kind if name is empty.
type place struct{ kind, namespace, name string }

type event struct {
	Type    string `json:"type"`
	version int
	place   place
	Object  *unstructured.Unstructured `json:"object"`
}

// Start starts a server that has no objects.
func Start(t testing.TB) *Server {
	t.Helper()
	s := &Server{
		t: t, objects: make(map[place]*unstructured.Unstructured),
		happened: make(chan struct{}), responses: make(map[string]http.HandlerFunc),
	}
	s.http = httptest.NewServer(s)
	t.Cleanup(func() {
		s.http.CloseClientConnections() // watches do not end on their own
		s.http.Close()
	})
	return s
}

// Config returns how to reach the server.
func (s *Server) Config() *rest.Config { return &rest.Config{Host: s.http.URL} }

// ConfigWithoutNetwork is Config for a bubble of testing/synctest. It does not support watches.
// Start the server outside of the bubble.
func (s *Server) ConfigWithoutNetwork() *rest.Config {
	return &rest.Config{Host: s.http.URL, Transport: direct{s}}
}

// direct calls a handler in the goroutine of the client.
type direct struct{ http.Handler }

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	d.ServeHTTP(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// Client returns a client of the server.
func (s *Server) Client() *kubeapi.Client {
	s.t.Helper()
	c, err := kubeapi.New(s.Config())
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

// Add stores an object. path is the collection URL of its kind, such as
// /apis/apps/v1/namespaces/shop/deployments.
func (s *Server) Add(path string, object any) {
	s.t.Helper()
	data, err := json.Marshal(object)
	if err != nil {
		s.t.Fatal(err)
	}
	var fields map[string]any
	if err := json.Unmarshal(data, &fields); err != nil {
		s.t.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if code, response := s.create(parse(path), &unstructured.Unstructured{Object: fields}); code != http.StatusCreated {
		s.t.Fatalf("%s: %v", data, response)
	}
}

// Answer replaces the server's response to one method and path, for example by
// Refuse. A nil handler restores the server's own response.
func (s *Server) Answer(method, path string, h http.HandlerFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.responses[method+" "+path] = h
}

// Refuse returns a handler that responds with an error of Kubernetes.
func Refuse(code int, reason metav1.StatusReason, message string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { write(w, code, failure(code, reason, message)) }
}

func failure(code int, reason metav1.StatusReason, message string) *metav1.Status {
	return &metav1.Status{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"},
		Status:   metav1.StatusFailure, Code: int32(code), Reason: reason, Message: message,
	}
}

func write(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(v) // the client reports the broken response
}

// parse reads a path of the API:
// (/api/VERSION | /apis/GROUP/VERSION)[/namespaces/NAMESPACE]/KIND[/NAME].
func parse(path string) place {
	parts := strings.Split(strings.Trim(path, "/"), "/")
	skip := 2
	if parts[0] == "apis" {
		skip = 3
	}
	p := place{kind: strings.Join(parts[:min(skip, len(parts))], "/")}
	parts = parts[min(skip, len(parts)):]
	if len(parts) > 2 && parts[0] == "namespaces" {
		p.namespace, parts = parts[1], parts[2:]
	}
	if len(parts) > 0 {
		p.kind += "/" + parts[0]
	}
	if len(parts) > 1 {
		p.name = parts[1]
	}
	return p
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	respond := s.responses[r.Method+" "+r.URL.Path]
	s.mu.Unlock()
	if respond != nil {
		respond(w, r)
		return
	}
	p := parse(r.URL.Path)
	if r.URL.Query().Get("watch") == "true" {
		s.watch(w, r, p)
		return
	}
	sent := &unstructured.Unstructured{}
	if r.Method == http.MethodPost || r.Method == http.MethodPut || r.Method == http.MethodPatch {
		if err := json.NewDecoder(r.Body).Decode(&sent.Object); err != nil {
			write(w, http.StatusBadRequest, failure(http.StatusBadRequest, metav1.StatusReasonBadRequest, err.Error()))
			return
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	code, response := s.serve(r, p, sent)
	write(w, code, response)
}

func (s *Server) serve(r *http.Request, p place, sent *unstructured.Unstructured) (int, any) {
	if r.Method == http.MethodPost {
		return s.create(p, sent)
	}
	if p.name == "" {
		return s.list(r, p)
	}
	have := s.objects[p]
	if have == nil {
		return http.StatusNotFound, failure(http.StatusNotFound, metav1.StatusReasonNotFound, fmt.Sprintf("%s %q not found", p.kind, p.name))
	}
	switch r.Method {
	case http.MethodGet:
		return http.StatusOK, have
	case http.MethodDelete:
		delete(s.objects, p)
		s.record("DELETED", p, have.DeepCopy())
		return http.StatusOK, have
	case http.MethodPatch:
		changed := have.DeepCopy()
		merge(changed.Object, sent.Object)
		sent = changed
	case http.MethodPut:
		if v := sent.GetResourceVersion(); v != "" && v != have.GetResourceVersion() {
			return http.StatusConflict, failure(http.StatusConflict, metav1.StatusReasonConflict, fmt.Sprintf("%s %q has changed", p.kind, p.name))
		}
		sent.SetUID(have.GetUID())
	}
	sent.SetName(p.name)
	sent.SetNamespace(p.namespace)
	s.objects[p] = sent
	s.record("MODIFIED", p, sent)
	return http.StatusOK, sent
}

func (s *Server) create(p place, o *unstructured.Unstructured) (int, any) {
	p.name = o.GetName()
	if s.objects[p] != nil {
		return http.StatusConflict, failure(http.StatusConflict, metav1.StatusReasonAlreadyExists, fmt.Sprintf("%s %q already exists", p.kind, p.name))
	}
	o.SetNamespace(p.namespace)
	s.objects[p] = o
	s.record("ADDED", p, o)
	return http.StatusCreated, o
}

// record sets the object's new version and informs watches. A recorded object is
// never changed, only replaced.
func (s *Server) record(what string, p place, o *unstructured.Unstructured) {
	s.version++
	o.SetResourceVersion(strconv.Itoa(s.version))
	s.events = append(s.events, event{what, s.version, p, o})
	close(s.happened)
	s.happened = make(chan struct{})
}

// list supports pages. The continue token is the number of objects already sent.
func (s *Server) list(r *http.Request, p place) (int, any) {
	q := r.URL.Query()
	selector, err := labels.Parse(q.Get("labelSelector"))
	if err != nil {
		return http.StatusBadRequest, failure(http.StatusBadRequest, metav1.StatusReasonBadRequest, err.Error())
	}
	items := []*unstructured.Unstructured{}
	for _, at := range slices.SortedFunc(maps.Keys(s.objects), func(a, b place) int {
		return strings.Compare(a.namespace+"/"+a.name, b.namespace+"/"+b.name)
	}) {
		if o := s.objects[at]; p.holds(at) && selector.Matches(labels.Set(o.GetLabels())) {
			items = append(items, o)
		}
	}
	metadata := map[string]any{"resourceVersion": strconv.Itoa(s.version)}
	seen, _ := strconv.Atoi(q.Get("continue"))
	items = items[min(seen, len(items)):]
	if limit, _ := strconv.Atoi(q.Get("limit")); limit > 0 && limit < len(items) && q.Get("resourceVersion") != "0" {
		metadata["continue"] = strconv.Itoa(seen + limit)
		items = items[:limit]
	}
	return http.StatusOK, map[string]any{"kind": "List", "apiVersion": "v1", "metadata": metadata, "items": items}
}

// holds reports whether p selects the object at o.
func (p place) holds(o place) bool {
	return p.kind == o.kind && (p.namespace == "" || p.namespace == o.namespace)
}

// watch sends all events after the client's resourceVersion until the client
// disconnects.
func (s *Server) watch(w http.ResponseWriter, r *http.Request, p place) {
	since, err := strconv.Atoi(r.URL.Query().Get("resourceVersion"))
	if err != nil {
		write(w, http.StatusBadRequest, failure(http.StatusBadRequest, metav1.StatusReasonBadRequest, "resourceVersion: "+err.Error()))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	flush := http.NewResponseController(w)
	for {
		s.mu.Lock()
		happened := s.happened
		var news []event
		for _, e := range s.events {
			if e.version > since && p.holds(e.place) {
				news = append(news, e)
			}
		}
		since = s.version
		s.mu.Unlock()
		for _, e := range news {
			if json.NewEncoder(w).Encode(e) != nil {
				return
			}
		}
		if flush.Flush() != nil {
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-happened:
		}
	}
}

// merge applies a JSON merge patch.
func merge(into, patch map[string]any) {
	for k, v := range patch {
		below, isMap := v.(map[string]any)
		have, wasMap := into[k].(map[string]any)
		switch {
		case v == nil:
			delete(into, k)
		case isMap && wasMap:
			merge(have, below)
		case isMap:
			fresh := map[string]any{}
			merge(fresh, below)
			into[k] = fresh
		default:
			into[k] = v
		}
	}
}
