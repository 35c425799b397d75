package installer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// InstallOptions are the settings of an installation.
type InstallOptions struct {
	Namespace string
	// Values override the chart's own. The default image tag is this program's version.
	Values helm.Values
	// Wait waits until all pods are ready.
	Wait bool
	// Timeout bounds the whole installation.
	Timeout time.Duration
	// Dev creates sample resources for development.
	Dev bool
	// Prepare, unless it is nil, is called when the checks have passed and the namespace exists, before anything else is
	// created. Its error ends the installation. hasScheduler is false if the scheduler is disabled or would get no volume.
	Prepare func(ctx context.Context, hasScheduler bool) error
	// PrepareIn, unless it is nil, is called before Prepare, with the namespace that InstallAnywhere has chosen.
	PrepareIn func(ctx context.Context, namespace string) error
}

// Install installs the control plane. When it fails, it removes what it created, except
// the CustomResourceDefinitions: deleting them would delete all objects of their kinds.
// If the cluster has no volume for the scheduler, it warns and installs the rest.
// Errors have the type *helm.ValuesError for invalid values,
// *kubernetes.MissingPermissionsError for missing permissions, and
// *kubernetes.NotReadyError for pods that do not start in time.
func (c *ControlPlane) Install(ctx context.Context, o InstallOptions, report Reporter) error {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	request, rendered, err := c.prepareInstall(ctx, o)
	if err != nil {
		return err
	}
	volumes, err := c.checkVolumes(ctx, o.Namespace, rendered)
	if err != nil {
		return err
	}
	images, err := c.checkImages(ctx, request, rendered)
	if err != nil {
		return err
	}
	volumes.leaveOut(request.Values)
	definitions, err := c.definitions()
	if err != nil {
		return err
	}
	undo := &cleanup{cluster: c.Cluster, namespace: o.Namespace, volumes: volumes}
	if undo.createdNamespace, err = c.openNamespace(ctx, o.Namespace); err != nil {
		return err
	}
	if o.PrepareIn != nil {
		if err := o.PrepareIn(ctx, o.Namespace); err != nil {
			return undo.after(ctx, err, report)
		}
	}
	if o.Prepare != nil {
		set, _ := schedulerOf(rendered) // checkVolumes has returned its error
		if err := o.Prepare(ctx, set != nil && volumes.lacking == ""); err != nil {
			return undo.after(ctx, err, report)
		}
	}
	warnings := slices.Concat(rendered.Warnings(), volumes.warnings(), images.warnings, c.rootWarnings(ctx, o))
	for _, warning := range warnings {
		report.Warning("%s", warning)
	}
	if err := c.applyCRDs(ctx, o.Namespace, definitions, report); err != nil {
		return undo.after(ctx, err, report)
	}
	if err := c.install(ctx, o, request, images, warnings, undo, report); err != nil {
		return undo.after(ctx, volumes.explain(ctx, err), report)
	}
	if !o.Wait && strings.Contains(rendered.Manifest, "name: "+injector+"\n") {
		report.Warning("The injector is not ready yet, and pods that are created before may start without a sidecar. Wait for it with \"kubectl rollout status deployment/%s -n %s\"", injector, o.Namespace)
	}
	return nil
}

// injector is the name of the injector's Deployment.
const injector = "dapr-sidecar-injector"

// prepareInstall runs the preflight checks, which do not change the cluster.
func (c *ControlPlane) prepareInstall(ctx context.Context, o InstallOptions) (request helm.Request, rendered *helm.Release, err error) {
	server, err := c.Cluster.ServerVersion(ctx)
	if err != nil {
		return request, nil, err
	}
	chart, err := c.chart()
	if err != nil {
		return request, nil, err
	}
	request = helm.Request{Name: release, Chart: chart, Values: o.Values.Clone(), Timeout: o.Timeout}
	c.setTag(request.Values)
	rendered, err = chart.Template(ctx, helm.Target{Release: release, Namespace: o.Namespace, KubeVersion: server.GitVersion}, request.Values)
	if err != nil {
		return request, nil, err
	}
	if err := c.refuseDapr(ctx, o.Namespace, true); err != nil {
		return request, nil, err
	}
	existing, err := c.installed(ctx, o.Namespace)
	if err != nil {
		return request, nil, err
	}
	if len(existing) > 0 {
		return request, nil, alreadyInstalled(existing[0])
	}
	objects, err := kubernetes.DecodeObjects([]byte(rendered.Manifest))
	if err != nil {
		return request, nil, fmt.Errorf("rendered chart: %w", err)
	}
	permissions := append(permissionsFor(objects, "create", "get"), basePermissions(o.Namespace)...)
	if set, _ := schedulerOf(rendered); hasVolumes(set) { // the chart reads the scheduler's claims
		permissions = append(permissions, kubernetes.Permission{Verb: "get", Resource: "persistentvolumeclaims", Namespace: o.Namespace})
	}
	if o.Wait {
		permissions = append(permissions, waitPermissions(o.Namespace)...)
	}
	return request, rendered, c.Cluster.RequirePermissions(ctx, permissions)
}

// alreadyInstalled says what the user can do about an existing release.
func alreadyInstalled(r *helm.Release) error {
	again := fmt.Sprintf("dapr uninstall -k -n %s", r.Namespace)
	switch r.Status {
	case helm.Deployed:
		return fmt.Errorf("version %s is already installed in the namespace %s; run \"dapr upgrade -k\" to change it, or %q to remove it first", r.Version, r.Namespace, again)
	case helm.Pending:
		return fmt.Errorf("an installation in the namespace %s started at %s and has not finished; if it was interrupted, run %q first",
			r.Namespace, r.Updated.Format(time.DateTime), again)
	default:
		return fmt.Errorf("the installation in the namespace %s has the status %q; run %q first", r.Namespace, r.Status, again)
	}
}

