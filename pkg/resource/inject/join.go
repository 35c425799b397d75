package inject

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

// joinMode returns the value of joinapi.Variable, or "" if the sidecar must not have it.
func (in *injection) joinMode() string {
	switch {
	case !in.settings.Join:
		return ""
	case in.placeholder() >= 0:
		return joinapi.ModeHolder
	}
	return joinapi.ModeDeployed
}

// placeholder returns the index of the container that a holder's sidecar replaces, or -1.
func (in *injection) placeholder() int {
	if in.pod.Labels[joinapi.HolderLabel] == "" {
		return -1
	}
	return slices.IndexFunc(in.pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == joinapi.Placeholder })
}

// runHolder makes the sidecar the pod's main container, so that the Job completes when it exits. The author of the
// pod cannot do that, because only the control plane knows the image.
func (in *injection) runHolder() {
	in.settings.DropAllCapabilities = true // for the Pod Security Standard "restricted"
	in.setLabels()
	sidecar := in.sidecar()
	// Callers need the pod in DNS before the local app listens, so the probe asks only for the port. AKS Automatic
	// refuses a container without one.
	sidecar.ReadinessProbe.ProbeHandler = sidecar.LivenessProbe.ProbeHandler
	sidecar.ReadinessProbe.InitialDelaySeconds = 0
	in.addVolumes(&sidecar)
	inherit(&sidecar, &in.pod.Spec.Containers[in.placeholder()])
	in.replaceContainer(in.placeholder(), sidecar)
}

// inherit keeps what earlier webhooks have given the placeholder, such as the token of a cloud's workload identity.
func inherit(sidecar, placeholder *corev1.Container) {
	for _, v := range placeholder.Env {
		if !slices.ContainsFunc(sidecar.Env, func(own corev1.EnvVar) bool { return own.Name == v.Name }) {
			sidecar.Env = append(sidecar.Env, v)
		}
	}
	for _, m := range placeholder.VolumeMounts {
		if !mountsAt(sidecar, m.MountPath) {
			sidecar.VolumeMounts = append(sidecar.VolumeMounts, m)
		}
	}
}

// ownVariables returns the variables of the annotations, without the one that only the namespace may set.
func (in *injection) ownVariables() []corev1.EnvVar {
	return slices.DeleteFunc(slices.Concat(in.Env, in.EnvFromSecret), func(v corev1.EnvVar) bool {
		if v.Name != joinapi.Variable {
			return false
		}
		in.warn("the variable %s in the annotations is ignored: a namespace allows joining with the ConfigMap %s", v.Name, joinapi.ConfigMap)
		return true
	})
}
