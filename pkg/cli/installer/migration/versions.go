package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/Masterminds/semver/v3"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// minorPattern takes one digit as the major version, so that a date such as 2026.10.1 is no version.
var minorPattern = regexp.MustCompile(`^v?\d\.\d+`)

// minorOf returns the minor release that a version or an image tag belongs to, such as 1.20.0 for "1.20.1-rc.2-mariner".
// It returns nil for a tag such as "edge", "latest" or "".
func minorOf(version string) *semver.Version {
	minor, _ := semver.NewVersion(minorPattern.FindString(version)) // nil with an error
	return minor
}

func isBefore(version, release string) bool {
	minor := minorOf(version)
	return minor != nil && minor.LessThan(minorOf(release))
}

// isTooNew reports whether a version of Dapr is known to be later than the one that this program implements.
func isTooNew(version string) bool {
	return minorOf(version) != nil && isBefore(capability.DaprRelease, version)
}

func newestKnown() string { return minorPattern.FindString(capability.DaprRelease) }

func tooNew(what, version string) string {
	return printable.Sprintf("%s has version %s, and this program knows Dapr only up to %s. It could misread the jobs and workflows that a newer Dapr has stored, "+
		"and lacks features that your apps may use; migrate with a release of this program that supports that version", what, version, newestKnown())
}

func unproven(what, version string) string {
	return fmt.Sprintf("%s names no release of Dapr (%s), and this program could misread the jobs and workflows of one after %s; make sure that it is not newer",
		what, cmp.Or(version, "no tag"), newestKnown())
}

// checkVersions checks those of Kubernetes and of Dapr's control plane. chart is the version of Dapr's Helm release.
func (m *Migration) checkVersions(ctx context.Context, p *Plan, chart string) error {
	pods, err := m.cluster.Clientset.CoreV1().Pods(m.Namespace).List(ctx, installation.ServicePods())
	if err != nil {
		return fmt.Errorf("list the pods of Dapr's control plane: %w", err)
	}
	if err := checkDaprVersion(p, chart, pods.Items); err != nil {
		return err
	}
	server, err := m.cluster.ServerVersion(ctx)
	if err == nil && isBefore(server.GitVersion, "1.30") {
		p.fatal("Kubernetes has version %s, and holding back pods needs the admission policies of 1.30; upgrade the cluster first", server.GitVersion)
	}
	return err
}

// checkDaprVersion returns an error for a control plane that is too new. A finding would not do, because the later
// checks read Dapr's jobs and values, and their errors would hide the cause.
func checkDaprVersion(p *Plan, chart string, pods []corev1.Pod) error {
	if isTooNew(p.From) {
		return errors.New(tooNew("Dapr", p.From))
	}
	if isTooNew(chart) {
		return errors.New(tooNew("Dapr's Helm chart", chart))
	}
	var doubt string
	for i := range pods {
		what, tag := "the image of the pod "+pods[i].Name, kubernetes.ServiceVersion(&pods[i])
		if isTooNew(tag) {
			return errors.New(tooNew(what, tag))
		}
		if minorOf(tag) == nil {
			doubt = unproven(what, tag)
		}
	}
	switch {
	case isBefore(p.From, "1.18"):
		p.fatal("Dapr has version %s, and this program reads the jobs and workflows of 1.18 and later; upgrade Dapr first", p.From)
	case minorOf(p.From) == nil:
		p.problem("%s", unproven("the control plane's version", p.From))
	case doubt != "":
		// The Helm release has a known version, and many clusters replace each tag by its digest.
		p.warn("%s", doubt)
	}
	return nil
}

// sidecarVersions has the image tags of an app's sidecars, each with the version of Dapr that such a sidecar has
// reported, or with "". An image that is named only by its digest has the empty tag.
type sidecarVersions map[string]string

func (v sidecarVersions) add(pod *corev1.Pod, reported string) {
	tag, _ := kubernetes.SidecarVersion(pod)
	if !isTooNew(v[tag]) {
		v[tag] = cmp.Or(reported, v[tag])
	}
}

func (v sidecarVersions) check(app string, f *Findings) {
	for _, tag := range slices.Sorted(maps.Keys(v)) {
		switch version := cmp.Or(v[tag], tag); {
		case isTooNew(version):
			f.fatal("app %s: %s", app, tooNew("its sidecar", version))
		case minorOf(version) != nil:
		case v[tag] != "":
			f.problem("app %s: %s", app, unproven("its sidecar's version", version))
		default:
			f.warn("app %s: %s", app, unproven("its sidecar's image", tag))
		}
	}
}
