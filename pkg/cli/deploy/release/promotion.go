package release

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/appimage"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/podcheck"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// Promotable returns the values of the revision that runs, with the digest of each image that the pods report. It fails
// unless that revision has passed the checks of its deployment, and all its pods are ready.
func (r *Release) Promotable(ctx context.Context) (projectchart.Values, error) {
	s, err := r.snapshot(ctx)
	if err != nil {
		return projectchart.Values{}, err
	}
	current := s.current()
	switch s.lock.resultOf(current) {
	case Failed:
		return projectchart.Values{}, fmt.Errorf("its revision %d has failed: deploy it again, or roll it back", current.Revision)
	case Unverified:
		return projectchart.Values{}, fmt.Errorf("its revision %d is in the middle of a rollout: wait for that command, or if it was interrupted, run it again", current.Revision)
	case Stopped:
		return projectchart.Values{}, fmt.Errorf("its revision %d runs no app: deploy it without --no-start", current.Revision)
	}
	for _, w := range s.workloads {
		if !w.Done {
			return projectchart.Values{}, fmt.Errorf("%s is not ready, or in the middle of a rollout: wait for it, or fix it", w)
		}
	}
	values := current.values
	pinned := make(map[string]string)
	for _, app := range s.apps(ctx) {
		wanted := values.ImageOf(app.AppID)
		switch {
		case app.Health == appMissing:
			return values, fmt.Errorf("the Deployment of %s is missing: deploy it again", app.AppID)
		case app.Image != wanted:
			return values, fmt.Errorf("%s runs the image %s, which another program has set in place of %s: deploy it again", app.AppID, app.Image, wanted)
		case app.Health == appStopped && isWanted(values, app.AppID):
			return values, fmt.Errorf("%s has been scaled to zero: deploy it again", app.AppID)
		default:
			pinned[wanted] = cmp.Or(pinned[wanted], digestIn(s.pods, wanted))
		}
	}
	for build, reference := range values.Images {
		values.Images[build] = cmp.Or(pinned[reference], reference)
	}
	for appID, app := range values.Apps {
		app.Image = cmp.Or(pinned[app.Image], app.Image)
		values.Apps[appID] = app
	}
	return values, nil
}

// isWanted reports whether the values ask for pods of an app at all times.
func isWanted(values projectchart.Values, appID string) bool {
	app := values.App(appID)
	return !*cmp.Or(app.Autoscaled, new(false)) && *cmp.Or(app.Replicas, new(1)) > 0
}

// digestIn returns a reference with the digest that a node has pulled for its tag, because the tag may have moved since.
// It returns "" if the reference has a digest, or if no node has pulled it from its registry.
func digestIn(pods []corev1.Pod, reference string) string {
	tag, err := name.NewTag(reference)
	if err != nil || strings.HasPrefix(reference, appimage.LocalRegistry+"/") {
		return ""
	}
	for i := range pods {
		app := podcheck.Container(&pods[i], projectchart.AppContainer)
		if app == nil || app.Image != reference || pods[i].DeletionTimestamp != nil {
			continue
		}
		for _, status := range pods[i].Status.ContainerStatuses {
			pulled, err := name.NewDigest(strings.TrimPrefix(status.ImageID, "docker-pullable://"))
			if status.Name == projectchart.AppContainer && err == nil && pulled.Context().Name() == tag.Context().Name() {
				return reference + "@" + pulled.DigestStr()
			}
		}
	}
	return ""
}

// Source is where the images of a promotion are.
type Source struct {
	// IsSameCluster says that they run in the cluster of the deployment, and IsInsecure that their registry lacks TLS.
	IsSameCluster, IsInsecure bool
}

// checkPromotedImages is checkImages for a promotion. An environment without a registry takes that of the images.
func (d *Deployment) checkPromotedImages(ctx context.Context, wanted, last projectchart.Values) (mapping.Images, error) {
	b := d.Builder
	source, from := d.Facts.Promotion.From, d.Facts.Promotion.Values
	b.Registry = cmp.Or(b.Registry, last.Registry, from.Registry)
	sharesInsecureRegistry := b.Registry == from.Registry && d.Source.IsInsecure
	b.Insecure = b.Insecure || sharesInsecureRegistry
	images := mapping.Images{Registry: b.Registry, Architecture: from.Architecture, References: map[string]string{}, Users: map[string]mapping.User{}}
	for appID, user := range from.Provenance.Users {
		images.Users[appID] = mapping.User(user)
	}
	var repositories []string
	for _, build := range slices.Sorted(maps.Keys(from.Images)) {
		reference := from.Images[build]
		if strings.HasPrefix(reference, appimage.LocalRegistry+"/") && !d.Source.IsSameCluster {
			return images, fmt.Errorf(`only the nodes of %s have its images: first run "dapr deploy -e %[1]s --image-registry REGISTRY"`, source)
		}
		if copied := b.CopyOf(reference, from.Registry); copied != "" && copied != reference {
			images.References[build] = copied
			repositories = append(repositories, build)
		}
	}
	var pod corev1.PodSpec
	_ = projectchart.Convert(wanted.Defaults.Pod, &pod) // The check of the chart reports a mistake.
	b.Architecture = appimage.ChooseArchitecture(d.nodes(ctx), pod, from.Architecture)
	if from.Architecture != "" && b.Architecture != from.Architecture {
		return images, fmt.Errorf(`the images of %s are for %s, but the nodes here are for %s: build others with "dapr deploy -e %s"`, source, from.Architecture, b.Architecture, wanted.Environment)
	}
	if err := b.CheckRegistry(repositories); err != nil {
		return images, err
	}
	return images, d.checkDelivery(ctx, nil)
}

// copyPromotedImages brings the images of a promotion into the registry of the deployment, if that is another one.
func (d *Deployment) copyPromotedImages(ctx context.Context) error {
	if d.Facts.Promotion == nil {
		return nil
	}
	copies := d.Facts.Images.References
	for _, build := range slices.Sorted(maps.Keys(copies)) {
		err := d.step(fmt.Sprintf("Copying the image %s to %s", build, d.Builder.Registry), func() error {
			return d.Builder.Copy(ctx, d.Facts.Promotion.Values.Images[build], copies[build], d.Source.IsInsecure)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
