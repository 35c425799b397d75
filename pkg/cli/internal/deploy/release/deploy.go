package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/helm"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/appimage"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/podcheck"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
)

// Deployment brings a release to the state of a project.
type Deployment struct {
	*Release
	Project *mapping.Project
	// Values are those of the project with the user's Overrides.
	Values, Overrides helm.Values
	Builder           *appimage.Builder
	Checker           podcheck.Checker
	// PushRuntime pushes the image of the control plane and the sidecars.
	PushRuntime func(ctx context.Context, registry string) error
	// Out gets the findings of a check, and the changes of a dry run.
	Out io.Writer

	// UploadSecrets stores the project's local secrets in the cluster. StoreLogins allows the same for the user's logins to
	// private registries, after a question.
	UploadSecrets, StoreLogins bool
	// SkipCheck deploys without a replay of the unfinished workflows.
	SkipCheck bool

	chart *helm.Chart
	// given is the typed form of the Values that the deployment has begun with.
	given projectchart.Values
	// builds has the sorted names of the images that the user has not set.
	builds      []string
	kubeVersion string
	// lacksControlPlane says that the cluster has none yet.
	lacksControlPlane bool
	// loginAnswers has the user's decision for each registry.
	loginAnswers map[string]bool
	// replacedSecrets has the data that each uploaded Secret had before, by its name.
	replacedSecrets map[string]map[string][]byte
}

// Run deploys the project, and reports whether the release has changed.
func (d *Deployment) Run(ctx context.Context) (changed bool, err error) {
	if _, err := d.preflight(ctx); err != nil {
		return false, err
	}
	if d.lacksControlPlane {
		if err := d.confirm("The cluster has no control plane. Install it for all namespaces, as \"dapr init -k\" does?"); err != nil {
			return false, err
		}
	}
	if _, err := d.Cluster.EnsureNamespace(ctx, d.Namespace); err != nil {
		return false, err
	}
	err = d.withLock(ctx, func(ctx context.Context, l *lock) (err error) {
		changed, err = d.deploy(ctx, l)
		return err
	})
	return changed, err
}

// preflight checks the values, the permissions and the registry, and returns the newest revision or nil. It changes nothing.
func (d *Deployment) preflight(ctx context.Context) (current *helm.Release, err error) {
	if d.chart, err = projectchart.Load(); err != nil {
		return nil, err
	}
	server, err := d.Cluster.ServerVersion(ctx)
	if err != nil {
		return nil, err
	}
	d.kubeVersion = server.GitVersion
	rendered, err := d.render(ctx, projectchart.WithAnyImages(d.Values))
	if err != nil {
		return nil, err
	}
	if d.given, err = projectchart.Read(d.Values); err != nil {
		return nil, err
	}
	d.noteOverrides()
	d.builds = d.imagesToBuild()
	objects, err := d.objectsOf(rendered)
	if err != nil {
		return nil, err
	}
	err = d.requirePermissions(ctx, objects, "list deployments.apps", "list statefulsets.apps", "list replicasets.apps", "get,list,create pods",
		"get pods/log", "create pods/portforward", "create,delete jobs.batch")
	if err != nil {
		return nil, err
	}
	if current, err = d.open(ctx); err != nil {
		return nil, err
	}
	if d.lacksControlPlane, err = d.isControlPlaneMissing(ctx); err != nil {
		return nil, err
	}
	if err := d.checkSecrets(ctx); err != nil {
		return nil, err
	}
	return current, d.checkBuilder(ctx, current)
}

func (d *Deployment) render(ctx context.Context, values helm.Values) (*helm.Release, error) {
	return d.chart.Template(ctx, helm.Target{Release: d.Name, Namespace: d.Namespace, KubeVersion: d.kubeVersion}, values)
}

// imagesToBuild leaves out the images that the user's values name or replace.
func (d *Deployment) imagesToBuild() []string {
	needed := make(map[string]bool)
	for _, app := range d.given.Apps {
		if app.Image == "" && d.given.Images[app.Build] == "" && d.Project.Builds[app.Build] != "" {
			needed[app.Build] = true
		}
	}
	return slices.Sorted(maps.Keys(needed))
}

func (d *Deployment) checkBuilder(ctx context.Context, current *helm.Release) error {
	if current != nil {
		d.Builder.Registry = cmp.Or(d.Builder.Registry, current.Values.Text("registry"))
	}
	if d.Builder.Registry != "" {
		d.Values.Put(d.Builder.Registry, "registry")
	}
	if len(d.builds) == 0 {
		return nil
	}
	if d.Builder.Registry == "" {
		return errors.New("the apps' images need a registry that this machine and the nodes can reach: give it as in --image-registry registry.example.com/team")
	}
	d.Builder.Architecture = d.Values.Text("architecture")
	if d.Builder.Architecture == "" {
		d.Builder.Architecture = d.commonArchitecture(ctx)
		d.Values.Put(d.Builder.Architecture, "architecture")
	}
	return d.Builder.Check(ctx, d.builds)
}

