package doctor

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// lostTraces finds pods that export spans to themselves, as with a Configuration that was written for "dapr run".
func (s *snapshot) lostTraces(c *resource.Configuration) (found []Finding) {
	tracing := c.Spec.Tracing
	if share, _ := tracing.Share(); share == 0 { // load reports the error
		return nil
	}
	for _, address := range []string{tracing.Zipkin.EndpointAddress, tracing.Otel.EndpointAddress} {
		server := serverOf(address)
		if !freeport.IsLoopback(server.Hostname()) {
			continue
		}
		level := Info
		var apps []string
		for i := range s.pods {
			pod := &s.pods[i]
			usesIt := inject.Enabled(pod.Annotations) && pod.Namespace == c.Namespace() && pod.Annotations[inject.Prefix+"config"] == c.Name()
			if !usesIt || !kubernetes.PodActive(pod) || pod.Spec.HostNetwork || declaresPort(pod, server.Port()) {
				continue
			}
			apps = append(apps, cmp.Or(inject.AppID(pod.Annotations), pod.Name))
			if len(lastingContainers(pod)) == 1 { // A further container may be a collector that declares no port.
				level = Warning
			}
		}
		if len(apps) == 0 {
			continue
		}
		slices.Sort(apps)
		found = append(found, newFinding(level, "the Configuration %s/%s sends the traces of %s to %s, which is the pod itself",
			[]any{c.Namespace(), c.Name(), few(slices.Compact(apps)), server.Host}).
			WithEffect("they are lost, unless a container of the pod collects them").
			WithFix("declare that container's port, or set endpointAddress to a collector's Service: kubectl edit configurations.%s %s -n %s", resource.Group, c.Name(), c.Namespace()))
	}
	return found
}

// serverOf parses a URL or a HOST:PORT.
func serverOf(address string) *url.URL {
	if u, err := url.Parse(address); err == nil && u.Host != "" {
		return u
	}
	return &url.URL{Host: address}
}

// lastingContainers returns those that run beside the sidecar.
func lastingContainers(pod *corev1.Pod) []corev1.Container {
	native := slices.DeleteFunc(slices.Clone(pod.Spec.InitContainers), func(c corev1.Container) bool { return c.RestartPolicy == nil })
	return slices.DeleteFunc(slices.Concat(native, pod.Spec.Containers), isSidecar)
}

func declaresPort(pod *corev1.Pod, port string) bool {
	return slices.Contains(declaredPorts(lastingContainers(pod)), port)
}

func declaredPorts(containers []corev1.Container) (ports []string) {
	for i := range containers {
		for _, p := range containers[i].Ports {
			ports = append(ports, strconv.Itoa(int(p.ContainerPort)))
		}
	}
	return ports
}
