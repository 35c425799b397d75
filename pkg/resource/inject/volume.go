package inject

import corev1 "k8s.io/api/core/v1"

const (
	// tokenVolume has the service account token that proves the pod's identity to sentry.
	tokenVolume  = "dapr-identity-token"
	tokenDir     = "/var/run/secrets/dapr.io/sentrytoken"
	tokenSeconds = 7200

	// socketVolume is for the unix sockets between the app and its sidecar.
	socketVolume = "dapr-unix-domain-socket"
	socketDir    = "/var/run/dapr-sockets"
)

// addVolumes adds the volumes that every sidecar needs.
func (in *injection) addVolumes(sidecar *corev1.Container) {
	seconds, mode := int64(tokenSeconds), corev1.ProjectedVolumeSourceDefaultMode
	in.addVolume(corev1.Volume{Name: tokenVolume, VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
		DefaultMode: &mode,
		Sources: []corev1.VolumeProjection{{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{
			Path: "token", ExpirationSeconds: &seconds, Audience: in.settings.sentryIdentity(),
		}}},
	}}})
	sidecar.VolumeMounts = []corev1.VolumeMount{{Name: tokenVolume, MountPath: tokenDir, ReadOnly: true}}

	if in.UnixDomainSocketPath != "" {
		in.addVolume(corev1.Volume{Name: socketVolume, VolumeSource: corev1.VolumeSource{
			EmptyDir: &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory},
		}})
		sidecar.VolumeMounts = append(sidecar.VolumeMounts, corev1.VolumeMount{Name: socketVolume, MountPath: socketDir})
	}
}

// addMounts mounts the volumes in the annotations volume-mounts and volume-mounts-rw.
func (in *injection) addMounts(sidecar *corev1.Container) {
	in.addMountsOf("volume-mounts", in.VolumeMounts, sidecar)
	in.addMountsOf("volume-mounts-rw", in.VolumeMountsRW, sidecar)
}

func (in *injection) addMountsOf(annotation string, mounts []corev1.VolumeMount, sidecar *corev1.Container) {
	for _, m := range mounts {
		switch {
		case !in.hasVolume(m.Name):
			in.warn("annotation %s: volume %q is not mounted: the pod has no volume with this name", Prefix+annotation, m.Name)
		case mountsAt(sidecar, m.MountPath):
			in.warn("annotation %s: volume %q is not mounted: the sidecar already mounts another volume at %s", Prefix+annotation, m.Name, m.MountPath)
		default:
			sidecar.VolumeMounts = append(sidecar.VolumeMounts, m)
		}
	}
}

// sentryIdentity returns the SPIFFE id of sentry, the audience of the token.
func (s *Settings) sentryIdentity() string {
	return "spiffe://" + s.TrustDomain + "/ns/" + s.Namespace + "/dapr-sentry"
}
