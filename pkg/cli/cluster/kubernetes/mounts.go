package kubernetes

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/resource/podstorage"
)

// SidecarMounts describes a pod that has a sidecar or requests one. claimTemplates come from its StatefulSet.
func SidecarMounts(pod *corev1.Pod, claimTemplates []corev1.PersistentVolumeClaim, replicated bool) *podstorage.Pod {
	config, _ := inject.Read(pod.Annotations) // the injector reports mistakes
	described := &podstorage.Pod{AppID: config.AppID, Replicated: replicated}
	mounts := slices.Concat(config.VolumeMounts, config.VolumeMountsRW)
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		if c.Name == inject.ContainerName {
			mounts, described.Dir = c.VolumeMounts, c.WorkingDir
		}
	}
	volumes := make(map[string]podstorage.Volume)
	for _, v := range pod.Spec.Volumes {
		volumes[v.Name] = kindOf(v.VolumeSource)
	}
	for _, claim := range claimTemplates {
		volumes[claim.Name] = podstorage.PerReplica
	}
	for _, m := range mounts {
		volume, exists := volumes[m.Name]
		if m.ReadOnly {
			volume = podstorage.ReadOnly
		}
		if exists {
			described.Mounts = append(described.Mounts, podstorage.Mount{Path: m.MountPath, Volume: volume})
		}
	}
	return described
}

func kindOf(v corev1.VolumeSource) podstorage.Volume {
	switch {
	case v.EmptyDir != nil, v.Ephemeral != nil, v == corev1.VolumeSource{}: // the default is an emptyDir
		return podstorage.Temporary
	case v.HostPath != nil:
		return podstorage.OnNode
	case v.ConfigMap != nil, v.Secret != nil, v.Projected != nil, v.DownwardAPI != nil, v.Image != nil:
		return podstorage.ReadOnly
	}
	return podstorage.Persistent
}