func (d *Deployment) deploy(ctx context.Context, l *lock) (changed bool, err error) {
	current, err := d.openLocked(ctx, l)
	if err != nil {
		return false, err
	}
	if err := d.confirmOtherServers(current); err != nil {
		return false, err
	}
	if err := d.buildImages(ctx); err != nil {
		return false, err
	}
	if d.lacksControlPlane {
		if err := d.installControlPlane(ctx); err != nil {
			return false, err
		}
	}
	changed, err = d.prepare(ctx, l, current)
	if err != nil {
		return false, err
	}
	if !changed {
		return false, d.finish(ctx, l, current.Revision, nil)
	}
	return true, d.apply(ctx, l, current)
}

// prepare stores the secrets, and checks the next revision. It reports whether the cluster needs that revision.
func (d *Deployment) prepare(ctx context.Context, l *lock, current *helm.Release) (changed bool, err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, d.undoUpload(ctx))
		}
	}()
	if err := d.writeSecrets(ctx); err != nil {
		return false, err
	}
	if err := d.prepareNodes(ctx); err != nil {
		return false, err
	}
	next, err := d.plan(ctx, current)
	if err != nil {
		return false, err
	}
	if err := d.noteIfReady(ctx, l, current); err != nil {
		return false, err
	}
	changed, err = d.differs(ctx, current, next)
	if err != nil || !changed {
		return false, err
	}
	if err := d.confirmDroppedOverrides(current); err != nil {
		return false, err
	}
	return true, d.checkUpgrade(ctx, l, next)
}

// confirmOtherServers asks before the apps lose sight of their data, as when the user has forgotten --values.
func (d *Deployment) confirmOtherServers(current *helm.Release) error {
	if current == nil {
		return nil
	}
	before, err := projectchart.Read(current.Values)
	if err != nil {
		return err
	}
	for name, server := range map[string][2]projectchart.Server{"PostgreSQL": {before.Postgres, d.given.Postgres}, "Redis": {before.Redis, d.given.Redis}} {
		old, next := server[0], server[1]
		if len(old.Components) == 0 || len(next.Components) == 0 || old.Own() == next.Own() {
			continue
		}
		const bundled = "the bundled server"
		err := d.confirm("The apps' %s changes from %s to %s, and their data does not move. Continue?", name, cmp.Or(old.Own(), bundled), cmp.Or(next.Own(), bundled))
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *Deployment) buildImages(ctx context.Context) error {
	for _, name := range d.builds {
		ref, err := d.build(ctx, name)
		if err != nil {
			return err
		}
		err = d.step("Pushing "+ref.String(), func() error {
			pinned, err := d.Builder.Push(ctx, ref)
			d.Values.Put(pinned, "images", name)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// plan returns the next revision without creating it.
func (d *Deployment) plan(ctx context.Context, current *helm.Release) (*helm.Release, error) {
	if current == nil {
		return d.render(ctx, d.Values)
	}
	return d.helm.PlanUpgrade(ctx, d.request())
}

func (d *Deployment) request() helm.Request {
	return helm.Request{Name: d.Name, Chart: d.chart, Values: d.Values, Timeout: d.Timeout}
}

// differs reports whether the cluster needs the next revision. An upgrade also restores the objects that were deleted,
// and the apps that were scaled to zero, as for an import.
func (d *Deployment) differs(ctx context.Context, current, next *helm.Release) (bool, error) {
	if current == nil || current.Status != helm.Deployed || current.Manifest != next.Manifest {
		return true, nil
	}
	objects, err := d.objectsOf(current)
	if err != nil {
		return false, err
	}
	missing, err := d.Cluster.Missing(ctx, objects)
	if err != nil || len(missing) > 0 {
		return len(missing) > 0, err
	}
	return d.hasStoppedApp(ctx, objects)
}

// hasStoppedApp reports whether an app has no replica, although its Deployment among the objects asks for some.
func (d *Deployment) hasStoppedApp(ctx context.Context, objects []*unstructured.Unstructured) (bool, error) {
	running, err := d.runningApps(ctx)
	if err != nil {
		return false, err
	}
	for _, object := range deploymentsIn(objects) {
		var wanted appsv1.Deployment
		if err := projectchart.Convert(object.Object, &wanted); err != nil {
			return false, err
		}
		isStopped := func(app appsv1.Deployment) bool { return app.Name == wanted.Name && *app.Spec.Replicas == 0 }
		replicas := wanted.Spec.Replicas // An app with an autoscaler has none.
		if replicas != nil && *replicas > 0 && slices.ContainsFunc(running, isStopped) {
			return true, nil
		}
	}
	return false, nil
}

// apply creates the next revision, and waits for it.
func (d *Deployment) apply(ctx context.Context, l *lock, current *helm.Release) error {
	change, title, revision := d.helm.Install, "Installing the release ", 1
	if current != nil {
		change, title, revision = d.helm.Upgrade, "Upgrading the release ", current.Revision+1
	}
	err := d.step(title+d.Name, func() error {
		// Helm would go on in the background after an interruption, without the lock.
		_, err := change(context.WithoutCancel(ctx), d.request())
		return err
	})
	if errors.Is(err, helm.ErrBusy) {
		return errors.Join(errors.New("another program, such as helm, is changing the release: try again when it has ended"), d.undoUpload(ctx))
	}
	if err != nil {
		if made, _ := d.open(ctx); made == nil || made.Revision != revision {
			return errors.Join(fmt.Errorf("%w: %w", errDeclined, err), d.undoUpload(ctx))
		}
	}
	return d.finish(ctx, l, revision, err)
}
