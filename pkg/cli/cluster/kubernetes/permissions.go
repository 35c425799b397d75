package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	authv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// Permission allows a verb on a resource. The empty Group is the core API. The empty
// Namespace stands for all namespaces or a cluster-wide resource.
type Permission struct {
	Verb, Group, Resource, Namespace string
}

// MissingPermissionsError lists the permissions that the user needs and does not have.
type MissingPermissionsError struct {
	Cluster string
	Missing []Permission
}

// Multiline implements printable.Multiline.
func (*MissingPermissionsError) Multiline() {}

func (e *MissingPermissionsError) Error() string {
	type object struct{ group, resource, namespace string }
	verbs := make(map[object][]string)
	for _, r := range e.Missing {
		o := object{r.Group, r.Resource, r.Namespace}
		verbs[o] = append(verbs[o], r.Verb)
	}
	var lines []string
	for o, v := range verbs {
		name := o.resource
		if o.group != "" {
			name += "." + o.group
		}
		where := ""
		if o.namespace != "" {
			where = " in the namespace " + o.namespace
		}
		slices.Sort(v)
		lines = append(lines, fmt.Sprintf("\n  %s: %s%s", name, strings.Join(slices.Compact(v), ", "), where))
	}
	slices.Sort(lines)
	return fmt.Sprintf("missing permissions in %s; ask its administrator for these, or choose another context:%s", e.Cluster, strings.Join(lines, ""))
}

// RequirePermissions checks that the user has the permissions. If some are missing, the
// error is a *MissingPermissionsError.
func (c *Client) RequirePermissions(ctx context.Context, permissions []Permission) error {
	asked := make(map[Permission]bool)
	for _, r := range permissions {
		asked[r] = true
	}
	var (
		mu      sync.Mutex
		missing []Permission
	)
	group, ctx := panics.WithContext(ctx)
	group.SetLimit(16)
	for r := range maps.Keys(asked) {
		group.Go(func() error {
			allowed, err := c.allows(ctx, r)
			if err == nil && !allowed {
				mu.Lock()
				missing = append(missing, r)
				mu.Unlock()
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return fmt.Errorf("check the user's permissions: %w", err)
	}
	if len(missing) > 0 {
		return &MissingPermissionsError{Cluster: c.String(), Missing: missing}
	}
	return nil
}

func (c *Client) allows(ctx context.Context, r Permission) (bool, error) {
	resource, sub, _ := strings.Cut(r.Resource, "/")
	review, err := c.Clientset.AuthorizationV1().SelfSubjectAccessReviews().Create(ctx, &authv1.SelfSubjectAccessReview{
		Spec: authv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &authv1.ResourceAttributes{
			Verb: r.Verb, Group: r.Group, Resource: resource, Subresource: sub, Namespace: r.Namespace,
		}},
	}, metav1.CreateOptions{})
	if err != nil {
		return false, err
	}
	return review.Status.Allowed, nil
}
