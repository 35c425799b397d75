package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/appimage"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/image"
)

// Runtime is the image of the control plane and the sidecars.
type Runtime interface {
	// Push uploads it as REGISTRY/dapr, and Save writes it into a file under that name.
	Push(ctx context.Context, registry string, plainHTTP bool) error
	Save(ctx context.Context, registry, file string) error
	// RunsOn reports whether that image is for a CPU architecture.
	RunsOn(architecture string) bool
	// IsPublic reports whether nodes of any architecture can pull it from the default registry instead.
	IsPublic() bool
}

// imagesToBuild returns the sorted names of the images that the user's values neither name nor replace.
func (d *Deployment) imagesToBuild(wanted projectchart.Values) []string {
	if d.Facts.Promotion != nil {
		return nil
	}
	needed := make(map[string]bool)
	for _, app := range wanted.Apps {
		if _, isKnown := d.Project.Builds[app.Build]; isKnown && app.Image == "" && wanted.Images[app.Build] == "" {
			needed[app.Build] = true
		}
	}
	return slices.Sorted(maps.Keys(needed))
}

// checkImages chooses the registry and the architecture, and checks that the images can reach the nodes. last has the values
// of the newest revision. It changes nothing.
func (d *Deployment) checkImages(ctx context.Context, wanted, last projectchart.Values) (mapping.Images, error) {
	b := d.Builder
	nodes := d.nodes(ctx)
	b.Registry = cmp.Or(b.Registry, wanted.Registry, last.Registry)
	if b.Registry == "" {
		b.Local = appimage.LocalOf(d.Cluster.ContextName(), nodes)
	}
	images := mapping.Images{Registry: b.Registry, References: map[string]string{}, Users: map[string]mapping.User{}}
	promoted := d.inspectFinished(ctx, wanted, &images)

	var pod corev1.PodSpec
	_ = projectchart.Convert(wanted.Defaults.Pod, &pod) // the check of the chart reports a mistake
	ofNodes := appimage.ChooseArchitecture(nodes, pod, last.Architecture)
	builds := d.imagesToBuild(wanted)
	images.Architecture = cmp.Or(wanted.Architecture, promoted)
	switch {
	case images.Architecture != "":
	case len(builds) == 0:
		images.Architecture = last.Architecture
	case ofNodes != "":
		images.Architecture = ofNodes
	default:
		images.Architecture = appimage.DefaultArchitecture
		d.UI.Warning("No node that accepts the apps can be seen, so the images are built for %s. To choose another: --set architecture=arm64", images.Architecture)
	}
	b.Architecture = cmp.Or(images.Architecture, ofNodes)
	return images, d.checkDelivery(ctx, builds)
}

// nodes returns none to a user who may not list them.
func (d *Deployment) nodes(ctx context.Context) []corev1.Node {
	list, err := d.Cluster.Clientset.CoreV1().Nodes().List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return nil
	}
	return list.Items
}

// inspectFinished notes the users of the images that are not built. It returns the architecture of a promoted image that has
// only one, or "".
func (d *Deployment) inspectFinished(ctx context.Context, wanted projectchart.Values, images *mapping.Images) (promoted string) {
	// An image that only the nodes can pull has the entry nil.
	known := make(map[string]*appimage.Finished)
	for _, name := range slices.Sorted(maps.Keys(wanted.Apps)) {
		app := wanted.Apps[name]
		reference := cmp.Or(app.Image, wanted.Images[app.Build])
		if _, isAsked := known[reference]; !isAsked && reference != "" {
			known[reference] = nil
			if finished, err := d.Builder.Inspect(ctx, reference); err == nil {
				known[reference] = &finished
			}
		}
		finished := known[reference]
		if finished == nil {
			continue
		}
		images.Users[name] = finished.User
		if app.Image == "" && len(finished.Architectures) == 1 {
			promoted = finished.Architectures[0]
		}
	}
	return promoted
}

