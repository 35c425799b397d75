package installer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/cli/image/imagetag"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// lookupTimeout limits requests to registries, which may be unreachable from this machine.
const lookupTimeout = 5 * time.Second

// architectureValue is the global chart value that restricts the control plane to nodes of one CPU
// architecture.
const architectureValue = "daprControlPlaneArch"

// imageSource is what is known about images and nodes. With the zero value, nothing is checked.
type imageSource struct {
	cluster clientset.Interface
	// pinned is the image of this program's release, as NAME:TAG@DIGEST, or "".
	pinned string
	// own are the CPU architectures of the release's image, or else of the image that "dapr image" builds.
	own []string
	// build is the tag of a build from source, or "" if the tag is the version. commit is this program's Git
	// commit.
	build, commit string
}

func newImageSource(cluster *kubernetes.Client) imageSource {
	s := imageSource{cluster: cluster.Clientset, pinned: imagetag.ReleasedImage(), own: imagetag.ReleasedArchitectures()}
	if s.pinned == "" && len(embed.LinuxPayloads()) < 2 {
		s.own = []string{runtime.GOARCH}
	}
	if tag := imagetag.Of(version.Version(), version.Commit(), embed.LinuxPayloads()); tag != version.Version() {
		s.build, s.commit = tag, version.Commit()
	}
	return s
}

// imagePlan is the result of checking the images of a release.
type imagePlan struct {
	names    []string
	warnings []string
	// confined means that the check has restricted the control plane to some of the nodes.
	confined bool
	// hasSecrets means that the pods have image pull secrets.
	hasSecrets bool
}

// checkImages compares the images of a rendered release with the nodes. If an image runs on only
// some of them, it changes the request's chart, so that the control plane uses those. It fails only
// if it is certain that no node can run an image: the user may not be allowed to list nodes, and
// the nodes may have images and registries that this machine does not see.
func (c *ControlPlane) checkImages(ctx context.Context, request helm.Request, r *helm.Release) (imagePlan, error) {
	objects, err := byKey(r)
	if err != nil {
		return imagePlan{}, err
	}
	p := imagePlan{names: slices.Compact(slices.Sorted(maps.Values(images(objects)))), hasSecrets: strings.Contains(r.Manifest, " imagePullSecrets:")}
	if c.images.cluster == nil {
		return p, nil
	}
	nodes := c.images.nodeArchitectures(ctx)
	chosen := request.Values.Text("global", architectureValue)
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, name := range p.names {
		has, certain, err := c.architectures(ctx, name, request.Values.Text("global", "imagePullPolicy") != string(corev1.PullNever))
		if err != nil {
			p.warnings = append(p.warnings, fmt.Sprintf("The image %s is not in its registry, so pods start only on nodes that have it; %s", name, imageAdvice))
		}
		unfit := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return slices.Contains(has, node) })
		if len(has) == 0 || len(unfit) == 0 {
			continue
		}
		subject := "the image " + name
		if !certain {
			subject = "the image that this dapr builds"
		}
		problem := fmt.Sprintf("%s is for %s, but the cluster has nodes with %s", subject, strings.Join(has, " and "), strings.Join(unfit, " and "))
		switch {
		case len(unfit) < len(nodes) && chosen == "" && len(has) == 1:
			request.Chart.SetGlobal(architectureValue, has[0])
			p.confined = true
			p.warnings = append(p.warnings, fmt.Sprintf("The control plane stays on the nodes with %s, and so must apps with a sidecar: %s; %s", has[0], problem, bothAdvice))
		case certain && !slices.Contains(has, chosen) && (len(unfit) == len(nodes) || chosen != ""):
			return p, fmt.Errorf("nothing was changed: %s; %s. If nodes with %s are added on demand, use --set global.%s=%[3]s", problem, bothAdvice, has[0], architectureValue)
		default:
			p.warnings = append(p.warnings, fmt.Sprintf("Pods may not start: %s; %s", problem, bothAdvice))
		}
	}
	return p, nil
}

const (
	imageAdvice = `push it with "dapr image push REGISTRY" and pass that registry with --image-registry, or import the file of "dapr image save" on each node`
	bothAdvice  = `the image for amd64 and arm64 is a release's dapr_image.tar, or what "make image" builds: pass it to "dapr image push --from"`
)

// architectures returns the CPU architectures of an image, or none if they are unknown. The only error is
// image.ErrNotFound. mayQuery allows a request to the registry.
func (c *ControlPlane) architectures(ctx context.Context, name string, mayQuery bool) (has []string, certain bool, err error) {
	if name == c.images.pinned {
		return c.images.own, true, nil
	}
	// In the default registry, the name of a build from source stands for an image on the nodes.
	if mayQuery && !strings.HasPrefix(name, image.DefaultRegistry+"/") {
		has, err := image.ArchitecturesOf(ctx, name)
		if err == nil || errors.Is(err, image.ErrNotFound) {
			return has, err == nil, err
		}
	}
	if strings.HasSuffix(name, "/"+image.Repository+":"+c.tag()) {
		return c.images.own, false, nil
	}
	return nil, false, nil
}

// nodeArchitectures returns the CPU architectures of the Linux nodes, or none if they cannot be listed.
func (s imageSource) nodeArchitectures(ctx context.Context) []string {
	nodes, err := s.cluster.CoreV1().Nodes().List(ctx, metav1.ListOptions{LabelSelector: corev1.LabelOSStable + "=linux", ResourceVersion: "0"})
	if err != nil {
		return nil
	}
	all := make(map[string]bool)
	for i := range nodes.Items {
		if architecture := nodes.Items[i].Labels[corev1.LabelArchStable]; architecture != "" {
			all[architecture] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// planImages checks the images of the next revision, and returns that revision with any changes from the
// check.
func (c *ControlPlane) planImages(ctx context.Context, p *UpgradePlan, next *helm.Release) (_ *helm.Release, err error) {
	if p.images, err = c.checkImages(ctx, p.request, next); err != nil || !p.images.confined {
		return next, err
	}
	return p.runner.PlanUpgrade(ctx, p.request)
}
