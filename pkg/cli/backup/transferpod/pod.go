package transferpod

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hyperdapr/dapr/pkg/cli/installer/trial"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

const (
	// healthPort is the port of an injected sidecar's health checks.
	healthPort    = 3501
	tokenVariable = "DAPR_API_TOKEN"
)

// droppedAnnotations would open further ports, take the API off its port, delay the sidecar's end, or attract calls.
var droppedAnnotations = []string{"enable-debug", "enable-profiling", "unix-domain-socket-path", "block-shutdown-duration", "wake-on-call"}

// podOf returns the pod of a workload's transfer sidecar, whose API needs the token. services lists the namespace's
// Services.
func podOf(w trial.Workload, services []corev1.Service, token string) *corev1.Pod {
	whole := w.Pod.DeepCopy()
	config, _ := inject.Read(whole.Annotations) // the injector reports mistakes
	pod := trial.EmptyPod(whole)
	pod.GenerateName = "dapr-transfer-"
	pod.Labels = labelsOf(w, services)
	pod.Annotations = whole.Annotations
	maps.DeleteFunc(pod.Annotations, func(key, _ string) bool {
		name, isOurs := strings.CutPrefix(key, inject.Prefix)
		namesContainer := strings.HasPrefix(key, corev1.DeprecatedAppArmorBetaContainerAnnotationKeyPrefix)
		return namesContainer || isOurs && slices.Contains(droppedAnnotations, name)
	})
	pod.Annotations[inject.Prefix+"enabled"] = "false"     // see stateapi.PodLabel
	pod.Annotations[inject.Prefix+"app-id"] = config.AppID // sentry reads only the current name of the annotation

	from, to := &whole.Spec, &pod.Spec
	to.AutomountServiceAccountToken = from.AutomountServiceAccountToken
	to.DNSPolicy, to.DNSConfig, to.HostAliases = from.DNSPolicy, from.DNSConfig, from.HostAliases
	to.NodeName = from.NodeName
	to.PriorityClassName = from.PriorityClassName
	to.Containers = []corev1.Container{sidecarOf(from, token)}
	if inject.HasSidecar(pod) {
		pod.Labels[inject.LabelInjected] = "true" // for the control plane's network policies
	}
	addDependencies(to, from, config)
	return pod
}

// labelsOf keeps the app's labels, which policies, meshes and cloud identities need, except those by which the
// workload or a Service would select the pod.
func labelsOf(w trial.Workload, services []corev1.Service) map[string]string {
	kept := labels.Merge(w.Pod.Labels, nil)
	maps.DeleteFunc(kept, func(key, _ string) bool { return strings.HasPrefix(key, inject.Prefix) })
	drop := func(selector labels.Set) {
		maps.DeleteFunc(kept, func(key, _ string) bool { return selector.Has(key) })
	}
	if w.Selector != nil {
		drop(w.Selector.MatchLabels)
		for _, e := range w.Selector.MatchExpressions {
			delete(kept, e.Key)
		}
	}
	for _, service := range services {
		injected := labels.Merge(kept, labels.Set{inject.LabelInjected: "true"})
		if labels.SelectorFromSet(service.Spec.Selector).Matches(injected) {
			drop(service.Spec.Selector)
		}
	}
	kept[stateapi.PodLabel] = inject.AppID(w.Pod.Annotations)
	return kept
}

// sidecarOf returns the placeholder for the injector, or the sidecar that "dapr inject" has written into the workload.
func sidecarOf(whole *corev1.PodSpec, token string) corev1.Container {
	c := corev1.Container{
		// If the injector does not replace the placeholder, nothing is pulled or run.
		Name: stateapi.Placeholder, Image: "placeholder.invalid/sidecar:none", ImagePullPolicy: corev1.PullNever,
		// Policies check the Job as it is. The injector also derives the sidecar's seccomp profile from this field.
		SecurityContext: whole.Containers[0].SecurityContext,
		Resources:       whole.Containers[0].Resources,
	}
	for _, own := range slices.Concat(whole.InitContainers, whole.Containers) {
		if own.Name == inject.ContainerName {
			c = own
			c.RestartPolicy, c.Lifecycle, c.StartupProbe, c.Ports = nil, nil, nil, nil
		}
	}
	// Of two equal flags, the later one counts. Only a port forward reaches the pod's loopback address.
	c.Args = append(c.Args, "--"+stateapi.ModeFlag, "--dapr-listen-addresses=127.0.0.1")
	c.Env = slices.DeleteFunc(c.Env, func(v corev1.EnvVar) bool { return v.Name == tokenVariable })
	c.Env = append(c.Env, corev1.EnvVar{Name: tokenVariable, Value: token})
	opened := corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: "/v1.0/healthz/outbound", Port: intstr.FromInt32(healthPort)}}
	c.ReadinessProbe = &corev1.Probe{ProbeHandler: opened, PeriodSeconds: 1}
	// AKS Automatic demands a liveness probe.
	listens := corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(healthPort)}}
	c.LivenessProbe = &corev1.Probe{ProbeHandler: listens, InitialDelaySeconds: int32(startTimeout.Seconds())}
	return c
}

// addDependencies adds what the sidecar may need to open its stores: pluggable components, native sidecars such as a
// database's proxy, and the volumes of all these. Other containers may be the app's code, so they do not run.
func addDependencies(to, from *corev1.PodSpec, config *inject.Config) {
	for _, c := range from.Containers {
		if slices.Contains(config.PluggableComponents, c.Name) {
			to.Containers = append(to.Containers, c)
		}
	}
	for _, c := range from.InitContainers {
		isNative := c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways
		if isNative && c.Name != inject.ContainerName {
			to.InitContainers = append(to.InitContainers, c)
		}
	}
	mounts := slices.Concat(config.VolumeMounts, config.VolumeMountsRW)
	for _, c := range slices.Concat(to.InitContainers, to.Containers) {
		mounts = append(mounts, c.VolumeMounts...)
	}
	sidecar := &to.Containers[0]
	for _, v := range from.Volumes {
		switch {
		case slices.ContainsFunc(mounts, func(m corev1.VolumeMount) bool { return m.Name == v.Name }):
			to.Volumes = append(to.Volumes, v)
		case trial.SyncsSecrets(from, v): // a component may refer to a Secret that exists only while the volume is mounted
			to.Volumes = append(to.Volumes, v)
			sidecar.VolumeMounts = append(sidecar.VolumeMounts, corev1.VolumeMount{Name: v.Name, MountPath: "/transfer/" + v.Name, ReadOnly: true})
		}
	}
}