// checkDelivery finds the obstacles that would otherwise appear after the builds.
func (d *Deployment) checkDelivery(ctx context.Context, builds []string) error {
	b := d.Builder
	if len(builds) > 0 && b.Registry == "" && b.Local == nil {
		return errors.New("the apps' images need a registry that this machine and the nodes can reach: give it as in --image-registry registry.example.com/team. " +
			"Only kind, k3d, minikube and Docker Desktop need none, under the name that they give to their context")
	}
	repositories := slices.Clone(builds)
	if d.lacksControlPlane && d.deliversRuntime() {
		if b.Architecture != "" && !d.Runtime.RunsOn(b.Architecture) {
			return fmt.Errorf(`this dapr has no runtime for the nodes' architecture %s: first install the control plane with "dapr image push REGISTRY --from FILE" and `+
				`"dapr init -k --image-registry REGISTRY", where FILE is a release's dapr_image.tar, or what "make image" builds`, b.Architecture)
		}
		repositories = append(repositories, image.Repository)
	}
	if len(builds) > 0 {
		if err := b.ChooseEngine(ctx); err != nil {
			return err
		}
	}
	if b.Local != nil && len(repositories) > 0 {
		return b.CheckLocal()
	}
	return b.CheckRegistry(repositories)
}

// deliversRuntime reports whether a new control plane gets its image as the apps do. A cluster may reach no other registry.
func (d *Deployment) deliversRuntime() bool {
	if d.Builder.Registry == "" {
		return d.Builder.Local != nil && !d.Runtime.IsPublic()
	}
	isFit := d.Builder.Architecture == "" || d.Runtime.RunsOn(d.Builder.Architecture)
	return isFit || !d.Runtime.IsPublic()
}

// buildImages builds the images, notes their users, and refuses root where the namespace does not admit it. It pushes nothing.
func (d *Deployment) buildImages(ctx context.Context, wanted projectchart.Values, images *mapping.Images) (map[string]appimage.Built, error) {
	built := make(map[string]appimage.Built)
	for _, name := range d.imagesToBuild(wanted) {
		err := d.step(fmt.Sprintf("Building the image %s with %s", name, d.Builder.Engine), func() (err error) {
			built[name], err = d.Builder.Build(ctx, name, d.Project.Builds[name])
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for name, app := range wanted.Apps {
		if one, isBuilt := built[app.Build]; isBuilt && app.Image == "" {
			images.Users[name] = one.User
		}
	}
	return built, d.checkUsers(ctx, images.Users)
}

// deliverImages pushes the images or loads them into the nodes, and notes their references.
func (d *Deployment) deliverImages(ctx context.Context, built map[string]appimage.Built, images *mapping.Images) error {
	for _, name := range slices.Sorted(maps.Keys(built)) {
		tag := built[name].Tag
		var err error
		if local := d.Builder.Local; local != nil {
			images.References[name] = tag.String()
			err = d.step(fmt.Sprintf("Loading %s into %s", tag, local.Title), func() error { return d.Builder.Load(ctx, tag) })
		} else {
			err = d.step("Pushing "+tag.String(), func() (err error) {
				images.References[name], err = d.Builder.Push(ctx, tag)
				return err
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findImages is deliverImages for a dry run.
func (d *Deployment) findImages(ctx context.Context, built map[string]appimage.Built, images *mapping.Images) {
	for _, name := range slices.Sorted(maps.Keys(built)) {
		tag := built[name].Tag
		images.References[name] = tag.String()
		if d.Builder.Local != nil {
			continue
		}
		if pinned, _ := d.Builder.Find(ctx, tag); pinned != "" { // as in a push
			images.References[name] = pinned
		} else {
			d.UI.Info("It would push %s", tag)
		}
	}
}

// deliverRuntime brings the runtime's image to where the apps' are. It returns the values with which the control plane finds
// it, and the logins that its namespace needs.
func (d *Deployment) deliverRuntime(ctx context.Context) (helm.Values, auths, error) {
	values := helm.Values{}
	b := d.Builder
	if !d.deliversRuntime() {
		return values, nil, nil
	}
	values.Put(cmp.Or(b.Registry, appimage.LocalRegistry), "global", "registry")
	if b.Local != nil {
		return values, nil, b.LoadArchive(ctx, func(file string) error { return d.Runtime.Save(ctx, appimage.LocalRegistry, file) })
	}
	if err := d.Runtime.Push(ctx, b.Registry, b.Insecure); err != nil {
		return nil, nil, err
	}
	ref, err := image.Reference(b.Registry, b.Insecure)
	if err != nil {
		return nil, nil, err
	}
	logins, err := d.loginsFor(ctx, nil, ref.String())
	if len(logins) > 0 {
		values.Put(pullSecret, "global", "imagePullSecrets")
	}
	return values, logins, err
}
