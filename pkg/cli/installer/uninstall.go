package installer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// lease is used by the operator's replicas to elect a leader. The operator creates it,
// so Helm does not delete it.
const lease = "operator.dapr.io"

// UninstallOptions select what to remove.
type UninstallOptions struct {
	// Namespace is "" for that of the cluster's only control plane.
	Namespace string
	// All also removes the CustomResourceDefinitions with all objects of their kinds,
	// the volumes of the scheduler and its backup, and the namespace if the installation created it and it has no pods.
	All bool
	// Dev also removes the sample resources.
	Dev     bool
	Timeout time.Duration
}

// UninstallPlan is what an uninstallation removes.
type UninstallPlan struct {
	Namespace string
	// Version is the control plane's version, or "" when it is not installed.
	Version string
	// OtherNamespaces are other namespaces that have a control plane.
	OtherNamespaces []string
	// CRDs are the CustomResourceDefinitions to delete.
	CRDs []kubernetes.InstalledCRD
	// Claims are the volume claims with the scheduler's jobs. Only the option All deletes them.
	Claims []string
	// BackupClaim is the volume claim with the backups of those jobs, or "". Only the option All deletes it.
	BackupClaim string

	options UninstallOptions
	runner  helm.Runner
	// missing are the CustomResourceDefinitions that Helm needs to remove the release,
	// but that the cluster lacks.
	missing []*unstructured.Unstructured
}

// PlanUninstall finds out what there is to remove, and checks the user's permissions.
func (c *ControlPlane) PlanUninstall(ctx context.Context, o UninstallOptions) (*UninstallPlan, error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	if _, err := c.Cluster.ServerVersion(ctx); err != nil {
		return nil, err
	}
	if o.Namespace == "" {
		var err error
		if o.Namespace, err = c.namespaceToRemove(ctx); err != nil {
			return nil, err
		}
	}
	if err := c.refuseDapr(ctx, o.Namespace, false); errors.Is(err, installation.ErrUnfinishedMigration) {
		return nil, err
	}
	r := &UninstallPlan{Namespace: o.Namespace, options: o}
	permissions, err := c.planRelease(ctx, r)
	if err != nil {
		return nil, err
	}
	more, err := c.planClaims(ctx, r)
	if err != nil {
		return nil, err
	}
	permissions = append(permissions, more...)
	definitions, err := c.definitions()
	if err != nil {
		return nil, err
	}
	used, err := c.Cluster.InstalledCRDs(ctx, definitions)
	if err != nil {
		return nil, err
	}
	r.missing = slices.DeleteFunc(inNamespace(definitions, o.Namespace), func(d *unstructured.Unstructured) bool {
		return slices.ContainsFunc(used, func(u kubernetes.InstalledCRD) bool { return u.Name == d.GetName() })
	})
	if o.All {
		r.CRDs = used
		for _, verb := range []string{"delete", "get", "patch"} {
			permissions = append(permissions, kubernetes.Permission{Verb: verb, Group: "apiextensions.k8s.io", Resource: "customresourcedefinitions"})
		}
	}
	return r, c.Cluster.RequirePermissions(ctx, permissions)
}

// planRelease looks for the release, and returns the permissions needed to remove it.
func (c *ControlPlane) planRelease(ctx context.Context, r *UninstallPlan) ([]kubernetes.Permission, error) {
	var err error
	if r.runner, err = c.Helm(r.Namespace); err != nil {
		return nil, err
	}
	found, err := r.runner.Status(ctx, release)
	if errors.Is(err, helm.ErrNoRelease) {
		return nil, c.findOthers(ctx, r)
	}
	if err != nil {
		return nil, fmt.Errorf("read the release %s in the namespace %s: %w", release, r.Namespace, err)
	}
	r.Version = found.Version
	objects, err := kubernetes.DecodeObjects([]byte(found.Manifest))
	if err != nil {
		return nil, fmt.Errorf("manifest of revision %d: %w", found.Revision, err)
	}
	permissions := permissionsFor(objects, "delete", "get")
	for _, verb := range []string{"delete", "get", "list", "update"} {
		permissions = append(permissions, kubernetes.Permission{Verb: verb, Resource: "secrets", Namespace: r.Namespace})
	}
	return append(permissions, leasePermission(r.Namespace)), nil
}

// findOthers looks for control planes in other namespaces. With the option All, it returns
// an error if there is one: deleting the CustomResourceDefinitions would break it, and the
// namespace is probably mistyped.
func (c *ControlPlane) findOthers(ctx context.Context, r *UninstallPlan) error {
	services, failure := c.Cluster.ControlPlane(ctx)
	for _, service := range services {
		r.OtherNamespaces = append(r.OtherNamespaces, service.Namespace)
	}
	releases, err := c.Find(release)
	r.OtherNamespaces = append(r.OtherNamespaces, namespacesOf(releases)...)
	slices.Sort(r.OtherNamespaces)
	r.OtherNamespaces = slices.Compact(r.OtherNamespaces)
	if !r.options.All {
		return nil
	}
	if err := errors.Join(failure, err); err != nil {
		return fmt.Errorf("%s, and other namespaces cannot be searched. Nothing was deleted: %w", r.Absence(), err)
	}
	if len(r.OtherNamespaces) > 0 {
		return fmt.Errorf("%s. Nothing was deleted", r.Absence())
	}
	return nil
}

