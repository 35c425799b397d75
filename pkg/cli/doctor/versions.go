package doctor

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/image/imagetag"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// checkSkew compares the versions of this program, the control plane and the
// sidecars.
func checkSkew(_ context.Context, s *snapshot) ([]Finding, error) {
	var found []Finding
	versions := kubernetes.Versions(s.services)
	if len(versions) == 0 {
		return nil, nil // no service has pods, or the images are chosen by digest
	}
	if len(versions) > 1 {
		found = append(found, warn("the services of the control plane have the versions %s", few(versions)).
			WithEffect("an upgrade is under way, or was broken off").WithFix("dapr upgrade -k -n %s --runtime-version %s", s.namespace, s.Version))
	}
	if text := kubernetes.SkewWarning(s.services, s.Version); text != "" {
		found = append(found, warn("%s", strings.ToLower(text[:1])+text[1:]).
			WithEffect("some commands may not work").WithFix("dapr upgrade -k -n %s --runtime-version %s", s.namespace, s.Version))
	}
	if len(found) == 0 {
		found = append(found, okay("the control plane has version %s, this program %s", few(versions), s.Version))
	}
	return append(found, s.oldSidecars(versions[len(versions)-1])...), nil
}

// oldSidecars finds pods whose sidecar has another version or source build than the control plane. It
// ignores pods that have ended, and those whose annotations choose the image.
func (s *snapshot) oldSidecars(current string) []Finding {
	current = s.injectedBuild(current)
	pods := make(map[string][]*corev1.Pod) // by version
	for i := range s.pods {
		pod := &s.pods[i]
		sidecar := containerOf(pod, inject.ContainerName)
		if sidecar == nil {
			continue
		}
		tag := imagetag.InReference(sidecar.Image)
		if tag != current && kubernetes.PodActive(pod) && pod.Annotations[inject.Prefix+"sidecar-image"] == "" {
			pods[tag] = append(pods[tag], pod)
		}
	}
	var found []Finding
	for _, tag := range slices.Sorted(maps.Keys(pods)) {
		level, why := Info, "they get the new version when they are created again"
		if !version.Compatible(imagetag.Version(tag), imagetag.Version(current)) {
			level, why = Warning, "they are more than one minor version apart, and may not work together"
		}
		var commands, names []string
		for _, pod := range pods[tag] {
			names = append(names, pod.Namespace+"/"+pod.Name)
			commands = append(commands, restart(pod))
		}
		slices.Sort(commands)
		commands = slices.Compact(commands)
		if len(commands) > 5 {
			commands = append(commands[:5], "and so on")
		}
		found = append(found, newFinding(level, "%s with a sidecar of version %s, while the control plane has %s: %s",
			[]any{quantity.Count(len(names), "pod"), tag, current, few(names)}).WithEffect(why).WithFix("%s", strings.Join(commands, "; ")))
	}
	return found
}

// injectedBuild returns the image tag that new sidecars of a version get. All builds from source have the same version,
// and differ only in their tags.
func (s *snapshot) injectedBuild(current string) string {
	for _, service := range []string{injector, "dapr-operator"} {
		pods := s.podsOf(service)
		if len(pods) == 0 {
			continue
		}
		newest := slices.MaxFunc(pods, func(a, b *corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
		c := containerOf(newest, service)
		if c == nil {
			continue
		}
		image := c.Image
		if i := slices.IndexFunc(c.Env, func(v corev1.EnvVar) bool { return v.Name == "SIDECAR_IMAGE" }); i >= 0 {
			image = c.Env[i].Value
		}
		if tag := imagetag.InReference(image); imagetag.Version(tag) == current {
			return tag
		}
	}
	return current
}

// checkRunningBuilds finds the sidecars of this machine that are older than the installed daprd.
func checkRunningBuilds(_ context.Context, m *Machine) ([]Finding, error) {
	daprd, err := os.Stat(m.Layout.Daprd())
	if err != nil {
		return nil, nil //nolint:nilerr // checkPrograms reports it
	}
	running, err := m.alive()
	var found []Finding
	for _, i := range running {
		if !i.Started.IsZero() && i.Started.Before(daprd.ModTime()) {
			found = append(found, info("the sidecar of %s (process %d) started before the current build was installed", i.AppID, i.PID).
				WithFix("dapr stop --app-id %s, and run it again", i.AppID))
		}
	}
	return found, err
}

// checkDefinitions compares the CustomResourceDefinitions with those of this
// program.
func checkDefinitions(ctx context.Context, s *snapshot) ([]Finding, error) {
	changes, err := s.ControlPlane.PlanDefinitions(ctx, s.namespace)
	if err != nil {
		return nil, err
	}
	same := 0
	var drifted, missing []string
	for _, c := range changes {
		switch c.Action {
		case kubernetes.Create:
			missing = append(missing, c.Name)
		case kubernetes.Change:
			drifted = append(drifted, c.Name)
		default:
			same++
		}
	}
	if len(drifted)+len(missing) == 0 {
		return []Finding{okay("%s the same as in this program", quantity.Count(same, "CustomResourceDefinition"))}, nil
	}
	// This program knows only the definitions of its own version.
	if own := []string{s.Version}; !slices.Equal(kubernetes.Versions(s.services), own) {
		return []Finding{info("%s differ from those of this program, which has another version than the control plane", few(append(drifted, missing...))).
			WithFix("dapr upgrade -k -n %s --runtime-version %s", s.namespace, s.Version)}, nil
	}
	repair := func(ctx context.Context) (string, error) {
		if err := s.ControlPlane.ApplyDefinitions(ctx, s.namespace); err != nil {
			return "", err
		}
		return fmt.Sprintf("applied %s", few(append(drifted, missing...))), nil
	}
	var found []Finding
	if len(missing) > 0 {
		found = append(found, problem("the cluster lacks %s", few(missing)).
			WithEffect("resources of these kinds cannot be used").WithFix("dapr doctor -k --fix").WithRepair(repair))
		repair = alreadyDone
	}
	if len(drifted) > 0 {
		found = append(found, warn("somebody has changed %s", few(drifted)).
			WithEffect("the cluster may reject or drop valid fields").WithFix("dapr doctor -k --fix").WithRepair(repair))
	}
	return found, nil
}
