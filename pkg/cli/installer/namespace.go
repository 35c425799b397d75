package installer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// deniedError means that an admission policy or webhook denies a write for which the user has the permission.
type deniedError struct {
	namespace string
	denial    error
}

func (e *deniedError) Error() string {
	return fmt.Sprintf("the cluster denies writes in the namespace %s: %v", e.namespace, e.denial)
}

func (e *deniedError) Unwrap() error { return e.denial }

// refused reports whether an error has one of the statuses with which admission denies a request.
func refused(err error) bool {
	return apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)
}

// InstallAnywhere is like Install, but it chooses the namespace if the options have none, and returns it. The choice
// is DefaultNamespace, unless the cluster's admission control denies writes there. A missing permission is no reason
// for another namespace.
func (c *ControlPlane) InstallAnywhere(ctx context.Context, o InstallOptions, report Reporter) (namespace string, err error) {
	var denied *deniedError
	if o.Namespace != "" {
		if mistakes := validation.IsDNS1123Label(o.Namespace); len(mistakes) > 0 { // the cluster's refusal would look like a denial
			return "", fmt.Errorf("%q is not the name of a namespace: %s", o.Namespace, mistakes[0])
		}
		if err = c.Install(ctx, o, report); errors.As(err, &denied) {
			err = fmt.Errorf("%w; choose another namespace with --namespace", err)
		}
		return o.Namespace, err
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	if _, err := c.Cluster.ServerVersion(ctx); err != nil {
		return "", err
	}
	// The jobs and the certificate authority of an earlier installation must stay in use, also if the policy has ended.
	remains := c.visible(ctx, installation.Remains)
	remainsInDefault := slices.Contains(remains, installation.DefaultNamespace)
	if remainsInDefault || !slices.Contains(remains, installation.FallbackNamespace) {
		o.Namespace = installation.DefaultNamespace
		if err = c.Install(ctx, o, report); !errors.As(err, &denied) {
			return o.Namespace, err
		}
		report.Warning("Using the namespace %s, because %v", installation.FallbackNamespace, err)
	}
	if remainsInDefault {
		report.Warning("The certificate authority and the jobs of an earlier installation stay in the namespace %s, and are not used. Restart the apps that still run", installation.DefaultNamespace)
	}
	o.Namespace = installation.FallbackNamespace
	return c.InstallAnywhere(ctx, o, report)
}

// openNamespace creates a namespace unless it exists, and checks that the cluster admits writes in it. No dry run can
// do that earlier, because each write in a missing namespace fails. After an error, it leaves no new namespace.
func (c *ControlPlane) openNamespace(ctx context.Context, namespace string) (created bool, err error) {
	created, err = c.Cluster.EnsureNamespace(ctx, namespace)
	if refused(err) {
		if missing := c.Cluster.RequirePermissions(ctx, []kubernetes.Permission{{Verb: "create", Resource: "namespaces"}}); missing != nil {
			return false, fmt.Errorf("the namespace %s does not exist: %w", namespace, missing)
		}
		return false, &deniedError{namespace, err}
	}
	if err != nil {
		return false, err
	}
	if err = c.checkWrites(ctx, namespace); err != nil && created {
		// The namespace is empty, so nothing has to wait until it is gone.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		if failure := c.images.cluster.CoreV1().Namespaces().Delete(ctx, namespace, metav1.DeleteOptions{}); failure != nil {
			err = fmt.Errorf("%w; the empty namespace remains: %w", err, failure)
		}
	}
	return created, err
}

// checkWrites sends Helm's first write, the record of a revision, as a dry run. The caller must have checked the
// permission to create Secrets, so that a refusal is a *deniedError.
func (c *ControlPlane) checkWrites(ctx context.Context, namespace string) error {
	if c.images.cluster == nil {
		return nil
	}
	record := &corev1.Secret{Type: "helm.sh/release.v1", ObjectMeta: metav1.ObjectMeta{
		Name: "sh.helm.release.v1." + release + ".v0", Labels: map[string]string{"owner": "helm", "name": release},
	}}
	_, err := c.images.cluster.CoreV1().Secrets(namespace).Create(ctx, record, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	switch {
	case refused(err):
		return &deniedError{namespace, err}
	case err != nil && !apierrors.IsAlreadyExists(err):
		return fmt.Errorf("try a write in the namespace %s: %w", namespace, err)
	}
	return nil
}

// visible returns the namespaces that a search finds. It is for callers that go on to read one namespace, and so meet
// any error of the search again.
func (c *ControlPlane) visible(ctx context.Context, search installation.Search) []string {
	if c.images.cluster == nil {
		return nil
	}
	found, _ := search(ctx, c.images.cluster, c.contextNamespace)
	return found
}

// installed returns the newest revision of the release in every namespace that has one. For users who may not read all
// namespaces, it looks in the given one, or for "" in those where it sees a control plane.
func (c *ControlPlane) installed(ctx context.Context, namespace string) ([]*helm.Release, error) {
	if found, err := c.Find(release); err == nil {
		return found, nil
	}
	namespaces := []string{namespace}
	if namespace == "" {
		namespaces = c.visible(ctx, installation.Running)
	}
	if len(namespaces) == 0 {
		namespaces = []string{installation.DefaultNamespace}
	}
	var releases []*helm.Release
	var failure error
	for _, namespace := range namespaces {
		found, err := c.Release(ctx, namespace)
		if found != nil {
			releases = append(releases, found)
		}
		failure = cmp.Or(failure, err)
	}
	if len(releases) > 0 {
		return releases, nil
	}
	return nil, failure
}

// namespaceToRemove returns the only namespace with a control plane, or else the only one with the remains of one. Without
// either, it returns DefaultNamespace.
func (c *ControlPlane) namespaceToRemove(ctx context.Context) (string, error) {
	releases, failure := c.installed(ctx, "")
	found := slices.Concat(namespacesOf(releases), c.visible(ctx, installation.Running))
	if len(found) == 0 {
		found = c.visible(ctx, installation.Remains)
	}
	slices.Sort(found)
	switch found = slices.Compact(found); len(found) {
	case 0:
		return installation.DefaultNamespace, failure
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("nothing was deleted: %w", installation.Ambiguous(found, "--namespace"))
}

func namespacesOf(releases []*helm.Release) (namespaces []string) {
	for _, r := range releases {
		namespaces = append(namespaces, r.Namespace)
	}
	return namespaces
}
