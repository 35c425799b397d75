package inject

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// proxies are the containers through which Istio, Linkerd, Kuma and Consul send all traffic of a pod.
var proxies = []string{"istio-proxy", "linkerd-proxy", "kuma-sidecar", "consul-dataplane"}

func hasProxy(containers []corev1.Container) bool {
	return slices.ContainsFunc(containers, func(c corev1.Container) bool { return slices.Contains(proxies, c.Name) })
}

// staysNative reports whether a native sidecar remains one although the pod's proxy starts after it. The proxy also
// ends before it, so it cannot hand over its actors and events. That is worth it only if the pod must be able to
// complete, or asks for it.
func staysNative(pod *corev1.Pod) bool {
	c, _ := Read(pod.Annotations)
	asks := c.EnableNativeSidecar != nil && *c.EnableNativeSidecar
	completes := pod.Spec.RestartPolicy == corev1.RestartPolicyNever || pod.Spec.RestartPolicy == corev1.RestartPolicyOnFailure
	return asks || completes
}

// adaptToMesh keeps an injected native sidecar from delaying a proxy that a later webhook has added. Its startup probe
// could never pass: Istio points it at the proxy, and the sidecar needs the proxy to reach sentry. The API server calls
// the injector again after such a change. The pod in the result is the given one if nothing changes.
func adaptToMesh(pod *corev1.Pod) edit {
	i := slices.IndexFunc(pod.Spec.InitContainers, func(c corev1.Container) bool { return c.Name == ContainerName })
	if i < 0 || pod.Labels[LabelInjected] != "true" {
		return edit{pod: pod}
	}
	proxyIsLater := hasProxy(pod.Spec.Containers) || hasProxy(pod.Spec.InitContainers[i:])
	if !proxyIsLater {
		return edit{pod: pod}
	}
	e := edit{pod: pod.DeepCopy()}
	e.removeStartupProbe(i)
	if !staysNative(pod) {
		e.makeOrdinary(i)
	}
	return e
}
