package release

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/pmezard/go-difflib/difflib"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/helm"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/appimage"
	"github.com/hyperdapr/dapr/pkg/printable"
)

// DryRun prints what Run would change, and reports whether that is anything. It builds the images, because only that
// shows whether they have changed, but writes nothing to the registry or the cluster.
func (d *Deployment) DryRun(ctx context.Context) (changed bool, err error) {
	current, err := d.preflight(ctx)
	if err != nil {
		return false, err
	}
	for _, name := range d.builds {
		ref, err := d.build(ctx, name)
		if err != nil {
			return false, err
		}
		pinned, _ := appimage.Find(ctx, ref) // as in a push
		if pinned == "" {
			d.UI.Info("It would push %s", ref)
		}
		d.Values.Put(cmp.Or(pinned, ref.String()), "images", name)
	}
	if d.lacksControlPlane {
		d.UI.Info("It would offer to install the control plane")
	}
	if d.UploadSecrets {
		d.UI.Info("It would upload the local secrets, and restart the apps whose variables or secrets change")
	}
	if err := d.noteEnvRevisions(ctx); err != nil {
		return false, err
	}
	if stored, _ := d.storedLogins(ctx, d.Namespace); len(stored) > 0 && len(d.given.ImagePullSecrets) == 0 {
		d.Values.Put([]any{pullSecret}, "imagePullSecrets")
	}
	next, err := d.plan(ctx, current)
	if err != nil {
		return false, err
	}
	if changed, err = d.differs(ctx, current, next); !changed {
		return false, err
	}
	return true, d.printChanges(current, next)
}

func (d *Deployment) build(ctx context.Context, image string) (ref name.Tag, err error) {
	err = d.step(fmt.Sprintf("Building the image %s with %s", image, d.Builder.Engine), func() (err error) {
		ref, err = d.Builder.Build(ctx, image, d.Project.Builds[image])
		return err
	})
	return ref, err
}

// printChanges prints a line for each object that is created or deleted, and the differences of those that change.
func (d *Deployment) printChanges(current, next *helm.Release) error {
	before, err := d.textsOf(current)
	if err != nil {
		return err
	}
	after, err := d.textsOf(next)
	if err != nil {
		return err
	}
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, object := range slices.Sorted(maps.Keys(all)) {
		var text string
		switch {
		case before[object] == after[object]:
		case before[object] == "":
			text = "create " + object + "\n"
		case after[object] == "":
			text = "delete " + object + "\n"
		default:
			diff, _ := difflib.GetUnifiedDiffString(difflib.UnifiedDiff{A: difflib.SplitLines(before[object]), B: difflib.SplitLines(after[object]), Context: 1}) // it writes to memory
			text = "change " + object + "\n" + diff
		}
		if _, err := fmt.Fprint(d.Out, printable.Text(text)); err != nil {
			return err
		}
	}
	return nil
}

// textsOf returns the objects of a revision as YAML, by kind and name.
func (d *Deployment) textsOf(revision *helm.Release) (map[string]string, error) {
	objects, err := d.objectsOf(revision)
	texts := make(map[string]string)
	for _, o := range objects {
		text, err := yaml.Marshal(o.Object)
		if err != nil {
			return nil, err
		}
		texts[o.GetKind()+" "+o.GetName()] = string(text)
	}
	return texts, err
}