// PlanDefinitions reports what ApplyDefinitions would change.
func (c *ControlPlane) PlanDefinitions(ctx context.Context, namespace string) ([]kubernetes.CRDChange, error) {
	definitions, err := c.definitions()
	if err != nil {
		return nil, err
	}
	return c.Cluster.PlanCRDs(ctx, inNamespace(definitions, namespace))
}

// ApplyDefinitions applies this program's CustomResourceDefinitions for a control plane
// in the given namespace.
func (c *ControlPlane) ApplyDefinitions(ctx context.Context, namespace string) error {
	definitions, err := c.definitions()
	if err != nil {
		return err
	}
	return c.Cluster.ApplyCRDs(ctx, inNamespace(definitions, namespace))
}

func (c *ControlPlane) applyCRDs(ctx context.Context, namespace string, definitions []*unstructured.Unstructured, report Reporter) error {
	done := report.Spin("Applying " + quantity.Count(len(definitions), "CustomResourceDefinition"))
	err := c.Cluster.ApplyCRDs(ctx, inNamespace(definitions, namespace))
	done(err)
	return err
}

// inNamespace returns the definitions with the conversion webhook in the given
// namespace.
func inNamespace(definitions []*unstructured.Unstructured, namespace string) []*unstructured.Unstructured {
	var all []*unstructured.Unstructured
	for _, d := range definitions {
		d = d.DeepCopy()
		where := []string{"spec", "conversion", "webhook", "clientConfig", "service", "namespace"}
		if _, has, _ := unstructured.NestedString(d.Object, where...); has {
			_ = unstructured.SetNestedField(d.Object, namespace, where...) // cannot fail: the field exists
		}
		all = append(all, d)
	}
	return all
}

// install creates the release, and records in undo what it created. warned are the warnings that
// the user has already seen.
func (c *ControlPlane) install(ctx context.Context, o InstallOptions, request helm.Request, images imagePlan, warned []string, undo *cleanup, report Reporter) error {
	runner, err := c.Helm(o.Namespace)
	if err != nil {
		return err
	}
	done := report.Spin(fmt.Sprintf("Installing version %s into the namespace %s", c.Version, o.Namespace))
	adopted, err := c.Cluster.AdoptTrust(ctx, o.Namespace, release)
	var made *helm.Release
	if err == nil {
		undo.release, undo.keepTrust = runner, adopted
		// Helm continues in the background when its context is canceled, which would race with the cleanup.
		made, err = runner.Install(context.WithoutCancel(ctx), request)
	}
	if err == nil {
		err = ctx.Err()
	}
	done(err)
	if err != nil {
		return err
	}
	// Some warnings depend on what the chart finds in the cluster.
	for _, warning := range made.Warnings() {
		if !slices.Contains(warned, warning) {
			report.Warning("%s", warning)
		}
	}
	if adopted {
		report.Info("The existing certificate authority in the namespace %s stays in use, so that running sidecars trust new ones", o.Namespace)
	}
	if o.Wait {
		if err := c.waitReady(ctx, o.Namespace, images, report); err != nil {
			return err
		}
	} else {
		c.images.watchFirstPull(ctx, o.Namespace, report)
	}
	if o.Dev {
		return c.addDev(ctx, report)
	}
	return nil
}

// Discard removes the release of an interrupted installation. It keeps the certificate authority, and the volumes that may hold jobs.
func (c *ControlPlane) Discard(ctx context.Context, namespace string) error {
	runner, err := c.Helm(namespace)
	if err != nil {
		return err
	}
	if err := remove(ctx, c.Cluster, runner, namespace, undoTimeout); err != nil {
		return err
	}
	return volumes{storage: c.Storage, namespace: namespace}.deleteNew(ctx, true)
}

// cleanup removes what a failed installation created.
type cleanup struct {
	cluster          Cluster
	namespace        string
	createdNamespace bool
	// release is set as soon as the release may exist.
	release helm.Runner
	// keepTrust means that the certificate authority existed before.
	keepTrust bool
	volumes   volumes
}

// after removes what was created, and returns the error for the user.
func (u *cleanup) after(ctx context.Context, failure error, report Reporter) error {
	if u.release == nil && !u.createdNamespace || errors.Is(failure, helm.ErrBusy) {
		return failure
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	done := report.Spin("Removing what was installed")
	err := u.do(ctx)
	done(err)
	if err != nil {
		return fmt.Errorf("%w\nNot everything could be removed (%w); run \"dapr uninstall -k -n %s\"", failure, err, u.namespace)
	}
	report.Info("The CustomResourceDefinitions remain; \"dapr uninstall -k --all\" deletes them")
	return failure
}

func (u *cleanup) do(ctx context.Context) error {
	if u.release != nil {
		if err := remove(ctx, u.cluster, u.release, u.namespace, undoTimeout); err != nil && !errors.Is(err, helm.ErrNoRelease) {
			return err
		}
		if err := u.volumes.deleteNew(ctx, false); err != nil {
			return err
		}
		if !u.keepTrust {
			if err := u.cluster.DeleteTrust(ctx, u.namespace); err != nil {
				return err
			}
		}
	}
	if u.createdNamespace {
		return u.cluster.DeleteNamespace(ctx, u.namespace)
	}
	return nil
}
