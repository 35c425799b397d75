package release

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/pem"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/cli/image/imagetag"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// PublicRuntime returns this release's image in the default registry.
func PublicRuntime() inject.Runtime {
	return inject.Runtime{Image: cmp.Or(imagetag.ReleasedImage(), image.DefaultRegistry+"/"+image.Repository+":"+version.Version())}
}

// noteRuntime adds what the injector has told the pod of a dry run to the facts.
func (d *Deployment) noteRuntime(admitted *corev1.Pod) {
	d.Facts.Runtime = inject.RuntimeOf(admitted)
	d.Facts.Cluster.HasOldControlPlane = d.Facts.Runtime.Image == ""
	d.Facts.Cluster.Roots = fingerprints(kubernetes.SidecarAnchors(admitted))
}

// fingerprints returns the SHA-256 of each certificate in PEM.
func fingerprints(certificates []byte) (all []string) {
	for block, rest := pem.Decode(certificates); block != nil; block, rest = pem.Decode(rest) {
		all = append(all, fmt.Sprintf("%x", sha256.Sum256(block.Bytes)))
	}
	return all
}

// findRuntime asks the injector for a dry run. Before the first deployment, the namespace may not exist, and the changes
// do not show any image.
func (d *Deployment) findRuntime(ctx context.Context, current *helm.Release) error {
	apps := plan.Deployments(d.plan.Objects)
	if current == nil || d.lacksControlPlane || len(apps) == 0 {
		return nil
	}
	admitted, err := d.admit(ctx, apps[0])
	if err == nil {
		d.noteRuntime(admitted)
	}
	return err
}
