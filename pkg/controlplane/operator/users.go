package operator

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// A Configuration has no scopes, but can have secrets. Its users are the apps whose pods name it.

// trustUsersFor is how long a list of pods allows an app to read a Configuration. Every sidecar reads its
// Configuration after each change of any resource.
const trustUsersFor = time.Minute

// podListPause is the least time between two lists of a namespace's pods. The sidecars of new apps wait for the next one.
const podListPause = time.Second

// users is what the pods of a namespace have said at one time.
type users struct {
	listed time.Time
	uses   map[use]bool
	// byHand has the apps with a pod that the injector has not changed. Their flags need not follow annotations.
	byHand map[string]bool
}

type use struct{ appID, configuration string }

func (u *users) allow(appID, configuration string) bool {
	return u != nil && (u.uses[use{appID, configuration}] || u.byHand[appID])
}

// namespaceUsers has the last list of a namespace.
type namespaceUsers struct {
	last atomic.Pointer[users]

	listing sync.Mutex
	tried   time.Time // when the last request began
	err     error     // of that request
}

func (r *resources) usersIn(namespace string) *namespaceUsers {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.users[namespace] == nil {
		r.users[namespace] = new(namespaceUsers)
	}
	return r.users[namespace]
}

// listUsers returns the result of a request that has begun after since. Callers that wait together share one,
// also if it fails.
func (r *resources) listUsers(namespace string, since time.Time) (*users, error) {
	n := r.usersIn(namespace)
	n.listing.Lock()
	defer n.listing.Unlock()
	if !n.tried.After(since) {
		time.Sleep(time.Until(n.tried.Add(r.listPause)))
		n.tried = time.Now()
		var u *users
		if u, n.err = r.readUsers(namespace); n.err == nil {
			n.last.Store(u)
		}
	}
	if n.err != nil {
		return nil, n.err
	}
	return n.last.Load(), nil
}

func (r *resources) readUsers(namespace string) (*users, error) {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	u := &users{listed: time.Now(), uses: make(map[use]bool), byHand: make(map[string]bool)}
	// Only the metadata of the pods is kept: a namespace can have thousands. Version 0 lets
	// the API server respond from its cache.
	pods, err := kubeapi.Of[metav1.PartialObjectMetadata](r.c.client, "", "v1", "pods").
		List(ctx, r.c.namespace, metav1.ListOptions{FieldSelector: "metadata.namespace=" + namespace, ResourceVersion: "0"})
	if err != nil {
		return nil, err
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		appID := cmp.Or(inject.AppID(pod.Annotations), pod.Name)
		u.uses[use{appID, strings.TrimSpace(pod.Annotations[inject.Prefix+"config"])}] = true
		if pod.Labels[inject.LabelInjected] != "true" && inject.AppID(pod.Annotations) != "" {
			u.byHand[appID] = true
		}
	}
	return u, nil
}

// checkUser returns a gRPC status unless the caller may read the Configuration. While the pods cannot be read, the
// last list counts.
func (r *resources) checkUser(who caller, configuration string) error {
	since := time.Now()
	last := r.usersIn(who.namespace).last.Load()
	if last.allow(who.appID, configuration) {
		since = since.Add(-trustUsersFor)
		if last.listed.After(since) {
			return nil
		}
	}
	now, err := r.listUsers(who.namespace, since)
	switch {
	case now.allow(who.appID, configuration), err != nil && last.allow(who.appID, configuration):
		return nil
	case err != nil:
		return status.Errorf(codes.Unavailable, "the operator cannot list the pods of the namespace %q, to see whether they use the Configuration: %v", who.namespace, err)
	}
	return status.Errorf(codes.PermissionDenied, "no pod of the app %q uses the Configuration %q: name it in the annotation %sconfig", who.appID, configuration, inject.Prefix)
}