// Objects returns the objects that are deleted together with the CustomResourceDefinitions,
// except the control plane's own Configuration and the sample resources if they are removed
// anyway.
func (r *UninstallPlan) Objects() []*unstructured.Unstructured {
	var objects []*unstructured.Unstructured
	for _, crd := range r.CRDs {
		for i := range crd.Objects {
			o := &crd.Objects[i]
			annotations := o.GetAnnotations()
			ofRelease := annotations["meta.helm.sh/release-name"] == release && annotations["meta.helm.sh/release-namespace"] == r.Namespace
			if !ofRelease && !(r.options.Dev && kubernetes.CreatedHere(o)) {
				objects = append(objects, o)
			}
		}
	}
	return objects
}

// Backup returns the objects as a YAML text for "kubectl apply".
func Backup(objects []*unstructured.Unstructured) ([]byte, error) {
	var text []byte
	for _, o := range objects {
		o = o.DeepCopy()
		unstructured.RemoveNestedField(o.Object, "status")
		for _, field := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "selfLink", "ownerReferences"} {
			unstructured.RemoveNestedField(o.Object, "metadata", field)
		}
		document, err := yaml.Marshal(o.Object)
		if err != nil {
			return nil, fmt.Errorf("back up %s %s: %w", o.GetKind(), o.GetName(), err)
		}
		text = append(append(text, "---\n"...), document...)
	}
	return text, nil
}

// Absence says that the namespace has no control plane, and which namespaces have one.
// It returns "" when there is one to remove.
func (r *UninstallPlan) Absence() string {
	switch {
	case r.Version != "":
		return ""
	case slices.Contains(r.OtherNamespaces, r.Namespace):
		return fmt.Sprintf("The control plane in the namespace %s is not a Helm release: remove it with the tool that installed it", r.Namespace)
	case len(r.OtherNamespaces) > 0:
		return fmt.Sprintf("There is no control plane in the namespace %s, but there is one in %s: choose it with --namespace", r.Namespace, strings.Join(r.OtherNamespaces, ", "))
	default:
		return "There is no control plane in the namespace " + r.Namespace
	}
}

// Uninstall removes what was planned. Running pods keep their sidecars.
func (c *ControlPlane) Uninstall(ctx context.Context, r *UninstallPlan, report Reporter) error {
	ctx, cancel := context.WithTimeout(ctx, r.options.Timeout)
	defer cancel()
	if r.options.Dev {
		if err := c.removeDev(ctx, report); err != nil {
			return err
		}
	}
	if r.Version != "" {
		if err := c.removeRelease(ctx, r, report); err != nil {
			return err
		}
		if !r.options.All {
			report.Info("The certificate authority stays in the Secret dapr-trust-bundle of the namespace %s, so that running sidecars trust the next installation. Delete it with --all", r.Namespace)
		}
	}
	if err := c.removeClaims(ctx, r, report); err != nil {
		return err
	}
	if err := c.removeBackups(ctx, r, report); err != nil || !r.options.All {
		return err
	}
	if err := c.removeCRDs(ctx, r, report); err != nil {
		return err
	}
	if err := c.Cluster.DeleteTrust(ctx, r.Namespace); err != nil {
		return err
	}
	deleted, err := c.Cluster.DeleteOwnNamespace(ctx, r.Namespace)
	if err == nil && deleted {
		report.Info("Deleted the namespace %s", r.Namespace)
	}
	return err
}

func (c *ControlPlane) removeRelease(ctx context.Context, r *UninstallPlan, report Reporter) error {
	done := report.Spin(fmt.Sprintf("Removing version %s from the namespace %s", r.Version, r.Namespace))
	// Helm needs the kinds of all objects in the release. The chart contains a
	// Configuration, so its definition must exist.
	err := c.Cluster.ApplyCRDs(ctx, r.missing)
	if err == nil {
		err = remove(context.WithoutCancel(ctx), c.Cluster, r.runner, r.Namespace, r.options.Timeout)
	}
	done(err)
	return err
}

// remove removes the release, and the lease that its pods created.
func remove(ctx context.Context, cluster Cluster, runner helm.Runner, namespace string, timeout time.Duration) error {
	if err := runner.Uninstall(ctx, release, timeout); err != nil {
		return err
	}
	// The replicas can no longer recreate the lease: their permissions are gone.
	return cluster.DeleteLease(ctx, namespace, lease)
}

func (c *ControlPlane) removeCRDs(ctx context.Context, r *UninstallPlan, report Reporter) error {
	var names []string
	for _, u := range r.CRDs {
		names = append(names, u.Name)
	}
	done := report.Spin("Deleting the CustomResourceDefinitions and all resources of their kinds")
	deleted, err := c.Cluster.DeleteCRDs(ctx, names)
	done(err)
	if err == nil && len(deleted) > 0 {
		report.Info("Deleted %s", strings.Join(deleted, ", "))
	}
	return err
}

func (c *ControlPlane) removeDev(ctx context.Context, report Reporter) error {
	objects, err := devObjects()
	if err != nil {
		return err
	}
	deleted, err := c.Cluster.DeleteOwn(ctx, objects)
	if err == nil && len(deleted) > 0 {
		report.Info("Deleted from the namespace default: %s", strings.Join(deleted, ", "))
	}
	return err
}
