// Package installer installs, upgrades and removes the control plane in a cluster. It
// manages a Helm release of the embedded chart and, separately, the
// CustomResourceDefinitions, because Helm never upgrades those. When an operation
// fails, it undoes the changes.
package installer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	apiversion "k8s.io/apimachinery/pkg/version"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

const (
	// release is the name of the Helm release.
	release = "dapr"
	// selector finds the Deployments and StatefulSets of the release.
	selector = installation.ControlPlaneSelector + ",app.kubernetes.io/instance=" + release
	// undoTimeout limits the cleanup or rollback of a failed operation, whose own timeout may have expired.
	undoTimeout = 2 * time.Minute
)

// Cluster is the part of *kubernetes.Client that this package uses. The methods are
// documented there.
type Cluster interface {
	fmt.Stringer
	ServerVersion(ctx context.Context) (*apiversion.Info, error)
	RequirePermissions(ctx context.Context, permissions []kubernetes.Permission) error
	EnsureNamespace(ctx context.Context, name string) (created bool, err error)
	DeleteNamespace(ctx context.Context, name string) error
	DeleteOwnNamespace(ctx context.Context, name string) (deleted bool, err error)
	PlanCRDs(ctx context.Context, crds []*unstructured.Unstructured) ([]kubernetes.CRDChange, error)
	ApplyCRDs(ctx context.Context, crds []*unstructured.Unstructured) error
	InstalledCRDs(ctx context.Context, crds []*unstructured.Unstructured) ([]kubernetes.InstalledCRD, error)
	DeleteCRDs(ctx context.Context, names []string) ([]string, error)
	CreateMissing(ctx context.Context, objects []*unstructured.Unstructured) (created []string, err error)
	DeleteOwn(ctx context.Context, objects []*unstructured.Unstructured) (deleted []string, err error)
	DeleteLease(ctx context.Context, namespace, name string) error
	Orphan(ctx context.Context, namespace, statefulSet string) (replace func(context.Context) error, err error)
	WaitReady(ctx context.Context, namespace, selector string, watch kubernetes.Progress) error
	Missing(ctx context.Context, objects []*unstructured.Unstructured) ([]*unstructured.Unstructured, error)
	ControlPlane(ctx context.Context) ([]kubernetes.Service, error)
	AdoptTrust(ctx context.Context, namespace, release string) (found bool, err error)
	DeleteTrust(ctx context.Context, namespace string) error
	KeepTrust(ctx context.Context, namespace string) (restore func(context.Context) error, err error)
	ExpiryWarning(ctx context.Context, now time.Time) string
	SidecarImages(ctx context.Context) (map[string]int, error)
}

// Reporter shows the progress to the user.
type Reporter interface {
	// Spin shows that an operation is running until done is called.
	Spin(msg string) (done func(error))
	Info(format string, args ...any)
	Warning(format string, args ...any)
}

// ControlPlane installs, upgrades and removes the control plane of one cluster.
type ControlPlane struct {
	Cluster Cluster
	// Storage may be nil. The scheduler's volumes are then neither checked nor deleted.
	Storage Storage
	// Helm returns the client for the releases of a namespace.
	Helm func(namespace string) (helm.Runner, error)
	// Find returns the newest revision of each release with the given name, in all
	// namespaces. It fails for users who may not read all namespaces.
	Find func(name string) ([]*helm.Release, error)
	// Version is the version of this program, the chart and the image.
	Version string
	// Now returns the current time.
	Now func() time.Time

	images imageSource
	// contextNamespace is the namespace of the kubeconfig's context.
	contextNamespace string
}

// New returns the control plane of a cluster.
func New(cluster *kubernetes.Client) *ControlPlane {
	return &ControlPlane{
		Cluster: cluster,
		Storage: cluster,
		Helm: func(namespace string) (helm.Runner, error) {
			return helm.New(cluster.Getter(), namespace, nil)
		},
		Find:    func(name string) ([]*helm.Release, error) { return helm.Find(cluster.Getter(), name) },
		Version: version.Version(),
		Now:     time.Now,
		images:  newImageSource(cluster),

		contextNamespace: cluster.Namespace(),
	}
}

func (c *ControlPlane) chart() (*helm.Chart, error) {
	chart, err := helm.Load(embed.Chart(), c.Version)
	if err != nil {
		return nil, err
	}
	chart.SetGlobal("pinnedImage", c.images.pinned)
	return chart, nil
}

// versionLabel is the standard label for an object's version.
const versionLabel = "app.kubernetes.io/version"

// definitions returns the CustomResourceDefinitions, labelled with their version.
func (c *ControlPlane) definitions() ([]*unstructured.Unstructured, error) {
	objects, err := kubernetes.ReadObjects(embed.CRDs())
	if err != nil {
		return nil, fmt.Errorf("CustomResourceDefinitions: %w", err)
	}
	for _, o := range objects {
		labels := o.GetLabels()
		if labels == nil {
			labels = make(map[string]string)
		}
		labels[versionLabel] = strings.ReplaceAll(c.Version, "+", "_") // labels must not contain "+"
		o.SetLabels(labels)
	}
	return objects, nil
}

// Release returns the newest revision of the release in a namespace, or nil when there
// is none.
func (c *ControlPlane) Release(ctx context.Context, namespace string) (*helm.Release, error) {
	runner, err := c.Helm(namespace)
	if err != nil {
		return nil, err
	}
	found, err := runner.Status(ctx, release)
	switch {
	case errors.Is(err, helm.ErrNoRelease):
		return nil, nil //nolint:nilnil // a missing release is not an error
	case err != nil:
		return nil, fmt.Errorf("read the release %s in the namespace %s: %w", release, namespace, err)
	}
	return found, nil
}

// refuseDapr returns an error if the control plane in a namespace is upstream Dapr's. If everywhere is true, it checks
// all namespaces.
func (c *ControlPlane) refuseDapr(ctx context.Context, namespace string, everywhere bool) error {
	if c.images.cluster == nil {
		return nil
	}
	return installation.RefuseForeign(ctx, c.images.cluster, namespace, everywhere)
}

// setTag selects the image of this program's version, unless the values name another
// tag.
func (c *ControlPlane) setTag(v helm.Values) {
	// A number is not a valid tag, but the error of the chart's schema must name it.
	if tag, _ := v.Lookup("global", "tag"); tag == nil || tag == "" {
		v.Put(c.tag(), "global", "tag")
	}
}

// progress reports the wait for each workload.
func progress(report Reporter) kubernetes.Progress {
	return kubernetes.Progress{
		Begin:   func(w kubernetes.Workload) func(error) { return report.Spin("Waiting for " + w.Name) },
		Problem: func(t kubernetes.Problem) { report.Warning("%s", t) },
	}
}
