package release

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// serviceAccountTimeout is how long a new namespace may take to get its service account.
const serviceAccountTimeout = 30 * time.Second

// checkUsers refuses the apps that need root if the namespace does not admit it. On OpenShift, it resets the users instead,
// because the namespace assigns one.
func (d *Deployment) checkUsers(ctx context.Context, users map[string]mapping.User) error {
	if _, err := d.Cluster.Clientset.Discovery().ServerResourcesForGroupVersion("security.openshift.io/v1"); err == nil {
		for app := range users {
			users[app] = mapping.User{}
		}
	}
	roots := slices.DeleteFunc(slices.Sorted(maps.Keys(users)), func(app string) bool { return !users[app].IsRoot || d.Project.ChoosesUser(app) })
	if len(roots) == 0 {
		return nil
	}
	refusal := d.offerPod(ctx, mapping.User{IsRoot: true})
	if !apierrors.IsForbidden(refusal) && !apierrors.IsInvalid(refusal) && !apierrors.IsBadRequest(refusal) {
		return nil // the check of the apps' own pods reports any other error
	}
	// A quota, for example, refuses both pods alike.
	if control := d.offerPod(ctx, mapping.User{}); control != nil && control.Error() == refusal.Error() {
		return nil
	}
	return fmt.Errorf(`the image of %s runs as root, which the namespace %s does not admit. End its Dockerfile with a line such as "USER 1000", or if the image works `+
		"under any user, set apps.%s.securityContext.runAsUser=1000. The cluster says: %w", strings.Join(roots, " and of "), d.Namespace, roots[0], refusal)
}

// offerPod returns the cluster's response to a pod with the chart's security context for a user. It creates none.
func (d *Deployment) offerPod(ctx context.Context, user mapping.User) error {
	security := &corev1.SecurityContext{
		RunAsNonRoot: new(true), AllowPrivilegeEscalation: new(false),
		Capabilities:   &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
		SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
	}
	if err := projectchart.Convert(user.SecurityContext(), security); err != nil {
		return err
	}
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: projectchart.AppContainer, Image: d.Name, SecurityContext: security}}}}
	pod.Name = d.Name + "-user"
	ctx = kubernetes.WithWarnings(ctx, func(string) {}) // the apps' own pods get them too
	ctx, cancel := context.WithTimeout(ctx, serviceAccountTimeout)
	defer cancel()
	for {
		_, err := d.Cluster.Clientset.CoreV1().Pods(d.Namespace).Create(ctx, pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if !apierrors.IsForbidden(err) || d.hasServiceAccount(ctx) || !backoff.Sleep(ctx, time.Second) {
			return err
		}
	}
}
