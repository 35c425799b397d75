package inject

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// transferPlaceholder returns the index of the container that the sidecar of "dapr state export" or "import" replaces,
// or -1.
func transferPlaceholder(pod *corev1.Pod) int {
	if pod.Labels[stateapi.PodLabel] == "" {
		return -1
	}
	return slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == stateapi.Placeholder })
}

// runTransfer makes a transfer sidecar the pod's main container. The CLI cannot do that, because only the control plane
// knows the image, the addresses and the root certificates.
func (in *injection) runTransfer(index int) {
	placeholder := in.pod.Spec.Containers[index]
	in.settings.Join = false
	// The control plane's network policies admit this label. Without LabelAppID, the pod is not taken for the app.
	in.label(LabelInjected, "true")
	sidecar := in.sidecar()
	sidecar.Args = append(sidecar.Args, placeholder.Args...)
	sidecar.LivenessProbe, sidecar.ReadinessProbe = placeholder.LivenessProbe, placeholder.ReadinessProbe
	// The placeholder has a token for this one transfer.
	sidecar.Env = slices.DeleteFunc(sidecar.Env, func(v corev1.EnvVar) bool { return v.Name == "DAPR_API_TOKEN" })
	in.addVolumes(&sidecar)
	in.addComponents(&sidecar)
	in.addMounts(&sidecar)
	inherit(&sidecar, &placeholder)
	in.replaceContainer(index, sidecar)
}
