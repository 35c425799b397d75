// Package kubetest is a fake API server for tests. It stores Deployments, Services,
// Pods and Configurations.
package kubetest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
)

// Server is the API server. Set its fields before the first request.
type Server struct {
	// Kubeconfig is the path of a kubeconfig for the server. URL is the server's
	// address.
	Kubeconfig, URL string
	// Forbidden is the path of an object that cannot be deleted.
	Forbidden string
	// Applied is called for every applied object. With add it can create more objects,
	// such as pods.
	Applied func(o *unstructured.Unstructured, add func(path string, o *unstructured.Unstructured))
	// Log is the log of every pod but those of AddCrashedPod. It can be followed without an end.
	Log string
	// ID is the UID of the namespace kube-system. If it is "", the user may not read that namespace.
	ID string
	// Requests counts all that have arrived.
	Requests atomic.Int64

	t       *testing.T
	server  *httptest.Server
	mu      sync.Mutex
	objects map[string]*unstructured.Unstructured
	// going holds the deleted objects that are returned once more, like pods that take
	// time to end.
	going map[string]bool
	logs  map[containerRun]string
}

// kinds lists the resources of each API version.
var kinds = map[string][]metav1.APIResource{
	"v1":               {{Name: "services", Kind: "Service", Namespaced: true}, {Name: "pods", Kind: "Pod", Namespaced: true}},
	"apps/v1":          {{Name: "deployments", Kind: "Deployment", Namespaced: true}, {Name: "statefulsets", Kind: "StatefulSet", Namespaced: true}},
	"dapr.io/v1alpha1": {{Name: "configurations", Kind: "Configuration", Namespaced: true}},
}

// New starts a server with empty objects at the given paths, such as
// "/api/v1/namespaces/default/services/web". It stops when the test ends.
func New(t *testing.T, paths ...string) *Server {
	t.Helper()
	s := &Server{t: t, objects: make(map[string]*unstructured.Unstructured), going: make(map[string]bool)}
	s.logs = make(map[containerRun]string)
	for _, path := range paths {
		o := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Any"}}
		o.SetName(path[strings.LastIndex(path, "/")+1:])
		s.objects[path] = o
	}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.server, s.URL = server, server.URL
	s.Kubeconfig = Kubeconfig(t, "test", map[string]*Server{"test": s})
	return s
}

// Kubeconfig writes a kubeconfig with a context for each of the servers, by its name, and returns its path.
func Kubeconfig(t *testing.T, current string, servers map[string]*Server) string {
	t.Helper()
	config := api.NewConfig()
	config.CurrentContext = current
	for name, s := range servers {
		config.Clusters[name] = &api.Cluster{Server: s.URL}
		config.Contexts[name] = &api.Context{Cluster: name}
	}
	path := filepath.Join(t.TempDir(), "config")
	if err := clientcmd.WriteToFile(*config, path); err != nil {
		t.Fatal(err)
	}
	return path
}

// Paths returns the paths of all objects, sorted.
func (s *Server) Paths() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var paths []string
	for path := range s.objects {
		paths = append(paths, path)
	}
	slices.Sort(paths)
	return paths
}

// CloseConnections cuts all requests that are running, as a restart of the server does.
func (s *Server) CloseConnections() { s.server.CloseClientConnections() }

// Remove deletes an object at once.
func (s *Server) Remove(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.objects, path)
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.Requests.Add(1)
	if strings.HasSuffix(r.URL.Path, "/log") {
		s.serveLog(w, r)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	code, body := s.respond(r)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	s.check(json.NewEncoder(w).Encode(body))
}

// check fails the test. It may be called from any goroutine.
func (s *Server) check(err error) {
	if err != nil {
		s.t.Error(err)
	}
}

func (s *Server) respond(r *http.Request) (code int, body any) {
	path := r.URL.Path
	switch path {
	case "/version":
		return http.StatusOK, map[string]string{"gitVersion": "v1.33.0"}
	case "/api":
		return http.StatusOK, metav1.APIVersions{Versions: []string{"v1"}}
	case "/apis":
		return http.StatusOK, groups()
	case "/api/v1/namespaces/kube-system":
		if s.ID == "" {
			return refuse(http.StatusForbidden, metav1.StatusReasonForbidden, "you may not")
		}
		return http.StatusOK, map[string]any{"apiVersion": "v1", "kind": "Namespace", "metadata": map[string]string{"uid": s.ID}}
	}
	version := strings.TrimPrefix(strings.TrimPrefix(path, "/apis/"), "/api/")
	if known := kinds[version]; known != nil {
		return http.StatusOK, metav1.APIResourceList{GroupVersion: version, APIResources: known}
	}
	for version, known := range kinds {
		for _, kind := range known {
			if strings.HasSuffix(path, "/"+kind.Name) {
				items := s.list(path, r.URL.Query().Get("labelSelector"))
				return http.StatusOK, map[string]any{"apiVersion": version, "kind": kind.Kind + "List", "items": items}
			}
		}
	}
	if r.Method == http.MethodPatch {
		return http.StatusOK, s.apply(r)
	}
	return s.one(r)
}

func groups() (all metav1.APIGroupList) {
	for _, version := range []string{"apps/v1", "dapr.io/v1alpha1"} {
		name, short, _ := strings.Cut(version, "/")
		v := metav1.GroupVersionForDiscovery{GroupVersion: version, Version: short}
		all.Groups = append(all.Groups, metav1.APIGroup{Name: name, Versions: []metav1.GroupVersionForDiscovery{v}, PreferredVersion: v})
	}
	return all
}

func (s *Server) list(path, selector string) []any {
	wanted, err := labels.Parse(selector)
	s.check(err)
	items := []any{}
	for of, o := range s.objects {
		if strings.HasPrefix(of, path+"/") && wanted.Matches(labels.Set(o.GetLabels())) {
			items = append(items, o.Object)
		}
	}
	return items
}

func (s *Server) apply(r *http.Request) any {
	if got := r.Header.Get("Content-Type"); got != "application/apply-patch+yaml" {
		s.t.Errorf("%s is patched with %s", r.URL.Path, got)
	}
	o := &unstructured.Unstructured{}
	s.check(json.NewDecoder(r.Body).Decode(&o.Object))
	s.objects[r.URL.Path] = o
	if s.Applied != nil {
		s.Applied(o, func(path string, more *unstructured.Unstructured) { s.objects[path] = more })
	}
	return o.Object
}

func (s *Server) one(r *http.Request) (code int, body any) {
	path := r.URL.Path
	o := s.objects[path]
	switch {
	case o == nil:
		return refuse(http.StatusNotFound, metav1.StatusReasonNotFound, "not found")
	case r.Method == http.MethodDelete && path == s.Forbidden:
		return refuse(http.StatusForbidden, metav1.StatusReasonForbidden, "you may not")
	case r.Method == http.MethodDelete:
		var options metav1.DeleteOptions
		s.check(json.NewDecoder(r.Body).Decode(&options))
		if got := options.PropagationPolicy; got == nil || *got != metav1.DeletePropagationForeground {
			s.t.Errorf("%s is not deleted in the foreground", path)
		}
		s.going[path] = true
	case s.going[path]:
		delete(s.objects, path)
	}
	return http.StatusOK, o.Object
}

func refuse(code int, reason metav1.StatusReason, message string) (status int, body any) {
	return code, metav1.Status{
		TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"},
		Status:   metav1.StatusFailure, Reason: reason, Message: message, Code: int32(code),
	}
}
